package api

import (
	"cmp"
	"slices"
	"strings"

	"grapevine/agent/operation"
	"grapevine/agent/restore"
	"grapevine/agent/review"
	"grapevine/gateway/rollout"
	"grapevine/gateway/rollout/unfinished"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// This file divides a large restoration into transactions, and keeps the record with which gateways serve them as one change. See package
// unfinished.

// divideIntoTransactions sets r.txns and r.record. The argument names the restoration, such as "rollback to revision 7".
func (r *restoration) divideIntoTransactions(what string) error {
	record := &unfinished.Record{
		What: what, Command: r.commandLine(),
		Prefix: r.prefix, Include: r.c.Query["include"], Owner: strings.Join(r.c.Prefixes(), " "),
	}
	earlier := unfinished.Read(r.current)
	finishes := earlier != nil && r.finishes(earlier, record)
	r.txns = restore.Transactions(r.changes)
	switch {
	case len(r.txns) <= 1 && !finishes:
		return nil
	case earlier != nil && !finishes:
		return operation.CodeConflict.Errorf("this needs several revisions, and another rollback, undo or restore has not finished; agent problems has the command that finishes it")
	case r.leavesCanary():
		return operation.CodeConflict.Errorf("this needs several revisions, during which no node serves the running canary; wait for its end, or run agent canary abort")
	}
	r.txns, r.record = restore.Parts(r.changes), record
	record.Hosts = r.hostsToClose(earlier)
	return nil
}

// commandLine returns the command that repeats the request.
func (r *restoration) commandLine() string {
	line := r.command
	for _, flag := range [][2]string{{"prefix", r.prefix}, {"include", r.c.Query["include"]}, {"accept", r.c.Query[operation.AcceptParam.Name]}} {
		if flag[1] != "" {
			line += " --" + flag[0] + " " + strings.ReplaceAll(flag[1], " ", "")
		}
	}
	if r.c.Query.On("keepMaintenance") {
		line += " --keep-maintenance"
	}
	if r.c.R.Header.Get(SecretsKeyHeader) != "" {
		line += " --secrets-key KEYFILE"
	}
	return line
}

// finishes reports whether the request leaves no key in the state in which an earlier, unfinished restoration has left it:
// it repeats that one, or restores at least the same keys.
func (r *restoration) finishes(earlier, own *unfinished.Record) bool {
	kinds, _ := restore.ParseKinds(earlier.Include) // this node or another one has written them
	hasOwner := own.Owner == "" || own.Owner == earlier.Owner
	hasKinds := !slices.ContainsFunc(kinds, func(kind restore.Kind) bool { return !slices.Contains(r.include, kind) })
	hasPrefix := own.Prefix == earlier.Prefix || kv.Under(own.Prefix, kv.Key(earlier.Prefix))
	return hasOwner && hasKinds && hasPrefix && (r.whole || own.What == earlier.What)
}

// leavesCanary reports whether a canary is running that the request doesn't abort.
func (r *restoration) leavesCanary() bool {
	_, running := r.current.Get(rollout.Canary.Key())
	return running && !keysOf(r.changes)[rollout.Canary.Key()]
}

// hostsToClose returns the hosts that a gateway must close if it serves the states between r.txns; nil: all. earlier may be nil.
func (r *restoration) hostsToClose(earlier *unfinished.Record) []spec.Host {
	none := []spec.Host{unfinished.NoHost}
	forGateways := operation.Only(r.txns, func(t kv.Txn) bool { return slices.ContainsFunc(t.Then, isForGateways) })
	if len(forGateways) <= 1 && (earlier == nil || slices.Equal(earlier.Hosts, none)) {
		return none
	}
	return xslices.Map(r.c.Scope().Hosts, func(host string) spec.Host { return spec.Host(host) })
}

// recordFor returns what transaction i does to the record: the last one deletes it, and the others write it. previous is the revision of
// the transaction before, or zero. The comparison stops a restoration that another one has taken over.
func (r *restoration) recordFor(i int, previous kv.Rev) kv.Txn {
	if r.record == nil {
		return kv.Txn{}
	}
	stored, _ := r.current.Get(unfinished.Key)
	op := r.record.Put()
	if i == len(r.txns)-1 {
		op = kv.Delete(unfinished.Key)
	}
	return kv.Txn{Compare: []kv.Compare{kv.IfModRev(unfinished.Key, cmp.Or(previous, stored.ModRev))}, Then: []kv.Op{op}}
}

// withoutRecord returns a view for the search for opened requests. The record would close them all, but it doesn't last.
func withoutRecord(view kv.View) kv.View {
	if _, exists := view.Get(unfinished.Key); exists {
		view, _ = review.After(view, []kv.Op{kv.Delete(unfinished.Key)}) // the operation is valid
	}
	return view
}
