package pressure

import (
	"os"
	"time"
)

// socketBytes is about what Linux charges a cgroup for an open TCP socket, without its buffers. It is an estimate, because the
// statistics of a cgroup include other processes, and the statistics of cgroup v1 can't tell these objects from reclaimable ones.
const socketBytes = 3 << 10

// listingPause is the pause after a listing of the descriptors, as a multiple of its duration.
const listingPause = 50

// descriptorCount counts the open descriptors of the process. Nearly all of them are sockets.
type descriptorCount struct {
	dir      string // has an entry for each; only Linux has it
	count    int64
	nextList time.Time
}

// read returns the last count if the directory can't be read, as without a free descriptor.
func (d *descriptorCount) read() int64 {
	if info, err := os.Stat(d.dir); err == nil && info.Size() > 0 { // since Linux 6.2
		return info.Size()
	}
	return d.list()
}

func (d *descriptorCount) list() int64 {
	began := time.Now()
	if began.Before(d.nextList) {
		return d.count
	}
	dir, err := os.Open(d.dir)
	if err != nil {
		return d.count
	}
	defer dir.Close()
	if names, err := dir.Readdirnames(0); err == nil {
		d.count = int64(len(names))
	}
	d.nextList = time.Now().Add(listingPause * time.Since(began))
	return d.count
}
