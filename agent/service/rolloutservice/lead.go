package rolloutservice

import (
	"fmt"
	"time"

	"grapevine/gateway/rollout"
	"grapevine/internal/base/xslices"
)

// This file has what is special about a canary on all nodes, whose baseline is the time before: see rollout.Record.Lead.

// chooseAll returns the ready gateways without the read-only edges, whose false counts could decide the canary.
func chooseAll(candidates []candidate) (nodes []rollout.Node, notices []string, err error) {
	xslices.SortBy(candidates, func(c candidate) string { return c.Name })
	var leftOut []rollout.Node
	for _, c := range candidates {
		if c.ReadOnly || c.Unready != "" {
			leftOut = append(leftOut, c.Node)
		} else {
			nodes = append(nodes, c.Node)
		}
	}
	if len(nodes) == 0 || len(nodes) > maxNodes {
		return nil, nil, fmt.Errorf("--canary 100%% needs 1 to %d ready gateways that are not read-only edges, and there are %d; use a smaller percentage, or --confirm-within",
			maxNodes, len(nodes))
	}
	if len(leftOut) > 0 {
		notices = []string{"read-only edges and gateways that are not ready are left out, and keep the old values until the promotion: " + rollout.Names(leftOut)}
	}
	return nodes, notices, nil
}

// followLead takes a round in which all nodes have reported. They keep the baseline, so a new leader gets it too.
func (t *trial) followLead(replies []reply, now time.Time) decision {
	for _, s := range t.subjects {
		clear(s.all.baseline)
	}
	for i, r := range replies {
		for name, counts := range r.Before {
			if s := t.subject(name); s != nil {
				s.all.of(&participant{Node: t.Nodes[i]}).Add(&counts, &rollout.Counts{})
			}
		}
	}
	if t.applies || now.Add(roundInterval).Before(t.leadEnd) { // the nodes learn of the end in the next round
		return decision{}
	}
	if problem := t.baselineProblem(); problem != "" && !t.Manual {
		return decision{reason: problem}
	}
	t.applies = true
	return decision{}
}

// baselineProblem returns why the requests of the lead are too few for a promotion, or "".
func (t *trial) baselineProblem() (problem string) {
	for name, s := range xslices.ByKey(t.subjects) { // keys come last, and so take precedence
		n := sum(s.all.baseline).Requests()
		needsEvidence := s.role == changed || s.role == wholeNode
		needed := needsEvidence || (s.role != affected && n > 0)
		if needed && n < minRequests {
			problem = fmt.Sprintf("%s: too few requests before the change, which no client has got: %d in %s, and %d are needed outside a maintenance; use a longer --canary-period, or --confirm-within",
				name, n, t.Lead, minRequests)
		}
	}
	return problem
}

// limitsOf raises the limit for 5xx responses by the 5xx responses of the lead if they exceed it, so that they aren't blamed on the change.
func (t *trial) limitsOf(s *subject) rollout.Limits {
	limits := t.Limits
	if before := sum(s.all.baseline); t.Lead > 0 && before.Requests() > 0 {
		if failed := float64(before.ServerErrors) / float64(before.Requests()); failed > limits.Errors {
			limits.Errors += failed
		}
	}
	return limits
}
