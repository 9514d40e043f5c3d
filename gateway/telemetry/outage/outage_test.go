package outage

import (
	"fmt"
	"testing"
	"time"
)

func TestRule(t *testing.T) {
	type phase struct {
		lasts time.Duration
		step  Counts
		down  bool // at its end; if neither it nor the phase before is, never
	}
	mix := func(served, failed float64, reason string) Counts {
		return Counts{Served: served, Failed: failed, Reason: reason, Lead: failed}
	}
	healthy, broken := phase{10 * time.Minute, Counts{Served: 100}, false}, mix(0, 100, "status 500")
	down := phase{30 * time.Second, broken, true}
	for name, phases := range map[string][]phase{
		"short":              {healthy, {25 * time.Second, broken, false}, healthy},
		"recovery":           {healthy, down, {Step, healthy.step, false}, down},
		"a day":              {healthy, {23 * time.Hour, broken, true}, {time.Hour + Step, broken, false}, {time.Hour, broken, false}},
		"silence":            {healthy, down, {59 * time.Minute, Counts{}, true}, {time.Minute, Counts{}, false}},
		"a limit is reached": {healthy, {time.Minute, mix(0, 100, "rate_limited"), true}, {25 * time.Second, Counts{}, true}, {Step, Counts{}, false}, down},
		"few requests":       {healthy, {19 * Step, mix(0, 1, "x"), false}, {Step, mix(0, 1, "x"), true}},
		"a tenth":            {healthy, {time.Minute, mix(11, 89, "x"), false}},
		"below a tenth":      {healthy, {time.Hour, mix(9, 91, "x"), true}},
		"in stages":          {healthy, {time.Hour, mix(20, 80, "status 500"), false}, down},
		"flood":              {healthy, {time.Hour, mix(100, 1e5, "rate_limited"), false}, down},
		"night":              {healthy, {time.Hour, Counts{Served: 1}, false}, {time.Hour, Counts{}, false}, {time.Hour, broken, false}},
		"scanner remains":    {{time.Hour, mix(100, 30, "no_route"), false}, {time.Hour, mix(0, 35, "no_route"), false}},
		"scanner's success":  {{Step, Counts{Served: 30}, false}, {time.Hour, broken, false}},
		"retired":            {healthy, down, {time.Minute, Counts{Excused: 91, Failed: 9}, false}, {time.Hour, Counts{Excused: 9, Failed: 1}, false}},
		"partly retired":     {healthy, down, {time.Minute, Counts{Excused: 80, Failed: 20}, true}},
		"maintenance":        {healthy, {2 * time.Hour, Counts{Excused: 100, Failed: 30}, false}, down},
	} {
		var tracks Tracks
		now, wasDown := time.Now(), false
		for i, p := range phases {
			for left := p.lasts - Step; left >= 0; left -= Step {
				now = now.Add(Step)
				tracks = tracks.Next(Tally{Gateway: p.step}, now)
				if got := tracks[Gateway]; got.Down != p.down && (left == 0 || wasDown == p.down) {
					t.Fatalf("%s, phase %d, %s before its end: %+v", name, i, left, got)
				}
			}
			wasDown = p.down
		}
	}
}

func TestCountingAllocatesNothing(t *testing.T) {
	var h Hosts
	h.Take([]string{"a.test"})
	hosts := [][]byte{[]byte("A.test:80"), []byte("new.test"), []byte("[::1]:80"), nil}
	if n := testing.AllocsPerRun(9, func() {
		for _, host := range hosts {
			h.Add(host, Served, false)
			h.Add(host, Failure(404, ""), true)
		}
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
	h.Add(hosts[0], Failure(502, "rare"), false)
	got := h.Take(nil)
	if a := got["host a.test"]; a.Served != 10 || a.Reason != "status 404" || got[Gateway].Failed != 11 || len(got) != 3 {
		t.Errorf("got %+v", got)
	}
}

func TestSubjectsAreLimited(t *testing.T) {
	var h Hosts
	tally := Tally{}
	for i := range 2 * maxSubjects {
		h.Add(fmt.Appendf(nil, "%d.test", i), Served, false)
		tally.Add(fmt.Sprint(i), Counts{Served: 9})
	}
	if n := len(h.Take(nil)); n > len(h.offers)+1 {
		t.Errorf("%d new hosts in one step", n)
	}
	tracks := Tracks{Gateway: {Down: true, Past: Counts{Served: 1}, Noticed: time.Now()}}.Next(tally, time.Now())
	if len(tracks) != maxSubjects || !tracks[Gateway].Down {
		t.Errorf("%d subjects, with %+v", len(tracks), tracks[Gateway])
	}
}
