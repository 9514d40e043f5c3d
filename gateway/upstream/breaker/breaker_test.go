package breaker_test

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/breaker"
)

// told collects reported changes.
type told struct {
	mu   sync.Mutex
	list []string
}

func (l *told) tell(c breaker.Change) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.list = append(l.list, fmt.Sprintf("%s to %s", c.From, c.To))
}

func (l *told) take() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := l.list
	l.list = nil
	return list
}

func (l *told) want(t *testing.T, changes ...string) {
	t.Helper()
	if got := l.take(); !slices.Equal(got, changes) {
		t.Errorf("changes are %q; want %q", got, changes)
	}
}

// call makes n calls with the same outcome, and returns how many were allowed.
func call(b *breaker.Breaker, n int, end breaker.Outcome) (passed int) {
	for range n {
		if b.Do(breaker.NewCall(func() breaker.Outcome { return end })) {
			passed++
		}
	}
	return passed
}

var sample = breaker.Policy{Threshold: 10, Minimum: 20, Window: 10 * time.Second, Break: 30 * time.Second, Probes: 1}

func TestDefaults(t *testing.T) {
	if got := breaker.NewPolicy(&spec.CircuitBreaker{}); got != sample {
		t.Errorf("got %+v; want %+v", got, sample)
	}
	all := spec.CircuitBreaker{FailureThreshold: 0.5, MinimumThroughput: 3, Sampling: spec.Duration(time.Minute), BreakDuration: spec.Duration(time.Second), HalfOpenRequests: 7}
	if got, want := breaker.NewPolicy(&all), (breaker.Policy{0.5, 3, time.Minute, time.Second, 7}); got != want {
		t.Errorf("got %+v; want %+v", got, want)
	}
}

// The number of failures that opens a breaker. With one less it stays closed.
func TestThreshold(t *testing.T) {
	for _, tt := range []struct {
		name       string
		policy     breaker.Policy
		good, void int
		failures   int // including the one that opens it
	}{
		{"a count", breaker.Policy{Threshold: 10, Minimum: 1}, 1000, 0, 10},
		{"a count, too few calls", breaker.Policy{Threshold: 10, Minimum: 20}, 5, 0, 15},
		{"void calls don't count", breaker.Policy{Threshold: 10, Minimum: 20}, 5, 100, 15},
		{"a ratio", breaker.Policy{Threshold: 0.5, Minimum: 1}, 30, 0, 30},
		{"a ratio, too few calls", breaker.Policy{Threshold: 0.1, Minimum: 20}, 0, 0, 20},
		{"the first failure", breaker.Policy{Threshold: 1, Minimum: 1}, 0, 0, 1},
		{"the first failure after successes", breaker.Policy{Threshold: 1, Minimum: 1}, 100, 0, 1},
		{"a tiny ratio", breaker.Policy{Threshold: 0.001, Minimum: 20}, 19, 0, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tt.policy.Window, tt.policy.Break, tt.policy.Probes = time.Second, time.Second, 1
				var told told
				b := breaker.New(tt.policy, told.tell, nil)
				call(b, tt.good, breaker.Success)
				call(b, tt.void, breaker.Void)
				call(b, tt.failures-1, breaker.Failure)
				if b.State() != breaker.Closed {
					t.Fatalf("the breaker is %s one failure below the threshold", b.State())
				}
				call(b, 1, breaker.Failure)
				if b.State() != breaker.Open {
					t.Fatalf("the breaker is %s", b.State())
				}
				told.want(t, "closed to open")
			})
		})
	}
}

// Calls in progress don't count: with a hundred of them and few completed ones, the minimum is not reached.
func TestCallsInProgressDoNotCount(t *testing.T) {
	b := breaker.New(breaker.Policy{Threshold: 1, Minimum: 20, Window: time.Minute, Break: time.Minute, Probes: 1}, func(breaker.Change) {}, nil)
	release := make(chan struct{})
	var began, ended sync.WaitGroup
	for range 100 {
		began.Add(1)
		ended.Go(func() {
			b.Do(breaker.NewCall(func() breaker.Outcome {
				began.Done()
				<-release
				return breaker.Success
			}))
		})
	}
	began.Wait()
	call(b, 19, breaker.Failure)
	if b.State() != breaker.Closed {
		t.Errorf("the breaker is %s after 19 completed calls", b.State())
	}
	close(release)
	ended.Wait()
}

