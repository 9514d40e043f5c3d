package analysis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/certs"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// lintCertificates finds the hosts of routes and tenants that this node serves over HTTPS without a valid certificate.
// It leaves out generated routes, whose resources often want only HTTP.
func (s *linter) lintCertificates() {
	if !s.Node.ServesHTTPS() && s.HasListener == nil {
		return // a check of files opens no listeners and loads no certificates
	}
	ordered := s.Node.ACMEHosts()
	check := func(key string, hosts []spec.Host, listeners []spec.ListenerName) {
		for _, host := range hosts {
			if !slices.ContainsFunc(listeners, func(name spec.ListenerName) bool { return s.lacksCertificate(name, host) }) {
				continue
			}
			advice := "store one with agent certs set, or let gateway/config/acme obtain it"
			if ordered[string(host)] != "" {
				advice = "agent certs list shows the state of its order"
			}
			s.add(spec.Fault{Key: key, Field: "hosts", Value: string(host), Problem: "is served over HTTPS, but has no valid certificate: " + advice})
		}
	}
	for i, name := range cmp.Or(s.plan.Settings.ACME, new(spec.ACME)).Listeners {
		if _, known := s.plan.Settings.Listeners[name]; !known {
			s.add(spec.Fault{Key: "gateway/config/acme", Field: fmt.Sprintf("listeners[%d]", i), Value: string(name), Problem: "this node has no listener of that name"})
		}
	}
	for key, v := range s.plan.Results.Under(plan.RoutePrefix) {
		if r := v.Route; r != nil && !r.Invalid && r.Spec.ManagedBy == "" {
			check(key, r.Spec.Hosts, r.Spec.ServedOn())
		}
	}
	for key, v := range s.plan.Results.Under(plan.TenantPrefix) {
		if tenant := v.Tenant; !tenant.Invalid && tenant.Spec.IsEnabled() {
			check(key, tenant.Hosts, []spec.ListenerName{spec.ListenerHTTPS})
		}
	}
}

// lintCovered finds the hosts of routes that get a certificate by ACME although they have another one.
func (s *linter) lintCovered() {
	if section := s.plan.Settings.ACME; section == nil || section.SkipCovered != nil {
		return
	}
	origins := s.Node.ACMEHosts()
	var covered []string
	for host, origin := range origins {
		if origin != spec.OriginRoute {
			continue
		}
		_, parent, _ := strings.Cut(host, ".")
		isOther := func(c *certs.Certificate) bool { return c.Source != certs.ACME.String() || c.Name != host }
		if origins["*."+parent] != "" || slices.ContainsFunc(s.Certificates.Valid(string(spec.ListenerHTTPS), host), isOther) {
			covered = append(covered, host)
		}
	}
	if covered == nil {
		return
	}
	problem := fmt.Sprintf("orders certificates for hosts that another certificate covers (%d, such as %s): set skipCovered to true, or to false to keep this", len(covered), slices.Min(covered))
	s.add(spec.Fault{Key: "gateway/config/acme", Field: "hosts", Value: string(spec.HostsOfRoutes), Problem: problem})
}

func (s *linter) lacksCertificate(listener spec.ListenerName, host spec.Host) bool {
	secure := s.plan.Settings.Listeners[listener].Address.Scheme() == "https"
	if listener == spec.ListenerHTTPS {
		secure = s.Node.ServesHTTPS()
	}
	// A route for a wildcard may be meant for a few names that have their own certificates.
	return secure && !strings.HasPrefix(string(host), "*.") && len(s.Certificates.Valid(string(listener), string(host))) == 0
}
