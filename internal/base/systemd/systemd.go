// Package systemd connects a service to systemd. The service reports its state (sd_notify(3)), and keeps its listening
// sockets open across restarts (sd_listen_fds(3) and the file descriptor store).
package systemd

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// firstSocket is the number of the first descriptor that systemd passes (SD_LISTEN_FDS_START).
	firstSocket = 3
	// sendTimeout is the longest time that sending a report may take if systemd does not read its socket.
	sendTimeout = 5 * time.Second
)

// Manager is the systemd instance that has started this process. A nil Manager is valid: it has no sockets, and ignores
// reports. Its methods may be called from any goroutine.
type Manager struct {
	path     string // socket for reports; empty: systemd expects no reports
	watchdog time.Duration

	mu        sync.Mutex // guards the fields below, and orders the reports
	sockets   []Socket
	notMain   bool
	postponed []func() error
}

// Socket is a socket that systemd has passed to this process. It has either a Listener or Packets.
type Socket struct {
	Name         string         // the FileDescriptorName in its .socket unit, or the name that was passed to Store
	net.Listener                // for TCP
	Packets      net.PacketConn // for UDP
}

// Addr returns the local address.
func (s Socket) Addr() net.Addr {
	if s.Packets != nil {
		return s.Packets.LocalAddr()
	}
	return s.Listener.Addr()
}

// Close closes the socket in this process.
func (s Socket) Close() error {
	if s.Packets != nil {
		return s.Packets.Close()
	}
	return s.Listener.Close()
}

// New returns a Manager that sends reports to the unix socket at path. watchdog is the time within which systemd
// expects the next report of WATCHDOG=1, or 0 if the watchdog is off. sockets are the sockets that systemd has passed.
func New(path string, watchdog time.Duration, sockets ...Socket) *Manager {
	return &Manager{path: path, watchdog: watchdog, sockets: sockets}
}

// FromEnvironment creates a Manager from the environment variables that systemd sets for a service. It returns nil if
// systemd has not started this process. It returns an error if a variable is invalid, or if a passed socket is
// neither for TCP nor for UDP. Call FromEnvironment only once, because it takes over the passed sockets.
func FromEnvironment() (*Manager, error) {
	watchdog, err := watchdogTime()
	if err != nil {
		return nil, err
	}
	sockets, err := passedSockets()
	if err != nil {
		return nil, err
	}
	path := os.Getenv("NOTIFY_SOCKET")
	if path == "" && len(sockets) == 0 {
		return nil, nil
	}
	return New(path, watchdog, sockets...), nil
}

// isOurs reports whether the variable contains the id of this process. If it contains another id, systemd has set the
// variables for another process, from which this process has inherited them.
func isOurs(variable string) bool { return os.Getenv(variable) == strconv.Itoa(os.Getpid()) }

func watchdogTime() (time.Duration, error) {
	text := os.Getenv("WATCHDOG_USEC")
	if text == "" || os.Getenv("WATCHDOG_PID") != "" && !isOurs("WATCHDOG_PID") {
		return 0, nil
	}
	n, err := strconv.ParseUint(text, 10, 53)
	if err != nil || n == 0 {
		return 0, fmt.Errorf("WATCHDOG_USEC=%q: not a number of microseconds above 0", text)
	}
	return time.Duration(n) * time.Microsecond, nil
}

func passedSockets() ([]Socket, error) {
	text := os.Getenv("LISTEN_FDS")
	if text == "" || !isOurs("LISTEN_PID") {
		return nil, nil
	}
	const most = 1 << 16
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil || n > most {
		return nil, fmt.Errorf("LISTEN_FDS=%q: not a number of sockets", text)
	}
	return takeAll(firstSocket, int(n), strings.Split(os.Getenv("LISTEN_FDNAMES"), ":"), "tcp", "udp")
}

func takeAll(first, n int, names []string, networks ...string) (sockets []Socket, _ error) {
	for i := range n {
		name := ""
		if i < len(names) {
			name = names[i]
		}
		fd := first + i
		syscall.CloseOnExec(fd)
		socket, err := take(fd, name)
		if err == nil && !slices.Contains(networks, socket.Addr().Network()) {
			err = errors.Join(errors.New("not a TCP socket or UDP socket"), socket.Close())
		}
		if err != nil {
			return nil, fmt.Errorf("socket %d (%q) of LISTEN_FDS: %w", i+1, name, err)
		}
		sockets = append(sockets, socket)
	}
	return sockets, nil
}

