package api

import (
	"cmp"
	"context"
	"errors"
	"time"

	"grapevine/gateway/spec"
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
		err = fail(codeTimeout, "this node could not compare its clock with the cluster's within %s, so nothing was changed", bound)
	}
	return a.Now(), err
}

// checkCutoff tells whether a revocation that was stored with the cluster's time covers all present tokens. These have the
// time of their issuer, so it doesn't if the cluster's time is behind.
func (a *API) checkCutoff(at time.Time) ([]spec.Fault, error) {
	if a.ClocksAhead == nil {
		return nil, nil
	}
	nodes, many := a.ClocksAhead()
	if nodes == "" {
		return nil, nil
	}
	problem := "the revocation is stored, and ends what was issued until " + at.Format(time.RFC3339) + " by the voters' clocks, but the clock of " + nodes +
		" differs; if the voters are behind, newer tokens remain valid: correct the clocks, and revoke again"
	if many {
		return nil, fail(codeClockSkew, "%s", problem)
	}
	return []spec.Fault{{Problem: problem}}, nil
}
