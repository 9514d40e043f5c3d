package announcing

import (
	"time"

	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
	"grapevine/kv"
)

// Crash is the end of an instance's connection without a drain, or a failed trial. Nodes store it as JSON.
type Crash struct {
	Route      string       `json:"route"`
	Instance   string       `json:"instance"`
	Address    spec.Address `json:"-"`                    // empty with a tunnel
	ExitStatus *int         `json:"exitStatus,omitempty"` // nil if it is unknown
	// Started is the start time that the client has sent, which identifies its process.
	Started time.Time `json:"started,omitzero"`
	// Starting means that it was a placeholder. Its start has then failed, unless Replaced reports otherwise.
	Starting bool `json:"starting,omitempty"`
	// FailedTrial is why the instance has failed its trial, or "" if it has crashed.
	FailedTrial string `json:"failedTrial,omitempty"`
	// Watched means that somebody else than the instance's client has reported that, so that it may be announced at another node.
	Watched bool `json:"-"`
	// Instances is the number of the service's running instances, including this one.
	Instances int `json:"instances"`

	owner kv.OwnerID
}

// noteCrash calls Options.OnCrash when a lease's connection is lost. It doesn't if the instance was getting no requests anyway,
// because it was draining or unready.
func (l *Lease) noteCrash() {
	l.leases.mu.Lock()
	defer l.leases.mu.Unlock()
	a, o := &l.announcement, &l.leases.o
	hadNoRequests := a.Instance.Unready && l.exitStatus == nil
	if l.ended || l.draining != "" || hadNoRequests || o.OnCrash == nil {
		return
	}
	others := running(o.Store.View(), a.Route)
	delete(others, a.Key)
	o.OnCrash(Crash{
		Route: a.Route, Instance: a.ID, Address: a.Instance.Address, ExitStatus: l.exitStatus,
		Starting: a.Instance.Starting, Instances: len(others) + 1, owner: o.Node, Started: l.sentStart.Time,
	})
}

// MaxTrialReason limits the text with which a client reports a failed trial.
const MaxTrialReason = 500

// noteFailedTrial calls Options.OnCrash for the first reason of a lease that is not empty. The caller holds the mutex of the leases.
func (l *Lease) noteFailedTrial(why string) {
	a, o := &l.announcement, &l.leases.o
	if why == "" || l.failedTrial || o.OnCrash == nil {
		return
	}
	l.failedTrial = true
	o.OnCrash(Crash{Route: a.Route, Instance: a.ID, Address: a.Instance.Address, Started: l.sentStart.Time, FailedTrial: escape.Cut(why, MaxTrialReason)})
}

// placeholderLag is how much later than its instance a placeholder may begin. A client sends both at once if the instance is ready.
const placeholderLag = time.Second

// Replaced reports whether the view has as many instances of the service as before the crash. A placeholder is replaced by any
// instance that has started since it began.
func (c Crash) Replaced(view kv.View) bool {
	instances := running(view, c.Route)
	if !c.Starting {
		return len(instances) >= c.Instances
	}
	for _, started := range instances {
		if started.After(c.Started.Add(-placeholderLag)) {
			return true
		}
	}
	return false
}

// Returned reports whether the view has a running instance with the same id again.
func (c Crash) Returned(view kv.View) bool {
	_, runs := running(view, c.Route)[kv.Key(prefix+c.Route+"/"+c.Instance)]
	return runs
}

// running returns the start times of a service's instances by their keys, without placeholders and those that drain or are orphaned.
func running(view kv.View, route string) map[kv.Key]time.Time {
	started := map[kv.Key]time.Time{}
	for entry := range view.Under(prefix + route + "/") {
		decoded, _ := spec.DecodeStored(string(entry.Key), entry.Value) // it was validated when it was announced
		instance, _ := decoded.Value.(*spec.Instance)
		isOffered := entry.Own != nil && !entry.Own.Draining && !entry.Own.Orphaned
		if isOffered && instance != nil && !instance.Starting {
			started[entry.Key] = instance.StartedAt.Time
		}
	}
	return started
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
	return entry.Own.Owner != c.owner || (instance != nil && instance.StartedAt.Equal(c.Started))
}
