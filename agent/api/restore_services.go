package api

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"grapevine/agent/operation"
	"grapevine/agent/restore"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// This file lets a restore bring back keys that refer to announced services. A snapshot or an earlier revision has no announcements, so
// a restored route may name a cluster that exists only while its service runs. The restore then adds an empty cluster with that id.

// emptyCluster is the value of a cluster without settings. Its destinations are the instances that are announced with its id.
const emptyCluster = "{}"

// lacksCluster reports whether a fault says that a key refers to a cluster that doesn't exist. f.Value is then the cluster's id.
func lacksCluster(f spec.Fault) bool { return strings.HasPrefix(f.Problem, "no such cluster") }

// addAbsentServices adds an empty cluster to the restore for each absent service that only new keys refer to. For example, a restored
// route names the cluster shop, whose service is not running. With an empty gateway/clusters/shop, the route and its access rules can be
// restored now, and protect the service when it returns.
//
// No cluster is added if a key that is already in the store would refer to it. That key works today, and would then respond with 503.
func (r *restoration) addAbsentServices() {
	if r.addMissingClusters() {
		r.addMissingClusters() // a route's mirror is checked only once its other clusters exist
	}
}

// addMissingClusters is one pass of addAbsentServices. It validates the result of the restore, and adds the missing clusters that it may
// add. If the restore would delete such an empty cluster, it drops that change. It reports whether any cluster was missing, even if it
// added none.
func (r *restoration) addMissingClusters() (anyMissing bool) {
	result, err := restore.Result(r.current, restore.Transactions(r.changes))
	if err != nil || r.Check == nil {
		return false // the write reports the error
	}
	faults, _ := errors.AsType[spec.Faults](r.Check(r.current, result))
	onlyNewUsers := map[kv.Key]bool{} // by missing cluster: all keys that refer to it, its users, are new
	for _, f := range operation.Only(faults, lacksCluster) {
		cluster := kv.Key(plan.ClusterPrefix + f.Value)
		_, userExists := r.current.Get(kv.Key(f.Key))
		if _, seen := onlyNewUsers[cluster]; !seen || userExists {
			onlyNewUsers[cluster] = !userExists
		}
	}
	missing := slices.Sorted(maps.Keys(onlyNewUsers))
	if len(missing) == 0 {
		return false
	}
	mayAdd := !r.filesDiffer(missing[0])
	for _, cluster := range missing {
		present, exists := r.current.Get(cluster)
		switch {
		case string(present.Value) == emptyCluster: // an operator or an earlier request has added it
			r.changes = slices.DeleteFunc(r.changes, func(c restore.Change) bool { return c.Key == cluster })
		case exists, !mayAdd: // an empty cluster would replace a real definition, so the restore fails instead
		case onlyNewUsers[cluster] && r.covers(cluster):
			r.changes = append(r.changes, restore.Change{Key: cluster, After: &kv.Entry{Key: cluster, Value: []byte(emptyCluster)}})
			r.notice("%s is added without destinations, so its routes respond with 503 until the service is announced; "+
				"delete this key then, or when a configuration file defines the cluster", cluster)
		}
	}
	return true
}

// filesDiffer reports whether another node has different configuration files. These files may define the cluster, and an empty cluster
// in the store would override that definition.
func (r *restoration) filesDiffer(cluster kv.Key) bool {
	ops := []kv.Op{kv.Put(cluster, []byte(emptyCluster))}
	return r.OtherFiles != nil && len(r.OtherFiles.Review(r.c.R.Context(), r.current, ops, r.c.Scope())) > 0
}

// withAnnounceHint returns err with advice added to each fault about a missing cluster: create an empty cluster, and repeat the restore
// before announcing the service. A service that is announced first would be served without the rules that the restore brings back.
func withAnnounceHint(err error) error {
	f := failureOf(err)
	if f == nil {
		return err
	}
	faults := slices.Clone(f.Problem().Faults)
	for i, fault := range faults {
		if lacksCluster(fault) {
			faults[i].Problem += "; if it is an announced service, which no node's file defines, run agent config set " + plan.ClusterPrefix + fault.Value +
				" '{}', and repeat this command before you announce it"
		}
	}
	if slices.Equal(faults, f.Problem().Faults) {
		return err
	}
	hinted := operation.InvalidValues(f.Code, faults)
	hinted.Detail = strings.Replace(f.Detail, spec.Faults(f.Problem().Faults).Error(), hinted.Detail, 1) // it may have an introduction
	return hinted
}
