package compression

import (
	"io"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/overload/inflight"
	"grapevine/gateway/overload/pressure"
)

// gatherTime is how long the gateway waits for more data before it flushes the encoder. Each flush makes the compressed
// body a little larger.
const gatherTime = 5 * time.Millisecond

// buffered is a body that already has some of its bytes in memory. Buffered returns these bytes, and Discard marks the
// first n of them as read. See http1.Stream.
type buffered interface {
	Buffered() []byte
	Discard(n int)
}

// timed is a body that supports reads with a time limit at no additional cost, see http1.Stream. The bodies of package
// stdhttp don't implement timed, because their method ReadWithin needs a goroutine.
type timed interface {
	buffered
	ReadWithin(p []byte, d time.Duration) (int, error)
}

// body is a response body that compresses the original body, source, while it is read.
type body struct {
	x      *exchange.Exchange
	source io.ReadCloser
	timed  timed // source if it supports time limits, or nil
	length int64 // number of bytes that source should have, or -1
	read   int64 // number of bytes read from source

	encoder encoder          // nil if the rest of source is not compressed
	pending bool             // the encoder has data that was not flushed
	bytes   inflight.Account // counts encoder and memory
	memory  *buffer
	ready   []byte // the part of memory that was not read yet
	err     error  // returned by Read after the last byte of ready
}

// compress replaces the response's body. It returns false if the client gets the original bytes. This happens if the
// body is too small, if too many other bodies are being compressed, or if memory is short.
func (p *Policy) compress(x *exchange.Exchange) bool {
	r, bytes := &x.Response, inflight.AccountOf(x)
	if !bytes.Try(wholeSize) {
		return false
	}
	// A large stored body is streamed like a forwarded one, or each slow client would hold a compressed copy.
	if source, ok := r.Body.(buffered); ok && r.ContentLength >= 0 && (r.StoredFrom == "" || r.ContentLength <= wholeSize) {
		if data := source.Buffered(); int64(len(data)) == r.ContentLength {
			packed := pack(x.Coding, data)
			x.Uncompressed = r.ContentLength
			source.Discard(len(data))
			r.Body, r.ContentLength = &body{source: r.Body, bytes: bytes, memory: packed, ready: packed.b, err: io.EOF}, int64(len(packed.b))
			return true
		}
	}
	b := &body{x: x, source: r.Body, length: r.ContentLength, bytes: bytes, memory: newBuffer()}
	b.timed, _ = r.Body.(timed)
	r.Body = b
	return b.begin(p.minSize)
}

// begin reads the data that is already available. If this is the whole body, begin compresses it at once. So the
// body needs no encoder while the client reads the response. It returns false if the body is not compressed.
func (b *body) begin(minSize int64) bool {
	r := &b.x.Response
	paused := true
	if b.timed != nil || b.length >= 0 { // without a time limit or a known length, reading could delay the head of the response
		var n int
		n, paused, b.err = b.gather(b.memory.b[:wholeSize], false)
		b.ready = b.memory.b[:n]
	}
	if b.err == io.EOF || b.read == b.length && len(r.Trailers) == 0 {
		b.err = io.EOF
		large := b.read >= minSize
		if large {
			packed := pack(b.x.Coding, b.ready)
			b.x.Uncompressed = b.read
			b.memory.release()
			b.memory, b.ready = packed, packed.b
		}
		if len(r.Trailers) == 0 { // trailers need a chunked body, which has no Content-Length
			r.ContentLength = int64(len(b.ready))
		}
		return large
	}
	if !b.bytes.Try(wholeSize + encoderSize) {
		return false
	}
	if b.encoder = openStream(b.x.Coding); b.encoder == nil {
		b.bytes.Set(wholeSize)
		return false
	}
	r.ContentLength = -1
	data, err := b.memory, b.err
	b.memory = newBuffer()
	b.encoder.Reset(b.memory)
	b.encode(b.ready, paused, err)
	data.release()
	return true
}

// gather reads into p until p is full, the body ends, or gatherTime has passed. If gatherTime has passed, paused is
// true. If wait is true, gather waits for the first byte without a time limit. If the body doesn't support time
// limits, gather reads only once, and paused is always true.
func (b *body) gather(p []byte, wait bool) (n int, paused bool, err error) {
	if b.timed == nil || wait {
		n, err = b.source.Read(p)
		paused = b.timed == nil // it is unknown whether more data follows soon, so everything is flushed
	}
	for end := time.Now().Add(gatherTime); b.timed != nil && n < len(p) && err == nil && !paused; {
		more, left := 0, time.Until(end)
		if left > 0 {
			more, err = b.timed.ReadWithin(p[n:], left)
		}
		n += more
		paused = more == 0 && err == nil
	}
	b.read += int64(n)
	if err == io.EOF && b.length >= 0 && b.read != b.length {
		err = io.ErrUnexpectedEOF
	}
	return n, paused, err
}

// encode compresses data. err is the error that ended the source, or nil. encode writes the end of the compressed
// data only if err is io.EOF. So a client notices if the response is incomplete.
func (b *body) encode(data []byte, paused bool, err error) {
	b.memory.b = b.memory.b[:0]
	if len(data) > 0 {
		_, _ = b.encoder.Write(data) // writing to a buffer can't fail
		b.pending = true
	}
	switch {
	case err == io.EOF:
		_ = b.encoder.Close() // can't fail either
		b.x.Response.Trailers.DelFunc(isDigest)
	case b.pending && (paused || err != nil):
		_ = b.encoder.Flush() // can't fail either
		b.pending = false
	}
	b.ready, b.err = b.memory.b, err
}

// smallRead is the minimum size of a caller's buffer into which advance also reads the original bytes. If the buffer
// is smaller, advance uses its own buffer, because small parts of a body compress badly.
const smallRead = 4 << 10

// advance reads and compresses the next part of the body. p is the caller's buffer, which advance may use as temporary
// memory.
func (b *body) advance(p []byte) {
	if len(p) < smallRead {
		input := newBuffer()
		defer input.release()
		p = input.b[:wholeSize]
	}
	isFresh := b.read < wholeSize // most of a new encoder takes no memory until it is used
	n, paused, err := b.gather(p, !b.pending)
	if isFresh && !b.bytes.Consumer.MayBuffer(encoderSize) {
		b.err = pressure.ErrExhausted
		return
	}
	b.encode(p[:n], paused, err)
}

// Read returns compressed bytes.
func (b *body) Read(p []byte) (int, error) {
	for len(b.ready) == 0 && b.err == nil && len(p) > 0 {
		if b.encoder == nil {
			return b.source.Read(p)
		}
		b.advance(p)
	}
	n := copy(p, b.ready)
	if b.Discard(n); len(b.ready) > 0 {
		return n, nil
	}
	return n, b.err
}

// Buffered returns the compressed bytes that are in memory. The gateway sends them together with the head of the
// response.
func (b *body) Buffered() []byte { return b.ready }

// Discard marks n bytes of Buffered as read.
func (b *body) Discard(n int) { b.ready = b.ready[n:] }

// Close releases the memory and closes the original body.
func (b *body) Close() error {
	if b.encoder != nil {
		b.x.Uncompressed = b.read
		closeStream(b.x.Coding, b.encoder)
		b.encoder = nil
	}
	if b.memory != nil {
		b.memory.release()
		b.memory, b.ready = nil, nil
	}
	b.bytes.Set(0)
	return b.source.Close()
}
