package acme

import (
	"encoding/json"
	"fmt"
	"path"
	"time"

	"grapevine/kv"
)

const (
	problemsPrefix = "cluster/acme-problems"
	pausesPrefix   = "cluster/acme-pauses"
	// allHosts replaces the host in the key of a pause that applies to all hosts. No host contains an @.
	allHosts = "@all"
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
	if now.config != nil && len(now.hosts) < len(now.config.Hosts) {
		problems = append(problems, Problem{Error: fmt.Sprintf("%d hosts get no certificate: %s", len(now.config.Hosts)-len(now.hosts), tooManyHosts)})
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
// no problem, but these will lose their certificates.
func (m *Manager) blockedRenewals(now *reading) (problems []Problem) {
	view := m.o.Store.View()
	for entry := range view.Under(progressPrefix) {
		host := path.Base(string(entry.Key))
		if !now.wants(host) || !HasCertificate(view, now.config, host) {
			continue
		}
		if r, there := readRecord(view, host); there && r.State == HostWaiting {
			r.Error = "its renewal waits for DNS: " + r.Error
			problems = append(problems, r.Problem)
		}
	}
	return problems
}

// pause is an error with which the ACME server has sent Retry-After. It has its own key, because it must outlast the
// Problem, which is deleted when its host leaves the configuration.
type pause struct {
	At     time.Time `json:"at,omitzero"` // from feature level 4
	Until  time.Time `json:"until"`
	Reason string    `json:"reason"`

	all bool // it applies to all hosts
}

func (p *pause) Error() string {
	return fmt.Sprintf("%s; the server asks to wait until %s", p.Reason, p.Until.UTC().Format(time.RFC3339))
}

// pauseOf returns the longest pause that applies to a host now, or nil.
func (t *term) pauseOf(host string) (longest *pause) {
	view, until := t.o.Store.View(), t.o.Now()
	for _, name := range []string{host, allHosts} {
		entry, _ := view.Get(pauseKey(t.authority, name))
		if p := new(pause); json.Unmarshal(entry.Value, p) == nil && p.Until.After(until) {
			longest, until = p, p.Until
		}
	}
	return longest
}

// put returns the operation that stores the pause, so that the next leader keeps it.
func (p *pause) put(authority, host string) kv.Op {
	if p.all {
		host = allHosts
	}
	return putJSON(pauseKey(authority, host), p)
}

func (m *Manager) hasProblem(host string) bool {
	_, there := m.o.Store.View().Get(problemKey(host))
	return there
}

func putJSON(key kv.Key, value any) kv.Op {
	data, _ := json.Marshal(value) // strings and times always marshal
	return kv.Put(key, data)
}
