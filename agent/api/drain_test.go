package api

import (
	"testing"
	"time"

	"grapevine/internal/base/finding"
)

func TestDrainedNodeIsNeitherDownNorUnready(t *testing.T) {
	for _, status := range []string{StatusAlive, StatusDead, StatusLeft} {
		n := NodeStats{Member: Member{Status: status, DrainedSince: time.Now()}}
		n.Waiting = "it is drained"
		if got := problemsOf(n); len(got) != 1 || got[0].Code != finding.NodeDrained.Code {
			t.Errorf("%s: got %+v, want only node_drained", status, got)
		}
	}
}
