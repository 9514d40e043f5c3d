package maintenanceservice

import (
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"

	"grapevine/agent/membership"
	"grapevine/agent/operation"
	"grapevine/gateway/maintenance"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
	"grapevine/kv/keyscope"
)

// beginMaintenance serves a PUT, which begins, plans or changes maintenances on all nodes or, with local=1, on this node.
func (h *Handler) beginMaintenance(c *operation.Call) error {
	changes, err := changesOf(c, MaintenanceChange{Scope: maintenance.ScopeAll, On: true, Planned: plansMaintenance(c), isAhead: plansMaintenance(c)})
	if err != nil {
		return err
	}
	if c.Query.On("create") && c.Query.On("merge") {
		return operation.CodeBadRequest.Errorf("create: can't be combined with merge=1, which changes a running maintenance")
	}
	for _, cluster := range changes[0].named {
		if there, hint := h.Gateway.Table().FindCluster(cluster); !there {
			if c.Scope().Limited() {
				hint = "" // it may name another owner's cluster
			}
			hint += "; if it is an announced service, begin the maintenance first and then stop it: a node forgets a stopped service after an hour, or when the node restarts"
			return operation.CodeNotFound.Errorf("cluster %q: does not exist%s", cluster, hint).About(keyscope.WindowKey(cluster, false))
		}
	}
	body, err := c.Read(operation.MaxValueBody)
	if err != nil {
		return err
	}
	if c.Query.On("local") {
		return h.changeLocal(c, changes, func(done *MaintenanceChange, isTrial bool) error {
			author := h.localAuthor(done.Cluster)
			return h.putLocal(c, done.Cluster, func(present []byte) (_ []byte, err error) {
				if err := h.checkCreate(c, done.key(), present, author); err != nil {
					return nil, err
				}
				if done.Value, done.Notices, err = h.maintenanceOf(c, done.key(), body, present); err == nil && isTrial {
					err = errTried
				}
				return done.Value, err
			})
		})
	}
	err = h.putMaintenance(c, slices.Clone(changes), body)
	for errors.Is(err, errWindowChanged) { // each retry follows another client's successful write, so the loop ends when those stop
		err = h.putMaintenance(c, slices.Clone(changes), body)
	}
	if errors.As(err, new(*membership.NoQuorumError)) && !plansMaintenance(c) {
		return fmt.Errorf("%w; without a quorum, begin a maintenance on each node with local=1 (--local)", err)
	}
	return err
}

// errTried ends the trial of a local change that would succeed, before it takes effect.
var errTried = errors.New("the change was only tried")

// putLocal stores the result of change as the local maintenance of a cluster. With create=1 or merge=1, change gets the present value of
// that maintenance, if there is one. Otherwise it gets nil.
func (h *Handler) putLocal(c *operation.Call, cluster string, change func(present []byte) ([]byte, error)) error {
	if !readsWindow(c) {
		value, err := change(nil)
		if err != nil {
			return err
		}
		return h.Gateway.BeginLocal(cluster, value, c.Author())
	}
	return h.Gateway.ChangeLocal(cluster, change, c.Author())
}

// errWindowChanged means that nothing was written, because the maintenance's key no longer met the conditions of the write.
var errWindowChanged = errors.New("the maintenance was changed by another write")

// putMaintenance writes the keys of maintenances for all nodes, and responds with the changes, which it completes. With the parameter at,
// create=1 or merge=1, it reads the keys first, and returns errWindowChanged without responding if another write changes one in between.
func (h *Handler) putMaintenance(c *operation.Call, changes []MaintenanceChange, body []byte) (err error) {
	reads := readsWindow(c) || plansMaintenance(c)
	if reads {
		if err := c.Node.CatchUp(c); err != nil {
			return err
		}
	}
	var t kv.Txn
	for i := range changes {
		done := &changes[i]
		var present kv.Entry
		if reads {
			var unchanged []kv.Compare
			if present, unchanged, err = h.windowToPut(c, done); err != nil {
				return err
			}
			t.Compare = append(t.Compare, unchanged...)
		}
		if done.Value, done.Notices, err = h.maintenanceOf(c, done.key(), body, present.Value); err != nil {
			return err
		}
		t.Then = append(t.Then, kv.Put(done.key(), done.Value))
	}
	return h.changeMaintenance(c, changes, t)
}

