package wsrelay

// GoingAway is a close frame with status 1001 (RFC 6455 §7.4.1), as a server sends it, without a mask.
var GoingAway = []byte{0x88, 0x02, 0x03, 0xe9}

// Tracker tracks the frames of a WebSocket (RFC 6455 §5.2), to know whether the stream is between two frames. The
// zero value is ready to use.
type Tracker struct {
	head [14]byte // header of the current frame: 2 bytes, then 0, 2 or 8 bytes of length, then 0 or 4 bytes of mask
	have int      // received bytes of head
	left uint64   // remaining bytes of payload
	// HasClose is set once a close frame has begun.
	HasClose bool
}

const opcodeMask, opcodeClose = 0x0f, 0x08

// Between reports whether the stream is between two frames.
func (f *Tracker) Between() bool { return f.have == 0 && f.left == 0 }

// Feed tracks the next bytes of the stream.
func (f *Tracker) Feed(p []byte) {
	for len(p) > 0 {
		if f.left > 0 {
			n := min(f.left, uint64(len(p)))
			f.left -= n
			p = p[n:]
			continue
		}
		f.head[f.have] = p[0]
		f.have++
		p = p[1:]
		if f.have >= 2 && f.have == f.headSize() {
			f.left, f.have = f.payload(), 0
			f.HasClose = f.HasClose || f.head[0]&opcodeMask == opcodeClose
		}
	}
}

// headSize returns the length of the current frame's header. The first 2 bytes of the header must have been received.
func (f *Tracker) headSize() int {
	size := 2
	switch f.head[1] & 0x7f {
	case 126:
		size += 2
	case 127:
		size += 8
	}
	if f.head[1]&0x80 != 0 {
		size += 4
	}
	return size
}

func (f *Tracker) payload() (n uint64) {
	var extended []byte
	switch short := f.head[1] & 0x7f; short {
	case 126:
		extended = f.head[2:4]
	case 127:
		extended = f.head[2:10]
	default:
		return uint64(short)
	}
	for _, b := range extended {
		n = n<<8 | uint64(b)
	}
	return n
}
