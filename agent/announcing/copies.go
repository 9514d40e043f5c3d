package announcing

import (
	"grapevine/gateway/announced/duplicates"
	"grapevine/gateway/announced/hostlocal"
	"grapevine/gateway/spec"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

// inheritFromCopy looks for the same instance in an announcement at another node, and gives the new lease the drain and the
// weight that an operator has set there. One instance can be announced from several hosts. Its drain then survives when these
// announcers restart one after another.
func (l *Lease) inheritFromCopy() {
	o, key := &l.leases.o, l.Key()
	hosts := &hostlocal.Locator{View: o.Store.View(), Self: o.Node, IsLocal: o.IsLocal}
	shown, there := hosts.View.Get(key)
	if !there || shown.Own == nil || shown.Own.Owner == o.Node || shown.Own.Orphaned || shown.Own.Mark.ReadOnly() {
		return
	}
	ours, _ := duplicates.Describe(hosts, ephemeral.Entry{Key: key, Value: l.value(), Ownership: kv.Ownership{Owner: o.Node}})
	theirs, _ := duplicates.Describe(hosts, ephemeral.Entry{Key: key, Value: shown.Value, Ownership: *shown.Own})
	if ours == "" || ours != theirs {
		return
	}
	decoded, err := spec.Decode(string(key), shown.Value, spec.FormJSON)
	if other, ok := decoded.Value.(*spec.Instance); ok && err == nil {
		l.announcement.Instance.OperatorWeight = other.OperatorWeight
		l.operatorDrains = shown.Own.Draining && other.Status == statusDraining
	}
}
