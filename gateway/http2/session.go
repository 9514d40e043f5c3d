package http2

import (
	"encoding/binary"
	"sync"
	"time"

	"grapevine/gateway/http2/hpack"
)

// session is the state of a connection that is the same for a server and a client.
type session struct {
	// mu guards the fields below, and the fields of the type that embeds the session.
	mu sync.Mutex

	settled bool // the peer's first SETTINGS frame was received
	decoder hpack.Decoder
	block   headerBlock
	recv    window

	sendWindow   int // bytes that the peer accepts on all streams together
	streamWindow int // initial send window of new streams
	maxFrame     int // maximum length of sent frames
	maxReceived  int // maximum length of received frames
	noTable      tableUpdate

	useless  int   // counts the peer's useless frames, such as empty DATA frames, against maxUseless
	pingedAt int64 // when the last PING arrived
	replies  int   // acknowledgements in out

	out    []byte  // frames to write
	page   *output // the buffer that contains out
	hungUp bool    // this side of the connection is closed
	dead   bool    // the connection has ended
}

func (c *session) init(fields *hpack.Classifier) {
	c.decoder.Init(fields, defaultTableSize)
	c.sendWindow, c.streamWindow, c.maxFrame, c.maxReceived = defaultWindow, defaultWindow, maxFrame, maxFrame
}

// allowLargeFrames returns the setting that must be sent to the peer. A body in larger frames needs fewer system calls
// at both ends.
func (c *session) allowLargeFrames() setting {
	c.maxReceived = largeFrame
	return setting{settingMaxFrame, largeFrame}
}

// handleFrames checks the complete frames in b, and passes them to handle. It returns the incomplete rest. If code is
// not codeNone, the connection must end.
func (c *session) handleFrames(b []byte, handle func(f frame) errorCode) (rest []byte, code errorCode) {
	for len(b) >= frameHeadSize {
		length := int(b[0])<<16 | int(b[1])<<8 | int(b[2])
		if length > c.maxReceived {
			return nil, codeFrameSize
		}
		end := frameHeadSize + length
		if len(b) < end {
			break
		}
		f := frame{kind: b[3], flags: b[4], id: binary.BigEndian.Uint32(b[5:]) & maxID, size: length, payload: b[frameHeadSize:end]}
		switch {
		case (c.block.id != 0) != (f.kind == frameContinuation), c.block.id != 0 && f.id != c.block.id:
			return nil, codeProtocol
		case !c.settled && (f.kind != frameSettings || f.has(flagAck)):
			return nil, codeProtocol
		}
		if code = f.check(); code == codeNone {
			code = handle(f)
		}
		if code != codeNone {
			return nil, code
		}
		b = b[end:]
	}
	return b, codeNone
}

// maxUseless is the maximum number of useless frames, such as empty DATA frames, that a peer may send between two
// responses. It also limits the acknowledgements that wait for a peer that doesn't read.
const maxUseless = 10_000

// countUseless counts a useless frame. It returns codeCalm if the peer has sent too many.
func (c *session) countUseless() errorCode {
	if c.useless++; c.useless > maxUseless || c.replies > maxUseless {
		return codeCalm
	}
	return codeNone
}

// countData excuses two useless frames for a DATA frame with content, in either direction. gRPC answers each such frame
// with a PING and a SETTINGS frame while it measures the connection.
func (c *session) countData() { c.useless = max(0, c.useless-2) }

// answerPing acknowledges a PING. One that follows a pause keeps the connection alive, and is not useless. now is in
// nanoseconds.
func (c *session) answerPing(f *frame, now int64) errorCode {
	c.output()
	c.out = appendPing(c.out, flagAck, f.payload)
	c.replies++
	if now-c.pingedAt >= int64(time.Second) {
		c.useless--
	}
	c.pingedAt = now
	return c.countUseless()
}

// applySettings applies and acknowledges the peer's settings. It passes each setting to apply too, before it stores it.
func (c *session) applySettings(f *frame, apply func(setting) errorCode) errorCode {
	c.settled = true
	for p := f.payload; len(p) > 0; p = p[settingSize:] {
		s := setting{binary.BigEndian.Uint16(p), binary.BigEndian.Uint32(p[2:])}
		if code := s.check(); code != codeNone {
			return code
		}
		if code := apply(s); code != codeNone {
			return code
		}
		switch s.id {
		case settingTableSize:
			c.noTable.announced(s.value)
		case settingWindow:
			c.streamWindow = int(s.value)
		case settingMaxFrame:
			c.maxFrame = min(int(s.value), outputSize/2)
		}
	}
	c.output()
	c.out = appendFrameHead(c.out, 0, frameSettings, flagAck, 0)
	c.replies++
	return c.countUseless()
}

// headerBlock is a header block that may continue in CONTINUATION frames.
type headerBlock struct {
	id    uint32 // 0 if there is none
	flags byte   // of its HEADERS frame
	b     []byte
}

// collect adds a HEADERS or CONTINUATION frame to the current header block. It returns the block when it is complete.
// most is its maximum size.
func (c *session) collect(f *frame, most int) (whole headerBlock, code errorCode) {
	if f.kind == frameHeaders {
		if f.has(flagEndHeaders) {
			return headerBlock{f.id, f.flags, f.payload}, codeNone
		}
		c.block = headerBlock{id: f.id, flags: f.flags}
	}
	if len(c.block.b)+len(f.payload) > most {
		return whole, codeCalm
	}
	c.block.b = append(c.block.b, f.payload...)
	if !f.has(flagEndHeaders) {
		return whole, c.countUseless()
	}
	whole, c.block = c.block, headerBlock{}
	return whole, codeNone
}

// skip decodes a header block, but discards its fields. Each block must be decoded, because it changes the decoder's
// table.
func (c *session) skip(block []byte) errorCode {
	b, f := hpack.Block{Rest: block}, hpack.Field{}
	for {
		more, err := c.decoder.Next(&b, &f)
		if err != nil {
			return codeCompression
		}
		if !more {
			return codeNone
		}
		b.Memory = b.Memory[:0]
	}
}
