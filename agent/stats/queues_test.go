package stats

import (
	"slices"
	"testing"

	"grapevine/gateway/upstream/queue"
)

func TestQueuesOfAllNodesAreAddedUp(t *testing.T) {
	type statuses = map[string]*queue.Status
	got := merge(
		Report{Queues: queuesOf(statuses{"a": {Waiting: 1, WaitMs: 5}, "b": {Waiting: 2, WaitMs: 70}, "idle": {}})},
		Report{Queues: queuesOf(statuses{"a": {Alone: true}, "b": {Waiting: 3, WaitMs: 20}})},
	).Queues
	if want := []QueueState{{"b", 5, 70, 0}, {"a", 1, 5, 1}}; !slices.Equal(got, want) {
		t.Errorf("the queues are %v, want %v", got, want)
	}
}
