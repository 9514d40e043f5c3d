package announcing

import "grapevine/gateway/spec"

// overrides are what an operator had set for a process when a policy withdrew its instance.
type overrides struct {
	started spec.Time
	drains  bool
	weight  *int
}

// deny withdraws an instance that the policy no longer allows. Its client may return, which must not undo an operator's
// drain or weight.
func (l *Lease) deny(reason error) {
	set := overrides{l.sentStart, l.operatorDrains, l.announcement.Instance.OperatorWeight}
	isSet := set.drains || set.weight != nil
	if isSet && len(l.leases.denied) < l.leases.o.Most {
		l.leases.denied[l.Key()] = set
	}
	l.withdraw(Ended{Event: EventWithdrawn, Reason: reason.Error(), Retry: true})
}

// inheritFromDenied gives a new lease the overrides that deny has kept for the same process.
func (l *Lease) inheritFromDenied() {
	if set, found := l.leases.denied[l.Key()]; found && set.started.Equal(l.sentStart.Time) {
		l.operatorDrains = set.drains
		l.announcement.Instance.OperatorWeight = set.weight
	}
}
