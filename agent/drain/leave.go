package drain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"grapevine/agent/api"
	"grapevine/agent/membership"
)

// DrainAndLeave implements membership.Drainer.
func (d *Drainer) DrainAndLeave(ctx context.Context, accept []string, leave func(context.Context) error) error {
	if !d.leaving.TryLock() {
		return &membership.RefusedError{Reason: "the node is already being drained to leave its cluster; wait for that command"}
	}
	defer d.leaving.Unlock()
	earlier, decided, err := d.decideToLeave(ctx, accept)
	if err != nil {
		return err
	}
	if err = d.awaitDone(ctx, decided); err == nil {
		err = leave(ctx)
	}
	if err != nil {
		d.revert(ctx, decided, earlier)
	}
	return err
}

// decideToLeave begins a drain that also accepts what an earlier one has accepted, and returns both decisions. It doesn't store
// the new one, so that a crash ends it.
func (d *Drainer) decideToLeave(ctx context.Context, accept []string) (earlier, decided *decision, err error) {
	d.deciding.Lock()
	defer d.deciding.Unlock()
	earlier = d.decision.Load()
	before := cmp.Or(earlier, &decision{})
	// A voter that leaves hands over its vote, and the leader refuses that if the quorum needs it.
	r := api.DrainRequest{Force: before.Forced, Accept: slices.Concat(accept, before.Accepted, []string{quorumLost})}
	if d.n.Gateway != nil {
		if isReady, _ := d.n.Gateway.Ready(); !isReady { // the cluster loses no ready node
			r.Accept = append(r.Accept, lastReadyNode)
		}
	}
	err = d.decide(ctx, r, func(wanted *decision) error {
		wanted.toLeave = true
		decided = wanted
		d.publish(wanted)
		return nil
	})
	return earlier, decided, err
}

// awaitDone waits until the host can be switched off. It returns a *membership.RefusedError if the drain or ctx ends first.
func (d *Drainer) awaitDone(ctx context.Context, decided *decision) error {
	for waitsFor := "its clients to move"; ; {
		state := d.State(ctx, waitsFor)
		switch {
		case errors.Is(ctx.Err(), context.Canceled):
			return &membership.RefusedError{Reason: "the node stays in its cluster, because the request or the agent was stopped during its drain"}
		case ctx.Err() != nil:
			const text = "the node stays in its cluster, because its drain still waits for %s; allow more time with --timeout, " +
				"or stop its agent and run agent force-leave on another node"
			return &membership.RefusedError{Reason: fmt.Sprintf(text, waitsFor)}
		case d.decision.Load() != decided:
			why := cmp.Or(d.current().failure, "someone has run agent drain or agent undrain")
			return &membership.RefusedError{Reason: "the node stays in its cluster, because its drain has ended: " + why}
		case state.Done:
			return nil
		}
		waitsFor = state.WaitsFor
	}
}

// revert replaces a decision by the earlier one, unless it was replaced already. If the node was not drained before, revert waits
// until it takes traffic again, also after the end of ctx.
func (d *Drainer) revert(ctx context.Context, decided, earlier *decision) {
	d.deciding.Lock()
	if d.decision.Load() == decided {
		d.publish(earlier)
	}
	d.deciding.Unlock()
	if d.decision.Load() == nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recheck)
		defer cancel()
		_ = d.awaitTraffic(ctx) // Run goes on without this wait, and the caller reports why the node stays
	}
}
