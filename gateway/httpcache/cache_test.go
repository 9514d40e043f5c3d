package httpcache

import (
	"log/slog"
	"testing"

	"grapevine/gateway/overload/pressure"
)

// The first use often comes right after a restart, while the runtime's limit is reduced.
func TestDefaultSizeFollowsTheNominalLimit(t *testing.T) {
	pressure.SetNominalLimit(400 << 20)
	defer pressure.SetNominalLimit(0)
	c := New(0, slog.New(slog.DiscardHandler))
	defer c.Close()
	c.open()
	if c.size != 100<<20 {
		t.Errorf("got %d MiB, want 100", c.size>>20)
	}
}
