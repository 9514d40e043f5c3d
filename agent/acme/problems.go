package acme

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"time"

	"grapevine/agent/acme/dnsprovider"
	"grapevine/kv"
)

const (
	problemsPrefix = "cluster/acme-problems"
	pausesPrefix   = "cluster/acme-pauses"
	// allHosts replaces the host in the key of a pause that applies to all hosts. No host contains an @.
	allHosts = "@all"
	// providersHosts does so for a pause of the DNS provider.
	providersHosts = "@dns"
)

func problemKey(host string) kv.Key { return kv.Key(problemsPrefix + "/" + safe(host)) }

func pauseKey(authority, host string) kv.Key {
	return kv.Key(pausesPrefix + "/" + authority + "/" + safe(host))
}

// Problem describes why the certificate for a host can't be obtained or renewed.
type Problem struct {
	Host  string    `json:"host"`
	Error string    `json:"error"`
	At    time.Time `json:"at"`
}

// String describes the problem for the operator.
func (p Problem) String() string {
	if p.Host == "" {
		return p.Error
	}
	return fmt.Sprintf("certificate for %s: can't be obtained (%s): %s", p.Host, p.At.Format(time.RFC3339), p.Error)
}

// Problems returns the reasons why certificates can't be obtained or renewed. The host is empty for an error in
// the configuration. m may be nil.
func (m *Manager) Problems() (problems []Problem) {
	if m == nil {
		return nil
	}
	now := m.latest.Load()
	if now.err != nil {
		problems = append(problems, Problem{Error: now.err.Error()})
	}
	if len(now.excess) > 0 {
		problems = append(problems, Problem{Error: fmt.Sprintf("%d hosts get no certificate: %s", len(now.excess), tooManyHosts)})
	}
	for entry := range m.o.Store.View().Under(problemsPrefix) {
		var r record
		if json.Unmarshal(entry.Value, &r) == nil && (r.Retry == 0 || now.wants(r.Host)) {
			problems = append(problems, r.Problem)
		}
	}
	return append(problems, m.blockedRenewals(now)...)
}

// blockedRenewals returns the hosts that have a certificate, but no longer pass the check. A new host that waits for DNS is
// no problem, nor is a customer who has left, but these will lose their certificates.
func (m *Manager) blockedRenewals(now *reading) (problems []Problem) {
	view := m.o.Store.View()
	for entry := range view.Under(progressPrefix) {
		host := path.Base(string(entry.Key))
		if !now.wants(host) || !HasCertificate(view, now.config, host) {
			continue
		}
		if r, there := readRecord(view, host); there && r.State == HostWaiting && !r.Left {
			r.Error = "its renewal waits for DNS: " + r.Error
			problems = append(problems, r.Problem)
		}
	}
	return problems
}

// pause is an error with which the ACME server or the DNS provider has sent Retry-After. It has its own key, because it must outlast the
// Problem, which is deleted when its host leaves the configuration.
type pause struct {
	At     time.Time `json:"at,omitzero"` // from feature level 4
	Until  time.Time `json:"until"`
	Reason string    `json:"reason"`

	scope string // allHosts or providersHosts; empty: it applies to one host
}

func (p *pause) Error() string {
	return fmt.Sprintf("%s; the server asks to wait until %s", p.Reason, p.Until.UTC().Format(time.RFC3339))
}

// providersPause returns the pause that the DNS provider has asked for with an error, or nil.
func providersPause(err error, now time.Time) *pause {
	limit, limited := errors.AsType[*dnsprovider.LimitError](err)
	if !limited {
		return nil
	}
	return &pause{At: now.UTC(), Until: now.Add(time.Until(limit.Until)), Reason: limit.Error(), scope: providersHosts}
}

// pause returns the longest pause that applies to the host now, or nil.
func (h *host) pause() *pause {
	if h.config.usesDNS(h.name, h.origin) && h.config.DNSProvider != nil {
		return h.pauseOf(h.name, allHosts, providersHosts)
	}
	return h.pauseOf(h.name, allHosts)
}

// pauseOf returns the longest current pause of some hosts and scopes, or nil.
func (t *term) pauseOf(names ...string) (longest *pause) {
	view, until := t.o.Store.View(), t.o.Now()
	for _, name := range names {
		entry, _ := view.Get(pauseKey(t.authority, name))
		if p := new(pause); json.Unmarshal(entry.Value, p) == nil && p.Until.After(until) {
			longest, until = p, p.Until
		}
	}
	return longest
}

// put returns the operation that stores the pause, so that the next leader keeps it.
func (p *pause) put(authority, host string) kv.Op {
	return putJSON(pauseKey(authority, cmp.Or(p.scope, host)), p)
}

func (m *Manager) hasProblem(host string) bool {
	_, there := m.o.Store.View().Get(problemKey(host))
	return there
}

func putJSON(key kv.Key, value any) kv.Op {
	data, _ := json.Marshal(value) // strings and times always marshal
	return kv.Put(key, data)
}
