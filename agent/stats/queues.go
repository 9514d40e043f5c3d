package stats

import (
	"cmp"
	"slices"

	"grapevine/gateway/upstream/queue"
)

// QueueState is the queue of a cluster on all nodes.
type QueueState struct {
	Cluster string  `json:"cluster" doc:"id of the cluster"`
	Waiting int     `json:"waiting" doc:"requests that wait for a slot"`
	WaitMs  float64 `json:"waitMs" doc:"how long the oldest of them has waited, in milliseconds"`
	Alone   int     `json:"alone,omitempty" doc:"how many nodes reach no owner of the queue, and use their share of the limits"`
}

// queuesOf returns the queues of one node that are worth reporting.
func queuesOf(statuses map[string]*queue.Status) (states []QueueState) {
	for cluster, s := range statuses {
		state := QueueState{Cluster: cluster, Waiting: s.Waiting, WaitMs: s.WaitMs}
		if s.Alone {
			state.Alone = 1
		}
		if s.Waiting > 0 || s.Alone {
			states = append(states, state)
		}
	}
	return states
}

// mergeQueues adds up the entries for the same cluster. It returns the maxQueues longest queues, the longest first.
func mergeQueues(states []QueueState) (merged []QueueState) {
	slices.SortFunc(states, func(a, b QueueState) int { return cmp.Compare(a.Cluster, b.Cluster) })
	for _, s := range states {
		if len(merged) == 0 || merged[len(merged)-1].Cluster != s.Cluster {
			merged = append(merged, s)
			continue
		}
		last := &merged[len(merged)-1]
		last.Waiting, last.WaitMs, last.Alone = last.Waiting+s.Waiting, max(last.WaitMs, s.WaitMs), last.Alone+s.Alone
	}
	slices.SortStableFunc(merged, func(a, b QueueState) int { return cmp.Compare(b.Waiting, a.Waiting) })
	return merged[:min(len(merged), maxQueues)]
}
