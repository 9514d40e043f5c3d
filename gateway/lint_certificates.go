package gateway

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// lintCertificates finds the hosts of routes and tenants that this node serves over HTTPS without a valid certificate.
// It leaves out generated routes, whose resources often want only HTTP.
func (t *Table) lintCertificates() (found []spec.Fault) {
	if t.gateway.httpsPort.Load() == 0 && t.gateway.options.HasListener == nil {
		return nil // a check of files opens no listeners and loads no certificates
	}
	ordered := t.ACMEHosts()
	check := func(key string, hosts []spec.Host, listeners []spec.ListenerName) {
		for _, host := range hosts {
			if !slices.ContainsFunc(listeners, func(name spec.ListenerName) bool { return t.lacksCertificate(name, host) }) {
				continue
			}
			advice := "store one with agent certs set, or let gateway/config/acme obtain it"
			if ordered[string(host)] != "" {
				advice = "agent certs list shows the state of its order"
			}
			found = append(found, spec.Fault{Key: key, Field: "hosts", Value: string(host), Problem: "is served over HTTPS, but has no valid certificate: " + advice})
		}
	}
	for i, name := range cmp.Or(t.ACME(), new(spec.ACME)).Listeners {
		if _, known := t.plan.Settings.Listeners[name]; !known {
			found = append(found, spec.Fault{Key: "gateway/config/acme", Field: fmt.Sprintf("listeners[%d]", i), Value: string(name), Problem: "this node has no listener of that name"})
		}
	}
	for key, v := range t.plan.Verdicts.Under(plan.RoutePrefix) {
		if r := v.Route; r != nil && !r.Blocked && r.Spec.ManagedBy == "" {
			check(key, r.Spec.Hosts, r.Spec.ServedOn())
		}
	}
	for key, v := range t.plan.Verdicts.Under(plan.TenantPrefix) {
		if tenant := v.Tenant; !tenant.Blocked && tenant.Spec.IsEnabled() {
			check(key, tenant.Hosts, []spec.ListenerName{spec.ListenerHTTPS})
		}
	}
	return found
}

func (t *Table) lacksCertificate(listener spec.ListenerName, host spec.Host) bool {
	secure := t.plan.Settings.Listeners[listener].Address.Scheme() == "https"
	if listener == spec.ListenerHTTPS {
		secure = t.gateway.httpsPort.Load() != 0
	}
	// A route for a wildcard may be meant for a few names that have their own certificates.
	return secure && !strings.HasPrefix(string(host), "*.") && len(t.gateway.certs.Valid(string(listener), string(host))) == 0
}
