package listeners

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/http1"
	"grapevine/internal/base/sleep"
)

// Stop closes the listeners, and waits for the requests in progress. It returns an error if it had to abort some.
func (s *Servers) Stop(ctx context.Context, keepSubscriptions time.Duration) error {
	err := drain(ctx, s.main, s.o.StopTimeout, min(s.o.StopTimeout, keepSubscriptions))
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return errors.Join(Aborted("http"), s.main.Close())
	}
	return err
}

// StopRemoved stops the server of a named listener that is no longer configured.
func StopRemoved(ctx context.Context, server *http1.Server, timeout time.Duration, logger *slog.Logger) {
	if drain(ctx, server, timeout, 0) != nil {
		logger.Warn(Aborted("removed").Error(), "err", server.Close())
	}
}

// SpreadSubscriptions is the time over which the ends of subscriptions are spread, so that their clients don't all return
// at once.
const SpreadSubscriptions = 5 * time.Second

// drain stops a server, and waits up to bound for its requests. Its subscriptions have ended after keep, which may be 0. It
// returns an error if requests remain.
func drain(ctx context.Context, server stopper, bound, keep time.Duration) error {
	var ending sync.WaitGroup
	defer ending.Wait()
	running, stop := context.WithCancel(context.Background())
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, bound)
	defer cancel()
	ending.Go(func() {
		spread := min(keep, SpreadSubscriptions)
		if sleep.For(ctx, keep-spread) {
			gateway.EndSubscriptions(ctx, server, spread)
		}
		gateway.EndSubscriptions(running, server, 0)
	})
	return server.Shutdown(ctx)
}

// Aborted returns the error of a listener whose requests have not ended in time.
func Aborted(listener string) error {
	return fmt.Errorf("%s listener: requests were still in progress and were aborted", listener)
}
