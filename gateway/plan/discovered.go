package plan

import (
	"cmp"
	"fmt"
	"time"

	"grapevine/gateway/discovery"
	"grapevine/gateway/spec"
)

// This file gives a cluster with the field discover its destinations. Nodes watch a registry, such as Kubernetes or DNS, and store
// the list of instances that it reports. The planner only reads these lists from the view.

// Discovery is what a node knows about the service that a cluster discovers. It is immutable.
type Discovery struct {
	Spec   *spec.Discover     // the cluster's field discover
	At     discovery.Location // where the lists of this service are stored
	Copies []discovery.Copy   // what each watching node has stored
	// List is the latest list that this process has seen, even if no node stores it any more; nil: there is none yet.
	List *discovery.List
	// Unused are the instances in List that must get no requests. The others are the cluster's destinations.
	Unused []Destination
	// KeptUntil is the time until which the cluster keeps its previous destinations if List doesn't arrive; zero: it keeps none.
	KeptUntil time.Time
}

// discover makes the discovered instances the destinations of a cluster, if its policy says so. It returns their digest.
func (p *planner) discover(key string, c *Cluster) (sum digest) {
	if c.Policy.Discover == nil {
		return sum
	}
	d := &Discovery{Spec: c.Policy.Discover, At: discovery.Locate(c.Policy.Discover.String())}
	c.Discovery = d
	p.depends(string(d.At))
	var before *Cluster
	if p.before != nil {
		before = p.before.Results.Get(key).GetCluster()
	}
	var known *discovery.List
	if before != nil && before.Discovery != nil && before.Discovery.At == d.At {
		known = before.Discovery.List
	}
	d.Copies, d.List = d.At.Read(p.View, known)
	switch {
	case d.List == nil:
		return p.keep(key, c, before)
	case known != nil && known.Digest == d.List.Digest && before.Discovery.Spec.Scheme == d.Spec.Scheme:
		c.Destinations = before.Destinations
		d.Unused = before.Discovery.Unused
	default:
		c.Destinations, d.Unused = d.destinations()
	}
	return digestOf("discovered %s %s", c.ID, d.List.Digest)
}

// destinations converts the instances of d.List into destinations. Unhealthy and refused instances are returned as unused. They must
// stay out of the cluster, which would use them if too few others are healthy.
func (d *Discovery) destinations() (used, unused []Destination) {
	instances := d.List.Instances()
	used = make([]Destination, 0, len(instances))
	for _, i := range instances {
		to := Destination{
			ID: i.ID, Address: spec.Address(cmp.Or(d.Spec.Scheme, i.Scheme, "http") + "://" + i.Address.String()),
			Weight: i.Weight, Priority: i.Priority, Region: i.Region, Version: i.Version, Status: i.Status,
			Weighted: i.Weight != 1, // registries report 1 if nobody has written a weight
		}
		if i.Status == StatusUnhealthy || i.Status == discovery.Refused {
			unused = append(unused, to)
		} else {
			used = append(used, to)
		}
	}
	return used, unused
}

// WhyEmpty returns why a cluster without usable destinations has none.
func (d *Discovery) WhyEmpty() string {
	for _, c := range d.Copies {
		if c.Skipped != "" && !c.Orphaned && !d.List.After(c.List) {
			return fmt.Sprintf("%s lists no instance that can get requests: %s", d.Spec, c.Skipped)
		}
	}
	if d.List != nil {
		return fmt.Sprintf("%s lists no instance that can get requests, or the name is wrong", d.Spec)
	}
	if problem := d.Problem(); problem != "" {
		return fmt.Sprintf("no list has arrived from %s yet: %s", d.Spec, problem)
	}
	return fmt.Sprintf("no list has arrived from %s yet; if this lasts, agent status shows why", d.Spec)
}

// Problem returns why a node's watch of the service fails, or "".
func (d *Discovery) Problem() string {
	for _, c := range d.Copies {
		if c.Problem != "" && !c.Orphaned {
			return c.Problem
		}
	}
	return ""
}

// discovers reports whether the named cluster with this id has the field discover, in the layer that has precedence.
func (p *planner) discovers(id string) bool {
	policy := p.Static.Clusters[id]
	if current := p.versionEdit.Get(ClusterPrefix + id); current != nil {
		policy, _ = current.Value.(*spec.Cluster)
	}
	return policy != nil && policy.Discover != nil
}

// HasOwnDestinations reports whether the cluster has destinations or discovers them, and doesn't only have settings.
func (c *Cluster) HasOwnDestinations() bool { return len(c.Destinations) > 0 || c.Discovery != nil }
