package http1_test

import (
	"errors"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/internal/base/socket"
)

// scripted is a net.Listener for tests. Accept returns the next connection or error from the channel script, or
// net.ErrClosed after Close.
type scripted struct{ script chan any }

func (l scripted) Addr() net.Addr { return &net.TCPAddr{} }
func (l scripted) Close() error   { close(l.script); return nil }

func (l scripted) Accept() (net.Conn, error) {
	switch next := (<-l.script).(type) {
	case net.Conn:
		return next, nil
	case error:
		return nil, next
	}
	return nil, net.ErrClosed
}

// Serve continues after errors of accept(2) that are temporary or concern only the new connection.
func TestAcceptContinuesAfterTemporaryErrors(t *testing.T) {
	for _, errno := range []syscall.Errno{
		syscall.ENETDOWN, syscall.EPROTO, syscall.ENOPROTOOPT, syscall.EHOSTDOWN, socket.ErrNoNetwork, syscall.EHOSTUNREACH, syscall.EOPNOTSUPP, syscall.ENETUNREACH,
		syscall.ECONNABORTED, syscall.EPERM, syscall.EINTR, syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM,
	} {
		synctest.Test(t, func(t *testing.T) {
			l := scripted{make(chan any, 2)}
			l.script <- &net.OpError{Op: "accept", Net: "tcp", Err: os.NewSyscallError("accept4", errno)}
			l.script <- errListener
			if err := new(http1.Server).Serve(l); !errors.Is(err, errListener) {
				t.Errorf("%v: Serve returned %v", errno, err)
			}
		})
	}
}

// If there are no descriptors left, the clients that have been idle longest are disconnected.
func TestAcceptClosesIdleConnections(t *testing.T) {
	const kept, ended = 4, 16
	synctest.Test(t, func(t *testing.T) {
		l := scripted{make(chan any)}
		s := &http1.Server{Handler: exchange.HandlerFunc(echo)}
		served := make(chan error)
		go func() { served <- s.Serve(l) }()
		var clients []*client
		for range ended + kept {
			near, far := net.Pipe()
			l.script <- far
			c := &client{TB: t, Conn: near, in: newReader(near)}
			clients = append(clients, c)
		}
		for i := len(clients) - 1; i >= 0; i-- { // the last one is idle longest
			pass(200 * time.Millisecond) // longer than a round of the sweeper, whose clock measures the idle time
			clients[i].send("GET / HTTP/1.1\r\n" + host + "\r\n")
			clients[i].receive("GET")
		}
		synctest.Wait()
		l.script <- noDescriptors
		for i, c := range clients {
			if i >= kept {
				c.mustEnd()
				continue
			}
			c.send("GET / HTTP/1.1\r\n" + host + "\r\n")
			c.receive("GET")
		}
		s.Close()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
}

// A connection's alarm is not set when a request has just arrived, which must not make it the longest idle. A short idle timeout
// causes the same state without a race.
func TestAcceptKeepsAConnectionWithoutAnAlarm(t *testing.T) {
	const ended = 16
	synctest.Test(t, func(t *testing.T) {
		l := scripted{make(chan any)}
		keep := time.Hour
		s := &http1.Server{Handler: exchange.HandlerFunc(echo), KeepAlive: func() time.Duration { return keep }}
		go func() { _ = s.Serve(l) }()
		defer pass(time.Second) // Serve pauses after the error
		defer s.Close()
		var last *client
		for i := range ended + 1 {
			if i == ended {
				keep = 50 * time.Millisecond
			}
			near, far := net.Pipe()
			l.script <- far
			last = &client{TB: t, Conn: near, in: newReader(near)}
			last.send("GET / HTTP/1.1\r\n" + host + "\r\n")
			last.receive("GET")
			synctest.Wait()
		}
		l.script <- noDescriptors
		synctest.Wait()
		if got := s.Connections(); got != 1 {
			t.Errorf("%d connections are left, want 1", got)
		}
		last.send("GET / HTTP/1.1\r\n" + host + "\r\n")
		last.receive("GET")
	})
}

// late is a net.Listener for tests. Its Close method lets the server accept one more connection before the listener
// is closed.
type late struct {
	scripted
	last net.Conn
}

func (l late) Close() error {
	l.script <- l.last
	return l.scripted.Close()
}

// If the server accepts a connection while Shutdown closes the listener, the connection's request still gets a
// response.
func TestShutdownServesAcceptedConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		l := late{scripted{make(chan any)}, far}
		s := &http1.Server{Handler: exchange.HandlerFunc(echo)}
		served, stopped := make(chan error), make(chan error)
		go func() { served <- s.Serve(l) }()
		synctest.Wait()
		go func() { stopped <- s.Shutdown(t.Context()) }()
		c := &client{TB: t, Conn: near, in: newReader(near)}
		c.send("GET / HTTP/1.1\r\n" + host + "\r\n")
		c.receive("GET")
		if err := errors.Join(<-served, <-stopped); err != nil {
			t.Error(err)
		}
	})
}

// The server calls KeepAlive before each wait for a request.
func TestKeepAliveFollowsItsSetting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keep := time.Hour
		s := &http1.Server{Handler: exchange.HandlerFunc(echo), KeepAlive: func() time.Duration { return keep }}
		near, far := net.Pipe()
		done := make(chan struct{})
		go func() { defer close(done); s.ServeConn(far) }()
		c := &client{TB: t, Conn: near, in: newReader(near)}
		ask := func() {
			c.send("GET / HTTP/1.1\r\n" + host + "\r\n")
			c.receive("GET")
			synctest.Wait()
		}
		ask()
		pass(59 * time.Minute)
		keep = 10 * time.Second
		ask()
		begin := time.Now()
		c.mustEnd()
		if took := time.Since(begin); took < keep || took > keep+time.Second {
			t.Errorf("the idle connection closed after %v", took)
		}
		<-done
	})
}

// The clock of a quiet server is more out of date than that of a busy one.
func TestQuietServerEndsNoConnectionEarly(t *testing.T) {
	const keep = 6 * time.Second
	for offset := time.Millisecond; offset < 400*time.Millisecond; offset += 33 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			s := &http1.Server{Handler: exchange.HandlerFunc(echo), IdleTimeout: keep}
			near, far := net.Pipe()
			done := make(chan struct{})
			go func() { defer close(done); s.ServeConn(far) }()
			c := &client{TB: t, Conn: near, in: newReader(near)}
			pass(time.Second + offset)
			begin := time.Now()
			c.send("GET / HTTP/1.1\r\n" + host + "\r\n")
			c.receive("GET")
			busyNear, busyFar := net.Pipe() // its requests make the rounds short again
			var busy sync.WaitGroup
			defer busy.Wait()
			busy.Go(func() { s.ServeConn(busyFar) })
			busy.Go(func() {
				defer busyNear.Close()
				other := &client{TB: t, Conn: busyNear, in: newReader(busyNear)}
				for ; time.Since(begin) < keep+time.Second; time.Sleep(20 * time.Millisecond) {
					other.send("GET / HTTP/1.1\r\n" + host + "\r\n")
					other.receive("GET")
				}
			})
			c.mustEnd()
			if took := time.Since(begin); took < keep || took > keep+400*time.Millisecond {
				t.Errorf("%v after a round: the idle connection closed after %v", offset, took)
			}
			<-done
		})
	}
}
