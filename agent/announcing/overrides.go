package announcing

import (
	"time"

	"grapevine/gateway/spec"
)

// overrides are the drain and the weight that an operator had set for an instance when it lost its lease. started identifies its
// process.
type overrides struct {
	started spec.Time
	drains  bool
	weight  *int
}

// deny withdraws an instance that the policy no longer allows.
func (l *Lease) deny(reason error) {
	l.keepOverrides()
	l.withdraw(Ended{Event: EventWithdrawn, Reason: reason.Error(), Retry: true})
}

// keepOverrides saves an operator's drain and weight before a lease ends whose client may connect again. Otherwise the new
// connection would undo them.
func (l *Lease) keepOverrides() {
	set := overrides{l.sentStart, l.operatorDrains, l.announcement.Instance.OperatorWeight}
	if set.drains || set.weight != nil {
		l.leases.overrides.Put(l.Key(), set, 1, time.Time{})
	}
}

// inheritOverrides gives a new lease the overrides that were kept for the same process.
func (l *Lease) inheritOverrides() {
	if set, found := l.leases.overrides.Peek(l.Key()); found && set.started.Equal(l.sentStart.Time) {
		l.operatorDrains = set.drains
		l.announcement.Instance.OperatorWeight = set.weight
	}
}
