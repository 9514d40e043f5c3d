// Package sdtest provides a fake systemd for tests. It receives the reports of a service and stores its sockets.
package sdtest

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// waitTimeout limits waits for events that normally happen immediately.
const waitTimeout = 5 * time.Minute

// Systemd receives the reports of a service.
type Systemd struct {
	// Path is the value of NOTIFY_SOCKET.
	Path string

	t    testing.TB
	conn *net.UnixConn
	// stored contains the sockets that the service has stored, by name.
	stored map[string]net.Listener
}

// Start opens the socket for the reports.
func Start(t testing.TB) *Systemd { t.Helper(); return StartIn(t, "") }

// StartIn is like Start, but creates the socket in a new directory below dir. All users may send reports to the socket.
func StartIn(t testing.TB, dir string) *Systemd {
	t.Helper()
	dir, err := os.MkdirTemp(dir, "sd") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	s := &Systemd{Path: filepath.Join(dir, "notify"), t: t, stored: map[string]net.Listener{}}
	if s.conn, err = net.ListenUnixgram("unixgram", &net.UnixAddr{Name: s.Path, Net: "unixgram"}); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.Chmod(dir, 0o755), os.Chmod(s.Path, 0o777)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		s.conn.Close()
		for _, l := range s.stored {
			l.Close()
		}
		os.RemoveAll(dir)
	})
	return s
}

// Next returns the assignments of the next report. Like systemd, it keeps sockets that arrive with FDSTORE=1, and
// closes them after FDSTOREREMOVE=1.
func (s *Systemd) Next() []string {
	s.t.Helper()
	text, rights := make([]byte, 64<<10), make([]byte, 1<<10)
	if err := s.conn.SetReadDeadline(time.Now().Add(waitTimeout)); err != nil {
		s.t.Fatal(err)
	}
	n, oob, _, _, err := s.conn.ReadMsgUnix(text, rights)
	if err != nil {
		s.t.Fatalf("no report: %v", err)
	}
	report := strings.Split(string(text[:n]), "\n")
	name := ""
	for _, line := range report {
		if value, ok := strings.CutPrefix(line, "FDNAME="); ok {
			name = value
		}
	}
	if slices.Contains(report, "FDSTOREREMOVE=1") && s.stored[name] != nil {
		s.stored[name].Close()
		delete(s.stored, name)
	}
	for _, fd := range s.descriptors(rights[:oob]) {
		file := os.NewFile(uintptr(fd), name)
		if slices.Contains(report, "FDSTORE=1") {
			if s.stored[name], err = net.FileListener(file); err != nil {
				s.t.Fatalf("%s: %v", report, err)
			}
		}
		file.Close() // after BARRIER=1, the service waits until its descriptor is closed
	}
	return report
}

func (s *Systemd) descriptors(rights []byte) (all []int) {
	s.t.Helper()
	messages, err := syscall.ParseSocketControlMessage(rights)
	if err != nil {
		s.t.Fatal(err)
	}
	for _, m := range messages {
		fds, err := syscall.ParseUnixRights(&m)
		if err != nil {
			s.t.Fatal(err)
		}
		all = append(all, fds...)
	}
	return all
}

// Await returns the next report that contains an assignment, and ignores the reports before it.
func (s *Systemd) Await(assignment string) []string {
	s.t.Helper()
	for {
		if report := s.Next(); slices.Contains(report, assignment) {
			return report
		}
	}
}

// Stored returns copies of the stored sockets by name, for the next start of the service.
func (s *Systemd) Stored() map[string]net.Listener {
	s.t.Helper()
	sockets := map[string]net.Listener{}
	for name, l := range s.stored {
		file, err := l.(*net.TCPListener).File()
		if err != nil {
			s.t.Fatal(err)
		}
		if sockets[name], err = net.FileListener(file); err != nil {
			s.t.Fatal(err)
		}
		file.Close()
	}
	return sockets
}
