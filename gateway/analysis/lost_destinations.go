package analysis

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

const announceKey = "gateway/config/announce"

// lostDestinations finds the working routes that now send requests to a cluster without a usable destination.
func lostDestinations(c *Change) []effect {
	s := newSampler(c)
	s.strict = true
	for r := range c.routes(false) {
		if id := s.strandedAt(r, (*plan.Cluster).HasDestination); id != "" {
			s.found = append(s.found, keyEffect(r.Key, fmt.Sprintf("is left without a usable destination in cluster %q", id)))
		}
	}
	return s.found
}

// withdrawnServices finds the working routes that will lose their last instances, because a new gateway/config/announce no longer
// admits them. The plan after the change still has these instances. Each instance's own node withdraws it only after the write.
func withdrawnServices(c *Change) []effect {
	if reflect.DeepEqual(announcePolicy(c.Before), announcePolicy(c.After)) {
		return nil
	}
	isWithdrawn := func(d plan.Destination) bool { return d.Instance != nil && c.withdraws(d.Instance) }
	s := newSampler(c)
	s.strict = true
	for r := range c.routes(true) {
		inFile := c.After.Results.Get(r.Key).Replaced
		fallsBack := serves(inFile) && spec.SameRequests(inFile.Spec, r.Spec)
		if fallsBack && inFile.Spec.Cluster != r.Spec.Cluster {
			continue
		}
		stillServes := func(cluster *plan.Cluster) bool {
			if cluster.Replaced() && (fallsBack || isConfigured(r)) { // the file's destinations return
				return cluster.HasDestination()
			}
			return cluster.CanServe(xslices.Without(cluster.Destinations, isWithdrawn))
		}
		if s.strandedAt(r, stillServes) != "" && s.strandedAt(r, (*plan.Cluster).HasDestination) == "" {
			s.found = append(s.found, keyEffect(announceKey, fmt.Sprintf("withdraws the running instances that serve route %q", r.ID), r.Key))
		}
	}
	return s.found
}

// announcePolicy returns the value of gateway/config/announce from the store or the files, or nil.
func announcePolicy(p *plan.Plan) *spec.Announce {
	value := p.Static.Config["announce"].Value
	if stored := p.Versions.Get(announceKey); stored != nil {
		value = stored.Value
	}
	policy, _ := value.(*spec.Announce)
	return policy
}

// withdraws reports whether the new policy certainly refuses an instance. Only the instance's own node knows who has announced
// it. Any other node assumes that it may be the holder of any grant, and connected locally. A remote client never has more rights
// than that.
func (c *Change) withdraws(i *plan.Instance) bool {
	before, after := announcePolicy(c.Before), announcePolicy(c.After)
	route := plan.IDOf(plan.ServiceKey(i.Key))
	stays := func(client plan.Announcer) bool {
		return client.MayAnnounce(after, route, i.Spec) && client.MayAnnounce(before, route, i.Spec)
	}
	if c.ClientOf != nil {
		if client, isKnown := c.ClientOf(i.Key); isKnown {
			return !stays(client)
		}
	}
	holderStays := func(g spec.Grant) bool {
		return g.Covers(route, i.Spec) && stays(plan.Announcer{Token: strings.ToLower(string(g.Token))})
	}
	return !(plan.Announcer{}).MayAnnounce(after, route, i.Spec) && !slices.ContainsFunc(after.Grants, holderStays)
}

// strandedAt returns the id of a cluster of r that has no usable destination, although the same requests were served before the
// change. It returns "" if there is none. canServe says whether a cluster will have one.
func (s *sampler) strandedAt(r *plan.Route, canServe func(*plan.Cluster) bool) string {
	old := s.Before.Results.Get(r.Key).GetRoute()
	if !serves(old) {
		return ""
	}
	worked := func(d plan.Delivery) bool { return d.Cluster.HasDestination() && !s.isMaintained(s.Before, d.ID) }
	for _, d := range s.After.Deliveries(r, plan.Direct).Receiving(canServe) {
		if d.Cluster.Discovery != nil || canServe(d.Cluster) || s.isMaintained(s.After, d.ID) {
			continue
		}
		earlier := s.Before.Deliveries(old, plan.Direct).Receiving((*plan.Cluster).HasDestination)
		if i := slices.Index(earlier.IDs(), d.ID); i >= 0 {
			earlier = earlier[i : i+1]
		}
		wasServed := old.RespondsItself() || slices.ContainsFunc(earlier, worked)
		if wasServed && s.keepsRequests(old, r) {
			return d.ID
		}
	}
	return ""
}

// keepsRequests reports whether both versions of a route would get some request now.
func (s *sampler) keepsRequests(old, now *plan.Route) bool {
	for q := range s.requests(now, old, samplePaths(ruleOf(old), ruleOf(now))...) {
		q.At = s.Now
		if sameKey(servedBy(&s.RoutesBefore, q), old) && sameKey(servedBy(&s.RoutesAfter, q), now) {
			return true
		}
	}
	return false
}
