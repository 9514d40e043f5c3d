package analysis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"grapevine/gateway/auth/ipfilter"
	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// This file has the lint rules for mistakes that lock clients out of a route, or skip a check. rules.go gives each its code.

// closedWhileInactive finds a restricted route with a schedule whose requests get 404 outside that schedule, although an open
// route matches them.
func (s *linter) closedWhileInactive(r *plan.Route) {
	if !r.Spec.IsScheduled() {
		return
	}
	schedule := routing.NewRule(r.ID, r.Spec, nil).Schedule()
	const result = "its requests receive 404, because they never pass to a more open route: "
	if schedule.From.After(s.Now) && s.withholds(r, s.Now) {
		s.report("activeFrom", "", "until then, "+result+
			"to serve them, add an open route with activeUntil and a lower order")
		return
	}
	if !schedule.Until.IsZero() && s.withholds(r, slices.MaxFunc([]time.Time{schedule.Until, s.Now}, time.Time.Compare)) {
		s.report("activeUntil", "", "from then on, "+result+
			"to lift the restriction, add an open route with activeFrom and a lower order; to block clients for a time, use agent block add")
	}
}

// withholds reports whether, at a time when r is inactive, r keeps a typical request from a more open route that matches it.
func (s *linter) withholds(r *plan.Route, at time.Time) bool {
	own := ruleOf(r)
	for q := range newSampler(s.Change).requests(r, r, samplePaths(own, own)...) {
		q.At = at
		m := s.RoutesAfter.Match(q)
		if m.Rule != nil && s.RoutesAfter.Decide(q, m).Decision == (selection.Decision{Route: r, Closed: selection.Inactive}) {
			return true
		}
	}
	return false
}

// covering returns a host and the wildcards that include it, the most specific first.
func covering(host spec.Host) []spec.Host {
	hosts := []spec.Host{host}
	for i, c := range host {
		if c == '.' {
			hosts = append(hosts, "*"+host[i:])
		}
	}
	return hosts
}

// accessFilter returns the filter for the address lists in gateway/config/access, which apply to all routes.
func (s *linter) accessFilter() *ipfilter.Filter {
	f := new(ipfilter.Filter)
	if all := s.plan.Settings.Access; all != nil {
		f.Add(all.IPAllowList, all.IPDenyList)
	}
	return f
}

// closedToAllowedClients finds an ipAllowList whose clients are all refused by another list.
func (s *linter) closedToAllowedClients(r *plan.Route) {
	allowed, denied := r.Spec.IPAllowList, r.Spec.IPDenyList
	// A route that denies all addresses is closed on purpose, as config import does it.
	if len(allowed) == 0 || slices.ContainsFunc(denied, func(c spec.CIDR) bool { return c.Prefix().Bits() == 0 }) {
		return
	}
	var own ipfilter.Filter
	own.Add(nil, denied)
	switch {
	case own.RefusesAll(allowed):
		s.report("ipAllowList", "", "all these clients receive 403, because ipDenyList has precedence: "+
			"remove them there; other clients are refused anyway")
	case s.access().RefusesAll(allowed):
		s.report("ipAllowList", "", "all these clients receive 403, because the lists of "+accessKey+" apply too: admit them there")
	}
}

// closedToSocket finds a route with address lists on a unix socket, where clients have no address.
func (s *linter) closedToSocket(r *plan.Route) {
	own := r.Spec
	for _, name := range own.Listeners {
		l := s.plan.Settings.Listeners[name]
		if l.Address.Scheme() != "unix" || s.Node.TrustsProxies(&s.plan.Settings.Headers, l.Spec) {
			continue
		}
		if len(own.IPAllowList)+len(own.IPDenyList) > 0 || s.access().Step().Request != nil {
			s.report("listeners", string(name), "its clients receive 403, because they have no address for ipAllowList and ipDenyList, "+
				"here or in "+accessKey+": remove the lists, or set trustAllProxies for a proxy on this socket")
			return
		}
	}
}

