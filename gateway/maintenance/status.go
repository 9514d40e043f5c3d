package maintenance

import (
	"time"

	"grapevine/gateway/spec"
)

// MaintenanceStatus describes a maintenance on one node.
type MaintenanceStatus struct {
	Cluster    string     `json:"cluster" doc:"cluster under maintenance; empty: the whole gateway"`
	Scope      string     `json:"scope" doc:"all (every node) or node (this node only)"`
	State      string     `json:"state" doc:"planned: it has not begun; on; or ended: the time in until has passed, and requests are served"`
	Reason     string     `json:"reason,omitempty" doc:"reason given to clients"`
	By         string     `json:"by" doc:"author; empty if unknown"`
	Since      time.Time  `json:"since" doc:"when it was written, by the author's clock; if that is unknown, when it began on this node; the start of a planned one, once that is later"`
	Rev        string     `json:"rev,omitempty" doc:"revision of the key; absent if scope is node"`
	From       *time.Time `json:"from,omitempty" doc:"when it begins or began; only for a planned maintenance"`
	Until      *time.Time `json:"until,omitempty" doc:"when it ends automatically; absent: it must be switched off"`
	Allow      []string   `json:"allow,omitempty" doc:"clients that are still served"`
	AllowReads bool       `json:"allowReads,omitempty" doc:"GET, HEAD and OPTIONS are still served, except upgrades"`
	Grace      string     `json:"grace" doc:"how long requests in flight may continue"`
	GraceOver  bool       `json:"graceOver" doc:"the grace period is over, and this node ends the remaining requests"`
	TurnedAway int64      `json:"turnedAway" doc:"requests that this node answered with 503"`
	Ended      int64      `json:"ended" doc:"requests and connections that this node ended after the grace period, or because of endStreams"`

	// Hold is the longest time that a request waits for the maintenance to end. Waiting is the number of requests that are waiting for
	// that on this node now.
	Hold    string `json:"hold,omitempty" doc:"how long a request waits for its end; absent: not at all"`
	Waiting int64  `json:"waiting,omitempty" doc:"requests that wait on this node for its end"`

	// InFlight is the number of this node's requests and streams that are still at the destinations. This package leaves it nil.
	InFlight *int64 `json:"inFlight,omitempty" doc:"this node's requests and streams at the destinations, with allowReads except reads; only in GET /v1/maintenance"`
}

// Values of MaintenanceStatus.Scope and State.
const (
	ScopeAll  = "all"
	ScopeNode = "node"
	Planned   = "planned"
	On        = "on"
	Ended     = "ended"
)

// status describes the window as of now.
func (w *window) status(now time.Time) MaintenanceStatus {
	s := MaintenanceStatus{
		Cluster: w.cluster, Scope: ScopeAll, State: On, Reason: w.spec.Reason, By: w.by, Since: w.at,
		Grace: spec.Duration(w.overdue().Sub(w.began)).String(), GraceOver: !w.pending && !now.Before(w.overdue()),
		TurnedAway: w.tally.turnedAway.Load(), Ended: w.tally.ended.Load(), Waiting: w.tally.waiting.Load(),
	}
	s.AllowReads = w.spec.AllowReads
	if w.spec.Hold > 0 {
		s.Hold = w.spec.Hold.String()
	}
	if w.at.IsZero() {
		s.Since = w.began.UTC().Round(0)
	}
	if w.local {
		s.Scope = ScopeNode
	} else {
		s.Rev = w.rev.String()
	}
	if !w.active(now) {
		s.State = Ended
	}
	if from := w.spec.From.Time; w.isPlanned() {
		s.From = &from
		if now.Before(from) {
			s.State = Planned
		} else if from.After(s.Since) {
			s.Since = from
		}
	}
	if until := w.spec.Until; !until.IsZero() {
		s.Until = &until.Time
	}
	for _, client := range w.spec.Allow {
		s.Allow = append(s.Allow, string(client))
	}
	return s
}

// Statuses lists the maintenances that are switched on, including those that have not begun or have ended. The whole gateway's come
// first, and the rest are sorted by cluster. ws may be nil.
func (ws *Windows) Statuses() []MaintenanceStatus {
	rows := []MaintenanceStatus{}
	for i := 0; ws != nil && i < len(ws.list); i++ {
		rows = append(rows, ws.list[i].status(ws.now()))
	}
	return rows
}

// Of lists the active maintenances of a cluster and of the whole gateway.
func (ws *Windows) Of(cluster string) (list []MaintenanceStatus) {
	for _, s := range ws.Statuses() {
		if s.State == On && (s.Cluster == "" || s.Cluster == cluster) {
			list = append(list, s)
		}
	}
	return list
}
