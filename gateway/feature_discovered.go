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

// This file reports on discovery. A cluster with the field discover gets its destinations from a source, such as Kubernetes, DNS or
// Consul, which lists the instances of a service. A node watches the source and shares the list; the table only reads that list.

// Discoveries yields the id and the discovery of each cluster whose discovery has changed since an earlier table. If since is nil, it
// yields all discoveries. The value is nil for a cluster that no longer discovers its destinations.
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

// Discover returns the source and the service from which a cluster discovers its destinations, such as "kubernetes shop/orders". It
// returns "" if the cluster has no field discover.
func (t *Table) Discover(cluster string) string {
	if d := t.plan.Results.Get(plan.ClusterPrefix + strings.ToLower(cluster)).GetDiscovery(); d != nil {
		return d.Spec.String()
	}
	return ""
}

// AwaitedDiscovery returns the discovery of the cluster with this key if the source's list of instances has not arrived yet, and
// otherwise nil. If d is not nil, used reports whether a route uses the cluster.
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
	// Use says whether the instance gets requests: yes, last (only if no other destination can be reached) or no. Why is the reason if
	// it gets none, or if other destinations are preferred.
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
