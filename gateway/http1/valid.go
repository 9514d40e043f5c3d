package http1

import (
	"net/http"

	"grapevine/gateway/exchange"
)

// ValidName reports whether b is a valid name of a field or method: a token (RFC 9110 §5.6.2).
func ValidName(b []byte) bool { return validName(b) }

// ValidValue reports whether b has no control character other than tab. Surrounding whitespace is allowed.
func ValidValue(b []byte) bool { return textEnd(b, 0) == len(b) }

// ValidTarget reports whether b has only bytes that are allowed in a request target. It doesn't check the target's form.
func ValidTarget(b []byte) bool { return validTarget(b) }

// ValidAuthority reports whether b is a host name or an address with an optional port, and no user information.
func ValidAuthority(b []byte) bool { return validAuthority(b) }

// MethodName returns a method as a string. Common methods cost no allocation.
func MethodName(b []byte) string { return method(b) }

// CheckRequest applies the limits and rules for a head to a request that a library has parsed. It returns nil if the
// request is valid. It doesn't check the form of the target, the syntax of fields, or the size of the head.
func CheckRequest(r *exchange.Request) *Refusal {
	switch {
	case r.Method == http.MethodConnect:
		return errConnect
	case len(r.Method) > maxMethod:
		return errMethodSize
	case len(r.Target) > MaxRequestLine:
		return errLineSize
	case !validTarget(r.Target):
		return errTarget
	case !validAuthority(r.Authority):
		return errHost
	case len(r.Fields) > MaxFields || len(r.Trailers) > MaxFields:
		return errHeadCount
	}
	for expectation := range r.Fields.Values("Expect") {
		if !exchange.EqualName(expectation, "100-continue") {
			return errExpect
		}
	}
	return nil
}

// CheckTrailers returns a *Refusal if a trailer section exceeds its limits. size is the total size of all names and values.
func CheckTrailers(count, size int) error {
	if count > MaxFields || size+count*len(": \r\n") > MaxTrailers {
		return errTrailers
	}
	return nil
}
