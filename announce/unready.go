package announce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"
)

// SetUnready says whether the instance must get no requests, not even if no other one is healthy. An unready instance keeps its
// route, and a drain or a weight that an operator has set. The value also applies to later announcements.
//
// If the connection to the agent is lost, SetUnready waits for a new one until ctx ends. Calls must not overlap.
func (a *Announcer) SetUnready(ctx context.Context, unready bool) error {
	before := a.unready.Swap(unready)
	return a.patch(ctx, "unready", heartbeat{Unready: &unready}, func() { a.unready.Store(before) })
}

// patch sends a change until the agent responds or ctx ends. It calls undo if the agent rejects the change.
func (a *Announcer) patch(ctx context.Context, name string, change heartbeat, undo func()) error {
	for {
		l, err := a.awaitLease(ctx)
		if l == nil {
			return cmp.Or(ctx.Err(), err)
		}
		limited, cancel := context.WithTimeout(ctx, attempt)
		err = l.call(limited, http.MethodPatch, "", change, nil)
		cancel()
		if err == nil {
			return nil
		}
		var refused *RefusedError
		if errors.As(err, &refused) && refused.isFinal() && refused.Status != http.StatusNotFound {
			undo()
			return err
		}
		select {
		case <-time.After(hurriedPause):
		case <-ctx.Done():
			return fmt.Errorf("announce: %s: no response from the agent at %s in time: %w", name, l.agent, err)
		}
	}
}
