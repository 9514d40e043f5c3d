package httpcache

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/internal/notify"
	"grapevine/internal/sleep"
)

const (
	firstBuffer = 16 << 10 // for a body of unknown length
	// maxUnattended is how long a body may take if no client reads it.
	maxUnattended = time.Minute
)

var errUnattended = errors.New("no client reads the response")

// stream is the body of a fetch, which any number of clients read while it arrives.
type stream struct {
	reserved int64 // of Cache.filling; only the fetch's goroutine uses it
	changed  notify.Signal

	mu       sync.Mutex // guards the fields below
	data     []byte
	offset   int64 // of data in the body
	readers  int
	unread   int64 // the sum for all readers
	err      error // io.EOF at the end
	trailers exchange.Fields
}

// join adds a reader at the beginning of the body, which must still be in memory.
func (s *stream) join() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readers++
	s.unread += int64(len(s.data))
}

// leave removes the reader at a position, and reports whether it was the last one.
func (s *stream) leave(at int64) bool {
	defer s.changed.Notify()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readers--
	s.unread -= s.offset + int64(len(s.data)) - at
	return s.readers == 0
}

func (s *stream) read(ctx context.Context, p []byte, at int64) (n int, err error) {
	if ended := sleep.Until(ctx, s.changed.Next, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		n = copy(p, s.data[at-s.offset:])
		if s.unread -= int64(n); n == 0 {
			err = s.err
		} else if s.unread == 0 {
			s.changed.Notify()
		}
		return n > 0 || err != nil || len(p) == 0
	}); ended != nil {
		return 0, ended
	}
	return n, err
}

// publish replaces data by a longer version, and returns the number of readers.
func (s *stream) publish(data []byte, err error) int {
	defer s.changed.Notify()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unread += int64(len(data)-len(s.data)) * int64(s.readers)
	s.data, s.err = data, err
	return s.readers
}

// drain waits until all readers have read data, and empties it.
func (s *stream) drain(ctx context.Context) error {
	return sleep.Until(ctx, s.changed.Next, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.unread == 0 {
			s.offset, s.data = s.offset+int64(len(s.data)), s.data[:0]
		}
		return s.unread == 0
	})
}

// reserve reserves the memory for the body, or for more of it if its length is unknown.
func (f *fetch) reserve() bool {
	more := f.length
	if more < 0 {
		more = min(max(f.body.reserved, firstBuffer), f.policy.maxBody+1-f.body.reserved)
	}
	if !f.policy.cache.reserve(more) {
		return false
	}
	f.body.reserved += more
	return true
}

// fill reads the body, and stores the entry. If the body turns out to be too large, the clients get the rest at the
// pace of the slowest.
func (f *fetch) fill() (err error) {
	s, r := &f.body, &f.x.Response
	defer func() { f.policy.cache.filling.Add(-s.reserved) }()
	var data []byte
	for storing := true; err == nil; {
		if full := int64(len(data)) == s.reserved; full && f.length < 0 && storing && (s.reserved > f.policy.maxBody || !f.reserve()) {
			storing = false
			f.end(data, nil)
		}
		if !storing && int64(len(data)) == s.reserved {
			if err = s.drain(f.x.Context()); err != nil {
				s.publish(data, err)
				break
			}
			data = data[:0]
		}
		data, err = f.read(slices.Grow(data, int(s.reserved)-len(data)))
		if err == io.EOF && len(r.Trailers) > 0 {
			s.trailers = cloneFields(r.Trailers)
		}
		if err != nil && storing { // first, so that a client's next request is a hit
			f.end(data, err)
		}
		if s.publish(data, err) == 0 && err == nil && (!storing || time.Since(f.entry.received) > maxUnattended) {
			if err = errUnattended; storing {
				f.end(data, err)
			}
			s.publish(data, err) // for a client that has just joined
		}
	}
	if err == io.EOF {
		return nil
	}
	return err
}

// read appends the next part of the body. It returns the last part of a known length together with io.EOF.
func (f *fetch) read(data []byte) (_ []byte, err error) {
	body := f.x.Response.Body
	if body == nil {
		return data, io.EOF
	}
	if n := 0; int64(len(data)) < f.body.reserved {
		n, err = body.Read(data[len(data):f.body.reserved])
		data = data[:len(data)+n]
	}
	if int64(len(data)) == f.length && err == nil {
		if _, err = io.ReadFull(body, make([]byte, 1)); err == nil {
			err = errors.New("the body is longer than its Content-Length")
		}
	} else if int64(len(data)) < f.length && err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	if err != nil && err != io.EOF {
		f.x.BodyErr = err
	}
	return data, err
}

// end stores the entry if err is io.EOF. A nil error means that the body doesn't fit.
func (f *fetch) end(data []byte, err error) {
	defer close(f.ended)
	c, large := f.policy.cache, int64(len(data)) > f.policy.maxBody
	f.whole, f.broken = err == io.EOF && f.body.trailers == nil, err != nil && err != io.EOF
	if f.whole {
		if f.entry.body = data; f.length < 0 {
			f.entry.body = bytes.Clone(data) // without the spare capacity
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !f.retire():
	case large:
		f.note(tooLarge, tooLargeLifetime)
	case f.whole:
		c.put(f.entry)
	default:
		f.note("its body was cut off, had trailers, or arrived while too many others did", 0)
	}
	f.releaseStale(!f.broken)
}
