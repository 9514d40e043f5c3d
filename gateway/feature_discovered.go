package gateway

import (
	"cmp"
	"iter"
	"strings"

	"grapevine/gateway/discovery"
	"grapevine/gateway/plan"
	"grapevine/gateway/upstream"
	"grapevine/kv"
)

// Discoveries yields, by id, the clusters that have or had the field discover and have changed since an earlier table,
// which may be nil. The value is nil if the cluster no longer discovers its destinations.
func (t *Table) Discoveries(since *Table) iter.Seq2[string, *plan.Discovery] {
	return func(yield func(string, *plan.Discovery) bool) {
		var before *plan.Plan
		if since != nil {
			before = since.plan
		}
		if t.plan.Counts.Discovering == 0 && (before == nil || before.Counts.Discovering == 0) {
			return
		}
		for c := range t.plan.Since(before) {
			if now := c.Now.GetDiscovery(); now != c.Old.GetDiscovery() && !yield(plan.IDOf(c.Key), now) {
				return
			}
		}
	}
}

// Discover returns the source and the service of a cluster with the field discover, or "".
func (t *Table) Discover(cluster string) string {
	if d := t.plan.Results.Get(plan.ClusterPrefix + strings.ToLower(cluster)).GetDiscovery(); d != nil {
		return d.Spec.String()
	}
	return ""
}

// AwaitedDiscovery returns what the cluster with this key discovers, if its list has not arrived yet, or nil. used reports whether a
// route uses the cluster.
func (t *Table) AwaitedDiscovery(key kv.Key) (d *plan.Discovery, used bool) {
	d = t.plan.Results.Get(string(key)).GetDiscovery()
	if d == nil || d.List != nil {
		return nil, false
	}
	for range t.plan.RoutesUsing(string(key)) {
		return d, true
	}
	return d, false
}

// DiscoveredInstance describes an instance that a source lists.
type DiscoveredInstance struct {
	plan.Destination
	Cluster string
	Source  string     // the source and the service
	Watcher kv.OwnerID // the node that watches the service; "": none does so successfully
	Serves  bool       // it is a destination
	// Use and Why are as in InstanceStatus.
	Use, Why string
}

// DiscoveredInstances yields the instances of all clusters with the field discover, including those that get no requests.
func (t *Table) DiscoveredInstances(yield func(DiscoveredInstance) bool) {
	for key, v := range t.plan.Results.Under(plan.ClusterPrefix) {
		d := v.GetDiscovery()
		if d == nil {
			continue
		}
		i := DiscoveredInstance{Cluster: v.Cluster.ID, Source: d.Spec.String(), Serves: true}
		for _, c := range d.Copies {
			if c.Current && !c.Orphaned && !d.List.After(c.List) {
				i.Watcher = cmp.Or(i.Watcher, c.Owner)
			}
		}
		uses := t.clusters.Get(key).Usages()
		for _, i.Destination = range v.Cluster.Destinations {
			if i.Use, i.Why = uses[i.ID].Use, uses[i.ID].Why; !yield(i) {
				return
			}
		}
		for _, i.Destination = range d.Unused {
			i.Serves, i.Use, i.Why = false, upstream.UseNo, d.Spec.Source()+" reports that it is not ready"
			if i.Status == discovery.Refused {
				i.Status, i.Why = plan.StatusUnhealthy, "it has the address of a named listener, whose routes would become reachable through this cluster"
			}
			if !yield(i) {
				return
			}
		}
	}
}
