package action

import (
	"bytes"
	"io"
	"time"

	"grapevine/gateway/exchange"
)

var (
	// comment is a comment line of an event stream, followed by an empty line. Clients ignore comment lines, and
	// also empty lines between two events.
	comment = []byte(":\n\n")
	// byteOrderMark may only be at the beginning of an event stream.
	byteOrderMark = []byte("\ufeff")
)

// timedReader is implemented by response bodies that support reads with a time limit. ReadWithin returns 0 and no error
// if no data arrives within d.
type timedReader interface {
	io.ReadCloser
	ReadWithin(p []byte, d time.Duration) (int, error)
}

// SendComments adds a comment to an event stream each time the backend has sent nothing for the duration every. If
// every is 0, it adds no comments. It does not change compressed streams or other responses.
func SendComments(x *exchange.Exchange, every time.Duration) {
	r := &x.Response
	body, waits := r.Body.(timedReader)
	if every == 0 || !waits || r.ContentLength >= 0 || !IsEventStream(r.Fields) {
		return
	}
	for coding := range r.Fields.Values("Content-Encoding") {
		if !exchange.EqualName(coding, "identity") {
			return
		}
	}
	r.Body = &commented{timedReader: body, every: every, tail: [3]byte{0, '\n', '\n'}}
}

// IsEventStream reports whether a response consists of server-sent events.
func IsEventStream(fields exchange.Fields) bool { return fields.IsEventStream() }

// commented is a response body that adds comments to the event stream of a backend.
type commented struct {
	timedReader
	every time.Duration
	tail  [3]byte // the last bytes; at first two line ends, because a comment may also be before the first event
	begun bool    // the first byte has arrived
	early bool    // a comment was sent before the first byte
}

func (c *commented) Read(p []byte) (int, error) {
	for {
		n, err := c.ReadWithin(p, c.every)
		switch {
		case n > 0:
			if !c.begun {
				c.begun = true
				if n, err = c.trimMark(p, n, err); n == 0 && err == nil {
					continue
				}
			}
			c.remember(p[:n])
			return n, err
		case err != nil:
			return 0, err
		case c.betweenEvents() && len(p) >= len(comment):
			c.early = c.early || !c.begun
			return copy(p, comment), nil
		}
	}
}

// trimMark removes a byte order mark from the first n bytes of the stream if a comment was sent before them. Otherwise,
// clients would read the mark as part of the first field's name.
func (c *commented) trimMark(p []byte, n int, err error) (int, error) {
	if !c.early {
		return n, err
	}
	for n < len(byteOrderMark) && len(p) > n && err == nil && bytes.HasPrefix(byteOrderMark, p[:n]) {
		var more int
		more, err = c.ReadWithin(p[n:], c.every)
		n += more
	}
	if rest, found := bytes.CutPrefix(p[:n], byteOrderMark); found {
		n = copy(p, rest)
	}
	return n, err
}

func (c *commented) remember(p []byte) {
	last := append(c.tail[:len(c.tail):len(c.tail)], p[max(0, len(p)-len(c.tail)):]...)
	copy(c.tail[:], last[len(last)-len(c.tail):])
}

// betweenEvents reports whether the stream ends with an empty line. Lines end with CRLF, LF or CR.
func (c *commented) betweenEvents() bool {
	isEnd := func(b byte) bool { return b == '\n' || b == '\r' }
	before, last := c.tail[1], c.tail[2]
	if before == '\r' && last == '\n' {
		before = c.tail[0]
	}
	return isEnd(before) && isEnd(last)
}
