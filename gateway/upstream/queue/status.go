package queue

import "time"

// Status describes the queue of a cluster on one node.
type Status struct {
	Waiting   int     `json:"waiting" doc:"this node's requests that wait for a slot"`
	WaitMs    float64 `json:"waitMs" doc:"how long the oldest of them has waited, in milliseconds"`
	Size      int     `json:"size" doc:"maximum number of requests that wait"`
	Scope     string  `json:"scope" doc:"node, or cluster if the limits and the order hold for all nodes together"`
	Elsewhere int     `json:"elsewhere,omitempty" doc:"requests that wait on other nodes; only known while this node has requests for the cluster"`
	Owner     string  `json:"owner,omitempty" doc:"the node that counts the slots of all nodes; absent if there is none"`
	Alone     bool    `json:"alone,omitempty" doc:"no owner serves this node, so it uses its share of the limits"`

	OwnerRegion string  `json:"ownerRegion,omitempty" doc:"the region in which the owner should be"`
	RoundTripMs float64 `json:"roundTripMs,omitempty" doc:"recent mean time until the owner has answered, in milliseconds"`
	HeldMs      float64 `json:"heldMs,omitempty" doc:"recent mean time for which a request has kept its slot, in milliseconds; only with an owner"`
}

// Status returns the current state. It returns nil for a nil Queue.
func (q *Queue) Status() *Status {
	if q == nil {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.route() // an idle queue has not noticed changes of the nodes
	s := &Status{Waiting: q.scheduler.waiting.Len(), Size: q.settings.Size, Scope: "node", Owner: q.owner.Name}
	s.Alone = q.probe != nil || (q.owner.ID == "" && q.view.gateways() > 1)
	if q.settings.Shared {
		s.Scope = "cluster"
		s.OwnerRegion = q.settings.OwnerRegion
	}
	if q.owner.ID != "" {
		s.RoundTripMs = millis(time.Duration(q.roundTrip))
		s.HeldMs = millis(time.Duration(q.held))
	}
	if q.link != nil && !s.Alone {
		s.Elsewhere = q.elsewhere
	}
	if oldest := q.scheduler.waiting.Front(); oldest != nil {
		s.WaitMs = millis(time.Since(oldest.Value.(*scheduled).since))
	}
	return s
}

func millis(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// average is a moving average of durations, or 0 before the first one.
type average time.Duration

func (a *average) add(d time.Duration) {
	if *a == 0 {
		*a = average(d)
	}
	*a += (average(d) - *a) / 8
}
