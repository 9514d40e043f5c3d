package rate_test

import (
	"net/netip"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/gateway/limit/rate"
)

var start = time.Now()

// after is a moment a bit later than start, so that limiters which were created by a test begin before it.
func after(d time.Duration) time.Time { return start.Add(time.Hour + d) }

func TestFixedWindow(t *testing.T) {
	l := rate.New(rate.Rule{Limit: 3, Window: time.Minute}, rate.DefaultCallers)
	for i, step := range []struct {
		caller string
		at     time.Duration
		want   rate.Result
	}{
		{"a", 0, rate.Result{OK: true, Remaining: 2, Reset: time.Minute}},
		{"a", 10 * time.Second, rate.Result{OK: true, Remaining: 1, Reset: 50 * time.Second}},
		{"b", 10 * time.Second, rate.Result{OK: true, Remaining: 2, Reset: time.Minute}},
		{"a", 59 * time.Second, rate.Result{OK: true, Remaining: 0, Reset: time.Second}},
		{"a", 59 * time.Second, rate.Result{Reset: time.Second}},
		{"a", 60 * time.Second, rate.Result{OK: true, Remaining: 2, Reset: time.Minute}},
		{"b", 200 * 24 * time.Hour, rate.Result{OK: true, Remaining: 2, Reset: time.Minute}},
	} {
		if got := l.Take(rate.Text([]byte(step.caller)), after(step.at)); got != step.want {
			t.Errorf("request %d: got %+v, want %+v", i, got, step.want)
		}
	}
}

func TestTokenBucket(t *testing.T) {
	l := rate.New(rate.Rule{Limit: 60, Window: time.Minute, Burst: 3}, rate.DefaultCallers)
	for i, step := range []struct {
		at   time.Duration
		want rate.Result
	}{
		{0, rate.Result{OK: true, Remaining: 2, Reset: time.Second}},
		{0, rate.Result{OK: true, Remaining: 1, Reset: 2 * time.Second}},
		{0, rate.Result{OK: true, Remaining: 0, Reset: 3 * time.Second}},
		{0, rate.Result{Reset: time.Second}},
		{400 * time.Millisecond, rate.Result{Reset: 600 * time.Millisecond}},
		{time.Second, rate.Result{OK: true, Remaining: 0, Reset: 3 * time.Second}},
		{time.Minute, rate.Result{OK: true, Remaining: 2, Reset: time.Second}},
	} {
		if got := l.Take(1, after(step.at)); got != step.want {
			t.Errorf("request %d: got %+v, want %+v", i, got, step.want)
		}
	}
}

func TestOvertakenRequestKeepsTheCounts(t *testing.T) {
	for name, rule := range map[string]rate.Rule{
		"fixed": {Limit: 2, Window: time.Minute}, "bucket": {Limit: 600, Window: time.Minute, Burst: 2},
	} {
		l := rate.New(rule, rate.DefaultCallers)
		for i, want := range []bool{true, true, false, false} {
			if got := l.Take(1, after(-time.Duration(i)*time.Second)).OK; got != want {
				t.Errorf("%s: request %d is admitted: %v, want %v", name, i, got, want)
			}
		}
	}
}

func TestLargeBurstOfASlowRate(t *testing.T) {
	for burst := 10; burst <= 1e9; burst *= 10 {
		l := rate.New(rate.Rule{Limit: 1, Window: 24 * time.Hour, Burst: burst}, rate.DefaultCallers)
		if got := l.Take(1, after(0)); !got.OK || got.Remaining < min(burst-1, 36_500) {
			t.Errorf("burst %d: got %+v", burst, got)
		}
	}
}

