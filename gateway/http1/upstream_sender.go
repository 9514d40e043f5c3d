package http1

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
)

const (
	// sendSize is the buffer size for sending a chunked body, which may be a stream that is idle for long.
	sendSize = 32 << 10
	// sendGrace is how long a finished response waits for the end of its request, so that the connection can be
	// reused. It is the same as in net/http.
	sendGrace = 50 * time.Millisecond
)

var errBodyLonger = errors.New("the request's body is longer than its Content-Length")

var sendPages = sync.Pool{New: func() any { return new([sendSize]byte) }}

// sender sends the rest of a request's body while the attempt waits for the response. A nil sender has nothing
// to send.
type sender struct {
	x      *exchange.Exchange
	body   io.Reader // of the request
	link   *link
	bounds exchange.Bounds
	sent   int64 // number of body bytes
	// idle ends the link if the client or the destination makes no progress.
	idle *time.Timer
	done chan struct{}

	reading   atomic.Bool // a read from the client is in progress
	drained   atomic.Bool // all bytes of the client's body have been read, maybe except io.EOF
	abandoned atomic.Bool

	// mu guards the fields below. The timeout for the head starts when the request has been sent, unless the
	// head has already arrived.
	mu       sync.Mutex
	ended    bool  // nothing more will be sent
	whole    bool  // the whole request was sent
	answered bool  // the head has arrived
	stalled  bool  // the idle timeout expired while reading from the client
	bodyErr  error // error of the client's body
}

func startSender(a *upstreamAttempt) *sender {
	s := &sender{x: a.x, body: a.x.Request.Body, link: a.link, bounds: a.bounds, done: make(chan struct{})}
	s.sent = int64(a.sent)
	s.idle = time.AfterFunc(s.bounds.Idle, s.expire)
	go s.run()
	return s
}

func (s *sender) run() {
	defer close(s.done)
	err := s.copyBody()
	s.idle.Stop()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
	var broken *requestBodyError
	switch {
	case s.abandoned.Load():
	case errors.As(err, &broken):
		s.bodyErr = broken.err
		s.link.end(linkBroken) // only closing the connection can end the request
	default: // sent, or refused by the destination, which may have responded before
		s.whole = err == nil
		s.awaitHead()
	}
}

// awaitHead starts the timeout for the head, unless the head has arrived.
func (s *sender) awaitHead() {
	if !s.answered {
		s.link.setReadDeadline(s.bounds.Timeout)
	}
}

// expire ends a wait for the client to send, or for the destination to receive. The sender owns the link until
// it has ended.
func (s *sender) expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.ended && !s.abandoned.Load() {
		s.stalled = s.reading.Load()
		s.link.end(linkTimedOut)
	}
}

// copyBody sends the rest of the body. The error is a *requestBodyError if the client caused it.
func (s *sender) copyBody() error {
	if chunked(&s.x.Request) {
		page := sendPages.Get().(*[sendSize]byte)
		defer sendPages.Put(page)
		return s.copyChunks(page)
	}
	large := buffers.Get().(*buffer)
	defer large.release()
	return s.copyLength(large.b[:writePiece])
}

func (s *sender) copyLength(page []byte) error {
	length := s.x.Request.ContentLength
	for s.sent < length {
		n, err := s.read(page[:min(int64(len(page)), length-s.sent)])
		s.sent += int64(n)
		s.drained.Store(s.sent == length)
		if werr := s.write(page[:n]); werr != nil {
			return werr
		}
		if err == io.EOF && s.sent == length {
			return nil
		} else if err != nil {
			return bodyEndError(err)
		}
	}
	return checkBodyEnd(s.body, s.sent, length)
}

func (s *sender) copyChunks(page *[sendSize]byte) error {
	const end = len("\r\n")
	for {
		n, err := s.read(page[ChunkHeadroom : sendSize-end])
		if n > 0 {
			begin := PutChunkHead(page[:], ChunkHeadroom, n)
			piece := append(page[begin:ChunkHeadroom+n], "\r\n"...)
			if werr := s.write(piece); werr != nil {
				return werr
			}
		}
		if err == io.EOF {
			return s.write(AppendLastChunk(page[:0], s.x.Request.Trailers))
		} else if err != nil {
			return bodyEndError(err)
		}
	}
}

func (s *sender) read(p []byte) (int, error) {
	if s.abandoned.Load() {
		return 0, errGone
	}
	s.reading.Store(true)
	n, err := s.body.Read(p)
	s.reading.Store(false)
	if n > 0 {
		s.idle.Reset(s.bounds.Idle)
	}
	return n, err
}

func (s *sender) write(p []byte) error {
	if len(p) == 0 {
		return nil
	}
	_, err := s.link.conn.Write(p)
	s.idle.Reset(s.bounds.Idle)
	return err
}

// headArrived removes the timeout for the head. sending reports whether the request is still being sent.
func (s *sender) headArrived() (sending bool) {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answered = true
	return !s.ended
}

// failure returns how the client prevented the request from being sent: it was idle for too long, or its body
// failed.
func (s *sender) failure() (stalled bool, bodyErr error) {
	if s == nil {
		return false, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stalled, s.bodyErr
}

// abandon gives up the rest of the body and waits for the sender to end.
func (s *sender) abandon() {
	if s == nil || s.hasEnded(0) {
		return
	}
	s.abandoned.Store(true)
	_ = s.link.conn.SetWriteDeadline(time.Unix(1, 0)) // fails only if the connection is closed
	if abandon := s.x.Request.Abandon; abandon != nil && !s.drained.Load() {
		abandon()
	}
	<-s.done
}

func (s *sender) hasEnded(grace time.Duration) bool {
	select {
	case <-s.done:
		return true
	default:
	}
	if grace == 0 {
		return false
	}
	select {
	case <-s.done:
		return true
	case <-time.After(grace):
		return false
	}
}

// finish waits until the sender has ended, which the idle timeout bounds. It reports whether the whole request was sent.
func (s *sender) finish() bool {
	if s != nil {
		s.headArrived()
		<-s.done
	}
	return s.sentAll()
}

// sentAll reports whether the whole request was sent, waiting up to sendGrace for it.
func (s *sender) sentAll() bool {
	if s == nil {
		return true
	}
	if !s.hasEnded(sendGrace) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.whole
}
