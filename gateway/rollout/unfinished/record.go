// Package unfinished keeps gateways from serving the states between the revisions of a large rollback, undo or restore. Such a state
// mixes old and new keys, and may admit requests that both the old and the new configuration reject.
//
// Each revision but the last writes a Record, and the last one deletes it. The record is a requirement that no request meets, so a
// gateway that serves such a state as it is stored admits nothing. A gateway with a Holder serves the old values instead. See
// docs/design/replication.md#several-revisions.
package unfinished

import (
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
	"grapevine/kv"
)

// Key is the key of the Record.
const Key kv.Key = "gateway/requirements/unfinished-restore"

// NoHost is a name for Record.Hosts that no client uses (RFC 6761 §6.4).
const NoHost spec.Host = "unfinished-restore.invalid"

// Record describes a rollback, undo or restore that has written only some of its revisions.
type Record struct {
	// What names it, such as "rollback to revision 7". Command finishes it.
	What, Command string
	// Prefix, Include and Owner say which keys it changes: they are its parameters, and the prefixes of its token.
	Prefix, Include, Owner string
	// Hosts are the hosts that the requirement closes; nil: all.
	Hosts []spec.Host
}

// Put returns the operation that stores the record. Its value has only fields that spec.PreviousRelease enforces.
func (r *Record) Put() kv.Op {
	labels := map[string]string{"command": r.Command, "prefix": r.Prefix, "include": r.Include, "owner": r.Owner}
	return kv.Put(Key, spec.Encode(&spec.Requirement{
		Meta:  spec.Meta{Description: r.What, Labels: labels},
		Hosts: r.Hosts, Paths: []spec.PathPattern{"/"}, AuthenticatedBy: []spec.Authenticator{"step:unfinished-restore"},
	}))
}

// Read returns the record in a view, or nil.
func Read(view kv.View) *Record {
	entry, exists := view.Get(Key)
	if !exists {
		return nil
	}
	decoded, _ := spec.DecodeStored(string(Key), entry.Value) // an invalid requirement closes too
	s, _ := decoded.Value.(*spec.Requirement)
	if s == nil {
		return &Record{}
	}
	return &Record{
		What: s.Description, Command: s.Labels["command"], Hosts: s.Hosts,
		Prefix: s.Labels["prefix"], Include: s.Labels["include"], Owner: s.Labels["owner"],
	}
}

// Alarms returns an alarm if the view has a record.
func Alarms(view kv.View) (alarms finding.Alarms) {
	if r := Read(view); r != nil {
		alarm := alarms.Add(finding.RestoreUnfinished, "the %s has written only some of its revisions, and has not taken effect", r.What)
		alarm.Remedy = "unless it is still running, finish it with " + r.Command
	}
	return alarms
}
