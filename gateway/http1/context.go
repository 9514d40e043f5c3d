package http1

import (
	"sync/atomic"

	"grapevine/gateway/exchange"
	"grapevine/gateway/protocol/reqctx"
)

// requestContext is the context of a client's request. It tells the connection when the request is about to wait.
type requestContext struct {
	reqctx.Context
	wire     *wire
	exchange atomic.Pointer[exchange.Exchange] // nil between requests
}

// Done implements context.Context. Functions such as context.WithTimeout call it too.
func (r *requestContext) Done() <-chan struct{} {
	r.WillBlock()
	return r.Context.Done()
}

// WillBlock implements exchange.WillBlock.
func (r *requestContext) WillBlock() {
	if r.exchange.Load() != nil {
		r.wire.beforeBlocking()
	}
}

func (c *conn) useContext(ctx *requestContext) {
	ctx.Init()
	ctx.wire = &c.wire
	c.exchangeCtx.Store(ctx)
}

// renewContext ends the context of a finished request, and prepares one for the next request.
func (c *conn) renewContext() {
	ctx := c.exchangeCtx.Load()
	ctx.exchange.Store(nil)
	if !ctx.Renew() {
		c.useContext(new(requestContext))
	}
}
