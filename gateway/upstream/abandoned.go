package upstream

import (
	"context"

	"grapevine/gateway/exchange"
)

// A synchronous worker doesn't notice that a connection was closed, and goes on with its job. With finishAbandoned, the
// attempt goes on too, so that the worker's place doesn't seem free.

// roundTripToEnd is like to.RoundTrip, but a client that leaves ends the attempt only once the response has begun.
func (c *Cluster) roundTripToEnd(to transport, x *exchange.Exchange, b bounds) error {
	client, canceler := x.Context(), x.Canceler
	if client.Err() != nil {
		return &exchange.AttemptError{Phase: x.Ended(), Destination: x.Destination, Err: client.Err()}
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(client))
	returned := make(chan struct{})
	context.AfterFunc(client, func() { // at the latest when the exchange has finished
		defer cancel()
		if canceler != nil && canceler.Aborted() {
			return
		}
		select {
		case <-returned:
		case <-c.registry.stopping.Done():
		}
	})
	x.SetContext(ctx)
	defer x.SetContext(client)
	defer close(returned)
	err := to.RoundTrip(x, b)
	if client.Err() == nil || (err != nil && isDestinationFailure(err)) {
		return err
	}
	dropLateResponse(x)
	return &exchange.AttemptError{Phase: x.Ended(), Destination: x.Destination, Err: client.Err()}
}

func dropLateResponse(x *exchange.Exchange) {
	if x.Response.Tunnel != nil {
		x.Response.Tunnel.Close()
		x.Response.Tunnel = nil
	}
	x.DropResponse()
}

// EndAbandoned ends the attempts whose clients have left, now and later, so that a stop doesn't wait for them.
func (r *Registry) EndAbandoned() { r.stop() }