// In any period of time, both algorithms admit as many requests as their rule allows, and not more.
func TestAdmitted(t *testing.T) {
	for name, rule := range map[string]rate.Rule{
		"fixed": {Limit: 100, Window: time.Second}, "bucket": {Limit: 100, Window: time.Second, Burst: 100},
	} {
		l := rate.New(rule, rate.DefaultCallers)
		admitted := 0
		for ms := range 10_000 {
			if l.Take(1, after(time.Duration(ms)*time.Millisecond)).OK {
				admitted++
			}
		}
		if admitted < 1000 || admitted > 1101 {
			t.Errorf("%s: %d requests were admitted in 10s, want 1000 to 1101", name, admitted)
		}
	}
}

// After a change of the rule, earlier requests still count.
func TestSetRule(t *testing.T) {
	for name, rule := range map[string]rate.Rule{
		"fixed": {Limit: 2, Window: time.Minute}, "bucket": {Limit: 2, Window: time.Minute, Burst: 2},
	} {
		l := rate.New(rule, rate.DefaultCallers)
		l.Take(1, time.Now())
		l.Take(1, time.Now())
		if rule.Limit++; rule.Burst > 0 {
			rule.Burst++
		}
		l.SetRule(rule)
		if !l.Take(1, time.Now()).OK || l.Take(1, time.Now()).OK {
			t.Errorf("%s: want exactly one more request", name)
		}
	}
}

func TestConcurrentCallers(t *testing.T) {
	l := rate.New(rate.Rule{Limit: 1000, Window: time.Hour}, rate.DefaultCallers)
	var admitted atomic.Int64
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for range 500 {
				if l.Take(7, after(0)).OK {
					admitted.Add(1)
				}
			}
		})
	}
	if all.Wait(); admitted.Load() != 1000 {
		t.Errorf("%d requests were admitted, want 1000", admitted.Load())
	}
}

func TestAddress(t *testing.T) {
	of := func(text string) uint64 { return rate.Address(netip.MustParseAddr(text)) }
	for _, pair := range []struct {
		a, b string
		same bool
	}{
		{"192.0.2.1", "192.0.2.1", true},
		{"192.0.2.1", "::ffff:192.0.2.1", true},
		{"192.0.2.1", "192.0.2.2", false},
		{"2001:db8::1", "2001:db8::ffff:1", true},
		{"2001:db8::1", "2001:db8:0:1::1", false},
	} {
		if same := of(pair.a) == of(pair.b); same != pair.same {
			t.Errorf("%s and %s: the same caller is %v", pair.a, pair.b, same)
		}
	}
}

// A million callers need less than 64 MiB. Further callers replace earlier ones, and the memory is freed later.
func TestMemory(t *testing.T) {
	const callers = 1 << 20
	for name, rule := range map[string]rate.Rule{
		"fixed": {Limit: 3, Window: time.Minute}, "bucket": {Limit: 3, Window: time.Minute, Burst: 3},
	} {
		before := heap()
		l := rate.New(rule, callers)
		for i := range uint64(callers * 5 / 4) {
			l.Take(i*0x9e3779b97f4a7c15, after(0))
		}
		if used := heap() - before; used > 64<<20 {
			t.Errorf("%s: %d callers use %d MiB", name, callers, used>>20)
		} else {
			t.Logf("%s: %.1f bytes for each of %d callers", name, float64(used)/callers, callers)
		}
		for i := range uint64(10_000) {
			l.Take(i*0x9e3779b97f4a7c15, after(time.Hour))
		}
		if used := heap() - before; used > 4<<20 {
			t.Errorf("%s: %d KiB are still used after an hour", name, used>>10)
		}
		runtime.KeepAlive(l)
	}
}

func heap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func BenchmarkTake(b *testing.B) {
	l := rate.New(rate.Rule{Limit: 1 << 30, Window: time.Second}, rate.DefaultCallers)
	now := time.Now()
	for i := range uint64(100_000) {
		l.Take(i*0x9e3779b97f4a7c15, now)
	}
	b.ReportAllocs()
	b.RunParallel(func(p *testing.PB) {
		for i := uint64(0); p.Next(); i++ {
			l.Take(i%100_000*0x9e3779b97f4a7c15, now)
		}
	})
}
