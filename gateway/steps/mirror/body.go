package mirror

import (
	"io"
	"sync"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/overload/inflight"
	"grapevine/gateway/overload/pressure"
)

// body replaces the body of a mirrored request. It stores all bytes that are read and sent to the backend. After the
// last byte, it sends the copy of the request.
type body struct {
	from io.Reader
	most int

	// mu guards the fields below, because several goroutines can use them: the goroutine of the request, the goroutine
	// that reads the body, and the timer.
	mu   sync.Mutex
	copy *duplicate // nil once it is sent or dropped
	kept []byte
	late *time.Timer // drops the copy if the body takes too long
}

// keepBody replaces the body of a request with a body that also stores its data for the copy d. most is the maximum
// size of the body in bytes, and within is the time limit for reading it. If the body exceeds one of these limits,
// the copy is dropped.
func keepBody(x *exchange.Exchange, d *duplicate, most int, within time.Duration) {
	length := int(max(x.Request.ContentLength, 0))
	consumer := pressure.Of(x)
	d.claim = inflight.NewClaim(inflight.Account{Budget: inflight.Of(x), Consumer: consumer.Background()})
	if !consumer.HasRoomFor(0) || !d.claim.Try(length) {
		d.drop(reasonBudget)
		return
	}
	b := &body{from: x.Request.Body, most: most, copy: d, kept: make([]byte, 0, length)}
	d.trailers = func() exchange.Fields { return x.Request.Trailers }
	b.mu.Lock() // the timer may fire before b.late is set
	b.late = time.AfterFunc(within, func() { b.drop(reasonSlowBody) })
	b.mu.Unlock()
	x.Request.Body = b
	x.OnFinish(b)
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (int, error) {
	n, err := b.from.Read(p)
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.copy == nil:
	case len(b.kept)+n > b.most:
		b.dropLocked(reasonLargeBody)
	case err != nil && err != io.EOF:
		b.dropLocked(reasonPartOfBody)
	case !b.copy.claim.Try(max(len(b.kept)+n, cap(b.kept))):
		b.dropLocked(reasonBudget)
	default:
		b.kept = append(b.kept, p[:n]...)
		if err == io.EOF {
			b.copy.sendWith(b.kept)
			b.copy, b.kept = nil, nil
			b.late.Stop()
		}
	}
	return n, err
}

func (b *body) drop(reason string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.dropLocked(reason)
}

func (b *body) dropLocked(reason string) {
	if b.copy != nil {
		b.copy.drop(reason)
		b.copy, b.kept = nil, nil
		b.late.Stop()
	}
}

// Finished drops the copy if the request has ended before its body was read to the end. It implements exchange.Hook.
func (b *body) Finished(*exchange.Exchange, error) { b.drop(reasonPartOfBody) }

// Buffered returns the number of bytes in memory, see http1.Buffered.
func (b *body) Buffered() int {
	if from, ok := b.from.(interface{ Buffered() int }); ok {
		return from.Buffered()
	}
	return 0
}

// Rewind makes the next Read start at the beginning of the body again, for a retry, see exchange.Rewinder. The copy
// is not sent again.
func (b *body) Rewind() bool {
	from, ok := b.from.(exchange.Rewinder)
	return ok && from.Rewind()
}
