package systemd

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// A service can replace its main process. systemd ignores the reports of all other processes.

// Listens reports whether the manager receives reports.
func (m *Manager) Listens() bool { return m != nil && m.path != "" }

// Files returns copies of sockets for another process. Each file has the name of its socket.
func Files(sockets []Socket) (files []*os.File, err error) {
	for _, s := range sockets {
		var socket any = s.Listener
		if s.Packets != nil {
			socket = s.Packets
		}
		err = errors.Join(err, control(socket, func(fd int) error {
			second, err := unix.FcntlInt(uintptr(fd), syscall.F_DUPFD_CLOEXEC, 0)
			if err == nil {
				files = append(files, os.NewFile(uintptr(second), s.Name))
			}
			return err
		}))
	}
	if err == nil {
		return files, nil
	}
	for _, file := range files {
		file.Close()
	}
	return nil, err
}

// Inherit is for a process that the main process has started. It takes the descriptors from first on as passed sockets. Until
// Resume, reports are dropped, and Store and Forget are postponed.
func (m *Manager) Inherit(first int, names []string) (err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.notMain = true
	m.sockets, err = takeAll(first, len(names), names, "tcp", "udp", "unix")
	return err
}

// Resume makes the postponed calls, because this process has become the main process.
func (m *Manager) Resume() (err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, call := range m.postponed {
		err = errors.Join(err, call())
	}
	m.notMain, m.postponed = false, nil
	return err
}

// Transfer makes another process the main process, and waits until systemd knows that. Later reports are dropped.
func (m *Manager) Transfer(pid int) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.notMain = true
	if err := m.send(nil, fmt.Sprintf("MAINPID=%d", pid), "WATCHDOG=1"); err != nil {
		return err
	}
	return m.barrier()
}

// asMain makes a call now, or postpones it until Resume.
func (m *Manager) asMain(call func() error) error {
	if !m.Listens() {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.notMain {
		m.postponed = append(m.postponed, call)
		return nil
	}
	return call()
}
