package http1

import (
	"sync"

	"grapevine/gateway/exchange"
)

const (
	// requestPage is enough for most request heads.
	requestPage = 8 << 10
	// smallRequest is enough for most requests of programs, and for the requests of browsers with few cookies.
	smallRequest = 1 << 10
	// pageSize is enough for most forwarded messages.
	pageSize = 14 << 10
	// largeSize is enough for the largest head and some bytes after it, or for a part of a body.
	largeSize = MaxHead + requestPage
)

// buffer is reusable memory for large heads and parts of bodies.
type buffer struct{ b [largeSize]byte }

var buffers = sync.Pool{New: func() any { return new(buffer) }}

var requestPages = sync.Pool{New: func() any { return new([requestPage]byte) }}

// page is memory for one message. It is only held while the message is built or received, not while waiting. So
// the next page taken from the pool was used a moment ago, and is still in the processor's caches.
type page struct {
	fields [pageFields]exchange.Field
	b      [pageSize]byte
}

// pageFields is enough for most responses.
const pageFields = 32

var pages = sync.Pool{New: func() any { return new(page) }}

func (p *page) release() {
	poison(p.b[:])
	pages.Put(p)
}

// poisoning overwrites memory when it is released, so that a test detects later reads. Tests set it before
// serving anything.
var poisoning bool

func poison(b []byte) {
	if poisoning {
		for i := range b {
			b[i] = 0xdb
		}
	}
}

func (b *buffer) release() {
	poison(b.b[:])
	buffers.Put(b)
}
