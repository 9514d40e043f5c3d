package acme

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"grapevine/gateway/certs"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// maxForeignHosts limits the hosts of tenants and announcements that get certificates. Every node has all certificates
// in memory.
const maxForeignHosts = 10_000

var tooManyHosts = fmt.Sprintf("tenants and announcements have more than %d hosts", maxForeignHosts)

// HasCertificate reports whether the store has a certificate for a host from the authority of c.
func HasCertificate(view kv.View, c *Config, host string) bool {
	_, there := view.Get(certificateKey(authorityOf(c), host) + ".crt")
	return there
}

// withinLimit returns the hosts of c without those beyond maxForeignHosts. New hosts displace none that has a
// certificate, and announced hosts none of a tenant.
func withinLimit(view kv.View, c *Config) []string {
	if len(c.Hosts) <= maxForeignHosts {
		return c.Hosts
	}
	var own, issued, ofTenants, announced []string
	for _, host := range c.Hosts {
		switch origin := c.origin(host); {
		case !origin.IsForeign():
			own = append(own, host)
		case HasCertificate(view, c, host):
			issued = append(issued, host)
		case origin == spec.OriginTenant:
			ofTenants = append(ofTenants, host)
		default:
			announced = append(announced, host)
		}
	}
	foreign := slices.Concat(issued, ofTenants, announced)
	return slices.Sorted(slices.Values(append(own, foreign[:min(len(foreign), maxForeignHosts)]...)))
}

const (
	// coverCheck is how often a host looks whether another certificate still covers it.
	coverCheck = 5 * time.Second
	// A certificate stops covering other hosts coverMargin before it expires, or when a tenth of its lifetime is left if
	// that is later. So they have their own in time.
	coverMargin = 24 * time.Hour
)

// isCovered reports whether a host needs no certificate of its own. Listed hosts and those of routes always do.
func (m *Manager) isCovered(host string, origin spec.HostOrigin) bool {
	if !origin.IsForeign() && origin != spec.OriginListener {
		return false
	}
	return slices.ContainsFunc(m.o.Certificates.Valid(string(spec.ListenerHTTPS), host), func(c *certs.Certificate) bool {
		leaf, own := c.TLS.Leaf, c.Source == source && c.Name == host
		return !own && m.until(leaf.NotAfter) > min(coverMargin, leaf.NotAfter.Sub(leaf.NotBefore)/10)
	})
}

// awaitsWildcard reports whether a listed wildcard, whose order has not failed in this term, is about to cover the host. A
// corrected setting begins a new term.
func (h *host) awaitsWildcard() bool {
	_, parent, _ := strings.Cut(h.name, ".")
	if !h.origin.IsForeign() && h.origin != spec.OriginListener || !h.latest.Load().wants("*."+parent) {
		return false
	}
	r, recorded := readRecord(h.o.Store.View(), "*."+parent)
	return !recorded || r.At.Before(h.began) && h.pauseOf("*."+parent) == nil
}

// resume continues with the stored record, and returns the time until the first step. Within a term, the pause after a
// failure outlasts its host, so that a service which keeps restarting causes no more orders than one which doesn't.
func (h *host) resume() time.Duration {
	r, there := readRecord(h.o.Store.View(), h.name)
	if !there || !h.origin.IsForeign() {
		return 0
	}
	h.queued, h.paid = r.Queued, r.Paid
	if r.Next.IsZero() || r.At.Before(h.began) {
		return 0
	}
	h.retry = r.Retry
	return min(h.until(r.Next), r.Next.Sub(r.At))
}

// admit returns 0 if the host may be ordered, and otherwise the time until its next step.
func (h *host) admit(ctx context.Context) time.Duration {
	if h.queued { // thousands may wait, so only the one that gets the budget is checked again
		if wait := h.pay(); wait > 0 {
			return wait
		}
	}
	if wait := h.verify(ctx); wait > 0 || h.pauseOf(h.name) != nil {
		return wait
	}
	return h.pay()
}

// verify checks that the host leads to the cluster. If it doesn't, verify returns the time until the next check.
func (h *host) verify(ctx context.Context) time.Duration {
	if !h.config.checks(h.name, h.origin) {
		return 0
	}
	before, _ := readRecord(h.o.Store.View(), h.name)
	leave, ok := h.checks.enter(ctx, h.priority(before.State == HostWaiting))
	defer leave()
	if !ok {
		return poll
	}
	defer time.AfterFunc(slowCheck, leave).Stop()
	var err error
	if h.reachedBy, err = h.probe(ctx, h.name); err == nil {
		return 0
	}
	if ctx.Err() != nil {
		return poll
	}
	r := h.newRecord(HostWaiting, err.Error())
	if before.State == HostWaiting {
		r.At = before.At
	}
	if before.State != HostWaiting || before.Error != r.Error {
		h.save(r)
	}
	return min(h.until(nextCheck(r.At, h.o.Now())), lastCheck)
}

// The pause between checks doubles from firstCheck to lastCheck.
const (
	firstCheck = 2 * time.Second
	lastCheck  = 15 * time.Minute
)

// nextCheck returns when a host that has waited since a time is checked next. Every node can compute this, so a check
// with the same result as before needs no write.
func nextCheck(since, now time.Time) time.Time {
	next := since.Add(firstCheck)
	for pause := 2 * firstCheck; pause < lastCheck && !next.After(now); pause *= 2 {
		next = next.Add(pause)
	}
	if !next.After(now) {
		next = next.Add(now.Sub(next).Truncate(lastCheck) + lastCheck)
	}
	return next
}

// pay charges the first certificate of a tenant's or an announced host to the budgets. If one of them is used up, pay
// returns the time until the next step.
func (h *host) pay() time.Duration {
	if h.paid || !h.origin.IsForeign() || h.isRenewal() {
		h.queued = false
		return 0
	}
	defer h.lockBudgets()()
	if h.lasting.Err() != nil {
		return poll
	}
	view := h.o.Store.View()
	domain, account := h.config.budgets(h.name, h.retry > 0, h.o.Now())
	domainWait, accountWait := domain.wait(view), account.wait(view)
	h.queued = domainWait+accountWait > 0
	before, there := readRecord(view, h.name)
	r := h.newRecord(HostOrdered, "")
	switch {
	case there && before.State == "" && h.retry > 0: // a failure lasts until an order succeeds
		r.Problem, r.State = before.Problem, ""
	case domainWait > 0:
		r.State, r.Error = "", fmt.Sprintf("the weekly budget for %s is used up", registeredDomain(h.name))
	case accountWait > 0:
		r.Error = "it waits for the limit of orders in an hour"
	}
	if !h.queued {
		r.Paid = true
		h.paid = h.writeRecord(r, domain.charge(view, 1), account.charge(view, 1))
		if !h.paid {
			return poll
		}
		return 0
	}
	if !before.Queued || r.State == "" && before.State != "" { // the two budgets may take turns, which is not worth a write
		h.writeRecord(r)
	}
	return min(max(domainWait, accountWait), h.o.RenewCheck) // a failed order of another host is refunded
}

// lockBudgets keeps other hosts from changing a budget until unlock is called.
func (t *term) lockBudgets() (unlock func()) {
	t.spending <- struct{}{}
	return func() { <-t.spending }
}
