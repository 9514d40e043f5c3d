package analysis

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"grapevine/gateway/auth/accessrule"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// hiddenAnnouncements finds the configured routes that begin to hide the announced route with the same id, and lack some of its
// fields. For example, an operator writes gateway/routes/shop to set a timeout, and leaves out the hosts that the service
// announces.
func hiddenAnnouncements(c *Change) (found []effect) {
	for _, change := range c.changes {
		old, now := change.Old.GetRoute(), change.Now.GetRoute()
		if !isConfigured(now) {
			continue
		}
		announced := announcedRoute(change.Old)
		if announced == nil {
			continue
		}
		dropped := droppedFields(announced, now)
		isKnown := isConfigured(old) && slices.Equal(dropped, droppedFields(announced, old))
		if len(dropped) > 0 && !isKnown {
			found = append(found, keyEffect(change.Key, "hides the announced route with this id, and drops its "+strings.Join(dropped, ", ")))
		}
	}
	return found
}

// hiddenInstances finds the clusters whose new destinations replace the instances of the announced service with their id.
func hiddenInstances(c *Change) (found []effect) {
	for _, change := range c.changes {
		old, now := change.Old.GetCluster(), change.Now.GetCluster()
		wasAnnounced := old != nil && old.Layer == plan.LayerAnnounced && len(old.Destinations) > 0
		if wasAnnounced && now != nil && now.Layer == plan.LayerOperator && now.HasOwnDestinations() {
			const text = "takes all requests from the announced instances of service %q; to keep them, choose another id, or write no destinations"
			found = append(found, keyEffect(change.Key, fmt.Sprintf(text, now.ID)))
		}
	}
	return found
}

// announcedRoute returns the route that instances announce for a key, whether it is served or hidden, or nil. v may be nil.
func announcedRoute(v *plan.Result) *spec.Route {
	if v == nil {
		return nil
	}
	for _, r := range append(slices.Clip(v.Hidden), v.Route) {
		if r != nil && r.Layer == plan.LayerAnnounced {
			return r.AsAnnounced()
		}
	}
	return nil
}

// droppedFields lists the fields of an announced route that have no effect while r is served in its place, such as "path=/shop".
func droppedFields(announced *spec.Route, r *plan.Route) (fields []string) {
	if slices.ContainsFunc(announced.Hosts, func(h spec.Host) bool { return !slices.Contains(r.Spec.Hosts, h) }) {
		fields = append(fields, fmt.Sprint("hosts=", announced.Hosts))
	}
	if r.Spec.Path == "" || r.Spec.Path.Template().Shape() != announced.Path.Template().Shape() {
		fields = append(fields, "path="+string(announced.Path))
	}
	if prefix := announced.PathRemovePrefix; prefix != "" && prefix != r.Spec.PathRemovePrefix {
		fields = append(fields, "pathRemovePrefix="+string(prefix))
	}
	if !slices.ContainsFunc(r.Forwards(), func(c *plan.ClusterRef) bool { return c.Named && c.ID == r.ID }) {
		fields = append(fields, "cluster="+r.ID)
	}
	if announced.RequireAuth && !r.NeedsToken() {
		fields = append(fields, "requireAuth")
	}
	if announced.Auth != nil && !requiresClaims(r, announced.Auth.Claims) {
		fields = append(fields, "claims")
	}
	return fields
}

// requiresClaims reports whether r requires a token with all these claims.
func requiresClaims(r *plan.Route, claims []spec.Claim) bool {
	return r.NeedsToken() && accessrule.HasClaims(r.Tokens.Claims, claims)
}

// CopyProblem returns why an operator's copy of the announced route r, without access rules, could admit more requests than r
// does. It returns "" if the copy is safe. inherits says whether the copy has inheritAccess.
func CopyProblem(p *plan.Plan, r *plan.Route, inherits bool) string {
	if r.Invalid {
		return "it is not served (agent routes list --all shows why)"
	}
	// A copy gets the service's access rules from its instances. Configured destinations carry no such rules.
	if len(p.Resolve(r.Cluster).Policy.Destinations) > 0 && p.ProtectsItself(r) {
		return "its access rules would not apply to the configured destinations of cluster " + r.ID
	}
	announced := r.Rules(nil)[0]
	copied := routing.NewRule(r.ID, r.Spec, nil)
	for key, v := range p.Results.Under(plan.RoutePrefix) {
		if !inherits && (mayRestrictService(v.Route, copied) || mayRestrictService(v.Replaced, copied)) {
			return "the access rules of " + key + " apply to it only while it is announced"
		}
		if v.Route == nil || key == r.Key {
			continue
		}
		// An announced route's hosts give it no precedence over a configured route with the same path. In a copy, they do.
		overtakes := func(other *routing.Rule) bool { return copied.Opens(other) && !announced.Opens(other) }
		if slices.ContainsFunc(v.Route.Rules(nil), overtakes) {
			return "a copy would take requests from " + key
		}
	}
	return ""
}

// mayRestrictService reports whether the restrictions of guard, which may be nil, can apply to the requests of a service.
func mayRestrictService(guard *plan.Route, service *routing.Rule) bool {
	if guard == nil || !guard.Restricted {
		return false
	}
	isScheduled := !guard.Spec.ActiveFrom.IsZero() || !guard.Spec.ActiveUntil.IsZero()
	return guard.ID == string(service.ID) || slices.ContainsFunc(guard.Rules(nil), func(rule *routing.Rule) bool {
		if isScheduled || len(guard.Spec.Listeners) > 0 { // it also keeps its paths from the services that come after it
			rule.Order = math.MaxInt32
		}
		return service.Opens(rule)
	})
}
