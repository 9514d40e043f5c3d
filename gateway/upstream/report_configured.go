package upstream

import "context"

// ConfiguredEvidence is like Evidence for a configured destination. Nobody counts its requests, so that they cost nothing.
func (c *Cluster) ConfiguredEvidence(ctx context.Context, i int) (e Evidence) {
	d := c.Destination(i)
	if share := c.destinationSet.Load().explainShare(i, d); share.Failing {
		e.Failing = share.Why
	}
	switch state := d.health.State(); {
	case d.pool.unreachable != nil:
		e.Down = d.pool.unreachable.Error()
	case !state.Usable():
		e.Down = "it is " + state.String()
	default:
		if err := new(witness).connect(ctx, d.pool); err != nil {
			e.Down = "no connection: " + err.Error()
		}
	}
	return e
}
