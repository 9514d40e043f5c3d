package acme

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// withTenants returns a configuration in which tenants have the hosts, except those that begin with own or *.
func (a *authority) withTenants(hosts ...string) *Config {
	c := a.config(hosts...)
	c.Origins = map[string]spec.HostOrigin{}
	for _, host := range hosts {
		if !strings.HasPrefix(host, "own") && host[0] != '*' {
			c.Origins[host] = spec.OriginTenant
		}
	}
	return c
}

func numbered(format string, n int) (hosts []string) {
	for i := range n {
		hosts = append(hosts, fmt.Sprintf(format, i))
	}
	return hosts
}

func (l *leader) wantState(when, host, state, reason string) HostStatus {
	l.t.Helper()
	s, _ := l.Host(host)
	if s.State != state || !strings.Contains(s.Reason, reason) || state == HostWaiting && s.Reason != reason {
		l.t.Errorf("%s: %s is %+v, want the state %s with the reason %q", when, host, s, state, reason)
	}
	return s
}

// wantCounts checks how many hosts are in each state.
func (l *leader) wantCounts(when string, want map[string]int) {
	l.t.Helper()
	got := map[string]int{}
	for _, s := range l.Hosts() {
		got[s.State]++
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		l.t.Errorf("%s: the states are %v, want %v", when, got, want)
	}
}

func TestWeeklyBudget(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		hosts := numbered("t%d.shops.example.co.uk", 42)
		l.start(a.withTenants(hosts...))
		pass(time.Minute)
		l.wantCounts("at first", map[string]int{HostServed: 40, HostFailed: 2})
		l.start(a.withTenants(append(hosts, "own.example.co.uk", "late.example.co.uk", "other.co.uk")...))
		l.wantState("with the next leader", "own.example.co.uk", HostServed, "")
		l.wantState("with the next leader", "other.co.uk", HostServed, "")
		s := l.wantState("with the next leader", "late.example.co.uk", HostFailed, "the weekly budget for example.co.uk is used up")
		if want := time.Date(2000, 1, 1, 4, 12, 0, 0, time.UTC); s.NextAttempt.Sub(want).Abs() > time.Second {
			t.Fatalf("the next attempt is at %v, want %v", s.NextAttempt, want)
		}
		before := l.store.View().Rev()
		l.stop() // a node that runs for hours would make the test slow
		pass(time.Until(s.NextAttempt) - 15*time.Minute)
		l.start(l.config.Load())
		pass(time.Until(s.NextAttempt) - 5*time.Second)
		if now := l.store.View().Rev(); now != before {
			t.Errorf("waiting has led from revision %v to %v", before, now)
		}
		pass(time.Minute)
		l.wantCounts("after a fortieth of a week", map[string]int{HostServed: 43, HostFailed: 2})
		raised := *l.config.Load()
		raised.WeeklyBudget = 50
		l.configure(&raised)
		l.wantCounts("with a higher budget", map[string]int{HostServed: 45})
	})
}

func TestOnlyNewCertificatesUseTheWeeklyBudget(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		a.validity, a.refusals["new bad.example.com"] = time.Hour, refusal{status: 403}
		configure := func(hosts ...string) *Config {
			c := a.withTenants(hosts...)
			c.WeeklyBudget = 1
			return c
		}
		l.start(configure("bad.example.com"))
		if s := l.wantState("after the refusal", "bad.example.com", HostFailed, "HTTP 403"); time.Until(s.NextAttempt) != 50*time.Second {
			t.Errorf("the next attempt is in %v, want 50s", time.Until(s.NextAttempt))
		}
		l.configure(configure("bad.example.com", shop))
		l.wantState("after the failure of another host", shop, HostServed, "")
		pass(41 * time.Minute)
		l.wantRequests("after two thirds of the lifetime", a, "cert "+shop, 2)
	})
}

func TestNextLeaderDoesNotPayAgain(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		c := a.withTenants(shop)
		c.WeeklyBudget, a.stuck[shop] = 1, true
		l.start(c)
		l.wantState("during the order", shop, HostOrdered, "")
		l.stop()
		clear(a.stuck)
		l.start(c)
		l.wantState("with the next leader", shop, HostServed, "")
	})
}

func TestOrdersPerHour(t *testing.T) {
	if got := new(Config).ordersPerHour(); got != 80 {
		t.Errorf("Let's Encrypt gets %d orders in an hour, want 80", got)
	}
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		c := a.withTenants(append(numbered("customer%d.test", 9), "own.test")...)
		c.OrdersPerHour = 2
		l.start(c)
		l.start(c)
		l.wantCounts("at first", map[string]int{HostServed: 7, HostOrdered: 3})
		pass(31 * time.Minute)
		l.wantCounts("after half an hour", map[string]int{HostServed: 8, HostOrdered: 2})
	})
}

func TestFailingHostsLeaveOrdersForNewOnes(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		a.refusals["new bad.test"] = refusal{status: 403}
		c, more := a.withTenants("bad.test"), a.withTenants("bad.test", "a.test", "b.test", "c.test")
		c.OrdersPerHour, more.OrdersPerHour = 2, 2
		l.start(c)
		pass(20 * time.Minute)
		l.wantRequests("with half of the budget", a, "new bad.test", 3)
		l.configure(more)
		l.wantCounts("with new hosts", map[string]int{HostServed: 3, HostFailed: 1})
		l.wantState("while it waits", "bad.test", HostFailed, "HTTP 403")
	})
}

