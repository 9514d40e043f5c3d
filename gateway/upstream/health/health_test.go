package health_test

import (
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/health"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}

// asking returns a policy with only active checks: /alive each second, unhealthy after 3 failures, healthy after
// 2 successes.
func asking() health.Policy {
	off := false
	return health.PolicyOf(&spec.Health{
		Active:  &spec.ActiveHealth{Path: "/alive", Interval: spec.Duration(time.Second), Timeout: spec.Duration(900 * time.Millisecond)},
		Passive: &spec.PassiveHealth{Enabled: &off},
	})
}

func TestDefaults(t *testing.T) {
	p := health.PolicyOf(nil)
	if p.Active || p.Failures != 5 || p.EjectFor != 30*time.Second || p.MaxPercent != 50 {
		t.Errorf("the default policy is %+v", p)
	}
	for code, fails := range map[int]bool{200: false, 404: false, 500: false, 502: true, 503: true, 504: true, 999: false, 0: false} {
		if p.Statuses.Has(code) != fails {
			t.Errorf("status %d counts as a failure: %v", code, !fails)
		}
	}
	a := health.PolicyOf(&spec.Health{Active: &spec.ActiveHealth{}})
	if want := (health.Check{Interval: 10 * time.Second, Timeout: 2 * time.Second, Rise: 2, Fall: 3}); !a.Active || a.Check != want {
		t.Errorf("active: %+v; want %+v", a.Check, want)
	}
	short := health.PolicyOf(&spec.Health{Active: &spec.ActiveHealth{Interval: spec.Duration(time.Second)}}).Check
	if short.Timeout != time.Second {
		t.Errorf("the default timeout is %v for an interval of %v", short.Timeout, short.Interval)
	}
}

// The first result determines the status. A later change needs several equal results in a row.
func TestRiseAndFall(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		s, dead := newSite("204"), newSite("refuse")
		g := watch(t, asking(), s, dead)
		<-time.After(time.Second)
		g.want("healthy unhealthy")
		s.answers("500", 2)
		g.want("healthy unhealthy")
		s.answers("200", 1) // interrupts the sequence
		s.answers("500", 2)
		g.want("healthy unhealthy")
		s.answers("500", 1)
		g.want("unhealthy unhealthy")
		s.answers("200", 1)
		s.answers("302", 1)
		s.answers("200", 1)
		g.want("unhealthy unhealthy")
		s.answers("200", 1)
		g.want("healthy unhealthy")
		if n := g.changes.Load(); n != 5 { // entering, two first results, unhealthy, healthy
			t.Errorf("%d changes", n)
		}
		if n := g.log.count("destination is unhealthy"); n != 2 {
			t.Errorf("logged %d times that a destination is unhealthy", n)
		}
		if n := g.log.count("destination is used again"); n != 1 {
			t.Errorf("logged %d times that a destination is used again", n)
		}
	})
}

// Checks send the configured request, and accept only the configured responses.
func TestCheckRequests(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		for _, row := range []struct {
			active spec.ActiveHealth
			answer string
			want   string
		}{
			{spec.ActiveHealth{Path: "/alive"}, "200", "healthy"},
			{spec.ActiveHealth{Path: "/alive"}, "301", "unhealthy"},
			{spec.ActiveHealth{Path: "/alive"}, "404", "unhealthy"},
			{spec.ActiveHealth{Path: "/alive"}, "hang", "unhealthy"},
			{spec.ActiveHealth{Path: "/alive", Status: []spec.Status{301, 404}}, "404", "healthy"},
			{spec.ActiveHealth{Path: "/alive", Status: []spec.Status{301, 404}}, "200", "unhealthy"},
			{spec.ActiveHealth{}, "hang", "healthy"}, // a connection is enough
			{spec.ActiveHealth{}, "refuse", "unhealthy"},
		} {
			row.active.Host = "name.example"
			s := newSite(row.answer)
			g := watch(t, health.PolicyOf(&spec.Health{Active: &row.active}), s)
			<-time.After(4 * time.Second)
			g.want(row.want)
			g.Leave(g.members)
			if r := s.last; r != nil && (r.Method != "GET" || r.RequestURI != "/alive" || r.Host != "name.example" || r.UserAgent() != "grapevine-health") {
				t.Errorf("got request %s %s with Host %s and User-Agent %s", r.Method, r.RequestURI, r.Host, r.UserAgent())
			}
		}
	})
}

