package api

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/keyscope"
	"grapevine/internal/operation"
	"grapevine/internal/operation/endpoint"
	"grapevine/kv"
)

// maxFor is the maximum of ?for=, so that a typing error does not cause an endless maintenance.
const maxFor = 366 * 24 * time.Hour

// MaintenanceList is the response to GET /v1/maintenance.
type MaintenanceList struct {
	Rev         string                      `json:"rev" doc:"the revision of the live table"`
	Maintenance []gateway.MaintenanceStatus `json:"maintenance" doc:"the active maintenances: first that of the whole gateway, then those of clusters"`
}

// MaintenanceChange is the response to a PUT and a DELETE below /v1/maintenance.
type MaintenanceChange struct {
	Cluster string          `json:"cluster" doc:"which cluster; empty: the whole gateway"`
	Scope   string          `json:"scope" doc:"all: on every node, stored as a key; node: only on the node that answers"`
	On      bool            `json:"on" doc:"whether it is switched on now"`
	Rev     string          `json:"rev,omitempty" doc:"the revision of the change; absent if the change is only for one node"`
	Value   json.RawMessage `json:"value,omitempty" doc:"the value, as it is stored; absent when it was switched off"`
	Applied Applied         `json:"applied" doc:"the nodes that serve it"`
	DryRun  bool            `json:"dryRun" doc:"nothing was written"`
	Notices []spec.Fault    `json:"notices" doc:"remarks on the values, for example that one was converted"`
}

func maintenanceOperations(a *API) []operation.Operation {
	noSuchCluster := operation.Fails(404, "not_found: there is no such cluster")
	return []operation.Operation{
		{
			Endpoint: endpoint.ListMaintenance, NeedsGateway: true, Serve: a.maintenance,
			Summary:   "What is under maintenance",
			Text:      "As the node that answers sees it, with the effects on that node.",
			Responses: operation.Responses(MaintenanceList{}, "the maintenances"),
		},
		begins(a, endpoint.BeginMaintenance, "Put the whole gateway under maintenance"),
		ends(a, endpoint.EndMaintenance, "End the maintenance of the whole gateway"),
		begins(a, endpoint.BeginClusterMaintenance, "Put one cluster under maintenance", noSuchCluster),
		ends(a, endpoint.EndClusterMaintenance, "End the maintenance of one cluster"),
	}
}

var localParam = operation.Switch("local", "1: change only the node that answers, without a write to the cluster; this works without a quorum")

func begins(a *API, e operation.Endpoint, summary string, more ...operation.Response) operation.Operation {
	return operation.Operation{
		Endpoint: e, NeedsGateway: true, Serve: a.beginMaintenance, Summary: summary,
		Text: "New requests get 503 with Retry-After. The body is a maintenance, and may be empty. The request does the same as writing the key, " +
			"except that it accepts for and local, the cluster must exist, and until must not be in the past.",
		Params:    append(operation.WriteParams(), localParam, operation.Param{Name: "for", Text: "how long it lasts, such as 30m"}),
		Body:      &operation.Body{Types: []string{operation.TypeJSON, operation.TypeYAML, operation.TypeShorthand}, Limit: operation.MaxValueBody},
		Responses: operation.WriteResponses(MaintenanceChange{}, append(more, operation.TooLarge)...),
	}
}

func ends(a *API, e operation.Endpoint, summary string) operation.Operation {
	answers := operation.WriteResponses(MaintenanceChange{}, operation.Fails(404, "not_found: there is no such maintenance"))
	return operation.Operation{
		Endpoint: e, NeedsGateway: true, Serve: a.endMaintenance, Summary: summary,
		Text:      "Deletes the key. With local=1, ends only the maintenance that was set on the answering node.",
		Params:    append(operation.WriteParams(), localParam),
		Responses: slices.DeleteFunc(answers, func(a operation.Response) bool { return a.Status == http.StatusUnprocessableEntity }), // there is no value
	}
}

func (a *API) maintenance(c *operation.Call) error {
	table := a.Gateway.Table()
	list := ownMaintenance(c, table.Maintenance())
	for i, m := range list {
		if m.Cluster != "" || c.Owns(keyscope.MaintenanceKey) {
			list[i].InFlight = new(table.InFlight(m.Cluster))
		}
	}
	return c.OK(MaintenanceList{Rev: table.Rev().String(), Maintenance: list})
}

