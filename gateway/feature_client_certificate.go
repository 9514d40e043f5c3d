package gateway

import (
	"crypto/x509"
	"slices"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/https"
	"grapevine/internal/base/sortedmap"
)

// clientCertificateTable lists the routes with clientCertificate.
type clientCertificateTable struct {
	verifying        sortedmap.Map[*route] // by key
	verifyingChanged bool                  // since the previous table
}

func (g *Gateway) clientCertificateFeature() feature {
	return feature{
		begin: func(c *compiler) { c.verifying = c.previous.verifying },
		count: func(c *compiler, r *route, n int) {
			if r.planned.Spec.ClientCertificate == nil {
				return
			}
			edit := c.verifying.Edit()
			if n > 0 {
				edit.Set(r.planned.Key, r)
			} else {
				edit.Del(r.planned.Key)
			}
			c.verifying, c.verifyingChanged = edit.Now(), true
		},
		install: func(t *Table) {
			if t.verifyingChanged {
				g.certs.AskClients(t.authoritiesByHost())
			}
		},
	}
}

// authoritiesByHost returns the argument for certs.Store.AskClients.
func (t *Table) authoritiesByHost() map[string]*x509.CertPool {
	refs := map[string][]spec.TLSRef{}
	for _, r := range t.verifying.Under("") {
		for _, host := range r.planned.Spec.Hosts {
			key := strings.Trim(string(host), "*[]")
			refs[key] = append(refs[key], r.planned.Spec.ClientCertificate.CA)
		}
	}
	pools := map[string]*x509.CertPool{}
	for key := range refs {
		var all []spec.TLSRef
		for i := range len(key) { // the routes of wildcards serve the host too
			if i == 0 || key[i] == '.' {
				all = append(all, refs[key[i:]]...)
			}
		}
		slices.Sort(all)
		pools[key] = x509.NewCertPool()
		for _, ca := range slices.Compact(all) {
			pools[key].AppendCertsFromPEM(t.plan.Material(ca))
		}
	}
	return pools
}

// clientCertificate returns the step for the field of that name, or the zero Step.
func (c *compiler) clientCertificate(s *spec.Route) exchange.Step {
	if s.ClientCertificate == nil {
		return exchange.Step{}
	}
	return https.Verify(s.ClientCertificate, c.plan.Material(s.ClientCertificate.CA))
}
