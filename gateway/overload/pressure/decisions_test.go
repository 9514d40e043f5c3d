package pressure

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// The limit is 100 MiB, so each size is also a percentage.
func TestWhoLosesWhat(t *testing.T) {
	for name, tt := range map[string]struct {
		allocated, resident int64
		held                map[string]int64
		losers              string // of an encoder
		tight               bool
	}{
		"idle streams":                     {60, 35, map[string]int64{"a": 17}, "", false},
		"downloads beside a cache":         {62, 60, map[string]int64{"a": 26}, "", false},
		"untouched pages could fill it":    {90, 60, map[string]int64{"a": 17, "b": 1}, "a", false},
		"a stuck cluster could fill it":    {55, 55, map[string]int64{"a": 50, "b": 1}, "a", false},
		"a stuck mirror could fill it":     {55, 55, map[string]int64{"": 50, "a": 1}, "", false},
		"a large configuration":            {80, 80, map[string]int64{"a": 1}, "", false},
		"two thirds":                       {67, 67, map[string]int64{"a": 17, "b": 1}, "a", true},
		"beside a refused cluster":         {80, 80, map[string]int64{"a": 60, "b": 1}, "a", true},
		"a small one could become refused": {80, 80, map[string]int64{"a": 60, "b": 5}, "a b", true},
	} {
		g := holding(tt.held)
		g.apply(reading{used: tt.allocated * mebibyte, resident: tt.resident * mebibyte})
		var losers []string
		for _, cluster := range []string{"a", "b"} {
			h := g.consumer(Owner{Cluster: cluster})
			if !h.HasRoomFor(mebibyte) {
				losers = append(losers, cluster)
			}
			if !h.Background().HasRoomFor(mebibyte) {
				t.Errorf("%s: the mirrors of %s hold nothing, and get no memory", name, cluster)
			}
		}
		if got := strings.Join(losers, " "); got != tt.losers {
			t.Errorf("%s: %q get no encoder, want %q", name, got, tt.losers)
		}
		for measure, applies := range map[string]bool{"narrow windows": g.NarrowsWindows(), "no growth": g.MaxGrowth() == 0, "no workers": !g.KeepsWorkers()} {
			if applies != tt.tight {
				t.Errorf("%s: %s is %t", name, measure, applies)
			}
		}
	}
}

func TestAStuckMirrorGetsNoMoreMemory(t *testing.T) {
	g := holding(nil)
	mirrors := g.consumer(Owner{Cluster: "shop"}).Background()
	mirrors.Add(50 * mebibyte)
	g.apply(reading{used: 55 * mebibyte})
	if mirrors.HasRoomFor(1) {
		t.Error("the largest holder gets memory")
	}
}

func TestAHealthyClusterIsNotLargeAfterALoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := holding(map[string]int64{"stuck": 60, "healthy": 1})
		g.apply(reading{used: 70 * mebibyte})
		g.consumer(Owner{Cluster: "stuck"}).Add(-60 * mebibyte)
		g.apply(reading{used: 60 * mebibyte})
		if g.consumer(Owner{Cluster: "healthy"}).ShrinksWindows() {
			t.Error("the healthy cluster loses its windows")
		}
		if g.KeepsWorkers() {
			t.Error("the workers of the ended requests are kept")
		}
		time.Sleep(calmAfter)
		g.apply(reading{used: 60 * mebibyte})
		if !g.KeepsWorkers() {
			t.Error("workers still end")
		}
	})
}