// Failures that are older than the window are forgotten, a tenth of it at a time.
func TestWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := breaker.New(sample, func(breaker.Change) {}, nil)
		for range 100 { // nine in each window of 10 s
			call(b, 9, breaker.Failure)
			call(b, 20, breaker.Success)
			<-time.After(10 * time.Second)
		}
		if b.State() != breaker.Closed {
			t.Fatalf("the breaker is %s although no window had ten failures", b.State())
		}
		call(b, 5, breaker.Failure)
		call(b, 10, breaker.Success)
		<-time.After(5 * time.Second)
		if good, bad := b.Counts(); good != 10 || bad != 5 {
			t.Errorf("counts are %d and %d", good, bad)
		}
		call(b, 5, breaker.Failure) // around the boundary of two fixed windows
		if b.State() != breaker.Open {
			t.Errorf("the breaker is %s after ten failures within 5 s", b.State())
		}
	})
}

// The breaker stays open for the break, and then allows probes. Wait returns the remaining time.
func TestBreakAndProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told told
		b := breaker.New(sample, told.tell, nil)
		if wait := b.Wait(); wait != 0 {
			t.Errorf("Wait of a closed breaker returns %s", wait)
		}
		call(b, 20, breaker.Failure)
		for _, rest := range []time.Duration{30 * time.Second, 10 * time.Second, time.Nanosecond} {
			<-time.After(b.Wait() - rest)
			if n := call(b, 5, breaker.Success); n != 0 || b.Wait() != rest {
				t.Errorf("%d calls were allowed with %s left; Wait returns %s", n, rest, b.Wait())
			}
		}
		<-time.After(2 * time.Nanosecond)
		call(b, 1, breaker.Failure)
		told.want(t, "closed to open", "open to half-open", "half-open to open")
		<-time.After(30*time.Second + 1)
		if b.State() != breaker.HalfOpen {
			t.Errorf("the breaker is %s after the break", b.State())
		}
		call(b, 3, breaker.Void) // probes whose clients leave don't count
		call(b, 1, breaker.Success)
		told.want(t, "open to half-open", "half-open to closed")
		if good, bad := b.Counts(); good+bad != 0 {
			t.Errorf("the counts are %d and %d; want 0", good, bad)
		}
	})
}

// If a hundred slow calls arrive when the breaker becomes half-open, only the maximum number of probes is
// allowed, also if some of those are given up (gobreaker#53).
func TestProbesAreCapped(t *testing.T) {
	for _, probes := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			policy := sample
			policy.Probes = probes
			b := breaker.New(policy, func(breaker.Change) {}, nil)
			call(b, 20, breaker.Failure)
			<-time.After(policy.Break + 1)
			var now, most, passed, refused atomic.Int64
			ask := func(end breaker.Outcome) {
				took := time.Now()
				ok := b.Do(breaker.NewCall(func() breaker.Outcome {
					if n := now.Add(1); n > most.Load() {
						most.Store(n)
					}
					<-time.After(2 * time.Second)
					now.Add(-1)
					return end
				}))
				if ok {
					passed.Add(1)
				} else if refused.Add(1); time.Since(took) > 0 {
					t.Error("a rejected call had to wait")
				}
			}
			var calls sync.WaitGroup
			for range 100 {
				calls.Go(func() { ask(breaker.Void) })
			}
			calls.Wait()
			for range 100 {
				calls.Go(func() { ask(breaker.Success) })
			}
			calls.Wait()
			if most.Load() != int64(probes) || passed.Load() != int64(2*probes) || refused.Load() != int64(200-2*probes) {
				t.Errorf("at most %d concurrent calls, %d allowed, %d rejected; want %d concurrent calls", most.Load(), passed.Load(), refused.Load(), probes)
			}
			if b.State() != breaker.Closed {
				t.Errorf("the breaker is %s after successful probes", b.State())
			}
		})
	}
}

// There are never more probes than allowed, whatever the calls do, and a failed probe opens the breaker again.
func TestLateEndsDoNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := breaker.New(sample, func(breaker.Change) {}, nil)
		release := make(chan breaker.Outcome)
		late := func() { b.Do(breaker.NewCall(func() breaker.Outcome { return <-release })) }
		go late()
		go late()
		synctest.Wait()
		call(b, 20, breaker.Failure)
		<-time.After(sample.Break + 1)
		if b.State() != breaker.HalfOpen {
			t.Fatalf("the breaker is %s", b.State())
		}
		release <- breaker.Failure // outcome of a call that began before the break
		release <- breaker.Success
		b.Fail()
		synctest.Wait()
		if b.State() != breaker.HalfOpen {
			t.Errorf("the breaker is %s: calls from before the break were counted", b.State())
		}
	})
}

