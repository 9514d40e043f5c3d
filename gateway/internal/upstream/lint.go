package upstream

import (
	"fmt"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// Lint checks a named cluster. named is true if a route sends requests to the cluster's destinations. used is
// true if named is true, or if a route uses only the cluster's policy.
func Lint(key string, c *plan.Cluster, used, named bool) (found []spec.Fault) {
	switch {
	case c.Blocked:
		return nil
	case !used:
		found = append(found, spec.Fault{Key: key, Problem: "no route uses this cluster"})
	case !c.HasOwnDestinations() && named:
		found = append(found, spec.Fault{Key: key, Field: "destinations", Problem: "there are none, so every request gets 503"})
	}
	found = append(found, c.CheckNotices()...)
	if c.Discovery != nil { // its destinations are not a part of the configuration
		return found
	}
	weight := 0
	for _, d := range c.Destinations {
		weight += d.Weight
	}
	if len(c.Destinations) > 0 && weight == 0 {
		found = append(found, spec.Fault{Key: key, Field: "destinations", Problem: "all have weight 0, so every request gets 503"})
	}
	return append(found, lintAddresses(key, "destinations.", c)...)
}

func LintDestinations(key string, c *plan.Cluster) []spec.Fault {
	if c == nil || c.Named {
		return nil
	}
	return lintAddresses(key, "backends.", c)
}

func lintAddresses(key, field string, c *plan.Cluster) (found []spec.Fault) {
	first := map[spec.Address]string{}
	for _, d := range c.Destinations {
		if before, twice := first[d.Address]; twice {
			found = append(found, spec.Fault{Key: key, Field: field + d.ID, Value: string(d.Address), Problem: fmt.Sprintf(
				"is the same address as %s: it gets a double share", before)})
			continue
		}
		first[d.Address] = d.ID
	}
	return found
}
