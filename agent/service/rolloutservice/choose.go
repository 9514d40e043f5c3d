package rolloutservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"grapevine/gateway/rollout"
	"grapevine/gateway/spec"
	"grapevine/internal/base/peer"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

const (
	// maxNodes and maxBaseline limit the nodes that the leader calls in each round.
	maxNodes    = 500
	maxBaseline = 100
	// probeTimeout is how long gateways have to respond before a start.
	probeTimeout = 3 * time.Second
)

// Selection says which nodes should serve a canary: those with these names or ids, or else a percentage.
type Selection struct {
	Nodes   []string
	Percent float64
}

func (s Selection) isAll() bool { return s.Percent == 100 }

// candidate is a live gateway.
type candidate struct {
	Member
	rollout.Report
}

// Choose returns the nodes that serve a canary with these keys, and those that they are compared with. notices say how the
// choice differs from what an operator may expect. An error says why there can be no such canary.
func (d *Decider) Choose(ctx context.Context, s Selection, keys []kv.Key) (nodes, baseline []rollout.Node, notices []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	members := d.o.Members()
	gateways := xslices.Without(members, func(m Member) bool { return !m.Alive || !m.Gateway })
	if len(gateways) < 2 && !s.isAll() {
		return nil, nil, nil, errors.New("a canary on some nodes needs at least two live gateways, so that one keeps the old values; " + otherForms)
	}
	q := rollout.Request{Keys: xslices.First(keys, rollout.MaxSubjects)}
	candidates := peer.Map(gateways, peer.AllNodes, func(m Member) candidate {
		report, err := d.o.Ask(ctx, m.ID, q)
		if err != nil {
			report.Unready = fmt.Sprintf("it does not respond: %v", err)
		}
		return candidate{m, report}
	})
	if s.isAll() {
		nodes, notices, err = chooseAll(candidates)
		return nodes, nil, notices, err
	}
	xslices.Shuffle(candidates)
	return chooseTrusted(s, candidates, failureTolerance(members))
}

// failureTolerance returns how many more voters can fail without the loss of the quorum.
func failureTolerance(members []Member) int {
	all, alive := 0, 0
	for _, m := range members {
		if m.Voter {
			all++
			if m.Alive {
				alive++
			}
		}
	}
	return alive - (all/2 + 1)
}

