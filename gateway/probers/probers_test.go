package probers

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

var balancer = netip.MustParseAddr("192.0.2.1")

func wantUnaware(t *testing.T, s *Set, when string, want ...netip.Addr) {
	t.Helper()
	if got := s.Unaware(); !slices.Equal(got, want) {
		t.Errorf("%s: got %v, want %v", when, got, want)
	}
}

// probe probes a listener once for each result, each time after a pause.
func probe(s *Set, listener string, pause time.Duration, results ...bool) {
	for _, ready := range results {
		time.Sleep(pause)
		s.Note(balancer, listener, ready)
	}
}

func TestProberIsAwaitedUntilItsThirdRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Set
		probe(&s, "http", 30*time.Second, true)
		wantUnaware(t, &s, "after a single probe")
		probe(&s, "http", 30*time.Second, false, false, true, false, false)
		time.Sleep(31 * time.Second)
		wantUnaware(t, &s, "after two refusals in a row", balancer)
		if got := s.TimeToNotice(); got != 91*time.Second {
			t.Errorf("the time to notice is %s, want 91s", got)
		}
		probe(&s, "http", 0, false)
		wantUnaware(t, &s, "after three")
	})
}

func TestEachListenerNeedsItsRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Set
		for _, ready := range []bool{true, false, false} {
			probe(&s, "http", 10*time.Second, ready)
			probe(&s, "https", time.Millisecond, ready)
		}
		wantUnaware(t, &s, "after two refusals at each listener", balancer)
	})
}

func TestStoppedAndRareProbersAreNotAwaited(t *testing.T) {
	for pause, stoppedAfter := range map[time.Duration]time.Duration{time.Second: 3 * time.Second, 30 * time.Second: maxPause, time.Minute: 0} {
		synctest.Test(t, func(t *testing.T) {
			var s Set
			probe(&s, "http", pause, true, true)
			time.Sleep(stoppedAfter + time.Millisecond)
			wantUnaware(t, &s, "with a pause of "+pause.String())
		})
	}
}

func TestStrangersDisplaceNoBalancer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Set
		probe(&s, "http", 10*time.Second, true, true)
		for i := range byte(250) {
			time.Sleep(time.Millisecond)
			s.Note(netip.AddrFrom4([4]byte{198, 51, 100, i}), "http", true)
		}
		wantUnaware(t, &s, "after many single probes", balancer)
		if len(s.probers) != maxProbers {
			t.Errorf("the set has %d probers, want %d", len(s.probers), maxProbers)
		}
	})
}
