package rolloutservice

import (
	"fmt"
	"slices"

	"grapevine/gateway/rollout"
	"grapevine/internal/base/xslices"
)

// chooseTrusted is like choose, but leaves out read-only edges, whose false counts could decide the canary. They take
// part only if the selection is impossible without them, and a notice says so.
func chooseTrusted(s Selection, candidates []candidate, tolerance int) (nodes, baseline []rollout.Node, notices []string, err error) {
	trusted := xslices.Without(candidates, func(c candidate) bool { return c.ReadOnly })
	nodes, baseline, notices, err = choose(s, trusted, tolerance)
	if err == nil || len(trusted) == len(candidates) {
		return nodes, baseline, notices, err
	}
	if nodes, baseline, notices, err = choose(s, candidates, tolerance); err != nil {
		return nil, nil, nil, err
	}
	counted := slices.DeleteFunc(slices.Concat(nodes, baseline), func(n rollout.Node) bool {
		return slices.ContainsFunc(trusted, func(c candidate) bool { return c.ID == n.ID })
	})
	if len(counted) > 0 {
		notices = append(notices, fmt.Sprintf("the counts of read-only edges help to decide this canary: %s", rollout.Names(counted)))
	}
	return nodes, baseline, notices, nil
}
