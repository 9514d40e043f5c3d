package rolloutservice

import (
	"context"
	"fmt"
	"slices"
	"time"

	"grapevine/agent/review"
	"grapevine/gateway/rollout"
	"grapevine/internal/base/peer"
	"grapevine/kv"
)

// This file finds canaries in which only one group of nodes has clients, as behind a floating address.

const (
	// maxProbes is how often the nodes are asked before a start whether they are busy.
	maxProbes = 10
	// steadyProbes is in how many of them a node with steady clients is busy.
	steadyProbes = 7
	// idleProbes is the number of first probes without any request after which the cluster counts as idle.
	idleProbes = 3
	// trafficTimeout limits all probes together.
	trafficTimeout = 5 * time.Second
	// maxOneSidedRounds is how long only the nodes of a running canary may have requests.
	maxOneSidedRounds = 8
)

const otherForms = "use --canary 100% or --confirm-within instead"

func oneSided(idle []rollout.Node) string {
	return fmt.Sprintf("no requests reach %s, although other nodes have clients, so the canary can't be compared with the baseline; %s", rollout.Names(idle), otherForms)
}

// probeTraffic returns for each group in how many probes its busiest node has had requests. It stops once both have had some.
func (d *Decider) probeTraffic(ctx context.Context, r *rollout.Record) (canary, baseline int) {
	ctx, cancel := context.WithTimeout(ctx, trafficTimeout)
	defer cancel()
	nodes := slices.Concat(r.Nodes, r.Baseline)
	counts := make([]int, len(nodes))
	for probe := 1; probe <= maxProbes && min(canary, baseline) == 0; probe++ {
		answers := peer.Map(nodes, peer.AllNodes, func(n rollout.Node) bool {
			report, err := d.o.Ask(ctx, n.ID, rollout.Request{})
			return report.Busy || err != nil // a node that doesn't respond may have clients
		})
		for i, busy := range answers {
			if busy {
				counts[i]++
			}
		}
		canary, baseline = slices.Max(counts[:len(r.Nodes)]), slices.Max(counts[len(r.Nodes):])
		if probe == idleProbes && canary+baseline == 0 {
			break
		}
	}
	return canary, baseline
}

// checkTraffic returns a problem if only one group has clients. It sets r.NeedsTraffic if strict is set and the cluster is not
// idle; in an idle one, an operator may send test requests to one group after the other.
func (d *Decider) checkTraffic(ctx context.Context, r *rollout.Record, strict bool) (problem string, refuse bool) {
	canary, baseline := d.probeTraffic(ctx, r)
	hasClients := min(canary, baseline) > 0 || max(canary, baseline) >= steadyProbes // a monitor alone is not enough
	r.NeedsTraffic = strict && hasClients
	switch {
	case canary >= steadyProbes && baseline == 0:
		return oneSided(r.Baseline), strict
	case baseline >= steadyProbes && canary == 0:
		return oneSided(r.Nodes), false
	}
	return "", false
}

// changesValue reports whether ops do more to keys than to create and delete them.
func changesValue(current kv.View, ops []kv.Op, keys []kv.Key) bool {
	result, _ := review.After(current, ops) // the leader has accepted these operations
	return slices.ContainsFunc(keys, func(key kv.Key) bool {
		entry, there := result.Get(key)
		return there && roleOf(kv.Effect{Entry: entry}, current) == changed
	})
}

// streak counts the rounds and the requests of the canary nodes since the baseline last had a request.
type streak struct{ rounds, requests uint64 }

func (s *streak) add(round *sample) {
	if started(sum(round.baseline)) > 0 {
		*s = streak{}
	} else if n := started(sum(round.canary)); n > 0 {
		s.rounds++
		s.requests += n
	}
}

// isLong reports whether the requests can't have missed the baseline by chance.
func (s *streak) isLong() bool { return s.rounds >= maxOneSidedRounds && s.requests >= minRequests }
