package routecmd

import (
	"testing"

	"grapevine/gateway/upstream/queue"
)

func TestQueueLine(t *testing.T) {
	for want, q := range map[string]queue.Status{
		"0 of at most 10 waiting": {Size: 10},
		"5 of at most 10 waiting, 2 of them on this node, the oldest here for 70ms; n1 counts for all nodes": {Size: 10, Waiting: 2, Elsewhere: 3, WaitMs: 70.2, Owner: "n1"},
		"0 of at most 10 waiting; no owner serves this node, so it uses its share of the limits":             {Size: 10, Owner: "n1", Alone: true},
	} {
		if got := queueLine(q); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
