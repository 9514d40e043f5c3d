package failure

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
)

// Status codes of gRPC.
const (
	grpcCancelled          = 1
	grpcUnknown            = 2
	grpcDeadlineExceeded   = 4
	grpcPermissionDenied   = 7
	grpcResourceExhausted  = 8
	grpcFailedPrecondition = 9
	grpcOutOfRange         = 11
	grpcUnimplemented      = 12
	grpcInternal           = 13
	grpcUnavailable        = 14
	grpcUnauthenticated    = 16
)

// AnswerGRPC converts an error of the gateway to a response that gRPC clients understand. This response has status 200,
// no body, and the error in its header. Logs and metrics keep the original status.
func AnswerGRPC(x *exchange.Exchange) {
	r := &x.Response
	if r.Status < 300 || !x.Request.IsGRPC() {
		return
	}
	if r.Body != nil { // it may own the memory of the fields, if a service for forward authentication has sent them
		var own exchange.Fields
		for _, f := range r.Fields {
			own.Append(bytes.Clone(f.Name), bytes.Clone(f.Value))
		}
		r.Body.Close()
		r.Fields = own
	}
	r.SentStatus, r.Body, r.ContentLength, r.Trailers = 200, nil, -1, nil
	r.Fields.Del("Content-Encoding")
	r.Fields.Set("Content-Type", grpcType)
	r.Fields.Add("Grpc-Status", strconv.AppendInt(nil, int64(grpcStatus(x)), 10))
	message := x.Reason
	if x.Detail != "" {
		message += ": " + x.Detail
	}
	r.Fields.Add("Grpc-Message", escapeGRPC(message))
}

var grpcType = []byte("application/grpc")

// grpcStatus returns the gRPC status for an error of the gateway. For 400, 401, 403, 404, 502 and 503, it is the one that
// gRPC clients derive themselves (http-grpc-status-mapping.md). They would report most others as UNKNOWN.
func grpcStatus(x *exchange.Exchange) int {
	status := x.Response.Status
	switch {
	case x.Reason == errcode.BadResponse.Name && resets.Get(x) != nil:
		return grpcStatusOfReset(resets.Get(x).Code)
	case x.Reason == errcode.ConnectTimeout.Name: // no destination has received the call
		return grpcUnavailable
	case status/100 == 3: // a service for forward authentication leads to its login page
		return grpcUnauthenticated
	}
	switch status {
	case 400, 417, 500, 508:
		return grpcInternal
	case 401, 407:
		return grpcUnauthenticated
	case 403:
		return grpcPermissionDenied
	case 404, 405, 501, 505:
		return grpcUnimplemented
	case 408, 504:
		return grpcDeadlineExceeded
	case 412, 428:
		return grpcFailedPrecondition
	case 413, 414, 429, 431:
		return grpcResourceExhausted
	case 416:
		return grpcOutOfRange
	case 421, 502, 503:
		return grpcUnavailable
	}
	return grpcUnknown
}

// grpcStatusOfReset returns the gRPC status for an error code of RST_STREAM, as gRPC's PROTOCOL-HTTP2.md defines it.
func grpcStatusOfReset(code uint32) int {
	switch code {
	case 0x7: // REFUSED_STREAM
		return grpcUnavailable
	case 0x8: // CANCEL
		return grpcCancelled
	case 0xb: // ENHANCE_YOUR_CALM
		return grpcResourceExhausted
	case 0xc: // INADEQUATE_SECURITY
		return grpcPermissionDenied
	}
	return grpcInternal
}

// resets has the reset that has caused a bad_response.
var resets exchange.Slot[*exchange.ResetError]

// BadResponse responds with 502 to a request whose destination has caused err instead of responding.
func BadResponse(x *exchange.Exchange, err error) {
	detail := "The service closed the connection or sent an invalid response."
	if reset, ok := errors.AsType[*exchange.ResetError](err); ok {
		resets.Set(x, reset)
		detail = fmt.Sprintf("The service reset the stream with the HTTP/2 error code %d.", reset.Code)
	}
	x.Fail(errcode.BadResponse.Problem(detail))
}

// escapeGRPC percent-encodes a message. Printable ASCII characters other than "%" stay unchanged.
func escapeGRPC(message string) []byte {
	const digits = "0123456789ABCDEF"
	b := make([]byte, 0, len(message)+8)
	for _, c := range []byte(message) {
		if c < ' ' || c > '~' || c == '%' {
			b = append(b, '%', digits[c>>4], digits[c&15])
		} else {
			b = append(b, c)
		}
	}
	return b
}
