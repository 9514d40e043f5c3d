package sleep_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/base/sleep"
)

func TestFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		for _, want := range []struct {
			whole bool
			after time.Duration
		}{{true, time.Minute}, {false, 30 * time.Second}} {
			began := time.Now()
			if whole := sleep.For(ctx, time.Minute); whole != want.whole || time.Since(began) != want.after {
				t.Errorf("got %v after %v, want %v after %v", whole, time.Since(began), want.whole, want.after)
			}
		}
	})
}
