package upstream

import (
	"io"
	"slices"
	"sync"

	"grapevine/gateway/exchange"
)

// maxKeptBody is the size up to which a body can be sent again. It is below the fixed buffers of a transfer, so it doesn't
// count for maxInflightBytes.
const maxKeptBody = 16 << 10

// keepBody makes a small body repeatable if r, which may be nil, allows retries of the request. A server can repeat only what
// has happened to arrive together with the head.
func (r *retry) keepBody(req *exchange.Request) {
	if r != nil && req.Body != nil && req.ContentLength <= maxKeptBody && slices.Contains(r.methods, req.Method) {
		req.Body = &keptBody{from: req.Body, request: req}
	}
}

// keptBody streams a request's body, and keeps a copy.
type keptBody struct {
	from    io.Reader
	request *exchange.Request

	// mu is held during reads. It guards the fields below.
	mu     sync.Mutex
	kept   []byte // incomplete if size exceeds maxKeptBody
	size   int64  // number of bytes read from the client
	unread []byte // the rest of kept after Rewind
	again  bool   // Rewind has succeeded
	ended  bool   // the current attempt has received io.EOF
}

func (b *keptBody) Read(p []byte) (n int, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.again {
		n = copy(p, b.unread)
		b.unread = b.unread[n:]
		if len(b.unread) == 0 {
			err = io.EOF
		}
	} else {
		n, err = b.from.Read(p)
		b.size += int64(n)
		if b.size <= maxKeptBody {
			b.kept = append(b.kept, p[:n]...)
		}
	}
	b.ended = err == io.EOF
	return n, err
}

// Buffered implements http1.Buffered.
func (b *keptBody) Buffered() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if from, ok := b.from.(interface{ Buffered() int }); ok && !b.again {
		return from.Buffered()
	}
	return len(b.unread)
}

// Rewind implements exchange.Rewinder. It refuses trailers, which have replaced their announced names.
func (b *keptBody) Rewind() bool {
	if !b.mu.TryLock() { // a read is in progress
		return false
	}
	defer b.mu.Unlock()
	if !b.ended || b.size > maxKeptBody || len(b.request.Trailers) > 0 {
		return false
	}
	b.unread = b.kept
	b.again, b.ended = true, false
	return true
}