// windowToPut returns the entry that a PUT with at, create=1 or merge=1 concerns, and the conditions that what it has read is unchanged.
// It returns a conflict if the request may not replace that entry.
func (h *Handler) windowToPut(c *operation.Call, done *MaintenanceChange) (present kv.Entry, unchanged []kv.Compare, err error) {
	var chosen []kv.Compare
	if !plansMaintenance(c) {
		chosen = chooseWindow(done, c.Node.View(), c.Node.Now())
	}
	if present, unchanged, err = h.presentWindow(c, done.key()); err != nil {
		return present, nil, err
	}
	if plansMaintenance(c) {
		return present, unchanged, checkPlan(c, present)
	}
	author, _ := kv.AuthorOf(present.By)
	err = h.checkCreate(c, done.key(), present.Value, author)
	done.Planned = done.Planned && c.Query.On("merge") // create=1 leaves a planned maintenance alone that has ended
	return present, append(chosen, unchanged...), err
}

// presentWindow returns the entry of a maintenance's key: from the store, or else from the configuration files. The entry is
// empty if neither has the key. unchanged is the condition for a transaction that the key in the store has not changed since this read.
func (h *Handler) presentWindow(c *operation.Call, key kv.Key) (entry kv.Entry, unchanged []kv.Compare, err error) {
	view := c.Node.View()
	if stored, there := view.Get(key); there {
		return stored, []kv.Compare{kv.IfModRev(key, stored.ModRev)}, nil
	}
	switch inFile := h.Gateway.Table().Static().SharedValue(string(key)); {
	case inFile == nil: // no file has the key either, so the entry stays empty
	case c.Query.On("create"): // nothing is copied to the store, so the value may use variables
		m := ReadWindow(string(key), spec.Encode(inFile))
		entry = kv.Entry{By: "a configuration file", Value: spec.Encode(&spec.Maintenance{Enabled: m.Enabled, Until: m.Until})}
	default:
		entry, err = h.InFiles(key, view)
	}
	return entry, []kv.Compare{kv.IfAbsent(key)}, err
}

// endMaintenance serves a DELETE, which ends maintenances on all nodes or, with local=1, this node's local maintenances.
func (h *Handler) endMaintenance(c *operation.Call) error {
	changes, err := changesOf(c, MaintenanceChange{Scope: maintenance.ScopeAll, Planned: c.Query.On("planned")})
	if err != nil {
		return err
	}
	conditions, err := operation.PreconditionsOf(c.R.Header, c.Node.View().Rev().Epoch)
	switch {
	case err != nil:
		return err
	case conditions.HasIfMatch() && c.Query.On("local"):
		return operation.CodeBadRequest.Errorf("If-Match: can't be combined with local=1, because a node's own maintenance has no revision")
	case len(changes) > 1 && c.R.Header.Get("If-Match")+c.R.Header.Get("If-None-Match") != "":
		return operation.CodeBadRequest.Errorf("If-Match and If-None-Match: can't be used for several clusters")
	case !c.Query.On("local"):
		for err = errWindowChanged; errors.Is(err, errWindowChanged); {
			err = h.deleteMaintenance(c, slices.Clone(changes), conditions)
		}
		return err
	}
	return h.changeLocal(c, changes, func(done *MaintenanceChange, isTrial bool) error {
		end := h.Gateway.EndLocal
		if done.DryRun = c.Query.On("dryRun"); done.DryRun || isTrial {
			end = h.hasLocal
		}
		was, err := end(done.Cluster)
		if err == nil && !was {
			err = operation.CodeNotFound.Errorf("%s: no maintenance was set on this node", done.key()).About(string(done.key()))
		}
		return err
	})
}

// deleteMaintenance deletes the keys of maintenances for all nodes, and responds with changes, which it completes. It returns
// errWindowChanged without responding if another write changes a key that it has read.
func (h *Handler) deleteMaintenance(c *operation.Call, changes []MaintenanceChange, conditions operation.Preconditions) error {
	isSeveral := len(changes) > 1
	if _, hasPlanned := c.Node.View().Get(kv.Key(keyscope.WindowKey(changes[0].Cluster, true))); hasPlanned || isSeveral {
		if err := c.Node.CatchUp(c); err != nil {
			return err
		}
	}
	view, now := c.Node.View(), c.Node.Now()
	var read []kv.Compare
	var ops []kv.Op
	for i := range changes {
		done := &changes[i]
		if !done.Planned {
			read = append(read, chooseWindow(done, view, now)...)
		}
		entry, there := view.Get(done.key())
		done.isAhead = ReadWindow(string(done.key()), entry.Value).IsAhead(now)
		switch {
		case !there && isSeveral:
			return h.noMaintenance(c, *done, nil)
		case isSeveral || done.Planned != c.Query.On("planned"):
			read = append(read, kv.IfModRev(done.key(), entry.ModRev))
		}
		ops = append(ops, kv.Delete(done.key()))
	}
	for _, compares := range conditions.Alternatives(changes[0].key()) {
		err := h.changeMaintenance(c, changes, kv.Txn{Compare: slices.Concat(read, compares), Then: ops})
		if !errors.Is(err, errWindowChanged) || len(compares) == 0 {
			return err
		}
	}
	return operation.Conflict(c.Node.View(), changes[0].key())
}

