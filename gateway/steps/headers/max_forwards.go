package headers

import (
	"net/http"
	"strconv"

	"grapevine/gateway/exchange"
)

const maxForwardsHeader = "Max-Forwards"

// MaxForwards answers an OPTIONS or TRACE request whose Max-Forwards is 0. A higher
// one is decremented (RFC 9110 §7.6.2).
var MaxForwards = exchange.Step{Name: "max-forwards", Request: countForward}

func countForward(x *exchange.Exchange) bool {
	method := x.Request.Method
	if method != http.MethodOptions && method != http.MethodTrace {
		return true
	}
	value := x.Request.Fields.Get(maxForwardsHeader)
	left, err := strconv.ParseUint(string(value), 10, 63)
	switch {
	case err != nil: // absent, or not a number
		return true
	case left > 0:
		x.Request.Fields.Set(maxForwardsHeader, x.Keep(strconv.AppendUint(x.Scratch(), left-1, 10)))
		return true
	case method == http.MethodOptions:
		x.DropResponse()
		x.Response.Status = http.StatusNoContent
	default:
		x.Respond(http.StatusOK, "message/http", reflection(&x.Request))
	}
	return false
}

// reflection returns the request as it was received, for the response to TRACE. It contains only the fields
// Host, Via and Max-Forwards, because others may contain secrets (RFC 9110 §9.3.8).
func reflection(r *exchange.Request) []byte {
	b := append([]byte(r.Method+" "), r.Target...)
	b = append(b, " HTTP/"+r.Protocol+"\r\nHost: "...)
	b = append(append(b, r.Authority...), "\r\n"...)
	for _, name := range []string{"Via", maxForwardsHeader} {
		for value := range r.Fields.Values(name) {
			b = append(append(b, name+": "...), value...)
			b = append(b, "\r\n"...)
		}
	}
	return append(b, "\r\n"...)
}
