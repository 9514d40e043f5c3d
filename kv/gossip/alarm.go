package gossip

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"grapevine/internal/base/notify"
	"grapevine/kv"
)

// maxAlarms is the maximum length of the list. Further alarms are only counted and logged.
const maxAlarms = 256

// forgedFor is how long a Forged alarm stays after its last occurrence. Other alarms end when the node's head
// matches this node's again.
const forgedFor = 10 * time.Minute

// AlarmKind is a kind of contradiction between two nodes.
type AlarmKind int

const (
	// Forged: a head or a change lacks a valid signature.
	Forged AlarmKind = iota + 1
	// Diverged: the same revision of the same epoch has two hashes.
	Diverged
	// Rivals: two epochs have the same number.
	Rivals
	// EpochAhead: the other node is in a higher epoch, and this node must not follow because its own quorum
	// responds, or because it is in the raft configuration.
	EpochAhead
	// LeaderBehind: the other node has a revision that this node, the leader, never committed.
	LeaderBehind
)

var alarmNames = map[AlarmKind]string{
	Forged:       "forged",
	Diverged:     "histories diverged",
	Rivals:       "rival epochs",
	EpochAhead:   "higher epoch elsewhere",
	LeaderBehind: "leader is behind",
}

func (k AlarmKind) String() string {
	if name, ok := alarmNames[k]; ok {
		return name
	}
	return fmt.Sprintf("alarm %d", int(k))
}

// Alarm reports that another node's stream contradicts this node's. An operator has to decide.
type Alarm struct {
	Kind   AlarmKind
	Node   NodeID
	Role   Role // of the node at the first occurrence, or Voter if it had that role at a later one
	Stream StreamID
	// Ours and Theirs are the heads at the last occurrence.
	Ours, Theirs kv.Head
	First, Last  time.Time
	Count        int // number of occurrences
}

// alarms holds the current alarms: at most one for each kind, node and stream.
type alarms struct {
	log     *slog.Logger
	changed *notify.Signal // fires when an alarm begins or ends
	raised  func()         // called at each occurrence, even of a known alarm

	mu   sync.Mutex // guards list
	list map[alarmKey]*Alarm
}

type alarmKey struct {
	kind   AlarmKind
	node   NodeID
	stream StreamID
}

// raise records an alarm, and logs it if it is new. cause may be nil.
func (a *alarms) raise(kind AlarmKind, from Member, stream StreamID, ours, theirs kv.Head, cause error) {
	a.raised()
	now := time.Now()
	a.mu.Lock()
	key := alarmKey{kind, from.ID, stream}
	alarm := a.list[key]
	isNew := alarm == nil
	if isNew {
		alarm = &Alarm{Kind: kind, Node: from.ID, Role: from.Role, Stream: stream, First: now}
		if len(a.list) < maxAlarms {
			a.list[key] = alarm
		}
	}
	if from.Role == Voter { // after a partition, the node's present role may arrive later than its head
		alarm.Role = Voter
	}
	alarm.Ours, alarm.Theirs, alarm.Last = ours, theirs, now
	alarm.Count++
	a.mu.Unlock()
	if isNew {
		a.log.Error("alarm", "kind", kind.String(), "from", string(from.ID), "role", from.Role.String(), "stream", int(stream),
			"rev", ours.Rev.String(), "hash", fmt.Sprintf("%x", ours.Hash[:8]),
			"theirs", theirs.Rev.String(), "theirHash", fmt.Sprintf("%x", theirs.Hash[:8]), "err", cause)
		a.changed.Notify()
	}
}

// settle ends the alarms of a node whose head matches this node's.
func (a *alarms) settle(node NodeID, stream StreamID) {
	settled := a.remove(func(alarm *Alarm) bool {
		return alarm.Node == node && alarm.Stream == stream && alarm.Kind != Forged
	})
	for _, alarm := range settled {
		a.log.Info("alarm cleared", "kind", alarm.Kind.String(), "from", string(node), "stream", int(stream), "count", alarm.Count)
	}
}

// expire removes Forged alarms that have not recurred.
func (a *alarms) expire(now time.Time) {
	a.remove(func(alarm *Alarm) bool { return alarm.Kind == Forged && now.Sub(alarm.Last) > forgedFor })
}

// remove removes the alarms for which the function which returns true, and returns them.
func (a *alarms) remove(which func(*Alarm) bool) []*Alarm {
	a.mu.Lock()
	defer a.mu.Unlock()
	var removed []*Alarm
	for key, alarm := range a.list {
		if which(alarm) {
			removed = append(removed, alarm)
			delete(a.list, key)
		}
	}
	if len(removed) > 0 {
		a.changed.Notify()
	}
	return removed
}

// all returns the alarms, oldest first.
func (a *alarms) all() []Alarm {
	a.mu.Lock()
	defer a.mu.Unlock()
	all := make([]Alarm, 0, len(a.list))
	for _, alarm := range a.list {
		all = append(all, *alarm)
	}
	slices.SortFunc(all, func(x, y Alarm) int {
		return cmp.Or(x.First.Compare(y.First), cmp.Compare(x.Node, y.Node), cmp.Compare(x.Kind, y.Kind))
	})
	return all
}