// maintainedKey returns the key for a request, and the cluster in it. It returns an error if the client doesn't own the key.
func maintainedKey(c *operation.Call) (kv.Key, string, error) {
	name := keyscope.MaintenanceKey
	if c.Rest != "" {
		name += "/" + c.Rest
	}
	key, err := writable(name)
	if err != nil || c.Rest == "" {
		return key, "", err
	}
	return key, strings.TrimPrefix(string(key), keyscope.MaintenanceKey+"/"), c.Covers(string(key))
}

func (a *API) beginMaintenance(c *operation.Call) error {
	key, cluster, err := maintainedKey(c)
	if err != nil {
		return err
	}
	if there, hint := a.Gateway.Table().FindCluster(cluster); cluster != "" && !there {
		if c.Scope().Limited() {
			hint = "" // it may name another owner's cluster
		}
		hint += "; if it is an announced service, begin the maintenance first and then stop it: a node forgets a stopped service after an hour, or when the node restarts"
		return operation.CodeNotFound.Errorf("cluster %q: does not exist%s", cluster, hint).About(string(key))
	}
	value, notices, err := a.maintenanceOf(c, key)
	if err != nil {
		return err
	}
	done := MaintenanceChange{Cluster: cluster, Scope: gateway.ScopeAll, On: true, Value: value, Notices: notices}
	if c.Query.On("local") {
		return a.changeLocal(c, done, func() error { return a.Gateway.BeginLocal(cluster, value, c.Author()) })
	}
	return a.changeMaintenance(c, done, kv.Put(key, value))
}

// maintenanceOf returns the value to store, with the time at which it ends.
func (a *API) maintenanceOf(c *operation.Call, key kv.Key) ([]byte, []spec.Fault, error) {
	data, err := c.Read(operation.MaxValueBody)
	if err != nil {
		return nil, nil, err
	}
	form := c.Form()
	if len(bytes.TrimSpace(data)) == 0 {
		data, form = []byte("on"), spec.FormShorthand
	}
	decoded, err := spec.Decode(string(key), data, form)
	if err != nil {
		return nil, nil, err
	}
	m := *decoded.Value.(*spec.Maintenance)
	if !m.Enabled {
		return nil, nil, spec.Faults{{
			Key: string(key), Field: "enabled", Value: "false", Problem: "must be true; to end a maintenance, use DELETE",
		}}
	}
	now := a.Now()
	if ends := c.Query["for"] != "" || !m.Until.IsZero(); ends && !c.Query.On("local") {
		if now, err = a.timeToStore(c); err != nil {
			return nil, nil, err
		}
	}
	if given := c.Query["for"]; given != "" {
		var span spec.Duration
		switch err := span.UnmarshalText([]byte(given)); {
		case err != nil:
			return nil, nil, operation.CodeBadRequest.Errorf("for %q: %v", given, err)
		case time.Duration(span) < time.Second || time.Duration(span) > maxFor:
			return nil, nil, operation.CodeBadRequest.Errorf("for %q: must be from 1s to 8784h (366 days)", given)
		case !m.Until.IsZero():
			return nil, nil, operation.CodeBadRequest.Errorf("for %q: can't be combined with until in the value", given)
		}
		m.Until = spec.Time{Time: now.Add(time.Duration(span)).UTC().Truncate(time.Second)}
	}
	if !m.Until.IsZero() && !m.Until.After(now) {
		return nil, nil, spec.Faults{{
			Key: string(key), Field: "until", Value: m.Until.Format(time.RFC3339), Problem: "has passed: it is " + now.UTC().Format(time.RFC3339) + " on this node",
		}}
	}
	return spec.Encode(&m), decoded.Notices, nil
}

func (a *API) endMaintenance(c *operation.Call) error {
	key, cluster, err := maintainedKey(c)
	if err != nil {
		return err
	}
	done := MaintenanceChange{Cluster: cluster, Scope: gateway.ScopeAll}
	if c.Query.On("local") {
		return a.changeLocal(c, done, func() error {
			was, err := a.Gateway.EndLocal(cluster)
			if err == nil && !was {
				err = operation.CodeNotFound.Errorf("%s: no maintenance was set on this node", key).About(string(key))
			}
			return err
		})
	}
	return a.changeMaintenance(c, done, kv.Delete(key))
}