func TestRenewalsComeFirst(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		a.validity = 3 * time.Minute
		l.start(a.withTenants(shop))
		a.change(func() { a.validity = day })
		pass(100 * time.Second)
		l.configure(a.withTenants(append(numbered("customer%d.test", 120), shop)...))
		pass(40 * time.Second)
		l.wantRequests("before the certificate expires", a, "cert "+shop, 2)
		if n := len(*l.served.Load()); n > 70 {
			t.Errorf("%d certificates are served, so the new hosts have not waited", n)
		}
	})
}

func TestFailingHostsDelayNoOther(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		unreachable, stuck := numbered("silent%d.test", 3*parallelChecks), numbered("stuck%d.test", parallelOrders)
		for _, host := range unreachable {
			l.internet.point(host, silent)
		}
		for _, host := range stuck {
			a.stuck[host] = true
		}
		c := a.withTenants(slices.Concat(unreachable, stuck)...)
		more := a.withTenants(append(slices.Clone(c.Hosts), shop)...)
		c.OrdersPerHour, more.OrdersPerHour = 36000, 36000
		l.start(c)
		pass(2 * time.Second)
		l.config.Store(more)
		pass(5 * time.Second)
		l.wantCounts("five seconds after a new host", map[string]int{HostServed: 1, HostWaiting: len(unreachable), HostOrdered: len(stuck)})
	})
}

func TestHostComesAndGoes(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		const bad = "bad.example.com"
		a.validity, a.refusals["new "+bad] = time.Hour, refusal{status: 403}
		both, none := a.withTenants(shop, bad), a.withTenants()
		l.start(both)
		for range 2 {
			l.configure(none)
			l.wantIssuer("during a restart", shop, a)
			if p := l.Problems(); p != nil {
				t.Errorf("a host that is gone has the problem %v", p)
			}
			l.configure(both)
		}
		l.wantRequests("after restarts", a, "new "+bad, 1)
		l.configure(none)
		pass(time.Hour)
		l.wantRequests("after restarts, and after the host is gone", a, "new "+shop, 1)
		l.stop()
		pass(expiredFor)
		l.start(none)
		for _, prefix := range []string{certificatesPrefix, problemsPrefix, progressPrefix} {
			for entry := range l.store.View().Under(prefix) {
				t.Errorf("%s still exists", entry.Key)
			}
		}
	})
}

func TestOrderOutlastsItsHost(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		l.before.Store(new(func(txn kv.Txn) {
			if strings.HasPrefix(txn.Message, "acme: challenge") {
				l.config.Store(a.withTenants())
				time.Sleep(3 * time.Second)
			}
		}))
		l.start(a.withTenants(shop))
		l.wantIssuer("after the host has left during its order", shop, a)
	})
}

func TestCoveredHostIsNotOrdered(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		l.start(a.withTenants())
		pair := certstest.NewAuthority(t, "own").IssueWith(t, func(c *x509.Certificate) {
			c.NotBefore, c.NotAfter = time.Now(), time.Now().Add(100*time.Minute)
		}, "*.example.com")
		wildcard, _, err := certs.Read("wildcard", pair.CertPEM(), pair.KeyPEM())
		if err != nil {
			t.Fatal(err)
		}
		l.certs.Set(certs.Keys, []*certs.Certificate{wildcard})
		l.configure(a.withTenants(shop, "own.example.com", "a.b.example.com", "*.example.org", "shop.example.org"))
		pass(89 * time.Minute)
		l.wantCounts("with the wildcards", map[string]int{HostServed: 5})
		for host, want := range map[string]int{shop: 0, "own.example.com": 1, "a.b.example.com": 1, "shop.example.org": 0} {
			l.wantRequests("with the wildcards", a, "new "+host, want)
		}
		pass(2 * time.Minute)
		l.wantIssuer("shortly before the wildcard expires", shop, a)
		l.certs.Set(certs.Keys, nil)
		l.certs.Set(certs.ACME, *l.served.Load())
		for _, s := range l.certs.List() {
			if s.Default != (s.Name == "own.example.com") {
				t.Errorf("%s is the default: %t", s.Name, s.Default)
			}
		}
	})
}

func TestLimitOfHosts(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		l.start(a.withTenants("z.test"))
		l.stop()
		c := a.withTenants(append(numbered("t%05d.test", maxForeignHosts), "a.test", "z.test", "own.test")...)
		c.Origins["a.test"] = spec.OriginAnnounced
		l.config.Store(c)
		l.readConfig()
		var failed []string
		for _, host := range []string{"a.test", "own.test", "t09998.test", "t09999.test", "z.test"} {
			if s, _ := l.Host(host); s.State == HostFailed && s.Reason == "tenants and announcements have more than 10000 hosts" {
				failed = append(failed, s.Host)
			}
		}
		if want := []string{"a.test", "t09999.test"}; !slices.Equal(failed, want) {
			t.Errorf("the hosts beyond the limit are %q, want %q", failed, want)
		}
		if p := l.Problems(); len(p) != 1 || !strings.HasPrefix(p[0].Error, "2 hosts get no certificate") {
			t.Errorf("the problems are %v", p)
		}
	})
}

func TestHostsThatOnlyAFollowersFilesHave(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		a.stuck["own-shared.test"] = true
		c := a.withTenants("own-shared.test")
		c.FromFiles = map[string]string{"own-shared.test": "own-shared.test"}
		l.start(c)
		l.stop()
		l.noQuorum.Store(true)
		c = a.withTenants("own-shared.test", "own-stored.test", "own-local.test", "local.test")
		c.FromFiles = map[string]string{"own-shared.test": "own-shared.test", "own-local.test": "own-local.test", "local.test": "local.test"}
		l.start(c)
		l.wantCounts("on a follower", map[string]int{HostOrdered: 2, HostFailed: 2})
		for _, host := range []string{"own-local.test", "local.test"} {
			l.wantState("on a follower", host, HostFailed, "only the files of this node")
		}
	})
}
