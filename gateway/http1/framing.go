package http1

import (
	"math"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/protocol/fieldline"
)

// Framing is the way in which the end of a message's body is determined (RFC 9112 §6.3).
type Framing int

// Ways of framing a body.
const (
	// NoBody: the message ends with its head.
	NoBody Framing = iota
	// ByLength: Content-Length is the number of bytes, which may be 0.
	ByLength
	// ByChunks: the body is chunked.
	ByChunks
	// ByClose: the body ends when the connection closes. Only for responses.
	ByClose
)

// Head contains what the heads of requests and responses have in common.
type Head struct {
	// Minor is the minor version, 0 or 1.
	Minor int
	// Fields are the field lines in order, without Content-Length, Transfer-Encoding and the Host of a request.
	Fields exchange.Fields
	// Trailers are the names announced by Trailer, except those that are not allowed in trailers.
	Trailers exchange.Fields
	// Framing is how the body ends. ContentLength is the length for ByLength. For the NoBody of a 304 or of a
	// response to HEAD, it is the length that a GET would have had, if known. Otherwise it is -1.
	Framing       Framing
	ContentLength int64
	// KeepAlive reports whether the sender keeps the connection open for another message: in HTTP/1.1 unless
	// there is "Connection: close", in HTTP/1.0 only with "Connection: keep-alive".
	KeepAlive bool
	// Upgrade is "websocket" if Connection contains "upgrade" and the value of Upgrade is just "websocket".
	// Otherwise it is "".
	Upgrade string

	count            int
	announced        int // number of trailers that are announced, including forbidden ones
	hosts            int
	host             []byte
	codings          int
	codingErr        error
	saysClose        bool
	saysKeep         bool
	saysUpgrade      bool
	upgrades         int
	protocol         []byte // of Upgrade; after settle, nil unless the message asks for or confirms an upgrade
	expects          bool
	otherExpectation bool // Expect contains something other than 100-continue
	fromClient       bool
	idleFor          time.Duration // how long the sender keeps the idle connection open, see exchange.IdleAfter
}

func (h *Head) reset(fromClient bool) {
	fields, trailers := h.Fields[:0], h.Trailers[:0]
	*h = Head{}
	h.Fields, h.Trailers, h.ContentLength, h.fromClient, h.idleFor = fields, trailers, -1, fromClient, exchange.IdleFor
}

// parseFields parses the field lines from pos up to the empty line. n is the end of the head, or 0 if it is
// incomplete.
func (h *Head) parseFields(b []byte, pos int) (n int, err error) {
	for ended := false; !ended; {
		if pos, err = h.parseOrdinary(b, pos); err != nil {
			return 0, err
		}
		pos, ended, err = h.parseAny(b, pos)
	}
	return pos, err
}

// parseAny parses the line at pos. If ended is set, next and err are the results of parseFields.
func (h *Head) parseAny(b []byte, pos int) (next int, ended bool, err error) {
	if empty, known, err := emptyLine(b, pos); err != nil || !known {
		return 0, true, err
	} else if empty {
		return pos + 2, true, nil
	}
	name, value, next, err := parseField(b, pos, !h.fromClient)
	if err != nil || next == 0 {
		return 0, true, err
	}
	if b[pos+len(name)] != ':' && framesMessage(name) {
		return 0, true, errSpaceBeforeColon // other recipients may ignore such a field, and find a different end of the message
	}
	if h.count++; h.count > MaxFields {
		return 0, true, errHeadCount
	}
	keep, err := h.note(name, value)
	if err != nil {
		return 0, true, err
	}
	if keep {
		h.Fields.Append(name, value)
	}
	return next, false, nil
}

// parseOrdinary is a faster parseAny for the ordinary lines at pos, if there are any. It returns their end.
func (h *Head) parseOrdinary(b []byte, pos int) (next int, err error) {
	var lines [24]fieldline.Line
	n := min(fieldline.Split(b, pos, lines[:]), MaxFields-h.count)
	h.count += n
	for _, line := range lines[:n] {
		colon, end := int(line.Colon), int(line.End)
		name, from := b[pos:colon:colon], colon+1
		pos = end + len("\r\n")
		for b[from] == ' ' { // CR ends this at the latest
			from++
		}
		for end > from && b[end-1] == ' ' {
			end--
		}
		keep, value := true, b[from:end:end]
		if notedNames.MayContain(name) {
			if keep, err = h.note(name, value); err != nil {
				return 0, err
			}
		}
		if keep {
			h.Fields.Append(name, value)
		}
	}
	return pos, nil
}

// framesMessage reports whether a field determines where its message ends.
func framesMessage(name []byte) bool {
	return exchange.EqualName(name, "Content-Length") || exchange.EqualName(name, "Transfer-Encoding")
}

// notedNames contains the names that note looks for.
var notedNames = fieldline.NewFilter("Host", "Expect", "Upgrade", "Trailer", "Connection", "Keep-Alive", "Content-Length", "Transfer-Encoding")

