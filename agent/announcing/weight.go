package announcing

import (
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// SetWeight replaces the weight that an instance of this node announces, until it is called with nil or the instance is
// gone. Like a drain, the weight survives a new connection and a restart of the agent. Errors: an *InvalidError, a
// *NoLeaseError, or an error of kv.Own; then nothing has changed.
func (l *Leases) SetWeight(key kv.Key, weight *int) error {
	if err := (Heartbeat{Weight: weight}).check(); err != nil {
		return &InvalidError{err}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	lease := l.byKey[key]
	if lease == nil {
		return l.rewriteWeight(key, weight)
	}
	instance := &lease.announcement.Instance
	before := instance.OperatorWeight
	instance.OperatorWeight = weight
	if err := lease.write(); err != nil {
		instance.OperatorWeight = before
		return err
	}
	l.receipts.wanted.Notify()
	return nil
}

// rewriteWeight updates a key without a lease: the agent was restarted, and the client has not reconnected yet.
func (l *Leases) rewriteWeight(key kv.Key, weight *int) error {
	instance, entry := l.stored(key)
	if instance == nil {
		return &NoLeaseError{"this node announces no such instance"}
	}
	instance.OperatorWeight = weight
	if entry.Own.Draining {
		return l.o.Own.PutDraining(key, spec.Encode(instance))
	}
	return l.o.Own.Put(key, spec.Encode(instance))
}

// weightBefore returns the weight that an operator has given to an instance that is announced again, or nil.
func (l *Leases) weightBefore(key kv.Key, former *Lease) *int {
	if former != nil {
		return former.announcement.Instance.OperatorWeight
	}
	if instance, _ := l.stored(key); instance != nil {
		return instance.OperatorWeight
	}
	return nil
}