// With the defaults, a request may take 30 s, but the window is only 10 s. The calls of
// a backend that hangs count when they end.
func TestCallsLongerThanTheWindow(t *testing.T) {
	for _, end := range []breaker.Outcome{breaker.Failure, breaker.Success, breaker.Void} {
		synctest.Test(t, func(t *testing.T) {
			b := breaker.New(breaker.NewPolicy(&spec.CircuitBreaker{}), func(breaker.Change) {}, nil)
			var calls sync.WaitGroup
			for range 19 {
				calls.Go(func() {
					b.Do(breaker.NewCall(func() breaker.Outcome { <-time.After(30 * time.Second); return end }))
				})
				<-time.After(100 * time.Millisecond)
			}
			calls.Wait()
			want := map[breaker.Outcome][2]int{breaker.Failure: {0, 19}, breaker.Success: {19, 0}}[end]
			if good, bad := b.Counts(); good != want[0] || bad != want[1] || b.State() != breaker.Closed {
				t.Errorf("%s, counts are %d and %d; want %v", b.State(), good, bad, want)
			}
			call(b, 1, breaker.Failure)
			if open := b.State() == breaker.Open; open != (end == breaker.Failure) {
				t.Errorf("the breaker is %s after one more failure", b.State())
			}
		})
	}
}

func TestFail(t *testing.T) {
	b := breaker.New(breaker.Policy{Threshold: 2, Minimum: 2, Window: time.Minute, Break: time.Minute, Probes: 1}, func(breaker.Change) {}, nil)
	b.Fail()
	if b.Fail(); b.State() != breaker.Open {
		t.Errorf("the breaker is %s", b.State())
	}
}

func TestReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told told
		b := breaker.New(sample, told.tell, nil)
		release := make(chan struct{})
		go b.Do(breaker.NewCall(func() breaker.Outcome {
			<-release
			return breaker.Failure
		}))
		synctest.Wait()
		call(b, 20, breaker.Failure)
		if before := b.Reset(); before != breaker.Open || b.State() != breaker.Closed || b.Wait() != 0 {
			t.Errorf("Reset returned %s; the breaker is %s, and Wait returns %s", before, b.State(), b.Wait())
		}
		close(release)
		synctest.Wait()
		if good, bad := b.Counts(); good+bad != 0 {
			t.Errorf("the counts are %d and %d; want 0", good, bad)
		}
		told.want(t, "closed to open", "open to closed")
		if call(b, 19, breaker.Failure) != 19 || b.State() != breaker.Closed {
			t.Errorf("the breaker is %s", b.State())
		}
	})
}

// The outcome of a call that began before a reset is ignored.
func TestResetDuringCalls(t *testing.T) {
	var told told
	b := breaker.New(breaker.Policy{Threshold: 1, Minimum: 1, Window: time.Minute, Break: time.Minute, Probes: 1}, told.tell, nil)
	if !b.Do(breaker.NewCall(func() breaker.Outcome {
		b.Reset()
		return breaker.Failure
	})) {
		t.Error("the call was rejected")
	}
	if told.want(t, "closed to closed"); b.State() != breaker.Closed || b.Wait() != 0 {
		t.Errorf("the breaker is %s, and Wait returns %s", b.State(), b.Wait())
	}
}

// A panic counts as a failure, and is passed on.
func TestPanic(t *testing.T) {
	b := breaker.New(breaker.Policy{Threshold: 1, Minimum: 1, Window: time.Minute, Break: time.Minute, Probes: 1}, func(breaker.Change) {}, nil)
	func() {
		defer func() {
			if cause := recover(); cause != "boom" {
				t.Errorf("got %v", cause)
			}
		}()
		b.Do(breaker.NewCall(func() breaker.Outcome { panic("boom") }))
	}()
	if b.State() != breaker.Open {
		t.Errorf("the breaker is %s", b.State())
	}
}

func TestCallAllocatesNothing(t *testing.T) {
	b := breaker.New(sample, func(breaker.Change) {}, nil)
	c := breaker.NewCall(func() breaker.Outcome { return breaker.Success })
	if n := testing.AllocsPerRun(100, func() { b.Do(c) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkDo(b *testing.B) {
	br := breaker.New(sample, func(breaker.Change) {}, nil)
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		c := breaker.NewCall(func() breaker.Outcome { return breaker.Success })
		for pb.Next() {
			br.Do(c)
		}
	})
}
