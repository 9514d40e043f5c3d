package clustercmd

import (
	"testing"
	"time"

	"grapevine/agent/membership"
)

func TestValidity(t *testing.T) {
	from := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	c := membership.Certificate{NotBefore: from, NotAfter: from.Add(48 * time.Hour)}
	for want, now := range map[string]time.Time{
		"not yet valid, in 1m00s": from.Add(-time.Minute), "valid for 2d00h": from, "valid for 1s": from.Add(48*time.Hour - time.Second),
		"expired 1h00m ago": from.Add(49 * time.Hour),
	} {
		if got := validity(c, now); got != want {
			t.Errorf("at %s: %s, want %s", now, got, want)
		}
	}
	c.NotAfter = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
	if got := validity(c, from.Add(1)); got != "valid, never expires" {
		t.Errorf("certificate without an expiry: %s", got)
	}
}
