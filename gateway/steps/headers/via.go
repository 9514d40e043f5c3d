package headers

import (
	"bytes"
	"fmt"
	"strconv"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
)

const (
	// pseudonym is the gateway's name in Via (RFC 9110 §7.6.3). All nodes use the same, so that a loop through
	// several nodes is detected.
	pseudonym = "grapevine"
	// maxHops is the maximum number of Grapevine gateways that a request may pass. A short chain is normal, for example
	// a site's edge gateway in front of a cluster.
	maxHops = 5
	// hopsHeader counts gateways that add no Via.
	hopsHeader = "X-Gateway-Hops"
)

// RefuseLoop refuses a request that has passed too many gateways, and reports whether it did. Without this
// limit, a single request to a route whose backend is the gateway itself would use up all connections.
func RefuseLoop(x *exchange.Exchange) bool {
	if hops(x.Request.Fields) < maxHops {
		return false
	}
	x.Fail(errcode.LoopDetected.Problem(fmt.Sprintf("The request has passed %d gateways: a route leads back to the gateway.", maxHops)))
	return true
}

// StampVia adds Via, or counts the hop in a header of its own if Via is switched off.
func (p *Policy) StampVia(x *exchange.Exchange) {
	req := &x.Request
	if !p.via {
		number := strconv.AppendInt(x.Scratch(), int64(hopsWithoutVia(req.Fields))+1, 10)
		req.Fields.Set(hopsHeader, x.Keep(number))
		return
	}
	via := x.Scratch()
	for passed := range req.Fields.Values("Via") {
		via = append(append(via, passed...), ", "...)
	}
	via = append(append(append(via, req.Protocol...), ' '), pseudonym...)
	req.Fields.Set("Via", x.Keep(via))
}

// hopsWithoutVia returns the number of gateways on the request's path that added no Via.
func hopsWithoutVia(fields exchange.Fields) int {
	value := fields.Get(hopsHeader)
	if value == nil {
		return 0
	}
	n, _ := strconv.ParseUint(string(value), 10, 8) // 0 if it is invalid
	return int(n)
}

// hops returns the number of Grapevine gateways that the request has passed.
func hops(fields exchange.Fields) (n int) {
	n = hopsWithoutVia(fields)
	for value := range fields.Values("Via") {
		for entry := range bytes.SplitSeq(value, []byte(",")) {
			words := bytes.Fields(entry)
			if len(words) > 1 && exchange.EqualName(words[1], pseudonym) {
				n++
			}
		}
	}
	return n
}
