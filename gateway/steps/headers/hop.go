package headers

import (
	"bytes"
	"slices"

	"grapevine/gateway/exchange"
)

// RemoveHopByHop removes the request's hop-by-hop fields. It keeps `TE: trailers`, which gRPC needs end to end.
// Exchange.RelayInterim and package upstream remove the hop-by-hop fields of responses before a route sets its own
// fields. Otherwise, a backend could remove the route's fields by listing them in Connection.
func RemoveHopByHop(x *exchange.Exchange) {
	trailers := acceptsTrailers(x.Request.Fields)
	x.Request.ProxyAuthorization = x.Request.Fields.Get("Proxy-Authorization")
	x.Request.Fields.DropHopByHop()
	// The HTTP server handles Expect, because it reads the body.
	x.Request.Fields.Del("Expect")
	if trailers {
		x.Request.Fields.Add("TE", valueTrailers)
	}
}

// RemoveHopByHopOfResponse removes the response's hop-by-hop fields. It keeps the challenges of a forward authentication
// service, which decides for the gateway.
func RemoveHopByHopOfResponse(x *exchange.Exchange) {
	const challenge = "Proxy-Authenticate"
	var challenges [][]byte
	if x.AuthRequest {
		challenges = slices.Collect(x.Response.Fields.Values(challenge))
	}
	x.Response.Fields.DropHopByHop()
	for _, value := range challenges {
		x.Response.Fields.Add(challenge, value)
	}
}

var valueTrailers = []byte("trailers")

func acceptsTrailers(fields exchange.Fields) bool {
	for i := range fields {
		if !exchange.EqualName(fields[i].Name, "TE") {
			continue
		}
		for coding := range bytes.SplitSeq(fields[i].Value, []byte(",")) {
			if exchange.EqualName(bytes.TrimSpace(coding), "trailers") {
				return true
			}
		}
	}
	return false
}