func choose(s Selection, candidates []candidate, tolerance int) (nodes, baseline []rollout.Node, notices []string, err error) {
	lacks := func(has bool) int {
		if has {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int {
		return cmp.Or(lacks(a.Used)-lacks(b.Used), lacks(a.Busy)-lacks(b.Busy), lacks(!a.Voter)-lacks(!b.Voter))
	})
	ready := xslices.Without(candidates, func(c candidate) bool { return c.Unready != "" })
	wanted := len(s.Nodes)
	if s.Nodes != nil {
		nodes, err = named(s.Nodes, candidates, tolerance)
	} else {
		wanted = int(math.Ceil(s.Percent * float64(len(ready)) / 100))
		nodes = spread(ready, min(wanted, len(ready)-1, maxNodes), tolerance)
	}
	if err != nil {
		return nil, nil, nil, err
	}
	baseline = baselineFor(nodes, ready)
	switch {
	case len(nodes) == 0:
		return nil, nil, nil, fmt.Errorf("none of the %d ready gateways can serve a canary: one must keep the old values, and writes must continue if the canary nodes fail; %s", len(ready), otherForms)
	case len(baseline) == 0:
		return nil, nil, nil, errors.New("at least one ready gateway must keep the old values; name fewer nodes, or " + otherForms)
	case s.Nodes == nil && len(nodes) < wanted:
		notices = append(notices, fmt.Sprintf("the canary has %d of %d gateways and not %d: it leaves out the leader, a quorum of the voters and one node in each region, and has at most %d nodes",
			len(nodes), len(ready), wanted, maxNodes))
	}
	alone := xslices.Without(nodes, func(n rollout.Node) bool {
		return slices.ContainsFunc(baseline, func(other rollout.Node) bool { return other.Region == n.Region })
	})
	if len(alone) > 0 {
		notices = append(notices, fmt.Sprintf("no other gateway is in the region of %s, so the latency is compared with that of other regions", rollout.Names(alone)))
	}
	for _, group := range [][]rollout.Node{nodes, baseline} {
		xslices.SortBy(group, func(n rollout.Node) string { return n.Name })
	}
	return nodes, baseline, notices, nil
}

// named returns the nodes that an operator has listed.
func named(names []string, candidates []candidate, tolerance int) (nodes []rollout.Node, err error) {
	if len(names) > maxNodes {
		return nil, fmt.Errorf("a canary has at most %d nodes", maxNodes)
	}
	for _, name := range names {
		matches := xslices.Without(candidates, func(c candidate) bool { return c.Name != name && c.ID != name })
		switch {
		case len(matches) == 0 && strings.Trim(name, "0123456789.") == "":
			return nil, fmt.Errorf("node %.80q: is not a live gateway; for a percentage, add %%", name)
		case len(matches) == 0:
			return nil, fmt.Errorf("node %.80q: is not a live gateway%s; agent members lists them", name, spec.DidYouMean(name, func(yield func(string) bool) {
				for i := 0; i < len(candidates) && yield(candidates[i].Name); i++ {
				}
			}))
		case len(matches) > 1:
			return nil, fmt.Errorf("node %.80q: several nodes have this name; use an id from agent members --detailed", name)
		case matches[0].Unready != "":
			return nil, fmt.Errorf("node %s is not ready: %s", matches[0].Name, matches[0].Unready)
		case rollout.Includes(nodes, matches[0].ID):
			continue
		case matches[0].Voter:
			tolerance--
			if tolerance < 0 {
				return nil, fmt.Errorf("node %s is one voter too many: if the canary nodes failed, nobody could abort it; name edges or learners instead", matches[0].Name)
			}
		}
		nodes = append(nodes, matches[0].Node)
	}
	return nodes, nil
}

// spread chooses up to n nodes, in proportion to the sizes of the regions. ready is sorted by preference.
func spread(ready []candidate, n, tolerance int) (nodes []rollout.Node) {
	size, taken, chosen := map[string]int{}, map[string]int{}, map[string]bool{}
	for _, c := range ready {
		size[c.Region]++
	}
	// This is the method of Sainte-Laguë. Nodes without traffic would give no evidence, so they come last in all regions.
	claim := func(c candidate) float64 {
		claim := float64(size[c.Region]) / float64(2*taken[c.Region]+1)
		if c.Used {
			claim += float64(len(ready))
		}
		return claim
	}
	next := func(mayTakeLast bool) (best *candidate) {
		for i, c := range ready {
			keepsQuorum := !c.Leader && (!c.Voter || tolerance > 0)
			keepsRegion := mayTakeLast || taken[c.Region]+1 < size[c.Region]
			eligible := !chosen[c.ID] && keepsQuorum && keepsRegion
			if eligible && (best == nil || claim(c) > claim(*best)) {
				best = &ready[i]
			}
		}
		return best
	}
	for len(nodes) < n {
		c := next(false)
		if c == nil && len(nodes) == 0 {
			c = next(true)
		}
		if c == nil {
			break
		}
		if c.Voter {
			tolerance--
		}
		nodes, chosen[c.ID] = append(nodes, c.Node), true
		taken[c.Region]++
	}
	return nodes
}

// baselineFor returns the nodes to compare with: those in the regions of the canary nodes first, and in turns.
func baselineFor(nodes []rollout.Node, ready []candidate) (baseline []rollout.Node) {
	regions, turns, rank := map[string]bool{}, map[string]int{}, map[string]int{}
	for _, n := range nodes {
		regions[n.Region] = true
	}
	for _, c := range ready {
		if rollout.Includes(nodes, c.ID) {
			continue
		}
		baseline, rank[c.ID] = append(baseline, c.Node), turns[c.Region]
		turns[c.Region]++
		if !regions[c.Region] {
			rank[c.ID] += len(ready)
		}
	}
	slices.SortStableFunc(baseline, func(a, b rollout.Node) int { return rank[a.ID] - rank[b.ID] })
	return xslices.First(baseline, maxBaseline)
}
