package api

import (
	"cmp"
	"context"
	"errors"
	"time"

	"grapevine/internal/operation"
)

// timeToStore returns the cluster's time, for a request whose effect depends on it. Now is only this node's best guess.
func (a *API) timeToStore(c *operation.Call) (time.Time, error) {
	if a.SyncClock == nil {
		return a.Now(), nil
	}
	bound := cmp.Or(c.Timeout, a.Bound)
	ctx, cancel := context.WithTimeout(c.R.Context(), bound)
	defer cancel()
	err := a.SyncClock(ctx)
	if failureOf(err) == nil && errors.Is(err, context.DeadlineExceeded) {
		err = operation.CodeTimeout.Errorf("this node could not compare its clock with the cluster's within %s, so nothing was changed", bound)
	}
	return a.Now(), err
}
