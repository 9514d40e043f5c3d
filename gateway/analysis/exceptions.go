package analysis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// This file words the advice with which a sample is served without one of its guards. Followed literally, it must keep all other checks,
// although allowAnonymous lifts them all.

// exception returns that advice for some hosts, which are "" for any. kept are the other guards whose checks the exception must repeat. It
// never advises a route without hosts against the guard of a host, because a client can send any Host.
func (s *sampler) exception(p sample, guard *plan.Route, hosts string, kept []*plan.Route) string {
	fields := s.exceptionFields(p.route, guard, kept)
	route := p.narrowerRoute() + " and " + fields
	addHosts := fmt.Sprintf("add %s to the hosts of route %q, or, for another application,", hosts, guard.ID)
	switch {
	case hosts == "" && len(guard.Spec.Hosts) > 0:
		return fmt.Sprintf("to serve it on a host, add that to the hosts of route %q, or give that host %s", guard.ID, route)
	case isOfOtherHost(guard, p.Request) && p.isInside(guard):
		return fmt.Sprintf("%s give route %q %s", addHosts, p.route.ID, fields)
	case isOfOtherHost(guard, p.Request):
		return fmt.Sprintf("%s give %s %s", addHosts, hosts, route)
	case p.isInside(guard):
		return fmt.Sprintf("for an exception, give route %q %s", p.route.ID, fields)
	case hosts == "":
		return "for an exception, write " + route
	}
	return fmt.Sprintf("for an exception, give %s %s", hosts, route)
}

// exceptionFields returns the fields that r, or a copy of it, needs as an exception to a guard.
func (s *sampler) exceptionFields(r, guard *plan.Route, kept []*plan.Route) string {
	fields := "allowAnonymous"
	if r.NeedsToken() || s.After.HasAnnouncedTokens(r) {
		switch {
		case r.Spec.NeedsToken() && r.Layer != plan.LayerAnnounced:
			fields = "its token"
		case !r.NeedsToken(): // only some endpoints need one
			fields = "auth.mode=optional"
		case len(r.Tokens.Claims) > 0:
			fields = "auth.claims as the service announces them"
		default:
			fields = "requireAuth"
		}
		if guard.Kinds()&plan.Where != 0 && len(r.Spec.IPAllowList) == 0 {
			fields += " and ipAllowList=[0.0.0.0/0,::/0]"
		}
		fields += ", in place of allowAnonymous"
	}
	for _, other := range append([]*plan.Route{r}, kept...) {
		checks := xslices.Without(other.Checks(), func(c plan.Check) bool {
			return other == r && slices.Contains([]string{"requireAuth", "auth"}, c.Field)
		})
		if len(checks) > 0 {
			fields += fmt.Sprintf(", beside the %s of route %q", fieldsOf(checks), other.ID)
		}
	}
	return fields
}

func fieldsOf(checks []plan.Check) string {
	return strings.Join(xslices.Map(checks, func(c plan.Check) string { return c.Field }), " and ")
}

// otherGuards returns the checks that apply to a sample beside those of its route and of one guard, as routes that have only these.
func (s *sampler) otherGuards(p sample, guard *plan.Route) (others []*plan.Route) {
	for other, overruled := range s.RoutesAfter.Unclosed(p.Request, p.after).GuardsWithKinds() {
		if other != guard {
			others = append(others, other.Without(overruled))
		}
	}
	return others
}

// narrowerRoute describes a route that serves only the sample's path, in the same way as the sample's route.
func (p sample) narrowerRoute() string {
	if p.route.Layer == plan.LayerAnnounced {
		return fmt.Sprintf("a route with cluster=%s, %s", p.route.ID, p.narrowerPath())
	}
	return fmt.Sprintf("a copy of route %q with %s", p.route.ID, p.narrowerPath())
}

// narrowerPath returns the fields with which a copy of the sample's route has only the sample's path, and serves the same there.
func (p sample) narrowerPath() string {
	s := p.route.Spec
	fields := "path=" + p.pathAndBelow()
	if s.PathRegex != "" {
		fields += " in place of its pathRegex"
	}
	if p.route.Layer == plan.LayerAnnounced && s.PathRemovePrefix != "" {
		fields += ", pathRemovePrefix=" + string(s.PathRemovePrefix)
	}
	for _, files := range []struct {
		field string
		*spec.Static
	}{{"static", s.Static}, {"staticFirst", s.StaticFirst}} {
		if files.Static != nil && files.Directory != "" {
			fields += fmt.Sprintf(", %s.removePrefix=%s", files.field, cmp.Or(files.RemovedFrom(s), "/"))
		}
	}
	return fields
}

// pathAndBelow returns a template for the sample's path and all paths below it.
func (p sample) pathAndBelow() string {
	return strings.TrimSuffix(shownPath(p.Request), "/") + "/{**rest}"
}

// isInside reports whether the sample's route itself can be an exception to a guard. The sample has the deeper path of the two routes, so
// the route is the wider one if its own path ends before that.
func (p sample) isInside(guard *plan.Route) bool {
	r, own := p.route, ruleOf(p.route)
	fixed := xslices.Without(own.Path.Segments, func(s spec.Segment) bool { return s.Kind == spec.CatchAll })
	isDeeper := len(spec.Path(shownPath(p.Request)).Template().Segments) <= len(fixed)
	if own.Regex != nil || guard.Spec.PathRegex != "" {
		isDeeper = own.Depth() >= ruleOf(guard).Depth()
	}
	isAsExact := own.HostRank(p.Host) >= ruleOf(guard).HostRank(p.Host)
	return isDeeper && isAsExact && !r.InheritsAccess() && r.Spec.ManagedBy == ""
}
