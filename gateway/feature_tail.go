package gateway

import (
	"grapevine/gateway/exchange"
	"grapevine/internal/tail"
)

func (g *Gateway) tailFeature() feature {
	g.tail = tail.NewRecorder(g.logger)
	return feature{run: g.tail.Run, close: g.tail.Flush}
}

// observe passes the exchange to the error log when it ends. It keeps the original target and host, which later steps
// change.
func (g *Gateway) observe(x *exchange.Exchange) {
	x.Asked, x.AskedHost = x.Request.Target, x.Request.Authority
	x.OnFinish(g.tail)
}

// Tail returns this gateway's live requests or recent failures, for the agent's command tail.
func (g *Gateway) Tail(r tail.Request) (tail.Batch, error) { return g.tail.Answer(r) }
