package http1

import (
	"errors"
	"net"
	"slices"
	"syscall"
	"time"

	"grapevine/gateway/overload/shortage"
	"grapevine/internal/base/socket"
)

// Pauses after failed accepts. Each is twice as long as the previous one.
const (
	acceptPause    = 5 * time.Millisecond
	maxAcceptPause = time.Second
	// acceptQuiet is the minimum time between two log lines about failed accepts. During a shortage, some
	// connections still succeed, so that each later failure would be logged as a new problem.
	acceptQuiet = 10 * time.Second
)

// Serve accepts and serves connections. It returns nil after Shutdown or Close, or an error if the listener
// fails permanently or GRAPEVINE_HTTP1_LOOPS is invalid.
func (s *Server) Serve(l net.Listener) error {
	if err := s.configureLoops(); err != nil {
		l.Close()
		return err
	}
	if !s.listen(l) {
		return l.Close()
	}
	defer s.accepting.Done()
	if secure, ok := l.(http2Offerer); ok && s.HTTP2 != nil {
		secure.OfferHTTP2()
	}
	workers := make(workers)
	defer close(workers)
	pause, logged := time.Duration(0), time.Time{}
	for {
		conn, err := l.Accept()
		if err == nil {
			pause = 0
			if !s.hasCapacity() {
				conn.Close()
				continue
			}
			if c := s.admit(conn, true); c != nil { // before the next accept, so that Shutdown knows the connection
				workers.serve(c)
			}
			continue
		}
		if s.stopped.Load() {
			return nil
		}
		if !canRetryAccept(err) {
			return err
		}
		closed := 0
		if shortage.Is(err) {
			closed = s.freeDescriptors()
		}
		if pause == 0 && time.Since(logged) >= acceptQuiet {
			logged = time.Now()
			s.logger().Warn("accept failed", "address", l.Addr().String(), "err", err, "closedIdle", closed)
		}
		pause = min(max(2*pause, acceptPause), maxAcceptPause)
		time.Sleep(pause)
	}
}

// listen adds a listener. It returns false if the server is shutting down.
func (s *Server) listen(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped.Load() {
		return false
	}
	s.accepting.Add(1)
	if s.listeners == nil {
		s.listeners = map[net.Listener]struct{}{}
	}
	s.listeners[l] = struct{}{}
	return true
}

// stopDeferring returns the time from which the kernel holds back no connection that its client considers open.
func (s *Server) stopDeferring() (latest time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for l := range s.listeners {
		if until := socket.StopDeferring(l); until.After(latest) {
			latest = until
		}
	}
	return latest
}

// canRetryAccept reports whether Serve can continue after an error of accept(2), because it affects only one
// connection, or is a shortage that may end. Linux also returns network errors of the new connection, and
// accept(2) lists the ones to retry.
func canRetryAccept(err error) bool {
	return shortage.Is(err) || isErrno(err,
		syscall.ECONNABORTED, syscall.EPERM, syscall.EINTR,
		syscall.ENETDOWN, syscall.EPROTO, syscall.ENOPROTOOPT, syscall.EHOSTDOWN, socket.ErrNoNetwork, syscall.EHOSTUNREACH, syscall.EOPNOTSUPP, syscall.ENETUNREACH)
}

func isErrno(err error, among ...syscall.Errno) bool {
	var errno syscall.Errno
	return errors.As(err, &errno) && slices.Contains(among, errno)
}
