package http2

import "sync"

// Sizes of the buffers for reading a response's body. The large size is used if much of the body is left, or if the
// last read returned enough to fill a small buffer.
const (
	smallPart = 4 << 10
	largePart = 64 << 10
)

// part is a buffer for a part of a response's body, or for received frames.
type part struct {
	b    []byte
	pool *sync.Pool
}

var smallParts, largeParts = newPartPool(smallPart), newPartPool(largePart)

func newPartPool(size int) *sync.Pool {
	pool := new(sync.Pool)
	pool.New = func() any { return &part{make([]byte, size), pool} }
	return pool
}

// maxLarge is the maximum number of large parts that a connection uses at the same time. If one stream uses up the
// client's window, the responses of all other streams may have to wait. Each waiting response keeps its buffer in
// memory.
const maxLarge = 16

func (c *conn) takePart(large bool) *part {
	if large {
		if c.large.Add(1) <= maxLarge {
			return largeParts.Get().(*part)
		}
		c.large.Add(-1)
	}
	return smallParts.Get().(*part)
}

func (c *conn) releasePart(p *part) {
	if len(p.b) == largePart {
		c.large.Add(-1)
	}
	p.release()
}

func (p *part) release() {
	poison(p.b)
	p.pool.Put(p)
}
