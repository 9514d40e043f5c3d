package spec

import (
	"errors"
	"fmt"
	"mime"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// tokenPattern matches a token (RFC 9110 §5.6.2).
const tokenPattern = "^[!#$%&'*+.^_`|~0-9A-Za-z-]+$"

var tokenSyntax = regexp.MustCompile(tokenPattern)

// HeaderName is the name of a header or cookie.
type HeaderName string

// UnmarshalText checks a name.
func (h *HeaderName) UnmarshalText(text []byte) error {
	if !tokenSyntax.Match(text) {
		return errors.New("is not a name of letters, digits and - such as X-Request-Id")
	}
	*h = HeaderName(text)
	return nil
}

func (HeaderName) pattern() string { return tokenPattern }

// HeaderValue is the value of a header.
type HeaderValue string

// UnmarshalText checks a value.
func (h *HeaderValue) UnmarshalText(text []byte) error {
	s := string(text)
	if i := strings.IndexFunc(s, func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }); i >= 0 {
		return fmt.Errorf("must not contain the control character %q", s[i])
	}
	if s != strings.Trim(s, " \t") {
		return errors.New("must not begin or end with a space")
	}
	*h = HeaderValue(s)
	return nil
}

func (HeaderValue) pattern() string { return `^[^\x00-\x08\x0a-\x1f\x7f]*$` }

// MediaType is a media type, optionally with parameters, such as text/html; charset=utf-8, or a range such as
// text/*.
type MediaType string

// UnmarshalText checks a media type.
func (m *MediaType) UnmarshalText(text []byte) error {
	if err := new(HeaderValue).UnmarshalText(text); err != nil { // the package mime trims line breaks
		return err
	}
	if _, _, err := mime.ParseMediaType(string(text)); err != nil || !strings.Contains(string(text), "/") {
		return errors.New("is not a media type such as text/html")
	}
	*m = MediaType(text)
	return nil
}

func (MediaType) pattern() string { return `^[^/]+/[^/]+` }

// hopHeaders are the hop-by-hop headers and the headers for framing (RFC 9110 §7.6.1), including non-standard headers
// that are still in use. Routes neither receive nor forward them. Host is handled separately, see isHost.
var hopHeaders = []string{
	"connection", "content-length", "expect", "http2-settings", "keep-alive", "proxy-authenticate",
	"proxy-authentication-info", "proxy-authorization", "proxy-connection", "te", "trailer", "transfer-encoding", "upgrade",
}

func isHopHeader(name string) bool { return slices.Contains(hopHeaders, strings.ToLower(name)) }

// Method is a request method.
type Method string

// UnmarshalText checks a method. Methods are case-sensitive. A lower-case method is probably a mistake and would never
// match, so it is refused. UnmarshalText also accepts "*". If a field doesn't allow "*", the check method of its struct
// must refuse it.
func (m *Method) UnmarshalText(text []byte) error {
	switch s := string(text); {
	case !tokenSyntax.MatchString(s):
		return errors.New("is not a request method")
	case s != strings.ToUpper(s):
		return fmt.Errorf("methods are in upper case: write %s", strings.ToUpper(s))
	default:
		*m = Method(s)
		return nil
	}
}

func (Method) pattern() string { return "^[!#$%&'*+.^_`|~0-9A-Z-]+$" }

// usualMethods contains the methods of RFC 9110 and RFC 5789.
var usualMethods = []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "TRACE", "CONNECT"}

// otherMethods contains valid methods whose names are similar to a usual method. noticeMethods accepts them without
// a notice. They come from the IANA registry and from well-known servers.
var otherMethods = []string{"PRI", "PURGE", "LINK", "LIST", "SEARCH", "COPY", "MOVE", "LOCK", "BIND", "ACL", "REPORT", "LABEL", "MERGE", "CHECKIN", "CHECKOUT"}

// noticeMethods adds a notice for each method that is probably a mistake. all is advice for users who want to allow all
// methods, such as "write *".
func noticeMethods(c *checks, methods []Method, all string) {
	for i, method := range methods {
		field := fmt.Sprintf("methods[%d]", i)
		switch hint := DidYouMean(string(method), slices.Values(usualMethods)); {
		case method == "ALL" || method == "ANY":
			c.notice(field, "is a method of that name: for all methods, %s", all)
		case hint != "" && !strings.Contains(string(method), "|") && !slices.Contains(usualMethods, string(method)) && !slices.Contains(otherMethods, string(method)):
			c.notice(field, "is no usual method%s", hint)
		}
	}
}

// Status is a status code, written as "502" or 502.
type Status int

// MarshalText returns the canonical form.
func (s Status) MarshalText() ([]byte, error) { return strconv.AppendInt(nil, int64(s), 10), nil }

// UnmarshalText parses a status code.
func (s *Status) UnmarshalText(text []byte) error {
	code, err := strconv.Atoi(string(text))
	if err != nil || code < 100 || code > 599 || len(text) != 3 {
		return errors.New("is not a status code from 100 to 599")
	}
	*s = Status(code)
	return nil
}

func (Status) pattern() string { return `^[1-5][0-9]{2}$` }

// RetryOn is a reason for a retry: connect, reset, timeout or a status code.
type RetryOn string

// UnmarshalText checks a reason.
func (r *RetryOn) UnmarshalText(text []byte) error {
	words := []string{"connect", "reset", "timeout"}
	var code Status
	if !slices.Contains(words, string(text)) && code.UnmarshalText(text) != nil {
		return fmt.Errorf("must be connect, reset, timeout or a status code%s", DidYouMean(string(text), slices.Values(words)))
	}
	if code != 0 && code < 400 {
		return errors.New("is not the status code of a failure, 400 to 599")
	}
	*r = RetryOn(text)
	return nil
}

// Status returns the status code, or 0 if it is one of the words.
func (r RetryOn) Status() (code Status) {
	_ = code.UnmarshalText([]byte(r)) // words are not status codes
	return code
}

func (RetryOn) pattern() string { return `^(connect|reset|timeout|[45][0-9]{2})$` }
