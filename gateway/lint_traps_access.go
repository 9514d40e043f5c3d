package gateway

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
	"time"

	"grapevine/gateway/ipfilter"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// These traps close a route, or open it. lint_traps.go lists them.

func (s *trapSearch) closedWhileInactive(r *route) finding {
	schedule := r.schedule()
	if schedule == nil {
		return finding{}
	}
	const result = "its requests receive 404, because they never pass to a more open route: "
	if schedule.From.After(s.now()) {
		if next := s.withheldFrom(r, s.now()); next != nil {
			return finding{field: "activeFrom", causes: []string{next.planned.Key}, problem: "until then, " + result +
				"to serve them, add an open route with activeUntil and a lower order"}
		}
	}
	if !schedule.Until.IsZero() {
		if next := s.withheldFrom(r, slices.MaxFunc([]time.Time{schedule.Until, s.now()}, time.Time.Compare)); next != nil {
			return finding{field: "activeUntil", causes: []string{next.planned.Key}, problem: "from then on, " + result +
				"to lift the restriction, add an open route with activeFrom and a lower order; to block clients for a time, use agent block add"}
		}
	}
	return finding{}
}

// withheldFrom returns the route that would receive a typical request of an inactive route, if it weren't more open.
func (t *Table) withheldFrom(r *route, at time.Time) *route {
	q := typicalRequest(r)
	q.At = at
	taken := t.trie.Match(q).Rule
	next := routeOf(taken)
	if next == nil || !t.plan.MoreOpen(next.planned, r.planned) {
		return nil
	}
	if t.trie.Inactive(q, taken, t.replaced, func(rule *routing.Rule) bool { return routeOf(rule) == r }) == nil {
		return nil
	}
	return next
}

