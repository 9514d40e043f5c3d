// Package bodybuffer collects the bodies of requests that have no length, for backends that read only Content-Length.
package bodybuffer

import (
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/limit"
	"grapevine/gateway/overload/inflight"
	"grapevine/gateway/upstream"
)

const (
	defaultShare = 256 << 20
	// minRate is the number of bytes that extend the deadline by a second. A fixed one would cut off large uploads.
	minRate = 16 << 10
	// Each page is as large as the body so far, within these bounds.
	minPage, maxPage = 4 << 10, 256 << 10
)

// Memory counts the bytes of all bodies of a gateway. The zero value is ready for use.
type Memory struct{ used atomic.Int64 }

// Step returns the step that collects bodies of up to size bytes. timeout is the time for an empty one.
func (m *Memory) Step(size int64, timeout time.Duration) exchange.Step {
	return exchange.Step{Name: "request body", Request: func(x *exchange.Exchange) bool {
		r := &x.Request
		if r.Body == nil || r.ContentLength >= 0 || r.Upgrade != "" || r.IsGRPC() || x.DryRun != nil {
			return true
		}
		exchange.WillBlock(x.Context())
		b := &body{memory: m, account: inflight.AccountOf(x)}
		b.account.Needed = true
		x.OnFinish(b)
		switch err := b.collect(r.Body, size, timeout); {
		case b.length > size:
			limit.FailBody(x, size)
		case err == errFull:
			failure.Unavailable(x, errcode.Overloaded, "The gateway has no room for the request's body.")
		case err != io.EOF:
			upstream.FailUpload(x, err)
		default:
			r.Body, r.ContentLength = &b.pages, b.length
			r.Trailers, r.Expects = nil, false
			if x.OnRetry != nil { // it signs the identity again
				x.OnRetry(x)
			}
			return true
		}
		return false
	}}
}

var errFull = errors.New("the memory for bodies is used up")

type body struct {
	memory           *Memory
	account          inflight.Account
	pages            net.Buffers
	length, capacity int64
}

// collect reads until an error, or until the body exceeds size.
func (b *body) collect(from io.Reader, size int64, timeout time.Duration) (err error) {
	share, began := int64(defaultShare), time.Now()
	if b.account.Budget.On() {
		share = b.account.Budget.Limit() / 2
	}
	for err == nil && b.length <= size {
		if b.length == b.capacity {
			more := min(max(b.length, minPage), maxPage, size+1-b.length)
			b.capacity += more
			if b.memory.used.Add(more) > share+1 || !b.account.Try(int(b.capacity)) { // one byte shows whether the body ends
				return errFull
			}
			b.pages = append(b.pages, make([]byte, 0, more))
		}
		if time.Since(began) > timeout+time.Duration(b.length/minRate)*time.Second {
			return exchange.ErrTimeout
		}
		var n int
		page := b.pages[len(b.pages)-1]
		n, err = from.Read(page[len(page):cap(page)])
		b.pages[len(b.pages)-1] = page[:len(page)+n]
		b.length += int64(n)
	}
	return err
}

// Finished implements exchange.Hook.
func (b *body) Finished(*exchange.Exchange, error) {
	b.memory.used.Add(-b.capacity)
	b.account.Set(0)
}
