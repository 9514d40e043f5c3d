package https

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/certs"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// hostCertificates are the settings of a listener for single hosts, with the keys of certs.ForHost.
type hostCertificates map[string]*spec.ListenerCertificates

func hostKey(host spec.Host) string { return strings.TrimPrefix(string(host), "*") }

// SubjectHeaders returns the headers in which any listener names the client's certificate.
func (h *Policy) SubjectHeaders(settings *plan.Settings) []string {
	names := []string{h.client}
	for _, l := range settings.Listeners {
		if l.Spec == nil {
			continue
		}
		if own := l.Spec.ClientCertificates; own != nil {
			names = append(names, string(own.Header))
		}
		for _, host := range l.Spec.Hosts {
			names = append(names, string(host.ClientCertificates.Header))
		}
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" })
}

// ReplaceWith applies the settings of a listener. subjects are the result of SubjectHeaders.
func (h *Policy) ReplaceWith(s *spec.Listener, subjects []string) {
	h.subjects = subjects
	if s.Redirect != nil {
		h.Redirect = nil
		if s.Redirect.Enabled {
			h.Redirect = s.Redirect
		}
	}
	if c := s.ClientCertificates; c != nil {
		h.client, h.Clients, h.required, h.Closed = string(c.Header), c.Requested(), c.Required(), c.Required()
	}
	if len(s.Hosts) > 0 {
		h.hosts = hostCertificates{}
		for host, own := range s.Hosts {
			h.hosts[hostKey(host)] = own.ClientCertificates
		}
	}
}

// CloseLike makes the listener http reject what the listener https requires certificates for, because both serve the
// same routes. s are the settings of https, or nil.
func (h *Policy) CloseLike(secure *Policy, s *spec.Listener) {
	h.Closed = h.Closed || s != nil && s.ClientCertificates.Required()
	h.hosts = maps.Clone(secure.hosts)
	for host, c := range h.hosts {
		if !c.Required() {
			h.hosts[host] = nil // it still hides a wildcard
		}
	}
}

// of returns the settings for the host of a request, or nil. agrees is false if the connection was opened for another
// host, and one of the two has settings: the certificate may then come from the wrong authority.
func (h hostCertificates) of(r *exchange.Request) (own *spec.ListenerCertificates, agrees bool) {
	var hostBuffer, nameBuffer [256]byte
	host, _ := routing.Hostname(r.Authority, hostBuffer[:0]) // an invalid host has no route
	name := append(nameBuffer[:0], r.ServerName...)
	for i, c := range name {
		if 'A' <= c && c <= 'Z' {
			name[i] = c + ('a' - 'A')
		}
	}
	own, _ = certs.ForHost(h, host)
	opened, _ := certs.ForHost(h, name)
	return own, own == nil && opened == nil || string(host) == string(name)
}

// nameClientOnListener is nameClient for a table with listeners. Routes can be on several of them, so the headers of
// all are removed.
func (h *Policy) nameClientOnListener(x *exchange.Exchange) {
	x.Request.Fields.DelFunc(h.isSubject)
	if x.Request.Body != nil {
		x.Request.ExcludeTrailers(h.isSubject)
	}
	header := h.client
	if h.hosts != nil {
		if own, _ := h.hosts.of(&x.Request); own != nil {
			header = string(own.Header)
		}
	}
	if cert := x.Request.Certificate; cert != nil && header != "" {
		x.Request.Fields.Add(header, x.Keep(appendSubject(x.Scratch(), cert.Subject.String())))
	}
}

func (h *Policy) isSubject(name []byte) bool {
	return slices.ContainsFunc(h.subjects, func(subject string) bool { return exchange.SameField(name, subject) })
}

// ListenerSettings returns the TLS settings of the listeners with these names.
func ListenerSettings(p *plan.Plan, names iter.Seq[spec.ListenerName]) map[string]certs.ListenerSettings {
	all, pools := map[string]certs.ListenerSettings{}, authorities{}
	for name := range names {
		s, base := cmp.Or(p.Settings.Listeners[name].Spec, &spec.Listener{}), ClientSettingsOf(p)
		base.minVersion = cmp.Or(s.MinVersion, base.minVersion)
		with := func(c *spec.ListenerCertificates) certs.Settings {
			own := base
			if c != nil {
				own.requested, own.mode, own.ca = c.Requested(), c.Mode, ""
			}
			if c.Requested() {
				own.ca = string(p.Material(c.CA))
			}
			return own.forTLS(pools)
		}
		l := certs.ListenerSettings{Settings: with(s.ClientCertificates), Hosts: map[string]certs.Settings{}}
		for host, own := range s.Hosts {
			l.Hosts[hostKey(host)] = with(own.ClientCertificates)
		}
		all[string(name)] = l
	}
	return all
}
