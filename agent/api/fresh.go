package api

import (
	"context"

	"grapevine/internal/operation"
	"grapevine/kv"
)

// awaitRequired waits until the store has the revision that the request requires.
func (a *API) awaitRequired(c *operation.Call) error {
	linearizable, text := c.Query["consistency"] == "linearizable", c.Query["atLeast"]
	var least kv.Rev
	if text != "" {
		var err error
		if least, err = kv.ParseRev(text, a.epoch()); err != nil {
			return operation.CodeBadRequest.Errorf("atLeast: %v", err)
		}
	}
	return a.within(c, func(ctx context.Context) error {
		if linearizable {
			if err := a.Cluster.Read(ctx); err != nil {
				return err
			}
		}
		return a.awaitRevision(ctx, least)
	})
}

// awaitRevision waits until the store has the revision or a later one.
func (a *API) awaitRevision(ctx context.Context, least kv.Rev) error {
	for {
		changed := a.Store.Changed()
		now := a.Store.View().Rev()
		if now.Compare(least) >= 0 {
			return nil
		}
		select {
		case <-changed:
		case <-a.closing:
			return operation.CodeNotReady.Errorf("revision %s: this node is at %s and is stopping", least, now)
		case <-ctx.Done():
			if ctx.Err() == context.Canceled { // the client left
				return ctx.Err()
			}
			f := operation.CodeTimeout.Errorf("revision %s: this node did not reach it in time; it is at %s", least, now)
			f.Rev = now.String()
			return f
		}
	}
}
