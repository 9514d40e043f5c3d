package http1

import (
	"io"
	"math"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/httpsyntax"
)

// maxChunkWaste limits the overhead of chunk lines. Otherwise a body of single bytes with long extensions would
// require reading 256 times its size.
const maxChunkWaste = 8 << 10

// maxChunkDigits is the maximum number of digits of a size below 2^64.
const maxChunkDigits = 16

// ChunkedDecoder decodes a chunked body (RFC 9112 §7.1). The zero value is ready to use.
type ChunkedDecoder struct {
	// Trailers are the trailer fields that may be forwarded. They are complete when Decode has returned io.EOF,
	// and valid until Reset.
	Trailers exchange.Fields

	// lenient accepts whitespace that is tolerated in responses: around the ";" of a chunk extension (RFC 9112
	// §7.1.1), and before the colon of a trailer (§5.1).
	lenient bool

	state  chunkState
	left   int64 // remaining data bytes of this chunk
	digits int   // number of digits of the size
	line   int   // bytes after the size on its line
	waste  int
	count  int    // number of trailer lines
	raw    []byte // the trailer section so far
	at     int    // position of its current line
}

type chunkState uint8

const (
	atSize chunkState = iota
	afterSize
	inExtension
	atSizeLF
	inData
	atDataCR
	atDataLF
	atTrailers // directly after the last chunk's line
	atLastLF   // in an empty trailer section
	inTrailers
	atEnd
)

// Reset prepares the decoder for another body.
func (d *ChunkedDecoder) Reset() {
	*d = ChunkedDecoder{Trailers: d.Trailers[:0], raw: d.raw[:0], lenient: d.lenient}
}

// Data returns the number of data bytes that follow next in the body. They may be read without Decode, but must
// then be reported to Skip.
func (d *ChunkedDecoder) Data() int64 {
	if d.state != inData {
		return 0
	}
	return d.left
}

// Skip records that n bytes of data were read without Decode. n must be at most Data.
func (d *ChunkedDecoder) Skip(n int64) {
	if d.left -= n; d.left == 0 {
		d.state = atDataCR
	}
}

// Decode decodes src into dst until one of them is used up, the body ends (io.EOF), or the body is malformed
// (*Refusal). It returns the number of bytes written to dst and read from src. After io.EOF, the rest of src
// belongs to the next message. dst and src may start at the same byte. After an error, call Reset.
func (d *ChunkedDecoder) Decode(dst, src []byte) (nd, ns int, err error) {
	for ns < len(src) {
		if d.state == inData {
			n := copy(dst[nd:], src[ns:ns+int(min(d.left, int64(len(src)-ns)))])
			if n == 0 {
				return nd, ns, nil
			}
			nd, ns = nd+n, ns+n
			d.Skip(int64(n))
			continue
		}
		if err := d.step(src[ns]); err != nil {
			return nd, ns, err
		}
		ns++
		if d.state == atEnd {
			return nd, ns, io.EOF
		}
	}
	return nd, ns, nil
}

// step processes one byte that is not data.
func (d *ChunkedDecoder) step(c byte) error {
	switch d.state {
	case atSize:
		return d.stepSize(c)
	case afterSize:
		return d.stepAfterSize(c)
	case inExtension:
		return d.stepExtension(c)
	case atSizeLF:
		if c != '\n' {
			return errBareCR
		}
		return d.endLine()
	case atDataCR:
		if c != '\r' {
			return errChunkEnd
		}
		d.state = atDataLF
	case atDataLF:
		if c != '\n' {
			return errChunkEnd
		}
		d.state, d.left, d.digits, d.line = atSize, 0, 0, 0
	case atTrailers:
		if c == '\r' {
			d.state = atLastLF
			return nil
		}
		d.state = inTrailers
		return d.stepTrailers(c)
	case atLastLF:
		if c != '\n' {
			return errBareCR
		}
		d.state = atEnd
	case inTrailers:
		return d.stepTrailers(c)
	}
	return nil
}

// stepSize handles a byte of the size, or the byte after it. In a request, whitespace after the size is refused,
// because servers disagree on whether to trim it, and would see different chunks.
func (d *ChunkedDecoder) stepSize(c byte) error {
	digit := httpsyntax.Unhex(c)
	switch {
	case digit >= 0:
		if d.digits++; d.digits > maxChunkDigits || d.left > math.MaxInt64>>4 {
			return errChunkSize
		}
		d.left = d.left<<4 | int64(digit)
	case d.digits == 0:
		return errChunkSize
	case c == '\r':
		d.state = atSizeLF
	case c == '\n':
		return errBareLF
	case c == ';':
		d.state, d.line = inExtension, 1
	case d.lenient && isBlank(c):
		d.state, d.line = afterSize, 1
	default:
		return errChunkSize
	}
	return nil
}

// stepAfterSize handles whitespace after the size. Only an extension may follow it.
func (d *ChunkedDecoder) stepAfterSize(c byte) error {
	if d.line++; d.line > MaxChunkLine {
		return errChunkLine
	}
	switch {
	case c == ';':
		d.state = inExtension
	case !isBlank(c):
		return errChunkSize
	}
	return nil
}

func (d *ChunkedDecoder) stepExtension(c byte) error {
	switch {
	case c == '\r':
		d.state = atSizeLF
		return nil
	case c == '\n':
		return errBareLF
	case !isText(c):
		return errChunkLine
	}
	if d.line++; d.line > MaxChunkLine {
		return errChunkLine
	}
	return nil
}

// endLine processes the end of a size line. Data follows, or the trailers if the size is 0.
func (d *ChunkedDecoder) endLine() error {
	if d.left == 0 {
		d.state = atTrailers
		return nil
	}
	d.state = inData
	// A line of 16 bytes, and overhead of up to twice the data, are free.
	d.waste += d.digits + d.line + len("\r\n\r\n") - 16
	d.waste = max(0, d.waste-int(min(2*min(d.left, maxChunkWaste), maxChunkWaste)))
	if d.waste > maxChunkWaste {
		return errChunkLine
	}
	return nil
}

// stepTrailers processes a byte of a non-empty trailer section.
func (d *ChunkedDecoder) stepTrailers(c byte) error {
	if len(d.raw) >= MaxTrailers {
		return errTrailers
	}
	d.raw = append(d.raw, c)
	if c != '\n' {
		return nil
	}
	empty, _, err := emptyLine(d.raw, d.at)
	if err != nil || empty {
		d.state = atEnd
		return err
	}
	name, value, next, err := parseField(d.raw, d.at, d.lenient)
	if err != nil {
		return err
	}
	if d.count++; d.count > MaxFields {
		return errTrailers
	}
	if exchange.MayTrail(name) {
		d.Trailers.Append(name, value)
	}
	d.at = next
	return nil
}
