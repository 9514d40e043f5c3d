package services

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/agent/acme"
	"grapevine/agent/api"
	"grapevine/gateway"
	"grapevine/gateway/certs"
	"grapevine/gateway/spec"
	"grapevine/internal/base/secrettext"
	"grapevine/internal/service"
	"grapevine/kv"
)

// acmeService obtains certificates for clients and answers the challenges of ACME servers.
func (s *Set) acmeService() service.Service {
	o := acme.Options{
		Name: s.Name, Store: s.Store, Propose: s.Propose, Secrets: s.Secrets,
		Spread: func(context.Context, kv.Rev) {}, Leads: s.Leads,
		Config:         perTable(s.Gateway.Table, acmeConfig),
		OnCertificates: func(list []*certs.Certificate) { s.Gateway.Certificates().Set(certs.ACME, list) },
		DNSCommand:     s.env.DNSCommand, HTTPS: s.env.HTTPS, Logger: s.Logger,
	}
	if s.cluster != nil {
		o.Spread = func(ctx context.Context, rev kv.Rev) { s.cluster.Await(ctx, rev, everyNode) }
	}
	s.acme = acme.New(o)
	s.Gateway.SetChallenges(s.acme.HTTPAnswer)
	s.Gateway.Certificates().SetChallenges(s.acme.TLSAnswer)
	return service.Service{
		Name: ACME, Run: s.acme.Run,
		Alarms: func() (alarms []string) {
			for _, p := range s.acme.Problems() {
				alarms = append(alarms, p.String())
			}
			return alarms
		},
		Metrics: []prometheus.Collector{prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "grapevine_acme_problems", Help: "Hosts whose certificate can't be obtained or renewed by ACME. `agent status` has the reasons.",
		}, func() float64 { return float64(len(s.acme.Problems())) })},
	}
}

const everyNode api.Share = 100

// perTable returns a function that reads the configuration of the live table. The function calls read only when
// the live table has changed, and otherwise returns the previous result. It is not safe for concurrent use.
func perTable(live func() *gateway.Table, read func(*gateway.Table) (*acme.Config, error)) func() (*acme.Config, error) {
	var last *gateway.Table
	var config *acme.Config
	var err error
	return func() (*acme.Config, error) {
		if table := live(); table != last {
			last = table
			config, err = read(table)
		}
		return config, err
	}
}

// acmeConfig returns a table's configuration for ACME, or nil if there is none.
func acmeConfig(table *gateway.Table) (*acme.Config, error) {
	section := table.ACME()
	if section == nil {
		return nil, nil
	}
	c := &acme.Config{
		Email: section.Email, Directory: string(section.Directory), Profile: section.Profile, DNS: section.Challenge == "dns",
		DNSWait: cmp.Or(time.Duration(section.DNSWait), defaultDNSWait), KeyID: section.KeyID,
	}
	for _, host := range section.Hosts {
		if host == spec.HostsOfRoutes {
			c.Hosts = append(c.Hosts, acme.Obtainable(table.Hosts(), c.Directory)...)
		} else {
			c.Hosts = append(c.Hosts, string(host))
		}
	}
	slices.Sort(c.Hosts)
	c.Hosts = slices.Compact(c.Hosts)
	for _, ref := range []struct {
		field string
		to    spec.TLSRef
		set   func([]byte)
	}{
		{"ca", section.CA, func(pem []byte) { c.Roots = []byte(secrettext.Of(pem)) }},
		{"macKey", spec.TLSRef(section.MACKey), func(key []byte) { c.MACKey = secrettext.Of(key) }},
	} {
		if ref.to == "" {
			continue
		}
		content := table.Secret(ref.to)
		if content == nil {
			return nil, fmt.Errorf("gateway/config/acme: %s %q: the key does not exist or has no valid value", ref.field, ref.to)
		}
		ref.set(content)
	}
	provider, err := dnsProvider(table)
	if err != nil {
		return nil, err
	}
	c.DNSProvider = provider
	return c, nil
}

// defaultDNSWait is how long to wait after a change until all authoritative DNS servers have the new record.
const defaultDNSWait = 30 * time.Second