// typicalRequest returns a request that meets a route's conditions, except maybe for regular expressions.
func typicalRequest(r *route) *routing.Request {
	s := r.planned.Spec
	e := entranceOf(s)
	q := &routing.Request{Method: "GET", Listener: e.listener}
	q.Host = []byte(strings.Replace(string(e.host), "*", anySegment, 1))
	q.Path = []byte(cmp.Or(typicalPathOf(r.rules[0].Outline()), "/"))
	if len(s.Methods) > 0 {
		q.Method = string(s.Methods[0])
	}
	if len(s.Clients) > 0 {
		q.Client = s.Clients[0].Prefix().Addr()
	}
	for _, header := range s.Headers {
		if header.Present == nil || *header.Present {
			q.Announced = append(q.Announced, header.Name+","...)
		}
	}
	query := url.Values{}
	for _, parameter := range s.Query {
		if len(parameter.Values) > 0 {
			query.Set(parameter.Name, parameter.Values[0])
		} else if parameter.Present == nil || *parameter.Present {
			query.Set(parameter.Name, parameter.Value)
		}
	}
	if len(query) > 0 {
		q.Query = []byte("?" + query.Encode())
	}
	return q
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

func (t *Table) accessFilter() *ipfilter.Filter {
	f := new(ipfilter.Filter)
	if all := t.plan.Settings.Access; all != nil {
		f.Add(all.IPAllowList, all.IPDenyList)
	}
	return f
}

func (s *trapSearch) closedToAllowedClients(r *route) finding {
	allowed, denied := r.planned.Spec.IPAllowList, r.planned.Spec.IPDenyList
	// A route that denies all addresses is closed on purpose, as config import does it.
	if len(allowed) == 0 || slices.ContainsFunc(denied, func(c spec.CIDR) bool { return c.Prefix().Bits() == 0 }) {
		return finding{}
	}
	var own ipfilter.Filter
	own.Add(nil, denied)
	switch {
	case own.RefusesAll(allowed):
		return finding{field: "ipAllowList", causes: []string{r.planned.Key}, problem: "all these clients receive 403, because ipDenyList has precedence: " +
			"remove them there; other clients are refused anyway"}
	case s.access().RefusesAll(allowed):
		return finding{field: "ipAllowList", problem: "all these clients receive 403, because the lists of " + accessKey + " apply too: admit them there"}
	}
	return finding{}
}

func (s *trapSearch) closedToSocket(r *route) finding {
	own := r.planned.Spec
	for _, name := range own.Listeners {
		l := s.plan.Settings.Listeners[name]
		if l.Address.Scheme() != "unix" || s.trustOn(name).Forwarding.Any() {
			continue
		}
		if len(own.IPAllowList)+len(own.IPDenyList) > 0 || s.access().Step().Request != nil {
			return finding{field: "listeners", value: string(name), problem: "its clients receive 403, because they have no address for ipAllowList and ipDenyList, " +
				"here or in " + accessKey + ": remove the lists, or set trustAllProxies for a proxy on this socket"}
		}
	}
	return finding{}
}

// consumersWithPasswords returns the keys of such consumers, by the routes that they list.
func (t *Table) consumersWithPasswords() map[string][]string {
	keys := map[string][]string{}
	for name, consumer := range t.plan.Consumers() {
		for _, id := range consumer.Routes {
			if consumer.Password != "" {
				keys[string(id)] = append(keys[string(id)], plan.ConsumerPrefix+name)
			}
		}
	}
	return keys
}

func (s *trapSearch) closedToConsumers(r *route) finding {
	c := r.planned.Spec.Credentials
	if c == nil || c.Users == "" || c.APIKey != nil || s.passwordUsers()[r.id] == nil {
		return finding{}
	}
	return finding{field: "credentials.users", causes: s.passwordUsers()[r.id], problem: "replaces the passwords of consumers, so those that list this route receive 401: " +
		"add them to users, or remove users"}
}

func (s *trapSearch) openWithoutCertificate(r *route) finding {
	for _, name := range r.planned.Spec.Listeners {
		if name.IsDefault() || r.planned.Spec.ClientCertificate != nil {
			continue
		}
		for _, host := range r.planned.Spec.Hosts {
			if s.certificatesOfHost(spec.ListenerHTTPS, host).Required() && !s.requiresCertificate(name, host) {
				return finding{
					field: "listeners", value: string(name),
					causes:  []string{plan.ListenerPrefix + string(name), plan.ListenerPrefix + string(spec.ListenerHTTPS)},
					problem: "serves " + string(host) + " without the client certificate that the listener https requires for it: set clientCertificates for this listener too",
				}
			}
		}
	}
	return finding{}
}

// certificatesOfHost returns a listener's settings for a single host, or nil.
func (t *Table) certificatesOfHost(name spec.ListenerName, host spec.Host) *spec.ListenerCertificates {
	if l := t.plan.Settings.Listeners[name].Spec; l != nil && len(l.Hosts) > 0 {
		for _, wider := range covering(host) {
			if own := l.Hosts[wider]; own != nil {
				return own.ClientCertificates
			}
		}
	}
	return nil
}

func (t *Table) requiresCertificate(name spec.ListenerName, host spec.Host) bool {
	l := cmp.Or(t.plan.Settings.Listeners[name].Spec, new(spec.Listener))
	if own := cmp.Or(t.certificatesOfHost(name, host), l.ClientCertificates); own != nil {
		return own.Required()
	}
	all := t.plan.Settings.HTTPS.ClientCertificates
	return all != nil && all.Mode != "optional"
}

func (s *trapSearch) removedProof(r *route) finding {
	auth, rule := s.plan.Settings.Auth, r.planned.Tokens
	if auth == nil || rule == nil || r.planned.RespondsItself() {
		return finding{}
	}
	provider := auth.Providers[spec.Name(rule.Provider)]
	if provider == nil || provider.AllowUncheckedBinding == nil || !*provider.AllowUncheckedBinding {
		return finding{}
	}
	if *cmp.Or(r.planned.Spec.ForwardAuthorization, new(s.plan.Settings.Identity.Mode != "replace")) {
		return finding{}
	}
	return finding{field: "forwardAuthorization", problem: "the backend receives no token and no proof, so it can't check the binding that allowUncheckedBinding " +
		"of the provider skips: set it to true, unless a load balancer checks the proof"}
}
