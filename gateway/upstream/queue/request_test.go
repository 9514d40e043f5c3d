package queue

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

func at(destinations ...Destination) func() Need {
	return func() Need { return Need{Slot: true, Destinations: destinations} }
}

// onOneNode runs a test in fake time with a queue that is not shared.
func onOneNode(t *testing.T, s Settings, test func(*testing.T, *network, *Queue)) {
	synctest.Test(t, func(t *testing.T) {
		set := NewSet(slog.New(slog.DiscardHandler))
		defer set.Close()
		set.SetView(ownedBy("other"))
		q := set.Open("q", "q")
		q.Configure(s)
		test(t, &network{t: t}, q)
	})
}

// wait begins a wait of r in the background.
func (n *network) wait(r *Request, need func() Need) *request {
	ctx, cancel := context.WithCancel(n.t.Context())
	w := &request{Request: r, cancel: cancel, done: make(chan error, 1), state: "waits"}
	go func() { w.done <- r.Wait(ctx, need) }()
	synctest.Wait()
	return w
}

// wantMetrics checks series, each written as its short name, its labels and its value. That of a histogram is count/sum.
func wantMetrics(t *testing.T, s *Set, want ...string) {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(s)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, family := range families {
		for _, m := range family.Metric {
			line := strings.TrimPrefix(family.GetName(), "grapevine_queue_")
			for _, label := range m.Label {
				line += " " + label.GetValue()
			}
			switch {
			case m.Histogram != nil:
				line += fmt.Sprintf(" %d/%v", m.Histogram.GetSampleCount(), m.Histogram.GetSampleSum())
			case len(m.Label) > 0:
				line += fmt.Sprint(" ", m.Gauge.GetValue()+m.Counter.GetValue())
			}
			got = append(got, line)
		}
	}
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("the metrics are %q, want %q", got, want)
	}
}

func TestSlotAndDestinationAreLeftSeparately(t *testing.T) {
	onOneNode(t, Settings{MaxConcurrent: 2, MaxConnections: 1, Size: 9, Timeout: time.Minute}, func(t *testing.T, n *network, q *Queue) {
		a, b := n.wait(q.Enter(), at(1, 3)), n.wait(q.Enter(), at(1, 3))
		c, d := n.wait(q.Enter(), at(1)), n.wait(q.Enter(), at(5))
		n.want("holds holds waits waits", a, b, c, d)
		if a.Destination() != 1 || b.Destination() != 3 {
			t.Errorf("at %d and %d", a.Destination(), b.Destination())
		}
		a.LeaveDestination()
		b = n.wait(b.Request, at(7)) // it keeps its slot
		n.want("holds waits waits", b, c, d)
		b.LeaveSlot()
		n.want("holds waits", c, d)
		a.LeaveSlot()
		n.want("holds", d)
		if b.Destination() != 7 {
			t.Errorf("at %d", b.Destination())
		}
		for _, r := range []*request{a, b, c, d} {
			r.Close()
		}
		if len(q.requests)+len(q.scheduler.at)+q.scheduler.slots != 0 {
			t.Errorf("left: %v, %+v", q.requests, &q.scheduler)
		}
	})
}

func TestWaitsOfARequestShareOneTimeout(t *testing.T) {
	onOneNode(t, Settings{MaxConnections: 1, Size: 1, Timeout: time.Minute}, func(t *testing.T, n *network, q *Queue) {
		first, other := n.wait(q.Enter(), at(1)), n.wait(q.Enter(), at(3))
		r := n.wait(q.Enter(), at(1))
		time.Sleep(40 * time.Second)
		first.Close()
		fills, full := n.wait(q.Enter(), at(3)), n.wait(q.Enter(), at(3))
		n.want("holds holds waits full", other, r, fills, full)
		r = n.wait(r.Request, at(3)) // it was admitted, so the size doesn't apply
		time.Sleep(20*time.Second - 1)
		n.want("waits", r)
		time.Sleep(time.Nanosecond)
		fills.cancel()
		n.want("timeout canceled", r, fills)
		full = n.wait(full.Request, at(1))
		n.want("holds", full)
		r.Close()
		fills.Close()
		wantMetrics(t, q.set, "alone q 0", "waiting q 0", "wait_seconds q 2/60",
			"rejected_total q canceled 1", "rejected_total q full 1", "rejected_total q timeout 1")
		if s := q.Status(); *s != (Status{Size: 1, Scope: "node"}) {
			t.Errorf("the status is %+v", s)
		}

		late := n.wait(q.Enter(), at(3))
		q.set.Drop(q)
		q.set.Drop(q)
		late.cancel()
		n.want("canceled", late)
		other.Close()
		wantMetrics(t, q.set)
	})
}

func TestMayWaitIsAskedOnlyWithoutAFreePlace(t *testing.T) {
	onOneNode(t, Settings{MaxConnections: 1, Size: 9, Timeout: time.Minute}, func(t *testing.T, n *network, q *Queue) {
		asked := 0
		enter := func(may bool) *request {
			r := q.Enter()
			r.MayWait = func() bool {
				asked++
				return may
			}
			return n.wait(r, at(1))
		}
		n.want("holds full waits", enter(false), enter(false), enter(true))
		if asked != 2 {
			t.Errorf("asked %d times", asked)
		}
	})
}

func TestWaitingRequestsUseChangedLimits(t *testing.T) {
	for _, tt := range []struct {
		before, after Settings
		want          string
	}{
		{Settings{MaxConnections: 1}, Settings{MaxConnections: 2}, "holds waits"},
		{Settings{MaxConcurrent: 1}, Settings{MaxConcurrent: 2}, "holds waits"},
		{Settings{MaxConnections: 1, MaxConcurrent: 1}, Settings{}, "holds holds"},
	} {
		tt.before.Size = 9
		tt.before.Timeout = time.Minute
		onOneNode(t, tt.before, func(_ *testing.T, n *network, q *Queue) {
			first := n.wait(q.Enter(), at(1))
			a, b := n.wait(q.Enter(), at(1)), n.wait(q.Enter(), at(1))
			q.Configure(tt.after)
			n.want("holds waits waits", first, a, b)
			q.set.Changed()
			n.want(tt.want, a, b)
		})
	}
}

func TestNewDestinationsGoToTheOldestRequests(t *testing.T) {
	onOneNode(t, Settings{MaxConnections: 1, Size: 99, Timeout: time.Minute}, func(_ *testing.T, n *network, q *Queue) {
		var added atomic.Bool
		need := func() Need {
			if added.Load() {
				return at(1, 3, 5)()
			}
			return at(1)()
		}
		var all []*request
		for range 20 {
			all = append(all, n.wait(q.Enter(), need))
		}
		added.Store(true)
		q.Changed()
		n.want("holds holds holds"+strings.Repeat(" waits", 17), all...)
	})
}

func TestChangeWhileARequestAsksIsNotLost(t *testing.T) {
	onOneNode(t, Settings{MaxConnections: 1, Size: 9, Timeout: time.Minute}, func(_ *testing.T, n *network, q *Queue) {
		first := n.wait(q.Enter(), at(1))
		next := Destination(1)
		r := n.wait(q.Enter(), func() Need {
			need := at(next)()
			if next == 1 {
				next = 3
				q.Changed()
			}
			return need
		})
		n.want("holds holds", first, r)
	})
}
