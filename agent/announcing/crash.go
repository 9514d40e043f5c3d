package announcing

import (
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// Crash is the end of an instance's connection without a drain.
type Crash struct {
	Route, Instance string
	Address         spec.Address // empty with a tunnel
	ExitStatus      *int         // nil if it is unknown

	owner   kv.OwnerID
	started spec.Time // the start time that the client has sent, which identifies its process
}

// noteCrash calls Options.OnCrash when a lease's connection is lost. It doesn't if the instance was getting no requests anyway,
// because it was draining, starting or unready.
func (l *Lease) noteCrash() {
	l.leases.mu.Lock()
	defer l.leases.mu.Unlock()
	a, o := &l.announcement, &l.leases.o
	hadNoRequests := a.Instance.Starting || (a.Instance.Unready && l.exitStatus == nil)
	if l.ended || l.draining != "" || hadNoRequests || o.OnCrash == nil {
		return
	}
	o.OnCrash(Crash{Route: a.Route, Instance: a.ID, Address: a.Instance.Address, ExitStatus: l.exitStatus, owner: o.Node, started: l.sentStart})
}

// Survived reports whether the instance is still running, so that only its connection was lost. That is so if, in view, the same
// process has announced it again, or another node announces it.
func (c Crash) Survived(view kv.View) bool {
	entry, there := view.Get(kv.Key(prefix + c.Route + "/" + c.Instance))
	if c.ExitStatus != nil || !there || entry.Own == nil {
		return false
	}
	decoded, _ := spec.DecodeStored(string(entry.Key), entry.Value) // it was validated when it was announced
	instance, _ := decoded.Value.(*spec.Instance)
	return entry.Own.Owner != c.owner || (instance != nil && instance.StartedAt.Equal(c.started.Time))
}
