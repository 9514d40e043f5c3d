package plan

import (
	"reflect"
	"slices"
	"strings"
	"time"

	"grapevine/gateway/spec"
)

// This file lets a cluster keep its previous destinations while it waits for the first list of discovered instances. For example, a
// write replaces the destinations of a cluster with the field discover. The registry's list arrives a moment later, and until then
// the cluster would have no destinations. So the old destinations stay, for at most keepTime.
//
// They may stay only if the write gives them no request and no secret that they could not get before. That depends on the cluster's
// routes, so New builds the plan once, asks reviewKept, and builds it again if a cluster must begin or stop keeping destinations.

// keepTime is how long a cluster with a new or changed discover may keep its previous destinations.
const keepTime = time.Minute

// keeps reports whether the cluster uses its previous destinations while it waits for a discovered list. c may be nil.
func (c *Cluster) keeps() bool {
	return c != nil && c.Discovery != nil && !c.Discovery.KeptUntil.IsZero()
}

// keep gives previous destinations to the cluster c, which has no discovered list yet, and returns their digest. It does so if
// reviewKept has allowed it, or if before, the cluster's version in the previous plan, was keeping them and still has time left.
func (p *planner) keep(key string, c, before *Cluster) (sum digest) {
	from, reviewed := p.kept[key]
	until := p.now.Add(keepTime)
	if !reviewed && before.keeps() {
		from = before
		until = before.Discovery.KeptUntil
	}
	if from == nil || !p.now.Before(until) {
		return sum
	}
	for _, d := range from.Destinations {
		_, isSocket := d.Address.Socket()
		switch { // the empty cases drop the destination
		case d.Standby != nil: // a standby has other access rules
		case d.Instance == nil && isSocket && from.Layer != c.Layer: // the layer decides which sockets are allowed
		case c.Discovery.Spec.Scheme == "https" && !strings.HasPrefix(string(d.Address), "https:"):
		case d.Instance == nil || p.refreshKept(&d):
			c.Destinations = append(c.Destinations, d)
			sum.xor(digestOf("kept %s %s %s %s", c.ID, d.ID, d.Address, d.Status))
		}
	}
	if len(c.Destinations) > 0 {
		c.guarded, c.claims = from.guarded, from.claims
		c.Discovery.KeptUntil = until
		p.noteDue(key, until)
	}
	return sum
}

// refreshKept updates the status and weight of a kept destination from its announced instance, so that the instance can still drain.
// It reports whether the destination may stay: the same process still announces the same address and rules, and is ready.
func (p *planner) refreshKept(d *Destination) bool {
	old, now := d.Instance, p.Instance(d.Instance.Key)
	if now == nil || now.Problem != "" || now.Spec.Unready || p.newerClaim(now) != "" {
		return false
	}
	current := now.destination()
	d.Instance = now
	d.Status = current.Status
	d.Weight, d.Weighted = current.Weight, current.Weighted
	sameRules := now.defines == old.defines && now.Spec.EndpointsDigest == old.Spec.EndpointsDigest
	return sameRules && now.Spec.Address == old.Spec.Address && now.Spec.StartedAt.Equal(old.Spec.StartedAt.Time)
}

// reviewKept examines a finished plan, and returns the clusters that must begin or stop keeping destinations, by key. The value is
// the earlier cluster whose destinations are to be kept, or nil for a cluster that must stop. It returns nil if nothing must change.
func (p *planner) reviewKept() map[string]*Cluster {
	if p.before == nil || p.Counts.Discovering == 0 {
		return nil
	}
	kept := map[string]*Cluster{}
	for key := range p.announced.due.Under(ClusterPrefix) {
		if p.Results.Get(key).GetCluster().keeps() && !p.mayKeep(key, p.before.Results.Get(key).Cluster) {
			kept[key] = nil
		}
	}
	for c := range p.Since(p.before) {
		old, now := c.Old.GetDiscovery(), c.Now.GetDiscovery()
		if now == nil || now.List != nil || (old != nil && old.List == nil) {
			continue
		}
		if from := p.predecessor(c); from != nil && p.mayKeep(c.Key, from) {
			kept[c.Key] = from
		}
	}
	if len(kept) == 0 {
		return nil
	}
	return kept
}

// forgetKept removes the deadlines of the clusters that keep nothing any more.
func (p *planner) forgetKept() {
	for key := range p.announced.due.Under(ClusterPrefix) {
		if !p.Results.Get(key).GetCluster().keeps() {
			p.noteDue(key, time.Time{})
		}
	}
}