// take turns a descriptor into a Socket. It closes fd, because package net uses a copy.
func take(fd int, name string) (s Socket, err error) {
	s.Name = name
	file := os.NewFile(uintptr(fd), name)
	if kind, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE); kind == unix.SOCK_DGRAM { // FileListener reports the error
		s.Packets, err = net.FilePacketConn(file)
	} else {
		s.Listener, err = net.FileListener(file)
	}
	return s, errors.Join(err, file.Close())
}

// control calls f with the descriptor of a socket. The method TCPListener.File would set the shared socket to
// blocking mode.
func control(l any, f func(fd int) error) error {
	socket, ok := l.(syscall.Conn)
	if !ok {
		return fmt.Errorf("%T: not a socket", l)
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	controlErr := raw.Control(func(fd uintptr) { err = f(int(fd)) })
	return errors.Join(controlErr, err)
}

// Watchdog returns the time within which systemd expects a report of WATCHDOG=1, or 0 if the watchdog is off.
func (m *Manager) Watchdog() time.Duration {
	if m == nil {
		return 0
	}
	return m.watchdog
}

// Take returns the passed sockets. The caller must close them. Further calls return none.
func (m *Manager) Take() []Socket {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	taken := m.sockets
	m.sockets = nil
	return taken
}

// Report sends assignments, such as READY=1, to systemd. sd_notify(3) lists the possible assignments.
func (m *Manager) Report(assignments ...string) error {
	if !m.Listens() {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.notMain {
		return nil
	}
	return m.send(nil, assignments...)
}

// Store lets systemd keep a copy of a listening socket. If the process ends, new connections wait until the service runs
// again, and the new process gets the socket under the same name. systemd closes the copy when the service is stopped.
func (m *Manager) Store(name string, l net.Listener) error {
	return m.asMain(func() error {
		return control(l, func(fd int) error { return m.send([]int{fd}, "FDSTORE=1", "FDNAME="+name) })
	})
}

// Forget lets systemd close the stored sockets with this name. It waits until systemd has closed them, so that the
// address can be used again.
func (m *Manager) Forget(name string) error {
	return m.asMain(func() error {
		if err := m.send(nil, "FDSTOREREMOVE=1", "FDNAME="+name); err != nil {
			return err
		}
		return m.barrier()
	})
}

// barrier waits until systemd has processed the reports so far.
func (m *Manager) barrier() error {
	// BARRIER=1 is sent with a file descriptor. systemd closes this descriptor when it has processed all earlier
	// reports.
	mine, theirs, err := os.Pipe()
	if err != nil {
		return err
	}
	defer mine.Close()
	err = m.send([]int{int(theirs.Fd())}, "BARRIER=1")
	if err = errors.Join(err, theirs.Close()); err != nil {
		return err
	}
	if err := mine.SetReadDeadline(time.Now().Add(sendTimeout)); err != nil {
		return err
	}
	if _, err := mine.Read(make([]byte, 1)); err != io.EOF {
		return fmt.Errorf("systemd has not confirmed the report: %w", err)
	}
	return nil
}

func (m *Manager) send(descriptors []int, assignments ...string) error {
	// Package net is not used here, because it can't send descriptors on a connected socket.
	syscall.ForkLock.RLock() // only Linux has SOCK_CLOEXEC
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM, 0)
	if err == nil {
		unix.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return fmt.Errorf("NOTIFY_SOCKET: %w", err)
	}
	defer unix.Close(fd)
	timeout := unix.NsecToTimeval(sendTimeout.Nanoseconds())
	if err := unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_SNDTIMEO, &timeout); err != nil {
		return fmt.Errorf("NOTIFY_SOCKET: %w", err)
	}
	var rights []byte
	if descriptors != nil {
		rights = unix.UnixRights(descriptors...)
	}
	// Like systemd, package unix puts a path that begins with @ into the abstract namespace.
	for err = unix.EINTR; err == unix.EINTR; {
		err = unix.Sendmsg(fd, []byte(strings.Join(assignments, "\n")), rights, &unix.SockaddrUnix{Name: m.path}, 0)
	}
	if err != nil {
		return fmt.Errorf("NOTIFY_SOCKET=%s: %w", m.path, err)
	}
	return nil
}

// Now returns the assignment MONOTONIC_USEC, which must accompany RELOADING=1.
func Now() string {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now); err != nil {
		panic(err) // the arguments are valid on every Linux
	}
	return fmt.Sprintf("MONOTONIC_USEC=%d", now.Nano()/int64(time.Microsecond))
}
