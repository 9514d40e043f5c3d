package api

import (
	"cmp"
	"context"
	"errors"
	"time"
)

// timeToStore returns the cluster's time, for a request whose effect depends on it. Now is only this node's best guess.
func (a *API) timeToStore(c *call) (time.Time, error) {
	if a.SyncClock == nil {
		return a.Now(), nil
	}
	bound := cmp.Or(c.timeout, a.Bound)
	ctx, cancel := context.WithTimeout(c.r.Context(), bound)
	defer cancel()
	err := a.SyncClock(ctx)
	if failureOf(err) == nil && errors.Is(err, context.DeadlineExceeded) {
		err = codeTimeout.errorf("this node could not compare its clock with the cluster's within %s, so nothing was changed", bound)
	}
	return a.Now(), err
}
