package effects

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

func (s *linter) lintListeners(r *plan.Route) []spec.Fault {
	return s.unknownListeners(r.Key, r.Spec.Listeners)
}

// unknownListeners finds the names in the field listeners of a value that no node has.
func (s *linter) unknownListeners(key string, names []spec.ListenerName) (found []spec.Fault) {
	for _, name := range names {
		if !name.IsDefault() && !s.hasListener(name) {
			found = append(found, spec.Fault{Key: key, Field: "listeners", Value: string(name), Problem: "no node has this listener: " +
				"add it to listeners in a node's file, or use --listener " + string(name) + "=http://127.0.0.1:9000"})
		}
	}
	return found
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
func (s *linter) lintListener(key string, l *spec.Listener) []spec.Fault {
	own, problem := s.plan.Settings.Listeners[spec.ListenerName(plan.IDOf(key))], ""
	switch err := s.refusesListener(l.Address); {
	case l.Address == "" || s.layerOf(key) != plan.LayerOperator:
		return nil
	case own.Address != "" && !own.Stored:
		problem = "this node keeps its own address, " + string(own.Address)
	case err != nil:
		problem = err.Error()
	default:
		return nil
	}
	return []spec.Fault{{Key: key, Field: "address", Value: string(l.Address), Problem: problem}}
}

// lintReplacedListeners finds restrictions in this node's files that keys of the store lift. The node that has accepted
// such a key may have other files, and then gave no notice.
func (s *linter) lintReplacedListeners() (found []spec.Fault) {
	for _, name := range slices.Sorted(maps.Keys(s.plan.Static.NamedListeners)) {
		key := plan.ListenerPrefix + name
		if v := s.plan.Verdicts.Get(key); v != nil && v.Good != nil {
			for _, f := range s.Unenforced(key, nil, v.Good.JSON) {
				f.Problem += ", because the key replaces the whole value in " + s.Node.PlaceInFile(key)
				found = append(found, f)
			}
		}
	}
	return found
}

// lintCertificate finds a certificate that is marked as the default in vain, or confined to an unknown listener.
func (s *linter) lintCertificate(key string, c *spec.Certificate) []spec.Fault {
	if other := s.Certificates.DefaultBefore(plan.IDOf(key)); c.Default && other != nil {
		return []spec.Fault{{Key: key, Field: "default", Problem: "has no effect, because " + other.Source + " is marked too and comes first: remove that mark"}}
	}
	return s.unknownListeners(key, c.Listeners)
}

// lintTrust checks a setting that trusts headers of the listed proxies.
func (s *linter) lintTrust(key, field string, trusts bool) []spec.Fault {
	listeners := append(slices.Collect(maps.Keys(s.plan.Settings.Listeners)), spec.ListenerHTTP, spec.ListenerHTTPS)
	if !trusts || slices.ContainsFunc(listeners, s.Node.ListsProxies) {
		return nil
	}
	return []spec.Fault{{Key: key, Field: field, Problem: "has no effect: trustedProxies in gateway/config/headers lists no proxy"}}
}

// lintAddressHeader finds a clientAddressHeader that no peer may send.
func (s *linter) lintAddressHeader(key string, h *spec.Headers) []spec.Fault {
	trusts := s.Node.TrustsProxies(h, nil)
	for _, l := range s.plan.Settings.Listeners {
		trusts = trusts || s.Node.TrustsProxies(h, l.Spec)
	}
	if h.ClientAddressHeader == "" || trusts {
		return nil
	}
	return []spec.Fault{{Key: key, Field: "clientAddressHeader", Problem: "has no effect: list the proxies that send it in trustedProxies"}}
}

// lintConditions finds conditions on headers that clients can't send.
func (s *linter) lintConditions(r *plan.Route) (found []spec.Fault) {
	if s.plan.Settings.Identity.TrustHeaders && slices.ContainsFunc(r.Spec.ServedOn(), s.Node.ListsProxies) {
		return nil
	}
	for i, condition := range r.Spec.Headers {
		absent := condition.Present != nil && !*condition.Present
		if !absent && s.Node.HidesHeader(condition.Name) {
			found = append(found, spec.Fault{Key: r.Key, Field: fmt.Sprintf("headers[%d].name", i), Value: condition.Name, Problem: "is never met: clients can't send " +
				"this header, see trustHeaders in gateway/config/identity"})
		}
	}
	return found
}

func (s *linter) lintIdentity(key string, identity *spec.Identity) []spec.Fault {
	return s.lintTrust(key, "trustHeaders", identity.TrustHeaders)
}

func (s *linter) removedHeaders() []spec.Fault {
	_, removed := s.plan.PassedHeaders()
	return removed
}

// lintPlainPort finds client certificates that leave a listener without TLS with nothing to serve.
func (s *linter) lintPlainPort(key string, https *spec.HTTPS) (found []spec.Fault) {
	c, listeners := https.ClientCertificates, s.plan.Settings.Listeners
	if c == nil || c.Mode == "optional" || c.AllowPlainHTTP {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(listeners)) {
		if l := listeners[name]; l.Address != "" && l.Address.Scheme() != "https" && l.Spec != nil && l.Spec.ClientCertificates == nil {
			problem := "the listener " + string(name) + " has no TLS, so it serves no route: give it clientCertificates=off"
			found = append(found, spec.Fault{Key: key, Field: "clientCertificates", Problem: problem})
		}
	}
	own := cmp.Or(listeners[spec.ListenerHTTP].Spec, new(spec.Listener))
	if redirect := cmp.Or(own.Redirect, https.Redirect); own.ClientCertificates != nil || (redirect != nil && redirect.Enabled) {
		return found
	}
	return append(found, spec.Fault{Key: key, Field: "clientCertificates", Problem: "requests over plain HTTP receive 403, even from a trusted proxy: " +
		"set redirect=on, or clientCertificates.allowPlainHttp=true to serve them without a certificate"})
}
