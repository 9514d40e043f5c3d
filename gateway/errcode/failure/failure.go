// Package failure has the error responses and the classes of upstream errors that several parts of the gateway share.
package failure

import (
	"errors"
	"fmt"
	"strings"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/overload/pressure"
)

// RetryAfter asks the client to try again after a second. It is used for failures that may end soon.
var RetryAfter = exchange.Field{Name: []byte("Retry-After"), Value: []byte("1")}

// Unavailable responds with a code whose status is 503, and asks the client to try again soon.
func Unavailable(x *exchange.Exchange, code *errcode.Code, detail string) {
	x.Fail(code.Problem(detail, RetryAfter))
}

// Method responds with 405. subject is what accepts the allowed methods, in the plural.
func Method(x *exchange.Exchange, subject string, methods []string) {
	allow := strings.Join(methods, ", ")
	x.Fail(errcode.MethodNotAllowed.Problem(fmt.Sprintf("%s for this path accept only %s.", subject, allow),
		exchange.Field{Name: []byte("Allow"), Value: []byte(allow)}))
}

// Internal responds with 500.
func Internal(x *exchange.Exchange) {
	x.Fail(errcode.InternalError.Problem("The gateway could not serve the request."))
}

// PhaseOf returns the phase in which an attempt has failed.
func PhaseOf(err error) exchange.Phase {
	var attempt *exchange.AttemptError
	if errors.As(err, &attempt) {
		return attempt.Phase
	}
	return exchange.PhaseExchange
}

// Refusal returns why a response was invalid, given the error err of the attempt. It returns nil if the cause
// is the connection, the client or this node. For example, a client's invalid body is also an exchange.Refused, but
// not the destination's fault.
func Refusal(err error) exchange.Refused {
	if err == nil { // avoids the memory allocation in PhaseOf
		return nil
	}
	if phase := PhaseOf(err); phase != exchange.PhaseExchange && phase != exchange.PhaseConnect {
		return nil
	}
	why, _ := errors.AsType[exchange.Refused](err)
	return why
}

// BrokenByDestination reports whether the destination cut off a response. A timeout in a response of unknown
// length doesn't count, because such a stream may be silent for any time. Nor does the end of a call at its deadline, or
// because its client has sent too much.
func BrokenByDestination(x *exchange.Exchange) bool {
	stream := x.Response.ContentLength < 0
	if errors.Is(x.BodyErr, pressure.ErrExhausted) {
		return false
	}
	return x.BodyErr != nil && x.Context().Err() == nil && !(stream && errors.Is(x.BodyErr, exchange.ErrTimeout)) &&
		!errors.Is(x.BodyErr, exchange.ErrBodyTooLarge) && !x.PastDeadline()
}

// NoMemory replaces a backend's response. It doesn't ask for a retry, because the request was executed.
func NoMemory(x *exchange.Exchange) {
	x.DropResponse() // first, because an allocation may wait for the garbage collector
	x.Fail(errcode.Overloaded.Problem("The service has answered, but the gateway has no memory for the response."))
}
