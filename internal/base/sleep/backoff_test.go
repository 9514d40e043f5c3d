package sleep_test

import (
	"testing"
	"time"

	"grapevine/internal/base/sleep"
)

func TestBackoff(t *testing.T) {
	b := sleep.Backoff{Least: time.Second, Most: 5 * time.Second}
	check := func(longest ...time.Duration) {
		t.Helper()
		for i, d := range longest {
			if got := b.Next(); got > d || got < d*2/3 {
				t.Errorf("pause %d: %s, want %s or up to a third less", i, got, d)
			}
		}
	}
	check(time.Second, 2*time.Second, 4*time.Second, 5*time.Second, 5*time.Second)
	b.Reset()
	check(time.Second)
}
