package listeners

import (
	"testing"
	"time"

	"grapevine/internal/base/sockdiag"
)

func TestPatienceGrowsWithWhatAClientHasTaken(t *testing.T) {
	for name, row := range map[string]struct {
		socket sockdiag.Socket
		want   bool
	}{
		"a slow reader":                {sockdiag.Socket{Acknowledged: 128 << 10, Paused: 12 * time.Second}, false},
		"a client that reads nothing":  {sockdiag.Socket{Acknowledged: 128 << 10, Paused: 20 * time.Second}, true},
		"a proxy before a slow reader": {sockdiag.Socket{Acknowledged: 5 << 20, Paused: time.Minute}, false},
		"a proxy that has lost power":  {sockdiag.Socket{Acknowledged: 5 << 20, Silent: 20 * time.Second}, true},
		"an old connection":            {sockdiag.Socket{Acknowledged: 1 << 40, Paused: 3 * time.Minute}, true},
	} {
		if got := hasStalled(row.socket); got != row.want {
			t.Errorf("%s: got %t, want %t", name, got, row.want)
		}
	}
}