// routesWithPasswords returns the route ids that are listed by a consumer that has a password.
func (s *linter) routesWithPasswords() map[string]bool {
	ids := map[string]bool{}
	for _, consumer := range s.plan.Consumers() {
		for _, id := range consumer.Routes {
			if consumer.Password != "" {
				ids[string(id)] = true
			}
		}
	}
	return ids
}

// closedToConsumers finds a route whose credentials.users locks out the consumers that have a password for it.
func (s *linter) closedToConsumers(r *plan.Route) {
	c := r.Spec.Credentials
	if c == nil || c.Users == "" || c.APIKey != nil || !s.passwordUsers()[r.ID] {
		return
	}
	s.report("credentials.users", "", "replaces the passwords of consumers, so those that list this route receive 401: "+
		"add them to users, or remove users")
}

// openWithoutCertificate finds a host that needs a client certificate on the listener https, but is served without one on a named
// listener.
func (s *linter) openWithoutCertificate(r *plan.Route) {
	for _, name := range r.Spec.Listeners {
		if name.IsDefault() || r.Spec.ClientCertificate != nil {
			continue
		}
		for _, host := range r.Spec.Hosts {
			if s.certificatesOfHost(spec.ListenerHTTPS, host).Required() && !s.requiresCertificate(name, host) {
				s.report("listeners", string(name),
					"serves "+string(host)+" without the client certificate that the listener https requires for it: set clientCertificates for this listener too")
				return
			}
		}
	}
}

// certificatesOfHost returns a listener's settings for a single host, or nil.
func (s *linter) certificatesOfHost(name spec.ListenerName, host spec.Host) *spec.ListenerCertificates {
	if l := s.plan.Settings.Listeners[name].Spec; l != nil && len(l.Hosts) > 0 {
		for _, wider := range covering(host) {
			if own := l.Hosts[wider]; own != nil {
				return own.ClientCertificates
			}
		}
	}
	return nil
}

// requiresCertificate reports whether a listener requires a client certificate for a host.
func (s *linter) requiresCertificate(name spec.ListenerName, host spec.Host) bool {
	l := cmp.Or(s.plan.Settings.Listeners[name].Spec, new(spec.Listener))
	if own := cmp.Or(s.certificatesOfHost(name, host), l.ClientCertificates); own != nil {
		return own.Required()
	}
	all := s.plan.Settings.HTTPS.ClientCertificates
	return all != nil && all.Mode != "optional"
}

// removedProof finds a route whose provider leaves the check of DPoP proofs to the backend, although the route removes the token
// and the proof.
func (s *linter) removedProof(r *plan.Route) {
	auth, rule := s.plan.Settings.Auth, r.Tokens
	if auth == nil || rule == nil || r.RespondsItself() {
		return
	}
	provider := auth.Providers[spec.Name(rule.Provider)]
	if provider == nil || provider.DPoP || provider.AllowUncheckedBinding == nil || !*provider.AllowUncheckedBinding {
		return
	}
	if *cmp.Or(r.Spec.ForwardAuthorization, new(s.plan.Settings.Identity.Mode != "replace")) {
		return
	}
	s.report("forwardAuthorization", "", "the backend receives no token and no proof, so it can't check the binding that allowUncheckedBinding "+
		"of the provider skips: set it to true, unless a load balancer checks the proof")
}

// lintConsumer finds ids in the consumer's list of routes that match no route, an unknown tenant, and a plan without an effect.
func (s *linter) lintConsumer(c *spec.Consumer) {
	for i, pattern := range c.Routes {
		matches := false
		for route := range s.plan.Results.Under(plan.RoutePrefix + strings.TrimSuffix(string(pattern), "*")) {
			matches = pattern.Matches(plan.IDOf(route))
			break // an equal id would be the first
		}
		if !matches {
			s.report(fmt.Sprintf("routes[%d]", i), string(pattern), "matches no existing route")
		}
	}
	if tenancy := s.plan.Settings.Tenancy; c.Tenant.IsOne() && tenancy != nil && !tenancy.AcceptUnknown && !s.tenantHosts().names[string(c.Tenant)] {
		s.report("tenant", string(c.Tenant), "is no existing tenant, so the consumer's requests get 403")
	}
	s.lintPlan("limits.rate", c.Plan())
}
