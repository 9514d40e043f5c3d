package wiring

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/agent/acme"
	"grapevine/agent/operation"
	"grapevine/agent/service"
	"grapevine/gateway"
	"grapevine/gateway/certs"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/notify"
	"grapevine/internal/base/userinput"
	"grapevine/kv"
)

// acmeService obtains certificates for clients and answers the challenges of ACME servers.
func (s *Set) acmeService() service.Service {
	o := acme.Options{
		Name: s.Name, Store: s.Store, Propose: s.Propose, Secrets: s.Secrets,
		Spread: func(context.Context, kv.Rev) {}, Now: s.Clock.Now,
		Leads:        func() bool { return s.Leads() && s.KnowsTime() },
		Config:       perTable(s.Gateway.Table, s.acmeConfig),
		Certificates: s.Gateway.Certificates(), OnState: s.recordHostState,
		OnCertificates: func(list []*certs.Certificate) { s.Gateway.Certificates().Set(certs.ACME, list) },
		DNSCommand:     s.env.DNSCommand, Logger: s.Logger,
		HTTPS: new(net.TCPAddr), // port 443 may lead to another node, or to a named listener
	}
	if s.cluster != nil {
		o.Spread = func(ctx context.Context, rev kv.Rev) { s.cluster.Await(ctx, rev, everyNode) }
	}
	s.acme = acme.New(o)
	s.acme.Load()
	s.Gateway.SetChallenges(s.acme.HTTPAnswer)
	s.Gateway.Certificates().SetChallenges(s.acme.TLSAnswer)
	var swapped notify.Signal
	return service.Service{
		OnSwap: swapped.Notify,
		Run: func(ctx context.Context) error {
			if !s.awaitACME(ctx, &swapped) {
				return nil
			}
			return s.acme.Run(ctx)
		},
		Alarms: s.acmeAlarms,
		Metrics: []prometheus.Collector{service.Gauge("grapevine_acme_problems",
			"Hosts whose certificate can't be obtained or renewed by ACME. `agent status` has the reasons.",
			func() float64 { return float64(len(s.acme.Problems())) })},
	}
}

// awaitACME waits until ACME is configured, or has left keys to serve or to delete. swapped fires with each new table. It returns
// false if ctx ends first.
func (s *Set) awaitACME(ctx context.Context, swapped *notify.Signal) bool {
	for {
		table, changed := swapped.Next(), s.Store.Changed()
		if s.Gateway.Table().ACME() != nil || acme.HasKeys(s.Store.View()) {
			return true
		}
		select {
		case <-table:
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

const everyNode operation.Share = 100

// maxForeignAlarms limits the alarms for the hosts of tenants and announcements, of which thousands may fail.
const maxForeignAlarms = 10

func (s *Set) acmeAlarms() (alarms finding.Alarms) {
	foreign := 0
	for _, p := range s.acme.Problems() {
		status, _ := s.acme.Host(p.Host)
		if status.Origin.IsForeign() {
			foreign++
		}
		if !status.Origin.IsForeign() || foreign <= maxForeignAlarms {
			f := alarms.Add(finding.CertificateNotObtained, "%s", p)
			f.Subject = p.Host
			// A tenant's host often doesn't lead here yet, and so has no clients.
			if status.Host != "" && status.NotAfter.IsZero() && !status.Origin.IsForeign() {
				f.Severity = finding.Critical
			}
		}
	}
	if foreign > maxForeignAlarms {
		alarm := alarms.Add(finding.CertificateNotObtained,
			"certificates for %d more hosts can't be obtained", foreign-maxForeignAlarms)
		alarm.Remedy = "agent certs list has the reasons"
	}
	return alarms
}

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
func (s *Set) acmeConfig(table *gateway.Table) (*acme.Config, error) {
	section := table.ACME()
	if section == nil {
		return nil, nil
	}
	c := &acme.Config{
		Email: section.Email, Directory: string(section.Directory), Profile: section.Profile, DNS: section.Challenge == "dns",
		DNSWait: cmp.Or(time.Duration(section.DNSWait), defaultDNSWait), KeyID: section.KeyID,
		Check: *cmp.Or(section.CheckHosts, new(spec.HostCheck)), WeeklyBudget: section.WeeklyBudget, OrdersPerHour: section.OrdersPerHour,
		Origins: table.ACMEHosts(), SkipCovered: section.SkipCovered != nil && *section.SkipCovered, Speedup: s.env.ACMESpeedup,
	}
	c.FromFiles = table.ACMEHostsFromFiles(c.Origins)
	c.Listeners = table.ACMEListeners()
	if slices.Contains(section.Hosts, spec.HostsOfTenants) || slices.Contains(section.Hosts, spec.HostsOfAnnouncements) {
		c.InUse = table.HostsInUse()
	}
	// Before feature level 3, these words were hosts. A certificate that a private authority has issued for one is kept.
	for _, word := range []spec.Host{spec.HostsOfTenants, spec.HostsOfAnnouncements} {
		if slices.Contains(section.Hosts, word) && acme.HasCertificate(s.Store.View(), c, string(word)) {
			c.Origins[string(word)] = spec.OriginListed
		}
	}
	var found []string
	for host, origin := range c.Origins {
		if origin == spec.OriginListed {
			c.Hosts = append(c.Hosts, host)
		} else {
			found = append(found, host)
		}
	}
	c.Hosts = append(c.Hosts, acme.Obtainable(found, c.Directory)...)
	slices.Sort(c.Hosts)
	for _, ref := range []struct {
		field string
		to    spec.TLSRef
		set   func([]byte)
	}{
		{"ca", section.CA, func(pem []byte) { c.Roots = []byte(userinput.SecretText(pem)) }},
		{"macKey", spec.TLSRef(section.MACKey), func(key []byte) { c.MACKey = userinput.SecretText(key) }},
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
	provider, err := dnsProvider(table, &s.dnsLimiter)
	if err != nil {
		return nil, err
	}
	c.DNSProvider = provider
	return c, nil
}

// defaultDNSWait is how long to wait after a change until all authoritative DNS servers have the new record.
const defaultDNSWait = 30 * time.Second
