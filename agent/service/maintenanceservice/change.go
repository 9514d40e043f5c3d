package maintenanceservice

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"grapevine/agent/membership"
	"grapevine/agent/operation"
	"grapevine/gateway/maintenance"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
	"grapevine/kv/keyscope"
)

// maintainedKey returns the key of the maintenance that the request's path names, and the cluster's id, which is "" for the whole
// gateway. It returns an error if the key is invalid, or is the key for a cluster and the client's token may not use it.
func maintainedKey(c *operation.Call) (kv.Key, string, error) {
	name := keyscope.MaintenanceKey
	if c.Rest != "" {
		name += "/" + c.Rest
	}
	key, err := operation.WritableKey(name)
	if err != nil || c.Rest == "" {
		return key, "", err
	}
	return key, strings.TrimPrefix(string(key), keyscope.MaintenanceKey+"/"), c.Covers(string(key))
}

// beginMaintenance serves a PUT, which begins or changes a maintenance on all nodes or, with local=1, on this node.
func (h *Handler) beginMaintenance(c *operation.Call) error {
	key, cluster, err := maintainedKey(c)
	if err != nil {
		return err
	}
	if c.Query.On("create") && c.Query.On("merge") {
		return operation.CodeBadRequest.Errorf("create: can't be combined with merge=1, which changes a running maintenance")
	}
	if there, hint := h.Gateway.Table().FindCluster(cluster); cluster != "" && !there {
		if c.Scope().Limited() {
			hint = "" // it may name another owner's cluster
		}
		hint += "; if it is an announced service, begin the maintenance first and then stop it: a node forgets a stopped service after an hour, or when the node restarts"
		return operation.CodeNotFound.Errorf("cluster %q: does not exist%s", cluster, hint).About(string(key))
	}
	body, err := c.Read(operation.MaxValueBody)
	if err != nil {
		return err
	}
	done := MaintenanceChange{Cluster: cluster, Scope: maintenance.ScopeAll, On: true}
	if c.Query.On("local") {
		author := h.localAuthor(cluster)
		change := func(present []byte) (_ []byte, err error) {
			if err := h.checkCreate(c, key, present, author); err != nil {
				return nil, err
			}
			done.Value, done.Notices, err = h.maintenanceOf(c, key, body, present)
			return done.Value, err
		}
		return h.changeLocal(c, &done, func() error { return h.putLocal(c, cluster, change) })
	}
	err = h.putMaintenance(c, done, key, body)
	for errors.Is(err, errWindowChanged) { // each retry follows another client's successful write, so the loop ends when those stop
		err = h.putMaintenance(c, done, key, body)
	}
	if errors.As(err, new(*membership.NoQuorumError)) {
		return fmt.Errorf("%w; without a quorum, begin a maintenance on each node with local=1 (--local)", err)
	}
	return err
}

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

// putMaintenance writes the key of a maintenance for all nodes, and responds with done, which it completes. With create=1 or merge=1 it
// reads the key first, and returns errWindowChanged without responding if another write changes the key in between.
func (h *Handler) putMaintenance(c *operation.Call, done MaintenanceChange, key kv.Key, body []byte) (err error) {
	var present kv.Entry
	var unchanged []kv.Compare
	if readsWindow(c) {
		if present, unchanged, err = h.presentWindow(c, key); err != nil {
			return err
		}
	}
	author, _ := kv.AuthorOf(present.By)
	if err := h.checkCreate(c, key, present.Value, author); err != nil {
		return err
	}
	if done.Value, done.Notices, err = h.maintenanceOf(c, key, body, present.Value); err != nil {
		return err
	}
	return h.changeMaintenance(c, done, kv.Put(key, done.Value), unchanged...)
}

// presentWindow returns the newest entry of a maintenance's key: from the store, or else from the configuration files. The entry is
// empty if neither has the key. unchanged is the condition for a transaction that the key in the store has not changed since this read.
func (h *Handler) presentWindow(c *operation.Call, key kv.Key) (entry kv.Entry, unchanged []kv.Compare, err error) {
	if err := c.Node.CatchUp(c); err != nil {
		return entry, nil, err
	}
	view := c.Node.View()
	if stored, there := view.Get(key); there {
		return stored, []kv.Compare{kv.IfModRev(key, stored.ModRev)}, nil
	}
	switch inFile := h.Gateway.Table().Static().SharedValue(string(key)); {
	case inFile == nil:
	case c.Query.On("create"): // nothing is copied to the store, so the value may use variables
		m := ReadWindow(string(key), spec.Encode(inFile))
		entry = kv.Entry{By: "a configuration file", Value: spec.Encode(&spec.Maintenance{Enabled: m.Enabled, Until: m.Until})}
	default:
		entry, err = h.InFiles(key, view)
	}
	return entry, []kv.Compare{kv.IfAbsent(key)}, err
}

