package http2

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/gateway/overload/pressure"
)

// errUnexecuted means that the destination has not executed a request, so it can be sent again whatever its method is.
var errUnexecuted = errors.New("the destination has refused the request without executing it")

func refusal(code *errcode.Code, detail string) *http1.Refusal {
	return &http1.Refusal{Status: 502, Code: code.Name, Detail: detail}
}

func violation(detail string) *http1.Refusal { return refusal(errcode.BadHTTP2, detail) }

var (
	errEarlyData    = violation("DATA precedes the response's head")
	errAfterEnd     = violation("a frame follows the end of the response")
	errFlowControl  = violation("a stream violates flow control")
	errBadTrailers  = violation("the trailers are malformed or too large, or don't end the response")
	errResponseLong = refusal(errcode.BadContentLength, "the body is longer than its Content-Length")
)

// maxInput limits the growth of a connection's buffer for received bytes. It is enough for two frames of the
// maximum length.
const maxInput = 2 * (frameHeadSize + largeFrame)

// receive waits for data, and handles its frames. After an error, it must not be called again.
func (c *clientConn) receive() error {
	n, err := c.conn.Read(c.in[c.have:])
	if n == 0 {
		return err
	}
	in := c.in[:c.have+n]
	c.mu.Lock()
	defer c.mu.Unlock()
	rest, code := c.handleFrames(in, c.handle)
	if code != codeNone {
		err = ErrNoHTTP2
		if c.settled {
			err = violation(fmt.Sprintf("the connection violates HTTP/2, with error code %d of RFC 9113", code))
		}
		c.fail(code, err)
		return err
	}
	if len(in) == len(c.in) && len(c.in) < maxInput { // more has probably arrived
		c.in = make([]byte, min(2*len(c.in), maxInput))
	}
	c.have, c.heard, c.askedAt = copy(c.in, rest), true, 0
	c.flush()
	return err
}

func (c *clientConn) handle(f frame) errorCode {
	if c.dead {
		return codeNone
	}
	if f.id >= c.nextID && f.kind != framePriority && f.kind <= frameContinuation { // no such stream was opened
		return codeProtocol
	}
	switch f.kind {
	case frameData:
		return c.handleData(&f)
	case frameHeaders, frameContinuation:
		block, code := c.collect(&f, 2*maxResponseHead)
		if block.id == 0 {
			return code
		}
		return c.handleBlock(&block)
	case frameWindowUpdate:
		return c.handleWindowUpdate(&f)
	case frameReset:
		c.handleReset(&f)
		return codeNone
	case frameGoAway:
		c.handleGoAway(&f)
	case frameSettings:
		if !f.has(flagAck) {
			return c.applySettings(&f, c.applySetting)
		}
	case framePing:
		if !f.has(flagAck) {
			return c.answerPing(&f, c.u.now())
		}
		return codeNone
	}
	return c.countUseless()
}

func (c *clientConn) handleData(f *frame) errorCode {
	c.recv.credit(&c.session, 0, f.size)
	k, n, end := c.find(f.id), len(f.payload), f.has(flagEndStream)
	switch {
	case k == nil: // the destination may have sent it before it got RST_STREAM
	case k.ended:
		c.abort(k, codeStreamClosed, errAfterEnd)
	case k.status == 0:
		c.abort(k, codeProtocol, errEarlyData)
	case f.size > k.recv.open:
		c.abort(k, codeFlowControl, errFlowControl)
	case k.left >= 0 && int64(n) > k.left:
		c.abort(k, codeProtocol, errResponseLong)
	case k.unread+n >= maxFrame && k.bytes.Consumer.IsLarge() && !k.bytes.Consumer.MayBuffer(int64(n)): // its window can't be taken back in time
		c.abort(k, codeCancel, pressure.ErrExhausted)
	default:
		k.recv.open -= f.size
		k.receive(f.payload)
		if end {
			c.endResponse(k)
		} else if f.size > n {
			k.recv.credit(&c.session, k.id, f.size-n)
		}
	}
	if n == 0 && !end {
		return c.countUseless()
	}
	c.countData()
	return codeNone
}

