package acme

import (
	"net"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/spec"
)

// unchecked is like withTenants, but the hosts are ordered without a check, with both types of challenges.
func (l *leader) unchecked(a *authority, hosts ...string) *Config {
	l.https = new(net.TCPAddr)
	c := a.withTenants(hosts...)
	c.Check.Enabled = new(false)
	return c
}

func failsIfBad(host, _ string) bool { return strings.Contains(host, "bad") }

func TestFailingCustomersLeaveOrdersForTheOperator(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		a.actAsLetsEncrypt(t)
		a.fails = failsIfBad
		l.quiet = true
		hosts := numbered("bad%d.test", 160)
		for range 3 {
			l.start(l.unchecked(a, hosts...))
			pass(2 * time.Minute)
		}
		if n := a.countOrders(); n < 160 || n > 240+9 { // one more in each 45 seconds
			t.Errorf("%d orders, want 160 to 249", n)
		}
		l.configure(l.unchecked(a, append(hosts, "own.test")...))
		l.wantIssuer("beside failing hosts", "own.test", a)
	})
}

func TestOperatorsHostsWaitForTheLimitOfLetsEncrypt(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		a.actAsLetsEncrypt(t)
		hosts := numbered("own%d.test", 25)
		for range 280 { // of an earlier leader
			a.limits.AllowOrder(httptest.NewRecorder(), "earlier.test")
		}
		account := a.config().orderBudgets(spec.OriginListed, false, time.Now())[0]
		l.commit(account.charge(l.store.View(), 280))
		l.start(a.withTenants(hosts...))
		pass(20 * time.Second)
		l.wantCounts("at first", map[string]int{HostServed: 19, HostOrdered: 6})
		l.start(a.withTenants(append(hosts, "customer.test")...))
		pass(4 * time.Minute)
		l.wantCounts("after six times 36 seconds", map[string]int{HostServed: 25, HostOrdered: 1})
		l.wantState("while the operator's share is used up", "customer.test", HostOrdered, "waits for the limit")
	})
}

func TestFailedValidationsAreLimited(t *testing.T) {
	for _, host := range []string{"bad.test", "own-bad.test"} {
		for _, leaders := range []int{1, 12} {
			inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
				a.actAsLetsEncrypt(t)
				a.fails = failsIfBad
				l.quiet = true
				for range leaders {
					l.start(l.unchecked(a, host))
					pass(time.Hour/time.Duration(leaders) - 10*time.Second)
				}
				if leaders == 1 {
					l.wantRequests("in the first hour", a, "challenge "+host, 5)
				}
				l.wantState("after an hour", host, HostFailed, "the validation has failed")
				a.change(func() { a.fails = nil })
				pass(time.Hour)
				l.wantIssuer("after the repair", host, a)
			})
		}
	}
}

// Slow validations are polled, and hundreds can be in progress.
func TestRequestsArePaced(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		a.actAsLetsEncrypt(t)
		hosts := numbered("own%d.test", 100)
		for _, host := range hosts {
			a.stuck[host] = true
		}
		c := a.config(hosts...)
		c.OrdersPerHour = 360_000
		l.quiet = true
		l.start(c)
		pass(10 * time.Second)
		if n := a.countOrders(); n != len(hosts) {
			t.Errorf("%d orders, want %d", n, len(hosts))
		}
	})
}

func TestEachRequestForAnOrderIsCharged(t *testing.T) {
	for name, test := range map[string]struct {
		arrange func(a *authority)
		served  int // of the six orders that the budget allows
	}{
		"nothing fails":  {func(*authority) {}, 6},
		"port 80 closed": {func(a *authority) { a.fails = func(_, kind string) bool { return kind == "http-01" } }, 5},
		"only TLS":       {func(a *authority) { a.offers = []string{"tls-alpn-01"} }, 5},
		"server error":   {func(a *authority) { a.refusals["new c0.test"] = refusal{status: 500, times: 2} }, 4},
		"bad nonce":      {func(a *authority) { a.refusals["new c0.test"] = refusal{status: 400, kind: "badNonce", times: 2} }, 6},
	} {
		t.Run(name, func(t *testing.T) {
			inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
				test.arrange(a)
				one, all := l.unchecked(a, "c0.test"), l.unchecked(a, numbered("c%d.test", 7)...)
				one.OrdersPerHour, all.OrdersPerHour = 2, 2
				l.start(one)
				l.wantIssuer("at the first attempt", "c0.test", a)
				l.configure(all)
				l.wantCounts("with more hosts", map[string]int{HostServed: test.served, HostOrdered: 7 - test.served})
			})
		})
	}
}

// The next leader charges an order that it repeats, but none that its predecessor has only planned.
func TestChangesOfTheLeaderKeepTheCountOfOrders(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		hosts := numbered("c%d.test", 70)
		for _, host := range hosts {
			a.stuck[host] = true
		}
		c := l.unchecked(a, hosts...)
		c.OrdersPerHour = 20
		l.quiet = true
		for range 6 {
			l.start(c)
		}
		if n := a.countOrders(); n != 60 {
			t.Errorf("%d orders, want 60", n)
		}
	})
}

func TestNextLeaderKnowsWhichHostsHaveFailed(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		bad := numbered("bad%d.test", 3)
		for _, host := range bad {
			a.refusals["new "+host] = refusal{status: 403}
		}
		c, more := a.withTenants(bad...), a.withTenants(slices.Concat(bad, numbered("c%d.test", 3))...)
		c.OrdersPerHour, more.OrdersPerHour = 2, 2
		for range 3 {
			l.start(c)
		}
		l.configure(more)
		l.wantCounts("with new hosts", map[string]int{HostServed: 3, HostFailed: 3})
	})
}
