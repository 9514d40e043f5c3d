package acme

import (
	"cmp"
	"slices"
	"time"

	"grapevine/gateway/spec"
	"grapevine/kv"
)

// Values of HostStatus.State.
const (
	HostWaiting = "waiting-for-dns"
	HostOrdered = "ordered"
	HostServed  = "served"
	HostFailed  = "failed"
)

// HostStatus is the state of a host that needs a certificate.
type HostStatus struct {
	Host        string          `json:"host" doc:"its name"`
	Origin      spec.HostOrigin `json:"origin" doc:"why it needs a certificate: listed, route, listener, tenant or announced"`
	State       string          `json:"state" doc:"waiting-for-dns: the name doesn't lead to this cluster; ordered: its order is queued or running; served: it has a valid certificate; failed: the last attempt has failed"`
	Reason      string          `json:"reason,omitempty" doc:"why it waits or has failed"`
	NextAttempt time.Time       `json:"nextAttempt,omitzero" doc:"the earliest time of the next check or order"`
	NotAfter    time.Time       `json:"notAfter,omitzero" doc:"when the certificate that the answering node serves for it expires; absent: there is no valid one; with another state than served, the state is that of the renewal"`
}

// Hosts returns the states of all hosts, sorted by name. It works on every node. m may be nil.
func (m *Manager) Hosts() (all []HostStatus) {
	if m == nil {
		return nil
	}
	if now, view := m.readConfig(), m.o.Store.View(); now.config != nil {
		for _, host := range now.config.Hosts {
			all = append(all, m.status(now, view, host))
		}
	}
	return all
}

// Host is like Hosts for one host.
func (m *Manager) Host(host string) (status HostStatus, found bool) {
	if m == nil {
		return HostStatus{}, false
	}
	now := m.latest.Load()
	if !now.wants(host) { // an application asks as soon as it has written a tenant
		now = m.readConfig()
	}
	if now.config == nil {
		return HostStatus{}, false
	}
	if _, found := slices.BinarySearch(now.config.Hosts, host); !found {
		return HostStatus{}, false
	}
	return m.status(now, m.o.Store.View(), host), true
}

func (m *Manager) status(now *reading, view kv.View, host string) HostStatus {
	s := HostStatus{Host: host, Origin: now.config.origin(host), State: HostOrdered}
	for _, c := range m.o.Certificates.Valid(string(spec.ListenerHTTPS), host) {
		if end := c.TLS.Leaf.NotAfter; end.After(s.NotAfter) {
			s.NotAfter = end
		}
	}
	r, recorded := readRecord(view, host)
	switch {
	case m.isCovered(host, s.Origin):
		s.State = HostServed
	case !now.wants(host):
		s.State, s.Reason = HostFailed, tooManyHosts
	case recorded:
		s.State, s.Reason, s.NextAttempt = cmp.Or(r.State, HostFailed), r.Error, r.nextAttempt(view, now.config, m.o.Now())
	case !s.NotAfter.IsZero():
		s.State = HostServed
	case now.config.checks(host, s.Origin) && !HasCertificate(view, now.config, host):
		s.State, s.Reason = HostWaiting, "it has not been checked yet"
	}
	return s
}

func (r record) nextAttempt(view kv.View, c *Config, now time.Time) time.Time {
	next := r.Next
	if r.State == HostWaiting {
		next = nextCheck(r.At, now)
	} else if r.Queued {
		domain, account := c.budgets(r.Host, r.Retry > 0, now)
		next = now.Add(max(domain.wait(view), account.wait(view)))
	}
	return next.UTC().Truncate(time.Second)
}