// Each address is checked once per interval, regardless of its state and of other addresses. A check that hangs
// does not delay the checks of other addresses.
func TestOneCheckPerInterval(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		restless, hangs, steady := newSite("200"), newSite("hang"), newSite("200")
		g := watch(t, asking(), restless, hangs, steady)
		for i := range 10 { // unhealthy and healthy five times
			restless.is([]string{"500", "200"}[i%2])
			<-time.After(40 * time.Second)
		}
		for name, s := range map[string]*site{"restless": restless, "hangs": hangs, "steady": steady} {
			times := s.times()
			if n := len(times); n < 392 || n > 408 { // seven standard deviations of the summed jitter
				t.Errorf("%s: %d checks in 400 s", name, n)
			}
			for i, at := range times[1:] {
				if gap := at.Sub(times[i]); gap < 900*time.Millisecond || gap > 1101*time.Millisecond {
					t.Errorf("%s: the time between two checks is %v", name, gap)
				}
			}
			if s.most != 1 {
				t.Errorf("%s: %d concurrent checks", name, s.most)
			}
		}
		if n := g.log.count("destination is used again"); n != 5 {
			t.Errorf("logged %d times that a destination is used again", n)
		}
	})
}

// Clusters with equal checks of an address share them. Different checks of an address are made one after
// another.
func TestChecksAreShared(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		s := newSite("hang")
		g := watch(t, asking(), s)
		g.join(asking(), s)
		other := asking()
		other.Check.Path, other.Check.Timeout = "/other", 500*time.Millisecond
		g.join(other, s)
		<-time.After(20 * time.Second)
		g.want("unhealthy unhealthy unhealthy")
		if n := len(s.times()); n < 20 || n > 42 { // two different checks, each at most once per second
			t.Errorf("%d checks in 20 s", n)
		}
		if s.most != 1 {
			t.Errorf("%d concurrent checks of an address", s.most)
		}
		g.monitor.Checks(func(_ string, good, bad uint64) {
			if good != 0 || bad < 10 {
				t.Errorf("counted %d successful and %d failed checks", good, bad)
			}
		})
	})
}

// Nothing is kept of a removed destination, and the others are not affected.
func TestLeave(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		stays, goes := newSite("500"), newSite("500")
		g := watch(t, asking(), stays, goes)
		<-time.After(5 * time.Second)
		g.want("unhealthy unhealthy")
		g.Enter(asking(), g.members[:1]) // by another table
		g.Leave(g.members)
		g.want("unhealthy unhealthy") // the removed member's state has no meaning
		asked := len(goes.times())
		<-time.After(5 * time.Second)
		if n := len(goes.times()) - asked; n > 0 {
			t.Errorf("%d checks after the destination was removed", n)
		}
		var shown []string
		g.monitor.Each(func(m *health.Member) { shown = append(shown, m.Report().Address) })
		if strings.Join(shown, " ") != "http://site0" {
			t.Errorf("Each yields %q", shown)
		}
		if again := g.Member("http://site1", goes.dial); again == g.members[1] || again.State() != health.Unknown {
			t.Error("an address that was removed and added again kept its old state")
		}
		g.Leave(g.members[:1])
		g.monitor.Each(func(m *health.Member) { t.Errorf("Each still yields %s", m.Report().Address) })
		g.monitor.Checks(func(address string, _, _ uint64) { t.Errorf("Checks still yields %s", address) })
	})
}

// After a change of the policy, the old state stays until the new checks have a result.
func TestPolicyChanges(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		s := newSite("500")
		g := watch(t, asking(), s)
		<-time.After(5 * time.Second)
		lenient := asking()
		lenient.Check.Statuses = "500"
		s.is("short") // delays the result
		g.Enter(lenient, g.members)
		g.Leave(g.members)
		g.want("unhealthy")
		s.answers("500", 1)
		g.want("healthy")
		g.Enter(health.Policy{}, g.members)
		g.want("unknown")
		if n := len(s.times()); n > 8 {
			t.Errorf("%d checks", n)
		}
	})
}
