package exchange

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestProgressEndsAfterALongPause(t *testing.T) {
	for _, row := range []struct {
		bytes int
		pause time.Duration
		want  bool
	}{
		{0, 0, false},
		{1, MinPatience, true},
		{1, MinPatience + time.Second, false},
		{1 << 20, 30 * time.Second, true},
		{1 << 30, maxPatience + time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			var p Progress
			p.Add(row.bytes)
			time.Sleep(row.pause)
			if got := p.Advances(); got != row.want {
				t.Errorf("%d bytes and a pause of %s: got %t, want %t", row.bytes, row.pause, got, row.want)
			}
		})
	}
}
