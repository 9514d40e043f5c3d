package certs

import (
	"os"
	"time"

	"grapevine/internal/base/diskwatch"
)

// timePerFile is added to diskwatch.HangAfter, so that a large directory doesn't count as hanging.
const timePerFile = 5 * time.Millisecond

// reading is one pass over the files of a location. Its fields may be used when done is closed.
type reading struct {
	location Location
	files    []file
	password file
	done     chan struct{}
}

func (r *reading) run(wasMissing bool) {
	defer close(r.done)
	l := &r.location
	if wasMissing && l.Directory == "" && l.Key == "" { // a path that was missing at the start may turn out to be a directory
		if info, err := os.Stat(l.Cert); err == nil && info.IsDir() {
			l.Directory, l.Cert = l.Cert, ""
		}
	}
	r.files = l.read()
	if l.PasswordFile != "" && !r.password.pipe {
		r.password = readFile(l.PasswordFile)
	}
}

// readInTime reads the files, or returns nil if their file system hangs. The reading then continues, and the first call after its
// end returns it. The first reading has no time limit, because a pipe may wait for its writer.
func (p *watchedLocation) readInTime() *reading {
	if p.pending == nil {
		p.pending = &reading{location: p.Location, password: p.password, done: make(chan struct{})}
		go p.pending.run(p.missing)
		var timeout <-chan time.Time
		if p.timeout > 0 {
			timeout = time.After(p.timeout)
		}
		select {
		case <-p.pending.done:
		case <-timeout:
		}
	}
	r := p.pending
	select {
	case <-r.done:
		p.pending = nil
		p.timeout = diskwatch.HangAfter + time.Duration(len(r.files))*timePerFile
		return r
	default:
		return nil
	}
}
