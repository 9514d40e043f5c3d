package upstream

import (
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unique"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/balance"
	"grapevine/gateway/upstream/health"
)

// newLinedUpCluster returns a cluster. Each destination is described by its name, followed by any of region=r,
// weight=n, status=s, and bad for an ejected one.
func newLinedUpCluster(t *testing.T, policy spec.Cluster, destinations ...string) *Cluster {
	monitor := health.NewMonitor(slog.New(slog.DiscardHandler), nil)
	t.Cleanup(monitor.Close)
	group := monitor.NewGroup("c", func() {})
	t.Cleanup(group.Close)
	c := &Cluster{ID: "c", Planned: &plan.Cluster{Policy: &policy}, region: "eu", state: &clusterState{monitor: &clusterMonitor{health: group}}}
	for _, text := range destinations {
		words := strings.Fields(text)
		d := &Destination{region: unique.Make(""), status: unique.Make(""), address: words[0], weight: 1, load: &balance.Load{}, pool: &pool{}, health: group.Member(words[0], nil)}
		for _, word := range words[1:] {
			name, value, _ := strings.Cut(word, "=")
			switch name {
			case "region":
				d.region = unique.Make(value)
			case "status":
				d.status = unique.Make(value)
			case "weight":
				fmt.Sscan(value, &d.weight)
			}
		}
		c.destinations = append(c.destinations, d)
	}
	p := health.Policy{Failures: 1, EjectFor: time.Hour, MaxPercent: 100}
	group.Enter(p, c.members())
	for i, text := range destinations {
		if strings.Contains(text, " bad") {
			c.destinations[i].health.Failed(0, nil)
		}
	}
	return c
}

// addressesInOrder returns the addresses of the destinations that get requests, sorted, then a slash, and then
// the addresses that are only tried if these can't be reached.
func (c *Cluster) addressesInOrder(l *destinationSet) string {
	var first, all []string
	for turn := range uint64(1000) {
		if at := l.pick(turn, &exchange.Request{}); at >= 0 && !slices.Contains(first, c.destinations[at].address) {
			first = append(first, c.destinations[at].address)
		}
	}
	slices.Sort(first)
	var tried []int
	for at := l.pick(0, &exchange.Request{}); at >= 0; at = l.after(tried, &exchange.Request{}) {
		tried, all = append(tried, at), append(all, c.destinations[at].address)
	}
	rest := slices.DeleteFunc(all, func(a string) bool { return slices.Contains(first, a) })
	return strings.Join(first, " ") + " / " + strings.Join(rest, " ")
}

func TestDestinationSet(t *testing.T) {
	no, never, tenth := false, 0, 10
	for _, row := range []struct {
		name         string
		policy       spec.Cluster
		destinations []string
		want         string
		panics       bool
		unwell       bool
	}{
		{"all healthy", spec.Cluster{}, []string{"a", "b"}, "a b / ", false, false},
		{"one unhealthy", spec.Cluster{}, []string{"a", "b bad"}, "a / b", false, false},
		{"fewer than half healthy", spec.Cluster{}, []string{"a", "b bad", "c bad"}, "a b c / ", true, false},
		{"panic threshold of 10 percent", spec.Cluster{PanicPercent: &tenth}, []string{"a", "b bad", "c bad"}, "a / b c", false, false},
		{"none healthy", spec.Cluster{}, []string{"a bad", "b bad"}, "a b / ", true, false},
		{"none healthy, panic disabled", spec.Cluster{PanicPercent: &never}, []string{"a bad", "b bad"}, " / ", false, true},
		{"fewer than half healthy, panic disabled", spec.Cluster{PanicPercent: &never}, []string{"a", "b bad", "c bad"}, "a / ", false, false},
		{"single destination", spec.Cluster{}, []string{"a bad"}, "a / ", true, false},
		{"no destinations", spec.Cluster{}, nil, " / ", false, false},
		{"weight 0", spec.Cluster{}, []string{"a", "b weight=0", "c weight=0"}, "a / ", false, false},

		{"draining", spec.Cluster{}, []string{"a", "b status=draining"}, "a / ", false, false},
		{"draining ignored by the panic threshold", spec.Cluster{}, []string{"a", "b bad", "c status=draining", "d status=draining"}, "a / b", false, false},
		{"all draining", spec.Cluster{}, []string{"a status=draining"}, " / ", false, false},
		{"draining unused in a panic", spec.Cluster{}, []string{"a bad", "b status=draining"}, "a / ", true, false},

		{"healthy before degraded", spec.Cluster{}, []string{"a", "b status=degraded"}, "a / b", false, false},
		{"degraded before unhealthy", spec.Cluster{}, []string{"a bad", "b status=degraded"}, "b / a", false, false},
		{"only degraded", spec.Cluster{}, []string{"a status=degraded", "b status=degraded"}, "a b / ", false, false},
		{"degraded not allowed", spec.Cluster{AllowDegraded: &no, PanicPercent: &never}, []string{"a status=degraded"}, " / ", false, true},

		{"own region", spec.Cluster{}, []string{"a region=eu", "b region=us", "c"}, "a / b c", false, false},
		{"own region unhealthy", spec.Cluster{}, []string{"a region=eu bad", "b region=us", "c region=us"}, "b c / a", false, false},
		{"own region mostly unhealthy", spec.Cluster{}, []string{"a region=eu", "b region=eu bad", "c region=eu bad", "d region=us", "e region=us"}, "a d e / b c", false, false},
		{"half of own region healthy", spec.Cluster{}, []string{"a region=eu", "b region=eu bad", "c region=us"}, "a / c b", false, false},
		{"larger region unhealthy", spec.Cluster{}, []string{"a region=eu", "b region=us bad", "c region=us bad"}, "a / b c", false, false},
		{"all regions mostly unhealthy", spec.Cluster{}, []string{"a region=eu", "b region=eu bad", "c region=eu bad", "d region=us bad"}, "a b c d / ", true, false},
		{"no region preference", spec.Cluster{PreferRegion: &no}, []string{"a region=eu", "b region=us"}, "a b / ", false, false},
		{"degraded in own region", spec.Cluster{}, []string{"a region=eu status=degraded", "b region=us"}, "b / a", false, false},
		{"order of the rest", spec.Cluster{}, []string{"a region=eu", "b region=us", "c status=degraded", "d bad"}, "a / b c d", false, false},
	} {
		c := newLinedUpCluster(t, row.policy, row.destinations...)
		l := c.selectDestinations(time.Now())
		if got := c.addressesInOrder(l); got != row.want || l.panics != row.panics || l.noneUsable != row.unwell {
			t.Errorf("%s: %v: used %q, panics %v, none usable %v; want %q, %v, %v", row.name, row.destinations, got, l.panics, l.noneUsable, row.want, row.panics, row.unwell)
		}
	}
}

