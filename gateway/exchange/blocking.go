package exchange

import "context"

// WillBlock announces that a handler is about to wait, or to compute for a millisecond or more. ctx is the exchange's
// context. A front may serve several exchanges on one thread, and then moves the others away.
//
// Most waits need no call. Calling ctx.Done has the same effect, and so has deriving a context that ends with ctx.
// Upstreams and bodies announce their own waits.
func WillBlock(ctx context.Context) { ctx.Done() }
