package acme

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"grapevine/gateway/spec"
)

func TestWhoGetsTheLastPlaces(t *testing.T) {
	inTerm(t, "tenants before announcements", func(t *testing.T, f *fixture) {
		f.config.Hosts = numbered("t%d.test", maxForeignHosts-1)
		for _, name := range f.config.Hosts {
			f.config.Origins[name] = spec.OriginTenant
		}
		f.issue("z.test", 0, day)
		f.putRecord("*.failed.test", record{})
		f.config.Hosts = append(f.config.Hosts, "*.failed.test", "*.new.test", "a.test", "x.failed.test", "x.new.test")
		f.config.Origins["a.test"] = spec.OriginAnnounced
		f.config.Origins["x.failed.test"] = spec.OriginTenant
		f.config.Origins["x.new.test"] = spec.OriginTenant
		f.add("z.test", spec.OriginAnnounced)
		now := f.latest.Load()
		same(t, "excess", now.excess, []string{"a.test", "x.failed.test"})
		same(t, "hosts", len(now.hosts), maxForeignHosts+2)
		same(t, "problem", f.Problems()[0].String(), "2 hosts get no certificate: tenants and announcements have more than 10000 hosts")
		f.putRecord("*.new.test", record{})
		pass(coverCheck - 1)
		same(t, "excess before the next look", len(f.readConfig().excess), 2)
		pass(1)
		same(t, "excess after it", len(f.readConfig().excess), 3)
	})
}

func TestCoverEndsBeforeItsCertificate(t *testing.T) {
	for lifetime, margin := range map[time.Duration]time.Duration{90 * day: day, 10 * time.Hour: time.Hour} {
		inTerm(t, lifetime.String(), func(t *testing.T, f *fixture) {
			f.serve(f.issue("*.example.com", margin+time.Second-lifetime, margin+time.Second), f.issue(shop, 0, 90*day))
			same(t, "before the margin", f.isCovered(f.config, shop, spec.OriginTenant), true)
			same(t, "a listener without names", f.isCovered(f.config, "other.test", spec.OriginListener), false)
			pass(time.Second)
			same(t, "at the margin", f.isCovered(f.config, shop, spec.OriginTenant), false)
		})
	}
}

func TestHostAwaitsAWildcardThatMaySucceed(t *testing.T) {
	const wildcard = "*.example.com"
	inTerm(t, "steps", func(t *testing.T, f *fixture) {
		h := f.add(shop, spec.OriginTenant)
		same(t, "without a wildcard", h.awaitsWildcard(), false)
		f.add(wildcard, spec.OriginListed)
		same(t, "step before its order", h.step(t.Context()), coverCheck)
		same(t, "a listed host", f.add("own.example.com", spec.OriginListed).awaitsWildcard(), false)
		f.putRecord(wildcard, record{Problem: Problem{At: in(0)}, State: HostOrdered})
		same(t, "while it is queued", h.awaitsWildcard(), true)
		f.putRecord(wildcard, record{Problem: Problem{At: in(0)}})
		same(t, "after a failure", h.awaitsWildcard(), false)
		f.putRecord(wildcard, record{Problem: Problem{At: in(-1)}})
		same(t, "after a failure in an earlier term", h.awaitsWildcard(), true)
		f.putPause(wildcard, time.Hour)
		same(t, "during its pause", h.awaitsWildcard(), false)
	})
}

func TestHostResumesItsRecord(t *testing.T) {
	for name, test := range map[string]struct {
		origin                spec.HostOrigin
		at, next, wait, retry time.Duration
	}{
		"this term":       {spec.OriginTenant, 0, time.Hour, time.Hour, time.Hour},
		"a clock ahead":   {spec.OriginTenant, time.Minute, time.Hour, 59 * time.Minute, time.Hour},
		"an earlier term": {spec.OriginTenant, -1, time.Hour, 0, 30 * time.Second},
		"no next attempt": {spec.OriginTenant, 0, 0, 0, 30 * time.Second},
		"the operator's":  {spec.OriginListed, 0, time.Hour, 0, 0},
	} {
		inTerm(t, name, func(t *testing.T, f *fixture) {
			r := record{Problem: Problem{At: in(test.at)}, Retry: time.Hour, Queued: true, Paid: true}
			if test.next != 0 {
				r.Next = in(test.next)
			}
			f.putRecord(shop, r)
			h := f.add(shop, test.origin)
			same(t, "wait", h.resume(), test.wait)
			same(t, "retry", h.retry, test.retry)
			same(t, "queued and paid", []bool{h.queued, h.paid}, []bool{test.retry > 0, test.retry > 0})
		})
	}
}

