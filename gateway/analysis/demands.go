package analysis

import (
	"cmp"
	"slices"

	"grapevine/gateway/auth/accessrule"
	"grapevine/gateway/auth/requirement"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/steps/action"
)

// demands is what a request must prove to its route and to its enforced requirements together.
type demands struct {
	accessrule.Set
	required bool              // a requirement selects the request
	unmet    *requirement.Rule // a requirement that the request's route can never meet, or nil
}

// ownDemands returns the demands of a route without its requirements.
func (in side) ownDemands(r *plan.Route) *demands { return &demands{Set: in.plan.Demands(r)} }

// add adds the demands of a requirement on a request of r. If r can never meet them, the request counts as refused.
func (d *demands) add(p *plan.Plan, r *plan.Route, rule *requirement.Rule) {
	d.required = true
	if rule.NeverMetBy(requirement.NewRoute(p, r)) != "" {
		d.Refused, d.unmet = true, rule
		return
	}
	d.Set = d.With(&rule.Requirement.Requirement)
}

// loses reports whether d lacks one of the counted demands of other.
func (d *demands) loses(other *demands, counted accessrule.Loss) bool {
	return accessrule.Lost(other.Set, d.Set, counted) != 0
}

// side is the configuration either before or after a change.
type side struct {
	plan         *plan.Plan
	trie         *routing.Trie
	requirements *requirement.Set
}

func (c *Change) before() side { return side{c.Before, c.RoutesBefore.Served, c.RequirementsBefore} }

func (c *Change) after() side { return side{c.After, c.RoutesAfter.Served, c.Requirements} }

// enforcedOn returns the requirements that select some requests of r, and don't only observe them.
func (in side) enforcedOn(r *plan.Route) []requirement.Relation {
	return slices.DeleteFunc(in.requirements.Of(r), func(related requirement.Relation) bool { return !related.Enforced() })
}

// demandsOn returns the demands on the request q, to which the checks of r apply. Requirements can differ between the clusters of
// a split. It then returns the demands for the cluster that has the fewest.
func (s *sampler) demandsOn(in side, r *plan.Route, q *routing.Request) (least *demands) {
	serving := cmp.Or(routeOf(in.trie.Match(q).Rule), r) // the trie lacks the route of the OpenAPI document
	target, _ := action.NewTarget(serving.Spec).Apply(q.Path, nil)
	clusters := in.plan.ClustersOf(serving)
	if clusters == nil {
		clusters = []*plan.Cluster{nil}
	}
	required := true
	for _, cluster := range clusters {
		d := in.ownDemands(r)
		delivery := requirement.Delivery{Clusters: in.requirements.ProtectedAs(cluster), Target: target}
		in.requirements.Select(&exchange.Exchange{OriginalHost: q.Host, OriginalTarget: q.Path}, delivery, func(rule *requirement.Rule) {
			if rule.Enforced() {
				d.add(in.plan, r, rule)
				d.Refused = d.Refused || (rule.Listeners != nil && !slices.Contains(rule.Listeners, q.Listener))
			}
		})
		required = required && d.required
		if least == nil || d.loses(least, accessrule.ReviewOfRequests) {
			least = d
		}
	}
	least.required = required
	return least
}

// commonDemands returns the demands that apply to all requests of a route. uniform is false if some requests have further
// demands.
func (s *sampler) commonDemands(in side, r *plan.Route) (d *demands, uniform bool) {
	d, uniform = in.ownDemands(r), true
	for _, related := range in.enforcedOn(r) {
		all := related.All && (r.Split == nil || related.Clusters == nil)
		if all {
			d.add(in.plan, r, related.Rule)
		}
		uniform = uniform && all && selectsAll(related.Listeners, r.Spec.ServedOn())
	}
	return d, uniform
}

// keepsDemands reports whether all requests of the route to, with its requirements, still have to pass the checks that the route
// from had before the change. That is so if a check has moved from a route into a requirement.
func (s *sampler) keepsDemands(from, to *plan.Route) bool {
	is, _ := s.commonDemands(s.after(), to)
	if is.unmet != nil { // a refusal by mistake replaces no check
		is = s.after().ownDemands(to)
	}
	was := s.before().ownDemands(from)
	return !is.loses(was, accessrule.Tenant) && !is.loses(was, accessrule.ReviewOfRequests)
}
