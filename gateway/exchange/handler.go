package exchange

// Handler responds to an exchange: it fills in Response and returns.
type Handler interface{ Serve(x *Exchange) }

// HandlerFunc is an adapter to use a function as a Handler.
type HandlerFunc func(x *Exchange)

// Serve calls f.
func (f HandlerFunc) Serve(x *Exchange) { f(x) }

// Middleware wraps a handler. It can access the request before it calls next, and the response's head after
// that.
type Middleware func(next Handler) Handler

// Chain wraps last in the middleware. The first one is the outermost.
func Chain(last Handler, steps ...Middleware) Handler {
	for i := len(steps) - 1; i >= 0; i-- {
		last = steps[i](last)
	}
	return last
}
