package http1

import "net/http"

// ResponseHead is the head of a response. The zero value is ready for parsing, and can be reused.
type ResponseHead struct {
	Head
	// Status is from 100 to 599.
	Status int
	// Phrase is the reason phrase, which may be empty.
	Phrase []byte
}

// parseLine parses the status line (RFC 9112 §4). Some servers omit the space after the status if there is no
// phrase, which is accepted.
func (h *ResponseHead) parseLine(b []byte) (next int, err error) {
	const size = len("HTTP/1.1 200")
	for i := range min(len(b), size) {
		if !validStatusByte(i, b[i]) {
			return 0, errStatusLine
		}
	}
	if len(b) <= size {
		return 0, nil
	}
	if b[size] != ' ' && b[size] != '\r' {
		return 0, errStatusLine
	}
	h.Minor = int(b[7] - '0')
	h.Status = int(b[9]-'0')*100 + int(b[10]-'0')*10 + int(b[11]-'0')
	end, next, err := lineEnd(b, size)
	if next > 0 && end > size {
		h.Phrase = b[size+1 : end : end]
	}
	return next, err
}

// validStatusByte checks one byte of "HTTP/1.x NNN".
func validStatusByte(i int, c byte) bool {
	const prefix = "HTTP/1.x "
	switch {
	case i == 7:
		return c == '0' || c == '1'
	case i < len(prefix):
		return c == prefix[i]
	case i == len(prefix):
		return '1' <= c && c <= '5'
	}
	return digit(c)
}

// finish checks what depends on the whole head (RFC 9112 §6.3).
func (h *ResponseHead) finish(method string) error {
	if err := h.frame(ByClose); err != nil {
		return err
	}
	h.settle()
	switch {
	case h.Status < 200 || h.Status == http.StatusNoContent:
		// Such a response has no body, whatever the fields are. If they announce one, the sender may still send
		// it (RFC 9112 §6.1, RFC 9110 §8.6).
		h.KeepAlive = h.KeepAlive && h.Framing != ByChunks && h.ContentLength <= 0
		h.Framing, h.ContentLength = NoBody, -1
	case h.Status == http.StatusNotModified || method == http.MethodHead:
		h.Framing = NoBody
	case h.Framing == ByClose:
		h.KeepAlive = false
	}
	if h.Status != http.StatusSwitchingProtocols {
		h.Upgrade = ""
	}
	return nil
}
