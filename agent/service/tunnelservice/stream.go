package tunnelservice

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// stream is a net.Conn on a trunk.
type stream struct {
	trunk *trunk
	id    uint32
	// wanted is canceled when either side has closed the stream, or the trunk has ended.
	wanted  context.Context
	abandon context.CancelFunc
	onClose func() // optional; set it before the stream is used

	writing sync.Mutex // keeps the frames of one Write together

	// The trunk's mu guards the fields below.
	changed               sync.Cond
	unread                bytes.Buffer
	consumed              int // bytes that were read since the last frameWindow
	credit                int // bytes that may be sent
	ended, closed         bool
	peerEnded, peerClosed bool
	readLimit, writeLimit deadline
}

// add adds a stream. The caller holds mu.
func (t *trunk) add(id uint32) *stream {
	s := &stream{trunk: t, id: id, credit: window}
	s.changed.L = &t.mu
	s.wanted, s.abandon = context.WithCancel(context.Background())
	t.streams[id], t.lastID = s, id
	return s
}

// receive handles a frame. The caller holds the trunk's mu.
func (s *stream) receive(kind byte, number int, data []byte) error {
	switch kind {
	case frameData:
		if s.peerEnded || s.unread.Len()+s.consumed+number > window {
			return fmt.Errorf("stream %d: data beyond its end or its window", s.id)
		}
		s.unread.Write(data[:number])
	case frameWindow:
		if s.credit += number; s.credit > window {
			return fmt.Errorf("stream %d: a window of %d bytes", s.id, s.credit)
		}
	case frameEnd:
		s.peerEnded = true
	case frameClose:
		s.peerEnded, s.peerClosed = true, true
		s.abandon()
		delete(s.trunk.streams, s.id)
	}
	s.changed.Broadcast()
	return nil
}

func (s *stream) Read(p []byte) (int, error) {
	t := s.trunk
	t.mu.Lock()
	defer t.mu.Unlock()
	for ; ; s.changed.Wait() {
		switch {
		case s.closed:
			return 0, s.opError("read", net.ErrClosed)
		case s.readLimit.passed():
			return 0, s.opError("read", os.ErrDeadlineExceeded)
		case s.unread.Len() > 0 || len(p) == 0:
			return s.consume(p), nil
		case s.peerEnded:
			return 0, io.EOF
		case t.err != nil:
			return 0, s.opError("read", t.err)
		}
	}
}

func (s *stream) consume(p []byte) int {
	n := copy(p, s.unread.Next(len(p)))
	if s.consumed += n; s.consumed >= window/4 {
		s.trunk.send(frameWindow, s.id, s.consumed, nil)
		s.consumed = 0
	}
	if s.unread.Len() == 0 && s.unread.Cap() > 2*maxData { // an idle WebSocket doesn't keep the memory of a burst
		s.unread = bytes.Buffer{}
	}
	return n
}

func (s *stream) Write(p []byte) (written int, err error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	t := s.trunk
	t.mu.Lock()
	defer t.mu.Unlock()
	for {
		switch {
		case s.closed:
			return written, s.opError("write", net.ErrClosed)
		case s.writeLimit.passed():
			return written, s.opError("write", os.ErrDeadlineExceeded)
		case t.err != nil:
			return written, s.opError("write", t.err)
		case written == len(p):
			return written, nil
		case s.ended || s.peerClosed:
			return written, s.opError("write", syscall.EPIPE)
		case s.credit == 0:
			s.changed.Wait()
		case len(t.queue) >= queueFull:
			t.blocked[s] = struct{}{}
			s.changed.Wait()
		default:
			n := min(len(p)-written, s.credit, maxData)
			t.send(frameData, s.id, n, p[written:written+n])
			written, s.credit = written+n, s.credit-n
		}
	}
}

func (s *stream) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tunnel", Addr: s.RemoteAddr(), Err: err}
}

func (s *stream) CloseWrite() error {
	s.trunk.mu.Lock()
	defer s.trunk.mu.Unlock()
	if !s.ended && !s.closed {
		s.ended = true
		s.trunk.send(frameEnd, s.id, 0, nil)
		s.changed.Broadcast()
	}
	return nil
}

// Close does not discard what was written.
func (s *stream) Close() error {
	if s.close() && s.onClose != nil {
		s.onClose()
	}
	return nil
}

func (s *stream) close() (first bool) {
	t := s.trunk
	t.mu.Lock()
	defer t.mu.Unlock()
	if s.closed {
		return false
	}
	s.closed, s.unread = true, bytes.Buffer{}
	s.abandon()
	s.readLimit.set(time.Time{}, s)
	s.writeLimit.set(time.Time{}, s)
	s.changed.Broadcast()
	delete(t.streams, s.id)
	delete(t.blocked, s)
	if !s.peerClosed {
		t.send(frameClose, s.id, 0, nil)
	}
	return true
}

// IsQuiet tells an upstream that neither data nor the end has arrived on an idle stream.
func (s *stream) IsQuiet() bool {
	s.trunk.mu.Lock()
	defer s.trunk.mu.Unlock()
	return s.unread.Len() == 0 && !s.peerEnded && s.trunk.err == nil
}

func (s *stream) LocalAddr() net.Addr  { return s.trunk.conn.LocalAddr() }
func (s *stream) RemoteAddr() net.Addr { return s.trunk.conn.RemoteAddr() }

func (s *stream) SetDeadline(at time.Time) error      { return s.limit(at, &s.readLimit, &s.writeLimit) }
func (s *stream) SetReadDeadline(at time.Time) error  { return s.limit(at, &s.readLimit) }
func (s *stream) SetWriteDeadline(at time.Time) error { return s.limit(at, &s.writeLimit) }

func (s *stream) limit(at time.Time, limits ...*deadline) error {
	s.trunk.mu.Lock()
	defer s.trunk.mu.Unlock()
	if s.closed {
		return s.opError("set", net.ErrClosed)
	}
	for _, d := range limits {
		d.set(at, s)
	}
	return nil
}

// deadline wakes the readers and writers of a stream.
type deadline struct {
	at    time.Time // zero: none
	timer *time.Timer
}

func (d *deadline) passed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }

func (d *deadline) set(at time.Time, s *stream) {
	if d.at = at; d.timer != nil {
		d.timer.Stop()
	}
	if !at.IsZero() {
		d.timer = time.AfterFunc(time.Until(at), func() {
			s.trunk.mu.Lock()
			defer s.trunk.mu.Unlock()
			s.changed.Broadcast()
		})
	}
}