// endMaintenance serves a DELETE, which ends a maintenance on all nodes or, with local=1, this node's local maintenance.
func (h *Handler) endMaintenance(c *operation.Call) error {
	key, cluster, err := maintainedKey(c)
	if err != nil {
		return err
	}
	conditions, err := operation.PreconditionsOf(c.R.Header, c.Node.View().Rev().Epoch)
	if err != nil {
		return err
	}
	done := MaintenanceChange{Cluster: cluster, Scope: maintenance.ScopeAll}
	if c.Query.On("local") {
		if conditions.HasIfMatch() {
			return operation.CodeBadRequest.Errorf("If-Match: can't be combined with local=1, because a node's own maintenance has no revision")
		}
		done.DryRun = c.Query.On("dryRun")
		return h.changeLocal(c, &done, func() error {
			end := h.Gateway.EndLocal
			if done.DryRun {
				end = h.hasLocal
			}
			was, err := end(cluster)
			if err == nil && !was {
				err = operation.CodeNotFound.Errorf("%s: no maintenance was set on this node", key).About(string(key))
			}
			return err
		})
	}
	for _, compares := range conditions.Alternatives(key) {
		if err := h.changeMaintenance(c, done, kv.Delete(key), compares...); !errors.Is(err, errWindowChanged) {
			return err
		}
	}
	return operation.Conflict(c.Node.View(), key)
}

// hasLocal reports whether this node has a local maintenance of the cluster. It never fails: it has the signature of Gateway.EndLocal,
// so that a dry run can call it instead.
func (h *Handler) hasLocal(cluster string) (bool, error) {
	return slices.ContainsFunc(h.Gateway.Table().Maintenance(), func(m maintenance.MaintenanceStatus) bool {
		return m.Cluster == cluster && m.Scope == maintenance.ScopeNode
	}), nil
}

// changeMaintenance writes op, a put or delete of a maintenance's key, and responds with done, which it completes. If the conditions
// don't hold, it returns errWindowChanged without responding.
func (h *Handler) changeMaintenance(c *operation.Call, done MaintenanceChange, op kv.Op, conditions ...kv.Compare) error {
	running := h.runningMaintenance(c, done)
	w, err := c.Node.Write(c, kv.Txn{Compare: conditions, Then: []kv.Op{op}})
	switch {
	case err != nil:
		return err
	case !w.Result.Succeeded:
		return errWindowChanged
	case op.Kind == kv.OpDelete && w.Result.Deleted == 0:
		return h.noMaintenance(c, done.Cluster, running)
	}
	done.Rev = w.Result.Rev.String()
	done.Applied = w.Applied
	done.DryRun = w.DryRun
	done.Notices = operation.JoinFaults(done.Notices, running, w.Notices)
	h.addEffects(c, &done)
	c.Answer(w.Status(), done)
	return nil
}

// noMaintenance returns the error for ending a maintenance that doesn't exist. The error also names maintenances that still reject
// requests: those in others, which are notices from this node, and those that other nodes report.
func (h *Handler) noMaintenance(c *operation.Call, cluster string, others []spec.Fault) error {
	text := "the whole gateway is not under maintenance"
	if cluster != "" {
		text = "cluster " + cluster + " is not under maintenance"
	}
	if h.Service != nil {
		others = append(others, h.Service.CheckOtherNodes(c.R.Context(), Window{Cluster: cluster})...)
	}
	for _, notice := range xslices.First(others, operation.MaxFindings) {
		text += "; " + notice.Problem
	}
	return operation.CodeNotFound.Errorf("%s", text)
}

// changeLocal calls change, which begins, changes or ends a local maintenance, and responds with done, which it completes. It first
// refuses the parameters that can't be combined with local=1.
func (h *Handler) changeLocal(c *operation.Call, done *MaintenanceChange, change func() error) error {
	for _, name := range []string{"wait", "dryRun", "message"} {
		if _, given := c.Query[name]; given && (name != "dryRun" || done.On) {
			return operation.CodeBadRequest.Errorf("%s: can't be combined with local=1, which changes only this node", name)
		}
	}
	done.Scope = maintenance.ScopeNode
	running := h.runningMaintenance(c, *done)
	if err := change(); err != nil {
		return err
	}
	running = append(running, h.unstoredLocal(done.Cluster)...)
	done.Applied, done.Notices = operation.Applied{Nodes: 1, Of: h.Members.Live()}, operation.JoinFaults(done.Notices, running)
	if !done.DryRun {
		c.Node.Logger.Info("maintenance of this node changed", "cluster", done.Cluster, "on", done.On, "by", c.Author())
	}
	h.addEffects(c, done)
	return c.OK(*done)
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
