package exchange

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"time"
)

// IsGRPC reports whether the request is a gRPC call. These calls use HTTP/2 or later. For gRPC-Web, which also
// works over HTTP/1.1, IsGRPC returns false.
func (r *Request) IsGRPC() bool {
	if len(r.Protocol) != len("2") || r.Method != "POST" {
		return false
	}
	return r.Fields.isGRPC()
}

func (f Fields) isGRPC() bool { return IsGRPCType(f.Get("Content-Type")) }

// IsGRPCType reports whether a value of Content-Type denotes gRPC.
func IsGRPCType(value []byte) bool {
	const grpc = "application/grpc"
	if len(value) < len(grpc) || !bytes.EqualFold(value[:len(grpc)], []byte(grpc)) {
		return false
	}
	return len(value) == len(grpc) || value[len(grpc)] == '+' || value[len(grpc)] == ';'
}

// maxTimeoutDigits is the limit for the number in grpc-timeout (gRPC's PROTOCOL-HTTP2.md).
const maxTimeoutDigits = 8

// GRPCTimeout returns the time that a gRPC call may take from Exchange.Started on. ok is false for other requests, and
// unless the call has exactly one valid grpc-timeout. The service decides whether it accepts such a call.
func (r *Request) GRPCTimeout() (timeout time.Duration, ok bool) {
	if !r.IsGRPC() {
		return 0, false
	}
	return parseGRPCTimeout(r.Fields.Joined("Grpc-Timeout"))
}

func parseGRPCTimeout(value []byte) (timeout time.Duration, ok bool) {
	digits := len(value) - 1
	if digits < 1 || digits > maxTimeoutDigits {
		return 0, false
	}
	var unit time.Duration
	switch value[digits] {
	case 'H':
		unit = time.Hour
	case 'M':
		unit = time.Minute
	case 'S':
		unit = time.Second
	case 'm':
		unit = time.Millisecond
	case 'u':
		unit = time.Microsecond
	case 'n':
		unit = time.Nanosecond
	default:
		return 0, false
	}
	for _, c := range value[:digits] {
		if c < '0' || c > '9' {
			return 0, false
		}
		timeout = 10*timeout + time.Duration(c-'0')
	}
	return min(timeout, math.MaxInt64/unit) * unit, true
}

// TimeLeft returns the time until the deadline of a gRPC call or of TimeLimit, which is negative after it. ok is false if
// the request has no deadline.
func (x *Exchange) TimeLeft() (left time.Duration, ok bool) {
	timeout, ok := x.Request.GRPCTimeout()
	if x.TimeLimit > 0 && (!ok || x.TimeLimit < timeout) {
		timeout, ok = x.TimeLimit, true
	}
	if !ok || x.Started.IsZero() {
		return 0, false
	}
	return timeout - time.Since(x.Started), true
}

// deadlineSlack allows for services whose timers expire a little early, because they count whole ticks.
const deadlineSlack = 10 * time.Millisecond

// PastDeadline reports whether the request's deadline has come. A failure at that time says nothing
// about the destination, which is expected to abort the call.
func (x *Exchange) PastDeadline() bool {
	left, ok := x.TimeLeft()
	return ok && left <= min(deadlineSlack, time.Since(x.Started)/10)
}

// DeadlineExceeded is the problem code of a gRPC call that was not complete at its deadline.
const DeadlineExceeded = "deadline_exceeded"

// ErrBodyTooLarge matches the error of a request's body that exceeds its route's limit.
var ErrBodyTooLarge = errors.New("the request's body is too large")

// CutOffTrailers returns the trailers for a gRPC response that was cut off. They contain a status, usually UNAVAILABLE,
// and a message with a problem code. CutOffTrailers returns nil for other responses, and if the destination has reset
// the stream and ResetError.ClientCode tells the client the status. If CutOffTrailers returns nil, the server must abort
// the client's response. For HTTP/2, this means that the front resets the stream.
func (x *Exchange) CutOffTrailers() Fields {
	if x.Response.ContentLength >= 0 || !x.Request.IsGRPC() || !x.Response.Fields.isGRPC() {
		return nil
	}
	status, message := "14", cmp.Or(x.Reason, ResponseBroken)+": The response was cut off."
	switch reset, _ := errors.AsType[*ResetError](x.BodyErr); {
	case x.AbortedByBlock():
		status, message = "7", "client_blocked: Clients with this address are blocked."
	case x.Aborted():
		message = "maintenance: The service is under maintenance."
	case x.PastDeadline():
		status, message = "4", DeadlineExceeded+": The call's deadline has passed."
	case errors.Is(x.BodyErr, ErrBodyTooLarge):
		status, message = "8", "body_too_large: The call's messages exceed the limit of the route."
	case reset != nil && reset.Code == resetSecurity:
		status = "7"
	case reset != nil:
		return nil
	}
	return Fields{{Name: []byte("Grpc-Status"), Value: []byte(status)}, {Name: []byte("Grpc-Message"), Value: []byte(message)}}
}