// note records what a field means for its message. keep is false if the field is removed from Fields. Each name must
// also be in notedNames.
func (h *Head) note(name, value []byte) (keep bool, err error) {
	switch len(name) {
	case len("Host"):
		if h.fromClient && exchange.EqualName(name, "Host") {
			h.hosts++
			h.host = value
			return false, nil
		}
	case len("Expect"):
		if h.fromClient && exchange.EqualName(name, "Expect") {
			h.noteExpect(value)
		}
	case len("Upgrade"):
		if exchange.EqualName(name, "Upgrade") {
			h.upgrades++
			h.protocol = value
		} else if exchange.EqualName(name, "Trailer") {
			return true, h.noteTrailer(value)
		}
	case len("Connection"):
		if exchange.EqualName(name, "Connection") {
			h.noteConnection(value)
		} else if !h.fromClient && exchange.EqualName(name, "Keep-Alive") {
			h.idleFor = min(h.idleFor, exchange.IdleAfter(value))
		}
	case len("Content-Length"):
		if exchange.EqualName(name, "Content-Length") {
			return false, h.noteLength(value)
		}
		if exchange.SameField(name, "Content-Length") {
			return false, errUnderscoreName
		}
	case len("Transfer-Encoding"):
		if exchange.EqualName(name, "Transfer-Encoding") {
			h.noteCoding(value)
			return false, nil
		}
		if exchange.SameField(name, "Transfer-Encoding") {
			return false, errUnderscoreName
		}
	}
	return true, nil
}

func (h *Head) noteExpect(value []byte) {
	for more := true; more; {
		var element []byte
		element, value, more = nextElement(value)
		switch {
		case len(element) == 0: // RFC 9110 §5.6.1.2: lists may have empty elements
		case exchange.EqualName(element, "100-continue"):
			h.expects = true
		default:
			h.otherExpectation = true
		}
	}
}

func (h *Head) noteTrailer(value []byte) error {
	for more := true; more; {
		if h.announced++; h.announced > MaxFields {
			return errHeadCount // each would be a line of the forwarded head
		}
		var name []byte
		name, value, more = nextElement(value)
		if validName(name) && exchange.MayTrail(name) {
			h.Trailers = append(h.Trailers, exchange.Field{Name: name[:len(name):len(name)]})
		}
	}
	return nil
}

func validName(name []byte) bool {
	for _, c := range name {
		if !isToken[c] {
			return false
		}
	}
	return len(name) > 0
}

func (h *Head) noteConnection(value []byte) {
	for more := true; more; {
		var option []byte
		option, value, more = nextElement(value)
		switch len(option) {
		case len("close"):
			h.saysClose = h.saysClose || exchange.EqualName(option, "close")
		case len("upgrade"):
			h.saysUpgrade = h.saysUpgrade || exchange.EqualName(option, "upgrade")
		case len("keep-alive"):
			h.saysKeep = h.saysKeep || exchange.EqualName(option, "keep-alive")
		}
	}
}

// noteLength parses a Content-Length field. A request may have only one number. A response may repeat it, in one
// line or in several (RFC 9112 §6.3 item 5).
func (h *Head) noteLength(value []byte) error {
	if h.fromClient {
		return h.noteOneLength(value)
	}
	for more := true; more; {
		var element []byte
		element, value, more = nextElement(value)
		if err := h.noteOneLength(element); err != nil {
			return err
		}
	}
	return nil
}

func (h *Head) noteOneLength(value []byte) error {
	if h.ContentLength >= 0 && h.fromClient {
		return errManyLengths
	}
	n := int64(0)
	for _, c := range value {
		digit := int64(c) - '0'
		if digit < 0 || digit > 9 || n > (math.MaxInt64-digit)/10 {
			return errLength
		}
		n = n*10 + digit
	}
	switch {
	case len(value) == 0:
		return errLength
	case h.ContentLength >= 0 && n != h.ContentLength:
		return errManyLengths
	}
	h.ContentLength = n
	return nil
}

func (h *Head) noteCoding(value []byte) {
	if h.codings++; h.codings > 1 {
		h.codingErr = errCoding
		return
	}
	chunked := false
	for more := true; more; {
		var coding []byte
		coding, value, more = nextElement(value)
		switch {
		case chunked || len(coding) == 0:
			h.codingErr = errCoding
			return
		case exchange.EqualName(coding, "chunked"):
			chunked = true
		default:
			h.codingErr = errUnknownCoding
		}
	}
}

// frame sets h.Framing according to the fields Content-Length and Transfer-Encoding. If the message has neither of
// them, frame sets h.Framing to without.
func (h *Head) frame(without Framing) error {
	switch {
	case h.codings > 0 && h.ContentLength >= 0:
		return errLengthAndCoding
	case h.codings > 0 && h.Minor == 0:
		return errCodingIn10
	case h.codingErr != nil:
		return h.codingErr
	case h.codings > 0:
		h.Framing = ByChunks
	case h.ContentLength >= 0:
		h.Framing = ByLength
	default:
		h.Framing = without
	}
	return nil
}

// settle evaluates the connection options (RFC 9112 §9.3).
func (h *Head) settle() {
	h.KeepAlive = !h.saysClose && h.idleFor > 0 && (h.Minor == 1 || h.saysKeep)
	if !h.saysUpgrade || h.upgrades != 1 || h.Minor != 1 {
		h.protocol = nil
	} else if exchange.EqualName(h.protocol, "websocket") {
		h.Upgrade = "websocket"
	}
}
