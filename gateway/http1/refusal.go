package http1

import (
	"fmt"

	"grapevine/gateway/errcode"
)

// Limits for heads and framing, in bytes unless stated otherwise.
const (
	// MaxRequestLine limits the request line. RFC 9112 §3 recommends at least 8,000.
	MaxRequestLine = 8 << 10
	// MaxHead limits a head: its first line, all fields and the empty line.
	MaxHead = 64 << 10
	// MaxFields limits the number of field lines in a head and in a trailer section, and the number of announced
	// trailers.
	MaxFields = 100
	// MaxChunkLine limits what follows a chunk's size on its line: extensions, which are ignored and not
	// forwarded.
	MaxChunkLine = 256
	// MaxTrailers limits a trailer section.
	MaxTrailers = 8 << 10
	// maxMethod limits a method. The longest registered one has 17 bytes.
	maxMethod = 32
)

// Refusal is the error for an invalid message. The connection must then be closed, because the beginning of the
// next message is unknown.
type Refusal struct {
	// Status is the response status for an invalid request. For an invalid response it is always 502.
	Status int
	// Code is a stable identifier in snake case.
	Code string
	// Detail is a sentence for people.
	Detail string
}

func (r *Refusal) Error() string { return r.Detail }

// Reason implements exchange.Refused.
func (r *Refusal) Reason() string { return r.Code }

func refusalFor(c *errcode.Code, detail string) *Refusal { return &Refusal{c.Status, c.Name, detail} }