func (a *API) changeMaintenance(c *operation.Call, done MaintenanceChange, op kv.Op) error {
	running := a.runningMaintenance(c, done)
	w, err := a.write(c, kv.Txn{Then: []kv.Op{op}})
	switch {
	case err != nil:
		return err
	case op.Kind == kv.OpDelete && w.Result.Deleted == 0:
		return a.noMaintenance(done.Cluster)
	}
	done.Rev = w.Result.Rev.String()
	done.Applied = w.Applied
	done.DryRun = w.DryRun
	done.Notices = operation.JoinFaults(done.Notices, running, w.Notices)
	c.Answer(w.Status(), done)
	return nil
}

// runningMaintenance returns notices on the maintenance that a change will replace, and on those of this node that will
// keep rejecting its requests after it has ended.
func (a *API) runningMaintenance(c *operation.Call, change MaintenanceChange) (notices []spec.Fault) {
	for _, m := range ownMaintenance(c, a.Gateway.Table().Maintenance()) {
		key := path.Join(keyscope.MaintenanceKey, m.Cluster)
		isChanged := m.Cluster == change.Cluster && m.Scope == change.Scope
		overlaps := m.Cluster == change.Cluster || m.Cluster == "" || change.Cluster == ""
		switch {
		case m.State != gateway.MaintenanceOn:
		case change.On && isChanged && m.Scope == gateway.ScopeAll:
			notices = slices.Concat(notices, replacedWindow(key, m, change.Value), a.removedFields(kv.Key(key), change.Value))
		case change.On && isChanged:
			notices = append(notices, spec.Fault{Key: key, Problem: "this replaces the node's running maintenance, including its end and its page"})
		case !change.On && !isChanged && overlaps:
			command := strings.TrimSpace("agent maintenance off " + m.Cluster)
			if m.Scope == gateway.ScopeNode {
				command += " --local --node " + a.BareNode().Name
			}
			notices = append(notices, spec.Fault{Key: key, Problem: "another maintenance still rejects requests; end it with " + command})
		}
	}
	return notices
}

// replacedWindow returns a notice if a value seems to be for other work than the running maintenance, or ends earlier.
func replacedWindow(key string, running gateway.MaintenanceStatus, value []byte) []spec.Fault {
	next := readWindow(key, value)
	endsEarlier := !next.Until.IsZero() && (running.Until == nil || next.Until.Before(*running.Until))
	if next.Reason == running.Reason && !endsEarlier {
		return nil
	}
	end := "it is switched off"
	if running.Until != nil {
		end = running.Until.Format(time.RFC3339)
	}
	const text = "this replaces the running maintenance of %s (reason %q), which was to last until %s; when yours ends, requests are served again"
	return []spec.Fault{{Key: key, Problem: fmt.Sprintf(text, cmp.Or(running.By, "an unknown user"), running.Reason, end)}}
}

// readWindow returns the zero value unless a key has a valid maintenance.
func readWindow(key string, value []byte) spec.Maintenance {
	decoded, err := spec.DecodeStored(key, value)
	if m, ok := decoded.Value.(*spec.Maintenance); ok && err == nil {
		return *m
	}
	return spec.Maintenance{}
}

func (a *API) noMaintenance(cluster string) error {
	what, hint := "the whole gateway", ""
	if cluster != "" {
		what = "cluster " + cluster
	}
	for _, m := range a.Gateway.Table().Maintenance() {
		if m.Cluster == cluster && m.Scope == gateway.ScopeNode {
			hint = "; only this node is, and local=1 (--local) ends that"
		}
	}
	return operation.CodeNotFound.Errorf("%s is not under maintenance%s", what, hint)
}

func (a *API) changeLocal(c *operation.Call, done MaintenanceChange, change func() error) error {
	for _, name := range []string{"wait", "dryRun", "message"} {
		if _, given := c.Query[name]; given {
			return operation.CodeBadRequest.Errorf("%s: can't be combined with local=1, which changes only this node", name)
		}
	}
	done.Scope = gateway.ScopeNode
	running := a.runningMaintenance(c, done)
	if err := change(); err != nil {
		return err
	}
	done.Applied, done.Notices = Applied{Nodes: 1, Of: a.live()}, operation.JoinFaults(done.Notices, running)
	a.Logger.Info("maintenance of this node changed", "cluster", done.Cluster, "on", done.On, "by", c.Author())
	return c.OK(done)
}
