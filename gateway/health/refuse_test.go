package health_test

import (
	"errors"
	"testing"
	"time"

	"grapevine/gateway/health"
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