func TestHostThatMustWaitIsNotChecked(t *testing.T) {
	inTerm(t, "steps", func(t *testing.T, f *fixture) {
		h := f.add(shop, spec.OriginTenant)
		h.queued = true
		f.spend(h.failureBudget(), 5)
		same(t, "without validations", h.admit(t.Context()), 10*time.Minute)
		f.spend(h.failureBudget(), -5)
		f.putPause(allHosts, time.Minute)
		same(t, "in a pause", h.admit(t.Context()), time.Minute)
		pass(time.Minute)
		f.spend(f.config.domainBudget(shop, in(0)), 40)
		same(t, "without a budget", h.admit(t.Context()), 10*time.Minute)
		same(t, "after its removal", h.verify(canceled()), poll)
		same(t, "checks", len(f.l.internet.checksOf(shop)), 0)
		f.spend(f.config.domainBudget(shop, in(0)), -1)
		f.l.internet.point(shop)
		same(t, "with a budget, it is checked again", h.admit(t.Context()), firstCheck)
	})
	inTerm(t, "a pause reserves nothing", func(t *testing.T, f *fixture) {
		f.putPause(allHosts, time.Minute)
		h := f.add(shop, spec.OriginTenant)
		same(t, "wait", h.step(t.Context()), time.Minute)
		same(t, "the next attempt", f.recordOf(shop).Next, in(time.Minute))
		h.step(t.Context())
		same(t, "writes", f.writes.Count("acme:"), 1)
	})
}

func TestOnlyATenantWithACertificateHasLeft(t *testing.T) {
	for name, test := range map[string]struct {
		origin  spec.HostOrigin
		arrange func(f *fixture, h *host)
		left    bool
	}{
		"new":          {spec.OriginTenant, func(*fixture, *host) {}, false},
		"renewal":      {spec.OriginTenant, func(f *fixture, h *host) { h.pair.Certificate = f.issue(shop, 0, day) }, true},
		"served":       {spec.OriginTenant, func(f *fixture, _ *host) { f.serve(f.issue(shop, 0, day)) }, true},
		"left earlier": {spec.OriginTenant, func(f *fixture, _ *host) { f.putRecord(shop, record{State: HostWaiting, Left: true}) }, true},
		"announced":    {spec.OriginAnnounced, func(f *fixture, _ *host) { f.serve(f.issue(shop, 0, day)) }, false},
	} {
		inTerm(t, name, func(t *testing.T, f *fixture) {
			f.add("stays.test", spec.OriginTenant)
			f.issue("stays.test", 0, day)
			f.l.internet.point(shop)
			h := f.add(shop, test.origin)
			test.arrange(f, h)
			h.verify(t.Context())
			same(t, "left", f.recordOf(shop).Left, test.left)
		})
	}
}

func TestRecordHasTheLatestResultOfTheCheck(t *testing.T) {
	inTerm(t, "steps", func(t *testing.T, f *fixture) {
		h := f.add(shop, spec.OriginTenant)
		f.l.internet.point(shop)
		pass(h.verify(t.Context()))
		f.lookup = func(context.Context, string, string) ([]netip.Addr, error) { return nil, errors.New("refused") }
		same(t, "the second pause", h.verify(t.Context()), 4*time.Second)
		want := Problem{Host: shop, Error: "the name can't be resolved", At: in(-2 * time.Second)}
		same(t, "record", f.recordOf(shop).Problem, want)
		same(t, "reports", len(f.l.states), 1)

		f.l.internet.connect(f.Manager)
		f.l.internet.point(shop, silent)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		same(t, "an interrupted check", h.verify(ctx), poll)
		same(t, "record after it", f.recordOf(shop).Problem, want)
	})
}

func TestSampleOfTenants(t *testing.T) {
	inTerm(t, "only checked tenants with a certificate", func(t *testing.T, f *fixture) {
		for name, origin := range map[string]spec.HostOrigin{"own.test": spec.OriginListed, "a.test": spec.OriginAnnounced, "waits.test": spec.OriginTenant} {
			f.add(name, origin)
			f.issue(name, 0, day)
		}
		f.putRecord("waits.test", record{State: HostWaiting})
		f.add("new.test", spec.OriginTenant)
		same(t, "without one", f.reachesTenants(t.Context()), false)
		f.issue("new.test", 0, day)
		pass(10*time.Second - 1)
		same(t, "while the result is kept", f.reachesTenants(t.Context()), false)
		pass(1)
		same(t, "with one", f.reachesTenants(t.Context()), true)
		done, _ := f.turn(t.Context(), "@sample")
		same(t, "for a caller that has ended", f.reachesTenants(canceled()), false)
		done()
		f.config.Check.Enabled = new(false)
		f.publish()
		pass(10 * time.Second)
		same(t, "without checks", f.reachesTenants(t.Context()), false)
	})
	inTerm(t, "spread until one passes", func(t *testing.T, f *fixture) {
		for i := range 12 {
			name := fmt.Sprintf("%c.test", 'a'+i)
			f.add(name, spec.OriginTenant)
			f.issue(name, 0, day)
			f.l.internet.point(name)
		}
		f.l.internet.point("e.test", ours)
		same(t, "reached", f.reachesTenants(t.Context()), true)
		same(t, "hosts that were checked", len(f.l.internet.lookups), 3)
	})
}
