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

// withinLimit returns the hosts of c that get certificates, and those beyond maxForeignHosts, both sorted. New hosts
// displace none that has a certificate, and announced hosts none of a tenant. If there are too many, neither list has
// the hosts of tenants and announcements that need no certificate.
func (m *Manager) withinLimit(c *Config) (hosts, excess []string) {
	if len(c.Hosts) <= maxForeignHosts {
		return c.Hosts, nil
	}
	view := m.o.Store.View()
	var own, issued, ofTenants, announced []string
	for _, host := range c.Hosts {
		_, hasWildcard := slices.BinarySearch(c.Hosts, wildcardOf(host))
		switch origin := c.origin(host); {
		case !origin.IsForeign():
			own = append(own, host)
		case m.isCovered(c, host, origin):
		case HasCertificate(view, c, host):
			issued = append(issued, host)
		case hasWildcard && !m.hasProblem(wildcardOf(host)): // it is about to be covered
		case origin == spec.OriginTenant:
			ofTenants = append(ofTenants, host)
		default:
			announced = append(announced, host)
		}
	}
	foreign := slices.Concat(issued, ofTenants, announced)
	n := min(len(foreign), maxForeignHosts)
	return slices.Sorted(slices.Values(append(own, foreign[:n]...))), slices.Sorted(slices.Values(foreign[n:]))
}

func wildcardOf(host string) string {
	_, parent, _ := strings.Cut(host, ".")
	return "*." + parent
}

const (
	// coverCheck is how often a host looks whether another certificate still covers it.
	coverCheck = 5 * time.Second
	// A certificate stops covering other hosts coverMargin before it expires, or when a tenth of its lifetime is left if
	// that is later. So they have their own in time.
	coverMargin = 24 * time.Hour
)

// skipsCovered reports whether another certificate is enough for the hosts of an origin.
func (c *Config) skipsCovered(origin spec.HostOrigin) bool {
	if origin == spec.OriginRoute {
		return c.SkipCovered
	}
	return origin != spec.OriginListed
}

// isCovered reports whether a host needs no certificate of its own.
func (m *Manager) isCovered(config *Config, host string, origin spec.HostOrigin) bool {
	if !config.skipsCovered(origin) {
		return false
	}
	if names := config.Listeners[host]; origin == spec.OriginListener && names != nil {
		return !slices.ContainsFunc(names, func(name spec.ListenerName) bool { return !m.isCoveredOn(name, host) })
	}
	return m.isCoveredOn(spec.ListenerHTTPS, host)
}

func (m *Manager) isCoveredOn(listener spec.ListenerName, host string) bool {
	if m.o.Certificates.HasOwn(string(listener)) {
		return true // the listener wouldn't offer a new certificate, so an order would only publish the name
	}
	return slices.ContainsFunc(m.o.Certificates.Valid(string(listener), host), func(c *certs.Certificate) bool {
		leaf, own := c.TLS.Leaf, c.Source == source && c.Name == host
		return !own && m.until(leaf.NotAfter) > min(coverMargin, leaf.NotAfter.Sub(leaf.NotBefore)/10)
	})
}

// awaitsWildcard reports whether a listed wildcard, whose order has not failed in this term, is about to cover the host. A
// corrected setting begins a new term.
func (h *host) awaitsWildcard() bool {
	wildcard := wildcardOf(h.name)
	if !h.config.skipsCovered(h.origin) || !h.latest.Load().wants(wildcard) {
		return false
	}
	r, recorded := readRecord(h.o.Store.View(), wildcard)
	if !recorded || r.State != "" {
		return true
	}
	return r.At.Before(h.began) && h.pauseOf(wildcard, allHosts) == nil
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
		h.retry = min(r.Retry, h.config.scaled(firstRetry)/2) // the pauses begin anew, but the budgets still see a retry
		return 0
	}
	h.retry = r.Retry
	return min(h.until(r.Next), r.Next.Sub(r.At))
}

// admit returns 0 if the host may be ordered, and otherwise the time until its next step.
func (h *host) admit(ctx context.Context) time.Duration {
	if wait := h.untilValidation(); wait > 0 {
		return min(wait, h.o.RenewCheck) // wake up in time to notice that redate has shortened the wait
	}
	if h.queued { // thousands may wait, so only the one that gets the budget is checked again
		if p := h.pause(); p != nil {
			return min(h.until(p.Until), h.o.RenewCheck)
		}
		if wait := h.reserve(); wait > 0 {
			return wait
		}
	}
	if wait := h.verify(ctx); wait > 0 || h.pause() != nil {
		return wait
	}
	return h.reserve()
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
	r := h.newRecord(HostWaiting, err.Error())
	hadCertificate := h.isRenewal() || before.Left || len(h.o.Certificates.Valid(string(spec.ListenerHTTPS), h.name)) > 0
	r.Left = h.origin == spec.OriginTenant && hadCertificate && h.reachesTenants(ctx)
	if ctx.Err() != nil {
		return poll
	}
	if before.State == HostWaiting {
		r.At = before.At
	}
	if before.State != HostWaiting || before.Error != r.Error || before.Left != r.Left {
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
