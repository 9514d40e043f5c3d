package http2

import "encoding/binary"

// Types of frames (RFC 9113 §6).
const (
	frameData         = 0x0
	frameHeaders      = 0x1
	framePriority     = 0x2
	frameReset        = 0x3
	frameSettings     = 0x4
	framePushPromise  = 0x5
	framePing         = 0x6
	frameGoAway       = 0x7
	frameWindowUpdate = 0x8
	frameContinuation = 0x9
)

// Flags of frames.
const (
	flagAck        = 0x1 // SETTINGS and PING
	flagEndStream  = 0x1 // DATA and HEADERS
	flagEndHeaders = 0x4
	flagPadded     = 0x8
	flagPriority   = 0x20
)

// Settings (RFC 9113 §6.5.2, RFC 8441 §3).
const (
	settingTableSize           = 0x1
	settingPush                = 0x2
	settingMaxStreams          = 0x3
	settingWindow              = 0x4
	settingMaxFrame            = 0x5
	settingMaxHead             = 0x6
	settingConnect             = 0x8
	settingNoPriorities        = 0x9 // RFC 9218 §2.1
	settingSize                = 6
	defaultWindow              = 1<<16 - 1
	maxWindow                  = 1<<31 - 1
	defaultTableSize           = 4096
	frameHeadSize              = 9
	maxFrame                   = 1 << 14 // the default maximum length of frames
	largeFrame                 = 1 << 16 // maximum length of received frames, after it was announced
	priorityLength             = 5
	prefaceText                = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	maxID               uint32 = 1<<31 - 1
)

// errorCode is the error code in a RST_STREAM or GOAWAY frame (RFC 9113 §7).
type errorCode uint32

const (
	codeNone          errorCode = 0x0
	codeProtocol      errorCode = 0x1
	codeInternal      errorCode = 0x2
	codeFlowControl   errorCode = 0x3
	codeStreamClosed  errorCode = 0x5
	codeFrameSize     errorCode = 0x6
	codeRefused       errorCode = 0x7
	codeCancel        errorCode = 0x8
	codeCompression   errorCode = 0x9
	codeCalm          errorCode = 0xb
	codeHTTP1Required errorCode = 0xd
)

// frame is a received frame. payload is only valid while the frame is being handled.
type frame struct {
	kind, flags byte
	id          uint32
	size        int // the length with padding, which flow control counts
	payload     []byte
}

func (f *frame) has(flag byte) bool { return f.flags&flag != 0 }

// number returns the 31-bit number at the beginning of the payload.
func (f *frame) number() uint32 { return binary.BigEndian.Uint32(f.payload) & maxID }

// check checks the rules that don't depend on the state of the connection (RFC 9113 §6). It removes padding and
// priorities from the payload. Servers open no streams, because push is never enabled.
func (f *frame) check() errorCode {
	ofStream, valid, sized := f.id&1 == 1, true, true
	switch f.kind {
	case frameData:
		valid = ofStream && f.unpad()
	case frameHeaders:
		if valid = ofStream && f.unpad(); valid && f.has(flagPriority) {
			if sized = len(f.payload) >= priorityLength; sized {
				valid, f.payload = f.number() != f.id, f.payload[priorityLength:]
			}
		}
	case framePriority:
		sized = len(f.payload) == priorityLength
		valid = f.id != 0 && (!sized || f.number() != f.id)
	case frameReset:
		valid, sized = ofStream, len(f.payload) == 4
	case frameSettings:
		valid, sized = f.id == 0, len(f.payload)%settingSize == 0 && (!f.has(flagAck) || len(f.payload) == 0)
	case framePushPromise:
		valid = false
	case framePing:
		valid, sized = f.id == 0, len(f.payload) == 8
	case frameGoAway:
		valid, sized = f.id == 0, len(f.payload) >= 8
	case frameWindowUpdate:
		sized = len(f.payload) == 4
		valid = !sized || ofStream || f.id == 0 && f.number() > 0
	}
	switch {
	case !valid:
		return codeProtocol
	case !sized:
		return codeFrameSize
	}
	return codeNone
}

// unpad removes padding. It returns false if there is more padding than payload.
func (f *frame) unpad() bool {
	if !f.has(flagPadded) {
		return true
	}
	if len(f.payload) == 0 || int(f.payload[0]) >= len(f.payload) {
		return false
	}
	f.payload = f.payload[1 : len(f.payload)-int(f.payload[0])]
	return true
}

func appendFrameHead(dst []byte, length int, kind, flags byte, id uint32) []byte {
	return append(dst, byte(length>>16), byte(length>>8), byte(length), kind, flags, byte(id>>24), byte(id>>16), byte(id>>8), byte(id))
}

// appendNumber appends a frame whose payload is one number.
func appendNumber(dst []byte, kind byte, id, number uint32) []byte {
	return binary.BigEndian.AppendUint32(appendFrameHead(dst, 4, kind, 0, id), number)
}

func appendGoAway(dst []byte, last uint32, code errorCode) []byte {
	dst = binary.BigEndian.AppendUint32(appendFrameHead(dst, 8, frameGoAway, 0, 0), last)
	return binary.BigEndian.AppendUint32(dst, uint32(code))
}

func appendPing(dst []byte, flags byte, data []byte) []byte {
	return append(appendFrameHead(dst, 8, framePing, flags, 0), data...)
}

// setting is a parameter in a SETTINGS frame.
type setting struct {
	id    uint16
	value uint32
}

func (s setting) check() errorCode {
	switch {
	case s.id == settingPush && s.value > 1, s.id == settingMaxFrame && (s.value < maxFrame || s.value >= 1<<24):
		return codeProtocol
	case s.id == settingWindow && s.value > maxWindow:
		return codeFlowControl
	}
	return codeNone
}

func appendSettings(dst []byte, settings ...setting) []byte {
	dst = appendFrameHead(dst, settingSize*len(settings), frameSettings, 0, 0)
	for _, s := range settings {
		dst = binary.BigEndian.AppendUint16(dst, s.id)
		dst = binary.BigEndian.AppendUint32(dst, s.value)
	}
	return dst
}