// With session affinity, a client keeps its destination while that is healthy, in any region, or if the cluster
// is in panic.
func TestAffinityDestinations(t *testing.T) {
	c := newLinedUpCluster(t, spec.Cluster{}, "a region=eu", "b region=us", "c status=degraded", "d bad", "e status=draining", "f weight=0", "g region=eu")
	if got := fmt.Sprint(c.selectDestinations(time.Now()).sticky); got != "[true true true false false false true]" {
		t.Errorf("destinations that keep their clients: %s", got)
	}
	c = newLinedUpCluster(t, spec.Cluster{}, "a bad", "b bad", "c status=draining")
	if got := fmt.Sprint(c.selectDestinations(time.Now()).sticky); got != "[true true false]" {
		t.Errorf("destinations that keep their clients in a panic: %s", got)
	}
}

// The share of a new destination grows from a tenth of its weight to its full weight. The same holds for a
// destination that is used again.
func TestSlowStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newLinedUpCluster(t, spec.Cluster{SlowStart: spec.Duration(time.Minute)}, "a", "b weight=2")
		if c.selectDestinations(time.Now()).rampingUp {
			t.Error("slow start applies although all destinations are equally old")
		}
		group := health.NewMonitor(slog.New(slog.DiscardHandler), nil).NewGroup("c", func() {})
		old, late := group.Member("a", nil), group.Member("late", nil)
		group.Enter(health.Policy{}, []*health.Member{old})
		<-time.After(time.Hour)
		group.Enter(health.Policy{}, []*health.Member{late})
		c.destinations = append(c.destinations, &Destination{region: unique.Make(""), status: unique.Make(""), address: "late", weight: 3, load: &balance.Load{}, pool: &pool{}, health: late})
		for _, row := range []struct {
			after       time.Duration
			share, part float64 // of the requests
			grows       bool
		}{
			{0, 0.3, 3.3, true},
			{3 * time.Second, 0.3, 3.3, true},
			{30 * time.Second, 1.5, 4.5, true},
			{59 * time.Second, 2.95, 5.95, true},
			{time.Minute, 3, 6, false},
			{time.Hour, 3, 6, false},
		} {
			l := c.selectDestinations(time.Now().Add(row.after))
			if l.rampingUp != row.grows {
				t.Errorf("after %v: grows %v", row.after, l.rampingUp)
			}
			got := 0
			for turn := range uint64(6000) {
				if l.pick(turn, &exchange.Request{}) == 2 {
					got++
				}
			}
			if want := 6000 * row.share / row.part; math.Abs(float64(got)-want) > 60 {
				t.Errorf("after %v: %d of 6000 requests, want %.0f", row.after, got, want)
			}
		}
	})
}

func TestQueueOverflow(t *testing.T) {
	for overflow, want := range map[bool]string{false: "[a d]", true: "[a d b]"} {
		c := newLinedUpCluster(t, spec.Cluster{Queue: &spec.Queue{Overflow: overflow}}, "a region=eu", "b region=us", "c region=us bad", "d region=eu")
		l := c.selectDestinations(time.Now())
		var got []string
		for _, id := range c.choicesAfter(l, 0, nil) {
			got = append(got, c.destinations[c.indexOf(l, id)].address)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("overflow %v: a request waits for %v; want %s", overflow, got, want)
		}
	}
}
