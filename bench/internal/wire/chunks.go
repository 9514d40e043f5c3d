//go:build linux

package wire

import (
	"bytes"
	"strconv"
)

// chunks finds the end of a body in chunked encoding. Trailers are not supported.
type chunks struct {
	left int    // remaining bytes of the current chunk, including its line end
	line []byte // the part of a chunk's size line that has arrived
	last bool   // the last chunk has arrived, and only the final empty line is missing
}

// skip processes received bytes. ended reports whether the body is complete. ok is false if the body is malformed, or if
// more bytes follow it.
func (c *chunks) skip(got []byte) (ended, ok bool) {
	for len(got) > 0 {
		if n := min(c.left, len(got)); n > 0 {
			c.left -= n
			got = got[n:]
			continue
		}
		line, rest, whole := bytes.Cut(got, []byte("\n"))
		c.line = append(c.line, line...)
		if got = rest; !whole {
			return false, len(c.line) < 20
		}
		text := string(bytes.TrimSuffix(c.line, []byte("\r")))
		c.line = c.line[:0]
		if c.last {
			return true, text == "" && len(got) == 0
		}
		size, err := strconv.ParseUint(text, 16, 31)
		if err != nil {
			return false, false
		}
		c.left, c.last = int(size)+len("\r\n"), size == 0
		if c.last {
			c.left = 0
		}
	}
	return false, true
}
