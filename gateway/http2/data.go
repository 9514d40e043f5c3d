package http2

import (
	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/gateway/http2/hpack"
)

// handleData handles a DATA frame (RFC 9113 §6.1). The flow-control windows also count padding. No reader receives
// the padding, so handleData credits it to the client immediately.
func (c *conn) handleData(f *frame) errorCode {
	size := f.size
	if c.isIdle(f.id) {
		return codeProtocol
	}
	if c.recv.open -= size; c.recv.open < 0 {
		return codeFlowControl
	}
	s := c.streams.find(f.id)
	if s == nil || s.ended {
		c.recv.credit(&c.session, 0, size)
		return c.handleLateData(s, f.id, size, f.has(flagEndStream))
	}
	b := s.body
	if b.recv.open -= size; b.recv.open < 0 {
		c.recv.credit(&c.session, 0, size)
		c.reset(s, codeFlowControl)
		return codeNone
	}
	n := len(f.payload)
	if b.left >= 0 {
		b.left -= int64(n)
	}
	end := f.has(flagEndStream)
	if s.head.length >= 0 && (b.left < 0 || end && b.left > 0) { // RFC 9113 §8.1.1
		c.recv.credit(&c.session, 0, size)
		c.reset(s, codeProtocol)
		return codeNone
	}
	c.recv.credit(&c.session, 0, size-n)
	s.expects = s.expects && n == 0
	if n > 0 {
		b.receive(f.payload)
		c.noteBuffered(n)
		c.countData()
	}
	if end {
		c.endRequest(s)
		return codeNone
	}
	b.recv.credit(&c.session, s.id, size-n)
	if n == 0 {
		return c.countUseless()
	}
	return codeNone
}

// handleLateData handles data for a stream that the client has ended, or that doesn't exist any more.
func (c *conn) handleLateData(s *stream, id uint32, size int, end bool) errorCode {
	if s != nil {
		c.reset(s, codeStreamClosed)
		return codeNone
	}
	if c.discard(id, size, end) {
		return codeNone
	}
	recently, reset := c.streams.closedBefore(id)
	if recently && !reset {
		return codeStreamClosed
	}
	return c.countUseless() // the client may have sent the frame before it received the RST_STREAM frame
}

// endRequest records that the client has sent its whole request.
func (c *conn) endRequest(s *stream) {
	s.ended = true
	s.body.canRead.Broadcast()
}

// handleTrailers handles a header block for an open stream. The block contains the request's trailers, and must end
// the stream.
func (c *conn) handleTrailers(s *stream, flags byte, block []byte) errorCode {
	if s.ended {
		c.reset(s, codeStreamClosed)
		return c.ignore(block)
	}
	trailers, valid, code := c.decodeTrailers(block, nil, nil)
	if code != codeNone {
		return code
	}
	if !valid || flags&flagEndStream == 0 || s.body.left > 0 {
		c.reset(s, codeProtocol)
		return codeNone
	}
	s.trailers = trailers
	c.endRequest(s)
	return codeNone
}

// decodeTrailers appends the fields of a header block that may be forwarded as trailers. It stores their names and values
// in memory.
func (c *session) decodeTrailers(block []byte, trailers exchange.Fields, memory []byte) (_ exchange.Fields, valid bool, code errorCode) {
	b, f := hpack.Block{Rest: block, Memory: memory}, hpack.Field{}
	valid, count, size := true, 0, 0
	for {
		more, err := c.decoder.Next(&b, &f)
		if err != nil {
			return nil, false, codeCompression
		}
		if !more {
			return trailers, valid, codeNone
		}
		count, size = count+1, size+len(f.Name)+len(f.Value)
		if valid = valid && !isPseudo(f.Class) && f.Class != classMalformed && http1.CheckTrailers(count, size) == nil; !valid {
			b.Memory = b.Memory[:0]
			continue
		}
		if exchange.MayTrail(f.Name) {
			trailers.Append(f.Name, trimBlanks(f.Value))
		}
	}
}
