package problemlist

import (
	"testing"
	"time"

	"grapevine/agent/membership"
	"grapevine/internal/base/finding"
)

func TestDrainedNodeIsNeitherDownNorUnready(t *testing.T) {
	for _, status := range []string{membership.StatusAlive, membership.StatusDead, membership.StatusLeft} {
		n := NodeStats{Member: membership.Member{Status: status, DrainedSince: time.Now()}}
		n.Waiting = "it is drained"
		if got := problemsOf(n); len(got) != 1 || got[0].Code != finding.NodeDrained.Code {
			t.Errorf("%s: got %+v, want only node_drained", status, got)
		}
	}
}
