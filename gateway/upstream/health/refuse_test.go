package health_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/upstream/health"
)

// A single destination is never ejected. It still counts as refusing connections until it accepts one.
func TestRefusing(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		s := newSite("refuse")
		g := watch(t, health.PolicyOf(nil), s)
		m := g.members[0]
		refuse := func(times int) {
			for range times {
				m.Failed(0, nil)
				m.Refused(errors.New("connection refused"))
			}
		}
		refuse(4)
		m.Succeeded()
		refuse(4)
		if m.Refuses() {
			t.Error("Refuses returns true after only four refused requests")
		}
		refuse(1)
		if !m.Refuses() || m.State() != health.Unknown {
			t.Errorf("after five refused requests, Refuses returns %t and the state is %s", m.Refuses(), m.State())
		}
		refuse(20)
		<-time.After(10 * time.Second)
		if n := len(s.times()); !m.Refuses() || n < 9 || n > 12 {
			t.Errorf("Refuses returns %t after %d connection attempts in 10 s", m.Refuses(), n)
		}
		s.answers("500", 1) // the status has no effect here
		if m.Refuses() {
			t.Error("Refuses returns true after a successful connection")
		}
		tried := len(s.times())
		<-time.After(time.Minute)
		if n := len(s.times()); n != tried || g.log.count("destination refuses connections") != 1 || g.log.count("destination accepts connections again") != 1 {
			t.Errorf("%d more connection attempts", n-tried)
		}
	})
}

// A balancer may send no further request after the first refusal.
func TestOnlyALongGapIsUnexpected(t *testing.T) {
	for _, test := range []struct {
		refusals       int
		gap            time.Duration
		maintained     bool
		wantUnexpected bool
	}{
		{refusals: 1, gap: time.Minute, wantUnexpected: true},
		{refusals: 20, gap: time.Minute, wantUnexpected: true},
		{refusals: 1, gap: 5 * time.Second},
		{refusals: 20, gap: 5 * time.Second},
		{refusals: 20, gap: time.Minute, maintained: true},
	} {
		inFakeTime(t, func(t *testing.T) {
			s := newSite("refuse")
			g := watch(t, health.PolicyOf(nil), s, newSite("200"))
			g.monitor.IsMaintained = func(string) bool { return test.maintained }
			defer time.AfterFunc(test.gap, func() { s.is("200") }).Stop()
			for range test.refusals {
				g.members[0].Failed(0, nil)
				g.members[0].Refused(errors.New("connection refused"))
			}
			isUnexpected := func(f health.Failure) bool { return !f.Expected && strings.Contains(f.Reason, "refused") }
			got := false
			for range 100 {
				<-time.After(100 * time.Millisecond)
				got = got || slices.ContainsFunc(g.monitor.Failures(), isUnexpected)
			}
			if got != test.wantUnexpected {
				t.Errorf("%+v: got %t within ten seconds", test, got)
			}
		})
	}
}