// endResponse handles the end of a response. k may be invalid afterwards.
func (c *clientConn) endResponse(k *call) {
	if k.left > 0 {
		c.abort(k, codeProtocol, io.ErrUnexpectedEOF)
		return
	}
	k.ended = true
	k.changed.Signal()
	if k.sentAll {
		c.remove(k, nil)
	}
}

// handleBlock handles a complete header block: a response's head or its trailers.
func (c *clientConn) handleBlock(block *headerBlock) errorCode {
	k, end := c.find(block.id), block.flags&flagEndStream != 0
	switch {
	case k == nil:
		return c.skip(block.b)
	case k.ended:
		c.abort(k, codeStreamClosed, errAfterEnd)
		return c.skip(block.b)
	case k.status != 0:
		trailers, valid, code := c.decodeTrailers(block.b, k.trailerMemory[:0], k.free)
		switch {
		case code != codeNone:
			return code
		case !valid || !end:
			c.abort(k, codeProtocol, errBadTrailers)
		default:
			k.trailers = trailers
			c.endResponse(k)
		}
		return codeNone
	}
	k.accepted, c.answered, c.useless = true, true, 0
	switch refused, code := k.decodeHead(block.b, end); {
	case code != codeNone:
		return code
	case refused != nil:
		c.abort(k, codeProtocol, refused)
	case end:
		c.endResponse(k)
	default:
		k.changed.Signal()
	}
	return codeNone
}

func (c *clientConn) handleWindowUpdate(f *frame) errorCode {
	more := int(f.number())
	if f.id == 0 {
		if c.sendWindow += more; c.sendWindow > maxWindow {
			return codeFlowControl
		}
		c.wakeSenders()
		return codeNone
	}
	switch k := c.find(f.id); {
	case k == nil:
	case more == 0:
		c.abort(k, codeProtocol, errFlowControl)
	case k.sendWindow+more > maxWindow:
		c.abort(k, codeFlowControl, errFlowControl)
	default:
		k.sendWindow, k.consumed = k.sendWindow+more, true
		k.canSend.Signal()
	}
	return codeNone
}

func (c *clientConn) handleReset(f *frame) {
	k, code := c.find(f.id), errorCode(binary.BigEndian.Uint32(f.payload))
	switch {
	case k == nil:
	case code == codeRefused && !k.accepted:
		c.remove(k, errUnexecuted)
	case code == codeHTTP1Required && !k.accepted:
		c.remove(k, ErrHTTP1Required)
	case code == codeNone && k.status != 0 && k.left == 0: // the response is complete by its length
		k.ended = true
		c.remove(k, nil)
	default:
		// Node.js resets all new streams with this code while the responses of a connection take too much memory.
		c.retired = c.retired || code == codeCalm
		c.remove(k, &exchange.ResetError{Code: uint32(code)})
	}
}

// handleGoAway ends the calls that the destination will not serve (RFC 9113 §6.8).
func (c *clientConn) handleGoAway(f *frame) {
	last, code := f.number(), errorCode(binary.BigEndian.Uint32(f.payload[4:]))
	if c.retired = true; code != codeNone {
		c.err = fmt.Errorf("the destination sent GOAWAY with error code %d and %.100q", code, f.payload[8:])
	}
	for _, k := range slices.Backward(c.calls) {
		switch {
		case k.alone && !k.accepted && code == codeCalm:
			c.remove(k, errRequestHead)
		case k.accepted || k.id <= last:
		case code == codeHTTP1Required:
			c.remove(k, ErrHTTP1Required)
		default:
			c.remove(k, errUnexecuted)
		}
	}
	if len(c.calls) == 0 {
		c.close(codeNone)
	}
}

func (c *clientConn) applySetting(s setting) errorCode {
	switch s.id {
	case settingPush:
		if s.value != 0 { // RFC 9113 §6.5.2
			return codeProtocol
		}
	case settingMaxStreams:
		c.maxCalls = int(min(s.value, maxCalls))
	case settingMaxHead:
		c.maxHead = int(min(s.value, maxWindow))
	case settingWindow:
		for _, k := range c.calls {
			if k.sendWindow += int(s.value) - c.streamWindow; k.sendWindow > maxWindow {
				return codeFlowControl
			}
			k.canSend.Signal()
		}
	}
	return codeNone
}
