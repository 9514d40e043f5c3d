package queue

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"grapevine/internal/testing/testseed"
)

// After any sequence of changes, the scheduler is within its limits, no request waits for a free slot, and no request was
// overtaken by a younger one that took a slot which it could have used.
func TestScheduler(t *testing.T) {
	const maxSlots, maxAt = 3, 2
	testseed.Check(t, func(t *rapid.T) {
		var l scheduler
		entries, hadSlot := make([]*scheduled, 8), map[*scheduled]bool{}
		fits := func(c state) bool {
			free := len(c.Wants) == 0
			for _, d := range c.Wants {
				free = free || l.at[d] < maxAt
			}
			return free && (!c.WantsSlot || l.slots < maxSlots)
		}
		for i := range entries {
			e := &scheduled{since: time.Unix(int64(i), 0)}
			entries[i] = e
			e.onGrant = func() {
				taken := state{Slot: !hadSlot[e], At: e.At}
				l.count(taken, -1)
				defer l.count(taken, 1)
				for j, older := range entries[:i] {
					if older.waits() && fits(older.state) {
						t.Fatalf("scheduled %d has overtaken scheduled %d", i, j)
					}
				}
			}
		}
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			e, c := rapid.SampledFrom(entries).Draw(t, "scheduled"), state{}
			if rapid.Bool().Draw(t, "asks") {
				c = state{Slot: e.Slot, WantsSlot: !e.Slot, MaxSlots: maxSlots, MaxAt: maxAt}
				c.Wants = rapid.SliceOfN(rapid.SampledFrom([]Destination{1, 3}), 0, 2).Draw(t, "wants")
			}
			hadSlot[e] = c.Slot
			l.set(e, c)
			slots, at := 0, map[Destination]int{}
			for i, e := range entries {
				if e.waits() && fits(e.state) {
					t.Fatalf("scheduled %d waits for a free place", i)
				}
				if e.Slot {
					slots++
				}
				at[e.At]++
			}
			if slots != l.slots || slots > maxSlots || at[1] != l.at[1] || at[3] != l.at[3] || max(at[1], at[3]) > maxAt {
				t.Fatalf("the entries hold %d slots and %v, and the scheduler counts %d and %v", slots, at, l.slots, l.at)
			}
		}
	})
}
