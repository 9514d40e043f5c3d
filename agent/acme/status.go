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
	NotAfter    time.Time       `json:"notAfter,omitzero" doc:"when the certificate that the answering node serves for it expires; absent: there is no valid one; a state other than served describes the renewal"`
}

// Hosts returns the states of all hosts, sorted by name. It works on every node. m may be nil.
func (m *Manager) Hosts() (all []HostStatus) {
	if m == nil {
		return nil
	}
	if now, view := m.readConfig(), m.o.Store.View(); now.config != nil {
		leaderLacks := m.leaderLacks(view, now.config)
		for _, host := range now.config.Hosts {
			all = append(all, m.status(now, view, host, leaderLacks(host)))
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
	view := m.o.Store.View()
	return m.status(now, view, host, m.leaderLacks(view, now.config)(host)), true
}

func (m *Manager) status(now *reading, view kv.View, host string, leaderLacks bool) HostStatus {
	s := HostStatus{Host: host, Origin: now.config.origin(host), State: HostOrdered}
	listener := spec.ListenerHTTPS
	if names := now.config.Listeners[host]; s.Origin == spec.OriginListener && names != nil {
		listener = names[0]
	}
	for _, c := range m.o.Certificates.Valid(string(listener), host) {
		if end := c.TLS.Leaf.NotAfter; end.After(s.NotAfter) {
			s.NotAfter = end
		}
	}
	r, recorded := readRecord(view, host)
	_, isExcess := slices.BinarySearch(now.excess, host)
	lacksOwn := func(name spec.ListenerName) bool {
		return m.o.Certificates.HasOwn(string(name)) && m.o.Certificates.Valid(string(name), host) == nil
	}
	switch {
	case s.Origin == spec.OriginListener && slices.ContainsFunc(now.config.Listeners[host], lacksOwn):
		s.State, s.Reason = HostFailed, "its listener offers only the certificates that name it in listeners: store one for this host"
	case m.isCovered(now.config, host, s.Origin):
		s.State = HostServed
	case isExcess:
		s.State, s.Reason = HostFailed, tooManyHosts
	case recorded:
		s.State, s.Reason, s.NextAttempt = cmp.Or(r.State, HostFailed), r.Error, r.nextAttempt(view, now.config, s.Origin, m.o.Now())
	case !s.NotAfter.IsZero():
		s.State = HostServed
	case leaderLacks:
		s.State, s.Reason = HostFailed, unknownToLeader
	case now.config.checks(host, s.Origin) && !HasCertificate(view, now.config, host):
		s.State, s.Reason = HostWaiting, "it has not been checked yet"
	}
	return s
}

func (r record) nextAttempt(view kv.View, c *Config, origin spec.HostOrigin, now time.Time) time.Time {
	next := r.Next
	if r.State == HostWaiting {
		next = nextCheck(r.At, now)
	} else if r.Queued {
		budgets := c.orderBudgets(origin, r.Retry > 0, now)
		if origin.IsForeign() && !r.Paid {
			budgets = append(budgets, c.domainBudget(r.Host, now))
		}
		var wait time.Duration
		for _, b := range budgets {
			wait = max(wait, b.wait(view))
		}
		next = now.Add(wait)
	}
	return next.UTC().Truncate(time.Second)
}