// The refusals are variables, so that refusing costs no allocation.
var (
	// RFC 9112 §2.2: a recipient MAY accept a single LF as the end of a line, and not all do. A bare CR is
	// invalid.
	errBareLF = refusalFor(errcode.BareLF, "A line ends with LF alone; it must end with CRLF.")
	errBareCR = refusalFor(errcode.BareCR, "A CR is not followed by LF.")
	// RFC 9110 §5.5: CR, LF and NUL in a value are dangerous, other control characters invalid.
	errControl = refusalFor(errcode.ControlInField, "A field's value has a control character.")
	// RFC 9112 §5.2: a server MUST refuse or unfold a folded line. §2.2: the same for whitespace before the
	// first field.
	errFold = refusalFor(errcode.FoldedLine, "A field line begins with whitespace.")
	// RFC 9112 §5.1: whitespace between name and colon MUST be refused.
	errSpaceBeforeColon = refusalFor(errcode.SpaceBeforeColon, "There is whitespace between a field's name and its colon.")
	// RFC 9110 §5.1: a name is a token.
	errFieldName = refusalFor(errcode.BadFieldName, "A field line must begin with a valid name and a colon.")
	// RFC 9110 §5.4.
	errHeadSize  = refusalFor(errcode.HeadTooLarge, "The head is larger than 64 KiB.")
	errHeadCount = refusalFor(errcode.TooManyFields, "The head has more than 100 fields, or announces as many trailers.")

	// RFC 9112 §3: method SP request-target SP HTTP-version, with single spaces.
	errRequestLine = refusalFor(errcode.BadRequestLine, "The request line must be a method, a target and a version, separated by single spaces.")
	errProxyHeader = refusalFor(errcode.BadRequestLine, "There is a PROXY protocol header instead of a request. "+
		"It is accepted once for each connection, from the addresses in proxyProtocol of gateway/config/headers.")
	// RFC 9110 §9.1: a method is a token.
	errMethod = refusalFor(errcode.BadMethod, "The method has an invalid character.")
	// RFC 9112 §3: the method is longer than any implemented one.
	errMethodSize = refusalFor(errcode.MethodTooLong, "The method is longer than 32 bytes.")
	// RFC 9110 §9.3.6: CONNECT requests a tunnel, which a gateway doesn't support.
	errConnect = refusalFor(errcode.MethodNotSupported, "CONNECT is not supported.")
	// RFC 9112 §3, RFC 9110 §15.5.15.
	errLineSize = refusalFor(errcode.TargetTooLong, "The request line is longer than 8 KiB.")
	// RFC 9112 §3.2: no whitespace. RFC 3986 §2: only ASCII.
	errTarget = refusalFor(errcode.BadTarget, `The target has an invalid byte, such as a space, "#" or a control character.`)
	// RFC 9112 §3.2: origin-form, absolute-form, or asterisk-form with OPTIONS (§3.2.4).
	errTargetForm = refusalFor(errcode.BadTargetForm, `The target must be a path, an http URI, or "*" with OPTIONS.`)
	// RFC 9110 §2.5, §15.6.6.
	errVersion = refusalFor(errcode.VersionNotSupported, "The version must be HTTP/1.0 or HTTP/1.1.")

	// RFC 9112 §3.2: exactly one Host in HTTP/1.1, and a valid one.
	errNoHost    = refusalFor(errcode.NoHost, "An HTTP/1.1 request must have a Host field.")
	errManyHosts = refusalFor(errcode.ManyHosts, "The request has more than one Host.")
	errHost      = refusalFor(errcode.BadHost, "The host must be a name or an address, with an optional port.")

	// RFC 9110 §8.6: 1*DIGIT. Recipients MAY refuse lists and repeated lines of equal numbers. Only requests
	// with them are refused.
	errLength      = refusalFor(errcode.BadContentLength, "Content-Length must be a decimal number below 2^63.")
	errManyLengths = refusalFor(errcode.ManyContentLengths, "The message has more than one Content-Length.")
	// RFC 9112 §6.3 item 3: this may be request smuggling or response splitting.
	errLengthAndCoding = refusalFor(errcode.LengthAndCoding, "The message has Content-Length and Transfer-Encoding.")
	// RFC 9112 §6.3 item 4, §6.1: "chunked" exactly once, as the last coding.
	errCoding = refusalFor(errcode.BadTransferEncoding, "Transfer-Encoding must name the chunked coding exactly once, at the end.")
	// RFC 9112 §6.1: an unsupported coding.
	errUnknownCoding = refusalFor(errcode.CodingNotSupported, "Transfer-Encoding names a coding other than chunked.")
	// RFC 9112 §6.1: the framing of such a message is faulty.
	errCodingIn10 = refusalFor(errcode.CodingInHTTP10, "An HTTP/1.0 message has Transfer-Encoding.")
	// RFC 3875 §4.1.18: CGI-like backends read "_" as "-".
	errUnderscoreName = refusalFor(errcode.UnderscoreFraming, `A field is named like Content-Length or Transfer-Encoding, but with "_".`)
	// RFC 9110 §10.1.1.
	errExpect = refusalFor(errcode.ExpectationFailed, "The only supported expectation is 100-continue.")

	// RFC 9112 §4.
	errStatusLine = refusalFor(errcode.BadStatusLine, "The status line must be a version, a status from 100 to 599 and a phrase.")

	// RFC 9112 §7.1.
	errChunkSize = refusalFor(errcode.BadChunkSize, "A chunk's size must be a hexadecimal number below 2^63, with at most 16 digits.")
	errChunkLine = refusalFor(errcode.BadChunkExtension, "A chunk's extension is invalid or longer than 256 bytes.")
	errChunkEnd  = refusalFor(errcode.BadChunkEnd, "A chunk's data is not followed by CRLF.")
	errTrailers  = refusalFor(errcode.TrailersTooLarge, "The trailer section is larger than 8 KiB.")
)

// checkHead returns a *Refusal if a head of n bytes is larger than the server's own limit.
func (s *Server) checkHead(n int) error {
	most := s.limits().MaxHead
	if most == 0 || n <= most {
		return nil
	}
	return &Refusal{errHeadSize.Status, errHeadSize.Code, fmt.Sprintf("The head is larger than %d bytes.", most)}
}
