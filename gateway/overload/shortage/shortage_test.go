package shortage_test

import (
	"context"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/overload/shortage"
)

func TestBurstClosesIdleConnectionsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r shortage.Reserve
		var rounds atomic.Int32
		r.Offer(func() int { return int(rounds.Add(1)) })
		freeAt := time.Now().Add(100 * time.Millisecond)
		var dials sync.WaitGroup
		for range 50 {
			dials.Go(func() {
				err := r.Retry(t.Context(), func() error {
					if time.Now().Before(freeAt) {
						return syscall.EMFILE
					}
					return nil
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
		dials.Wait()
		if n := rounds.Load(); n != 1 {
			t.Errorf("closed connections %d times, want once", n)
		}
	})
}

func TestRetryGivesUp(t *testing.T) {
	for _, c := range []struct {
		err   error
		idle  bool
		after time.Duration
	}{{syscall.EMFILE, false, 0}, {syscall.EMFILE, true, time.Second / 2}, {syscall.ECONNREFUSED, true, 0}} {
		synctest.Test(t, func(t *testing.T) {
			var r shortage.Reserve
			withdraw := r.Offer(func() int { return 1 })
			if !c.idle {
				withdraw()
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			began := time.Now()
			err := r.Retry(ctx, func() error { return c.err })
			if err != c.err || time.Since(began) != c.after {
				t.Errorf("%+v: got %v after %v", c, err, time.Since(began))
			}
		})
	}
}

func TestReserveIsExhaustedOnlyWithoutIdleConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r shortage.Reserve
		withdraw := r.Offer(func() int { return 1 })
		r.Free()
		if r.Exhausted() {
			t.Error("exhausted, although an idle connection gave way")
		}
		withdraw()
		r.Free()
		if !r.Exhausted() {
			t.Error("not exhausted without idle connections")
		}
		time.Sleep(time.Minute)
		if r.Exhausted() {
			t.Error("still exhausted after a minute")
		}
	})
}
