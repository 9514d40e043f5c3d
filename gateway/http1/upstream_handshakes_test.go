package http1

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
)

func TestWaitingForAHandshakeEndsOnlyWithoutProgress(t *testing.T) {
	for progress, want := range map[int]time.Duration{0: 5 * time.Second, 10: 15 * time.Second, 28: 30 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			h, began := newHandshakes(), time.Now()
			bounds := exchange.Bounds{Connect: 5 * time.Second, Timeout: 30 * time.Second}
			for range cap(h.turns) {
				if left, err := h.await(t.Context(), bounds); left != bounds.Connect {
					t.Fatalf("a free turn leaves %v, %v", left, err)
				}
			}
			go func() {
				for range progress {
					time.Sleep(time.Second)
					h.succeeded.Store(new(time.Now()))
				}
			}()
			if _, err := h.await(t.Context(), bounds); err != exchange.ErrTimeout || time.Since(began) != want {
				t.Errorf("with %d s of progress: got %v after %v, want a timeout after %v", progress, err, time.Since(began), want)
			}
			time.AfterFunc(time.Second, func() { h.end(true) })
			if left, err := h.await(t.Context(), bounds); left != bounds.Connect {
				t.Errorf("the turn after a success leaves %v, %v", left, err)
			}
		})
	}
}
