package analysis

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

func (s *linter) lintListeners(r *plan.Route) {
	s.unknownListeners(r.Spec.Listeners)
}

// unknownListeners finds the names in the field listeners of a value that no node has.
func (s *linter) unknownListeners(names []spec.ListenerName) {
	for _, name := range names {
		if !name.IsDefault() && !s.hasListener(name) {
			s.report("listeners", string(name), "no node has this listener: "+
				"add it to listeners in a node's file, or use --listener "+string(name)+"=http://127.0.0.1:9000")
		}
	}
}

func (s *linter) hasListener(name spec.ListenerName) bool {
	l, has := s.plan.Settings.Listeners[name], s.HasListener
	return (l.Address != "" && (!l.Stored || s.refusesListener(l.Address) == nil)) || (has != nil && has(name))
}

func (s *linter) refusesListener(address spec.ListenerURL) error {
	if allows := s.AllowsListener; allows != nil {
		return allows(address)
	}
	return nil
}

// lintListener finds an address in the store that this node doesn't open.
func (s *linter) lintListener(l *spec.Listener) {
	own, problem := s.plan.Settings.Listeners[spec.ListenerName(plan.IDOf(s.key))], ""
	switch err := s.refusesListener(l.Address); {
	case l.Address == "" || s.layer() != plan.LayerOperator:
		return
	case own.Address != "" && !own.Stored:
		problem = "this node keeps its own address, " + string(own.Address)
	case err != nil:
		problem = err.Error()
	default:
		return
	}
	s.report("address", string(l.Address), problem)
}

// lintReplacedListeners finds restrictions in this node's files that keys of the store lift. The node that has accepted
// such a key may have other files, and then gave no notice.
func (s *linter) lintReplacedListeners() {
	for _, name := range slices.Sorted(maps.Keys(s.plan.Static.NamedListeners)) {
		key := plan.ListenerPrefix + name
		if v := s.plan.Results.Get(key); v != nil && v.Good != nil {
			for _, f := range s.Unenforced(key, nil, v.Good.JSON) {
				f.Problem += ", because the key replaces the whole value in " + s.Node.PositionInFile(key)
				s.add(f)
			}
		}
	}
}

// lintCertificate finds a certificate that is marked as the default in vain, or confined to an unknown listener.
func (s *linter) lintCertificate(c *spec.Certificate) {
	if other := s.Certificates.DefaultBefore(plan.IDOf(s.key)); c.Default && other != nil {
		s.report("default", "", "has no effect, because "+other.Source+" is marked too and comes first: remove that mark")
		return
	}
	s.unknownListeners(c.Listeners)
}

// lintTrust checks a setting that trusts headers of the listed proxies.
func (s *linter) lintTrust(field string, trusts bool) {
	listeners := append(slices.Collect(maps.Keys(s.plan.Settings.Listeners)), spec.ListenerHTTP, spec.ListenerHTTPS)
	if !trusts || slices.ContainsFunc(listeners, s.Node.ListsProxies) {
		return
	}
	s.report(field, "", "has no effect: trustedProxies in gateway/config/headers lists no proxy")
}

// lintAddressHeader finds a clientAddressHeader that no peer may send.
func (s *linter) lintAddressHeader(h *spec.Headers) {
	trusts := s.Node.TrustsProxies(h, nil)
	for _, l := range s.plan.Settings.Listeners {
		trusts = trusts || s.Node.TrustsProxies(h, l.Spec)
	}
	if h.ClientAddressHeader == "" || trusts {
		return
	}
	s.report("clientAddressHeader", "", "has no effect: list the proxies that send it in trustedProxies")
}

// lintConditions finds conditions on headers that clients can't send.
func (s *linter) lintConditions(r *plan.Route) {
	if s.plan.Settings.Identity.TrustHeaders && slices.ContainsFunc(r.Spec.ServedOn(), s.Node.ListsProxies) {
		return
	}
	for i, condition := range r.Spec.Headers {
		absent := condition.Present != nil && !*condition.Present
		if !absent && s.Node.HidesHeader(condition.Name) {
			s.report(fmt.Sprintf("headers[%d].name", i), condition.Name, "is never met: clients can't send "+
				"this header, see trustHeaders in gateway/config/identity")
		}
	}
}

func (s *linter) lintIdentity(identity *spec.Identity) {
	s.lintTrust("trustHeaders", identity.TrustHeaders)
}

func (s *linter) removedHeaders() {
	_, removed := s.plan.PassedHeaders()
	s.add(removed...)
}

// lintPlainPort finds client certificates that leave a listener without TLS with nothing to serve.
func (s *linter) lintPlainPort(https *spec.HTTPS) {
	c, listeners := https.ClientCertificates, s.plan.Settings.Listeners
	if c == nil || c.Mode == "optional" || c.AllowPlainHTTP {
		return
	}
	for name, l := range xslices.ByKey(listeners) {
		if l.Address != "" && l.Address.Scheme() != "https" && l.Spec != nil && l.Spec.ClientCertificates == nil {
			problem := "the listener " + string(name) + " has no TLS, so it serves no route: give it clientCertificates=off"
			s.report("clientCertificates", "", problem)
		}
	}
	own := cmp.Or(listeners[spec.ListenerHTTP].Spec, new(spec.Listener))
	if redirect := cmp.Or(own.Redirect, https.Redirect); own.ClientCertificates != nil || (redirect != nil && redirect.Enabled) {
		return
	}
	s.report("clientCertificates", "", "requests over plain HTTP receive 403, even from a trusted proxy: "+
		"set redirect=on, or clientCertificates.allowPlainHttp=true to serve them without a certificate")
}