// hasLocal reports whether this node has a local maintenance of the cluster. It never fails: it has the signature of Gateway.EndLocal,
// so that a dry run can call it instead.
func (h *Handler) hasLocal(cluster string) (bool, error) {
	return slices.ContainsFunc(h.Gateway.Table().Maintenance(), func(m maintenance.MaintenanceStatus) bool {
		return m.Cluster == cluster && m.Scope == maintenance.ScopeNode
	}), nil
}

// changeMaintenance writes t, which puts or deletes the keys of maintenances, and responds with changes, which it completes. If the
// conditions don't hold, it returns errWindowChanged without responding.
func (h *Handler) changeMaintenance(c *operation.Call, changes []MaintenanceChange, t kv.Txn) error {
	running := xslices.Map(changes, func(done MaintenanceChange) []spec.Fault { return h.runningMaintenance(c, done) })
	w, err := c.Node.Write(c, t)
	switch {
	case err != nil:
		return err
	case !w.Result.Succeeded:
		return errWindowChanged
	case !changes[0].On && w.Result.Deleted == 0:
		return h.noMaintenance(c, changes[0], running[0])
	}
	for i := range changes {
		done := &changes[i]
		done.Rev, done.Applied, done.DryRun = w.Result.Rev.String(), w.Applied, w.DryRun
		done.Notices = operation.JoinFaults(done.Notices, running[i], w.Notices)
	}
	return h.respond(c, w.Status(), changes)
}

// noMaintenance returns the error for ending a maintenance that doesn't exist. The error also names maintenances that still reject
// requests: those in the given notices from this node, and those that other nodes report.
func (h *Handler) noMaintenance(c *operation.Call, missing MaintenanceChange, others []spec.Fault) error {
	cluster, text := missing.Cluster, "the whole gateway"
	if cluster != "" {
		text = "cluster " + cluster
	}
	if missing.Planned {
		return operation.CodeNotFound.Errorf("%s has no planned maintenance", text)
	}
	text += " is not under maintenance"
	if h.Service != nil {
		others = append(others, h.Service.CheckOtherNodes(c.R.Context(), Window{Cluster: cluster})...)
	}
	for _, notice := range xslices.First(others, operation.MaxFindings) {
		text += "; " + notice.Problem
	}
	return operation.CodeNotFound.Errorf("%s", text)
}

// changeLocal calls change, which begins, changes or ends a local maintenance, for each of changes, and responds with them. It first
// refuses the parameters that can't be combined with local=1. Several changes are tried first, so that all or none take effect.
func (h *Handler) changeLocal(c *operation.Call, changes []MaintenanceChange, change func(done *MaintenanceChange, isTrial bool) error) error {
	for _, name := range []string{"wait", "dryRun", "message", "at", "planned"} {
		if _, given := c.Query[name]; given && (name != "dryRun" || changes[0].On) {
			return operation.CodeBadRequest.Errorf("%s: can't be combined with local=1, which changes only this node", name)
		}
	}
	for i := 0; len(changes) > 1 && i < len(changes); i++ {
		if err := change(&changes[i], true); err != nil && !errors.Is(err, errTried) {
			return err
		}
	}
	for i := range changes {
		done := &changes[i]
		done.Scope = maintenance.ScopeNode
		running := h.runningMaintenance(c, *done)
		if err := change(done, false); err != nil {
			return err
		}
		done.Applied, done.Notices = operation.Applied{Nodes: 1, Of: h.Members.Live()}, operation.JoinFaults(done.Notices, running)
		if !done.DryRun {
			c.Node.Logger.Info("maintenance of this node changed", "cluster", done.Cluster, "on", done.On, "by", c.Author())
		}
	}
	changes[0].Notices = operation.JoinFaults(changes[0].Notices, h.unstoredLocal(changes[0].Cluster))
	return h.respond(c, http.StatusOK, changes)
}

// unstoredLocal waits until the change of a local maintenance is on disk. If the disk fails or hangs, it returns a notice.
func (h *Handler) unstoredLocal(cluster string) []spec.Fault {
	err := h.Store.AwaitLocals()
	if err == nil {
		return nil
	}
	const text = "the change is in effect, but won't survive a restart of this node until its disk works again: "
	return []spec.Fault{{Key: path.Join(keyscope.MaintenanceKey, cluster), Problem: text + err.Error()}}
}
