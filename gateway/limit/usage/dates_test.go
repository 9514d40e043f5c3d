package usage

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

const day = 24 * time.Hour

func TestWhenTheClockIsBelieved(t *testing.T) {
	const (
		withheld = 10*time.Second + datePause
		// In this test, the process has run for a day after one minute.
		afterADay = time.Minute + datePause
	)
	for name, tt := range map[string]struct {
		certainty         Certainty
		behind, noQuotas  bool
		other             *receiver
		reports, believes time.Duration
	}{
		"own time":                  {certainty: OwnTime},
		"undisputed time":           {certainty: UndisputedTime},
		"shared time, behind":       {certainty: SharedTime, behind: true},
		"unknown time, alone":       {reports: afterADay, believes: afterADay},
		"unknown time, no quotas":   {noQuotas: true, reports: 61 * time.Second, believes: 61 * time.Second},
		"unknown time":              {other: &receiver{}, reports: withheld, believes: afterADay},
		"own time, behind":          {OwnTime, true, false, &receiver{}, withheld, afterADay},
		"undisputed, behind":        {UndisputedTime, true, false, &receiver{}, withheld, withheld},
		"the other is out of reach": {UndisputedTime, true, false, &receiver{stale: true}, afterADay, afterADay},
		"the other hangs":           {UndisputedTime, true, false, &receiver{fetching: true}, afterADay, afterADay},
	} {
		synctest.Test(t, func(t *testing.T) {
			q, began := quotasWithRule(), time.Now()
			q.began = began.Add(time.Minute - day)
			if tt.behind {
				q.dates.floor.Store(new(q.Now().Add(day)))
			} else if tt.certainty == OwnTime { // it has saved its counts today; the others never have
				q.dates.floor.Store(new(q.Now()))
			}
			if tt.noQuotas {
				q.SetRules(nil)
			}
			if tt.other != nil {
				q.peers.Of = map[string]*receiver{"a": tt.other}
			}
			q.DoubtDate()
			run(t, func(ctx context.Context) {
				q.AwaitDate(ctx, func() Certainty { return tt.certainty })
				equal(t, name+": believed after", time.Since(began), tt.believes)
				equal(t, name+": the date", q.Date(), q.Now())
			})
			for q.dates.doubted.Load() && time.Since(began) <= tt.believes {
				advance(datePause)
			}
			equal(t, name+": reported after", time.Since(began), tt.reports)
			advance(2 * time.Minute)
		})
	}
}

func TestDateStaysInDoubtWhenTheNodeStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, began := quotasWithRule(), time.Now()
		q.DoubtDate()
		stop := run(t, func(ctx context.Context) { q.AwaitDate(ctx, func() Certainty { return UnknownTime }) })
		stop()
		equal(t, "stopped after", time.Since(began), 0)
		equal(t, "in doubt", q.dates.doubted.Load(), true)
	})
}

// Times and days are relative to the true start of the test.
func TestUndatedRequestsMoveToTheirPeriod(t *testing.T) {
	for name, tt := range map[string]struct {
		first, last     time.Duration
		counted, billed time.Duration
	}{
		"a right clock":                 {0, day - time.Millisecond, 0, 0},
		"a slow clock":                  {day, day, 0, 1},
		"a fast clock":                  {0, day - time.Millisecond, 1, 0},
		"some were made in that period": {day - time.Millisecond, day, 0, 0},
		"the last was made in it":       {day - time.Millisecond, day, 1, 1},
		"none was made in it":           {day - time.Millisecond, day, 9, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			q, began := reporting(NewQuotas()), time.Now()
			counted, billed := PeriodAt(began.Add(tt.counted*day), false), PeriodAt(began.Add(tt.billed*day), false)
			q.DoubtDate()
			for _, at := range []time.Duration{tt.first, tt.last} {
				time.Sleep(time.Until(began.Add(at)))
				q.Take(keyOf("ann"), counted, 10, time.Now())
			}
			left := func(p Period) int64 {
				_, left := q.Peek(keyOf("ann"), p, 10)
				return left
			}
			equal(t, name+": left while undated", left(counted), 8)
			equal(t, name+": reported while undated", q.reported(t), "")
			equal(t, name+": to be saved", q.unsaved.Load(), true)
			time.Sleep(3 * day)
			q.EndDoubt()
			equal(t, name+": reported", q.reported(t), fmt.Sprint(billed, " ann 1:2"))
			equal(t, name+": left", left(billed), 8)
			if counted != billed {
				equal(t, name+": left in the wrong period", left(counted), 10)
			}
		})
	}
}

func TestRequestThatOutlastsTheDoubtIsDatedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := reporting(NewQuotas())
		q.Take(keyOf("bob"), testMonth.Next(), 10, time.Now())
		q.reported(t)
		q.DoubtDate()
		q.Take(keyOf("ann"), testMonth.Next(), 10, time.Now())
		r, _, _ := q.Reserve(keyOf("ann"), testMonth.Next(), 10)
		q.EndDoubt()
		r.Commit(time.Now())
		equal(t, "canceled after the commit", r.Cancel(), false)
		equal(t, "reported", q.reported(t), "ann 1:2")
	})
}

func TestDatingCreatesNoPeriodWithoutRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := NewQuotas()
		q.Take(keyOf("ann"), testMonth.Next(), 10, time.Now())
		q.DoubtDate()
		q.EndDoubt()
		equal(t, "periods", len(*q.periods.Load()), 1)
	})
}
