package http1

import (
	"io"
	"net/http"

	"grapevine/gateway/errcode"
)

const (
	// maxResponseHead limits a response's head. It is larger than a request's, because applications set many
	// cookies and long policies.
	maxResponseHead = 256 << 10
	// maxInterim limits the number of informational responses to a request. A few are enough for any use. A
	// destination that sent them endlessly would keep the exchange busy until its timeout.
	maxInterim = 10
)

// Faults of a destination that the parser doesn't detect.
var (
	errInterimFlood  = refusalFor(errcode.InterimFlood, "more than 10 informational responses")
	errResponseHead  = refusalFor(errcode.ResponseHeadTooLarge, "the response's head is larger than 256 KiB")
	errSwitched      = refusalFor(errcode.UnexpectedSwitch, "switched to a protocol that was not requested")
	errSwitchedEarly = refusalFor(errcode.EarlySwitch, "switched protocols before the request had ended")
)

// awaitHead relays informational responses and reads the final head.
func (a *upstreamAttempt) awaitHead() error {
	again := true // no head so far has ended the connection
	for range maxInterim + 1 {
		n, err := a.readHead()
		if err != nil {
			asked, err := a.handleContinue(err)
			if !asked {
				return err
			}
			continue
		}
		a.from += n
		again = again && a.head.KeepAlive
		if a.head.KeepAlive = again; a.head.Status >= 200 || a.head.Status == http.StatusSwitchingProtocols {
			return a.accept()
		}
		a.x.RelayInterim(a.head.Status, a.head.Fields)
		if _, err := a.handleContinue(nil); err != nil {
			return err
		}
	}
	return errInterimFlood
}

// readHead reads the next head. n is its length. It stays in memory, at from.
func (a *upstreamAttempt) readHead() (n int, err error) {
	for seen := 0; ; {
		b := a.buf[a.from:a.to]
		if len(b) > 0 {
			if n, err = a.head.parseUpTo(maxResponseHead, b, seen, a.x.Request.Method); n > 0 || err != nil {
				return n, err
			}
		}
		seen = len(b)
		if err := a.fill(); err != nil {
			return 0, err
		}
	}
}

// fill reads more bytes into memory, and makes room for them if necessary.
func (a *upstreamAttempt) fill() error {
	switch {
	case a.from == a.to:
		a.from, a.to = 0, 0
	case a.to == len(a.buf) && a.from > 0:
		a.to = copy(a.buf, a.buf[a.from:a.to])
		a.from = 0
	case a.to == len(a.buf):
		a.buf = append(a.buf, make([]byte, len(a.buf))...)
	}
	n, err := a.read(a.buf[a.to:])
	if n > 0 {
		a.to += n
		a.answered = true
		return nil
	}
	if err == io.EOF && a.to > a.from {
		return io.ErrUnexpectedEOF
	}
	return err
}

// parseUpTo parses the head at the beginning of b, whose size most limits. method is the request's. seen, n and the error
// are as in RequestHead.Parse. Heads with a status below 200, except 101, are followed by another head.
func (h *ResponseHead) parseUpTo(most int, b []byte, seen int, method string) (n int, err error) {
	if seen == 0 || canEnd(b, seen) {
		h.reset(false)
		h.Phrase = nil
		if n, err = h.parseWhole(b, method); err != nil {
			return 0, err
		}
	}
	if n > most || n == 0 && len(b) >= most {
		return 0, errResponseHead
	}
	return n, nil
}

func (h *ResponseHead) parseWhole(b []byte, method string) (n int, err error) {
	pos, err := h.parseLine(b)
	if err != nil || pos == 0 {
		return 0, err
	}
	if n, err = h.parseFields(b, pos); err != nil || n == 0 {
		return 0, err
	}
	return n, h.finish(method)
}