// predecessor returns the earlier cluster whose destinations the changed cluster could keep, or nil. That is its previous version if
// it had destinations. Otherwise it is the backends that one of its routes had before the change.
func (p *planner) predecessor(c Change) *Cluster {
	if old := c.Old.GetCluster(); old != nil && len(old.Destinations) > 0 {
		return old
	}
	for key := range p.RoutesUsing(c.Key) {
		r := p.before.Results.Get(key).GetRoute()
		if r == nil || r.Cluster == nil || r.Cluster.Named {
			continue
		}
		if _, maintained := p.maintenanceEnd(r.Cluster.ID); !maintained || r.Cluster.ID == IDOf(c.Key) {
			return r.Cluster.own
		}
	}
	return nil
}

// mayKeep reports whether the cluster with this key may keep the destinations of the earlier cluster from. It may if they would get
// only the requests and secrets that they could get in the previous plan.
func (p *planner) mayKeep(key string, from *Cluster) bool {
	v := p.Results.Get(key)
	c := v.Cluster
	if from.Invalid || from.Replaced() || !p.sameMaterial(v) || !reflect.DeepEqual(p.before.clusterRules(from), p.clusterRules(c)) {
		return false
	}
	ofTenant := false // a tenant uses the cluster, so the requests of any route may reach it
	for range p.Users.Under(c.ID + " " + TenantPrefix) {
		ofTenant = true
		break
	}
	for change := range p.Since(p.before) {
		old, now := change.Old.GetRoute(), change.Now.GetRoute()
		uses := change.Now != nil && slices.Contains(change.Now.Looked, c.ID)
		switch {
		case strings.HasPrefix(change.Key, TenantPrefix):
			isSame := change.Old != nil && change.Now != nil && change.Old.Sum == change.Now.Sum
			if !isSame && (uses || change.Old != nil) { // the tenant's requests may have gone to another cluster before
				return false
			}
		case now != nil && !now.Invalid && (uses || ofTenant):
			if !sameAccess(old, now) || !p.sameMaterial(change.Now) || (uses && !p.sameUse(old, now, from, c)) {
				return false
			}
		case old != nil && old.Restricted && !sameAccess(old, now): // its requests may now match a route of the cluster
			return false
		}
	}
	return from.Named || !ofTenant
}

// clusterRules returns the access rules, secrets and TLS settings that apply to a cluster on all routes, for a comparison.
func (p *Plan) clusterRules(c *Cluster) []any {
	s, own := p.Settings, c.Policy
	return []any{s.Access, s.Auth, s.Identity, s.Tenancy, own.TLS, own.AllowSecrets, own.RefuseLocal, own.ActiveHealth().SecretHeaders()}
}

// sameMaterial reports whether the secrets and certificates that a result depends on are the same as in the previous plan.
func (p *planner) sameMaterial(v *Result) bool {
	return !slices.ContainsFunc(v.Looked, func(key string) bool {
		old, now := p.before.Results.Get(key), p.Results.Get(key)
		return IsMaterial(key) && (old == nil || now == nil || old.Sum != now.Sum)
	})
}

// sameAccess reports whether two routes, which may be nil, admit the same requests, and send them with the same paths and secrets.
func sameAccess(a, b *Route) bool {
	if a == nil || b == nil {
		return false
	}
	rules := func(r *Route) []any {
		s := r.Spec
		return []any{r.Invalid, r.Tokens, r.SecretHeaders(), s.PathRemovePrefix, s.PathPrefix, s.Rewrite, s.SendFile, s.Mirror}
	}
	return spec.SameRequests(a.Spec, b.Spec) && spec.AsStrict(a.Spec, b.Spec) && spec.AsStrict(b.Spec, a.Spec) && reflect.DeepEqual(rules(a), rules(b))
}

// sameUse reports whether a route uses the cluster c as it used the earlier cluster from. old and now are the route before and after
// the change. For example, it is false if from was only the route's mirror, and the route now forwards to c.
func (p *planner) sameUse(old, now *Route, from, c *Cluster) bool {
	if !from.Named {
		own := p.before.Resolve(old.Cluster)
		return now.Cluster == c.Ref && own != nil && own.Policy == from.Policy && slices.Equal(own.Destinations, from.Destinations)
	}
	forwards := func(r *Route, to *Cluster) bool { return r.Cluster == to.Ref || slices.Contains(r.Split, to.Ref) }
	return from.ClosedTo(old) == "" && (forwards(old, from) || !forwards(now, c))
}
