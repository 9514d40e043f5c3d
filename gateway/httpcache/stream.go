package httpcache

import (
	"context"
	"errors"
	"sync"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/notify"
	"grapevine/internal/base/sleep"
)

// maxTimeout is how long a window waits for slower readers, in total. Without it, a reader that has merely been
// scheduled late would need a request of its own.
const maxTimeout = 200 * time.Millisecond

var errBehind = errors.New("the client is too far behind the others")

// stream is the body of a fetch, which any number of clients read while it arrives. If it is too large to be stored,
// data becomes a window that follows the fastest reader.
type stream struct {
	changed  notify.Signal // for the readers
	advanced notify.Signal // for slide
	waited   time.Duration // by slide, for slower readers

	mu       sync.Mutex // guards the fields below, and the positions of the readers
	data     []byte
	offset   int64               // of data in the body
	readers  map[*int64]struct{} // by their positions, which are within data
	sealed   bool
	users    *users // of data; all readers count as one
	err      error  // io.EOF at the end
	trailers exchange.Fields
}

// join adds a reader at the beginning of the body. The stream must not be sealed.
func (s *stream) join(at *int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.readers == nil {
		s.readers = map[*int64]struct{}{}
	}
	s.readers[at] = struct{}{}
}

// leave removes a reader, and reports whether there is no other.
func (s *stream) leave(at *int64) bool {
	defer s.advanced.Notify()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.readers, at)
	s.releaseUnread()
	return len(s.readers) == 0
}

// seal is called when no further reader can join. From then on, the memory counts for u.
func (s *stream) seal(u *users) {
	s.mu.Lock()
	defer s.mu.Unlock()
	u.add(oneReader)
	s.sealed = true
	s.users = u
	s.releaseUnread()
}

// releaseUnread releases the memory if no client will read it. The caller holds mu.
func (s *stream) releaseUnread() {
	if s.sealed && len(s.readers) == 0 {
		s.users.add(-oneReader)
		s.data, s.users = nil, nil
	}
}

// read returns errBehind if the window has passed the reader.
func (s *stream) read(ctx context.Context, p []byte, at *int64) (n int, err error) {
	ended := sleep.Until(ctx, s.changed.Next, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		if *at < s.offset {
			err = errBehind
			return true
		}
		n = copy(p, s.data[*at-s.offset:])
		*at += int64(n)
		if n == 0 {
			err = s.err
		} else if s.sealed {
			s.advanced.Notify()
		}
		return n > 0 || err != nil || len(p) == 0
	})
	if ended != nil {
		return 0, ended
	}
	return n, err
}

// publish replaces data by a longer version, and returns the number of readers.
func (s *stream) publish(data []byte, err error) int {
	defer s.changed.Notify()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.data, s.err = data, err
	s.releaseUnread()
	return len(s.readers)
}

// slide waits until a reader has read all of data, and frees at least half of it. The readers that need more are left
// behind. It returns the new data.
func (s *stream) slide(ctx context.Context) ([]byte, error) {
	err := sleep.Until(ctx, s.advanced.Next, func() bool {
		first, _ := s.readiness()
		return first
	})
	if _, all := s.readiness(); err == nil && !all && s.waited < maxTimeout {
		start := time.Now()
		patient, cancel := context.WithTimeout(ctx, maxTimeout-s.waited)
		_ = sleep.Until(patient, s.advanced.Next, func() bool { // it goes on either way
			_, all := s.readiness()
			return all
		})
		cancel()
		s.waited += time.Since(start)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		return s.data, err
	}
	end := s.offset + int64(len(s.data))
	keep := 0
	for at := range s.readers {
		if unread := int(end - *at); unread > len(s.data)/2 {
			delete(s.readers, at)
		} else {
			keep = max(keep, unread)
		}
	}
	tail := s.data[len(s.data)-keep:]
	buffer := s.data[:0]
	if len(s.readers) <= 1 && keep <= smallBody/2 && cap(buffer) > smallBody { // one reader needs no large window
		s.users.add(-oneReader)
		buffer = make([]byte, 0, smallBody)
		s.users = nil
	}
	s.data = append(buffer, tail...)
	s.offset = end - int64(keep)
	if len(s.readers) == 0 {
		return s.data, errUnattended
	}
	return s.data, nil
}

// readiness reports whether a reader has read all of data, and whether all have read half of it. Both are true without
// readers.
func (s *stream) readiness() (first, all bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	first = len(s.readers) == 0
	all = true
	for at := range s.readers {
		unread := len(s.data) - int(*at-s.offset)
		first = first || unread == 0
		all = all && unread <= len(s.data)/2
	}
	return first, all
}
