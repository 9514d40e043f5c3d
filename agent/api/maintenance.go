package api

import (
	"bytes"
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"grapevine/agent/access"
	"grapevine/gateway"
	"grapevine/gateway/spec"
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

func maintenanceOperations(a *API) []operation {
	const whole, one = "/v1/maintenance", "/v1/maintenance/{cluster}"
	noSuchCluster := answer{status: 404, text: "not_found: there is no such cluster", document: Problem{}}
	return []operation{
		{
			name: "listMaintenance", gateway: true, method: http.MethodGet, path: whole, serve: a.maintenance,
			role: access.RoleRead, scope: allKeys,
			summary: "What is under maintenance",
			text:    "As the node that answers sees it, with the effects on that node.",
			answers: []answer{{status: 200, text: "the maintenances", document: MaintenanceList{}}},
		},
		begins(a, "beginMaintenance", whole, "Put the whole gateway under maintenance"),
		ends(a, "endMaintenance", whole, "End the maintenance of the whole gateway"),
		begins(a, "beginClusterMaintenance", one, "Put one cluster under maintenance", noSuchCluster),
		ends(a, "endClusterMaintenance", one, "End the maintenance of one cluster"),
	}
}

var localParam = param{name: "local", text: "1: change only the node that answers, without a write to the cluster; this works without a quorum", values: switchValues()}

func begins(a *API, name, path, summary string, more ...answer) operation {
	return operation{
		name: name, gateway: true, method: http.MethodPut, path: path, serve: a.beginMaintenance, summary: summary,
		role: access.RoleWrite, scope: allKeys,
		text: "New requests get 503 with Retry-After. The body is a maintenance, and may be empty. The request does the same as writing the key, " +
			"except that it accepts for and local, the cluster must exist, and until must not be in the past.",
		params:  append(writeParams(), localParam, param{name: "for", text: "how long it lasts, such as 30m"}),
		body:    &body{types: []string{typeJSON, typeYAML, typeShorthand}, limit: maxValueBody},
		answers: writeAnswers(MaintenanceChange{}, append(more, tooLarge)...),
	}
}

func ends(a *API, name, path, summary string) operation {
	answers := writeAnswers(MaintenanceChange{}, answer{status: 404, text: "not_found: there is no such maintenance", document: Problem{}})
	return operation{
		name: name, gateway: true, method: http.MethodDelete, path: path, serve: a.endMaintenance, summary: summary,
		role: access.RoleWrite, scope: allKeys,
		text:    "Deletes the key. With local=1, ends only the maintenance that was set on the answering node.",
		params:  append(writeParams(), localParam),
		answers: slices.DeleteFunc(answers, func(a answer) bool { return a.status == http.StatusUnprocessableEntity }), // there is no value
	}
}

func (a *API) maintenance(c *call) error {
	table := a.Gateway.Table()
	c.answer(http.StatusOK, MaintenanceList{Rev: table.Rev().String(), Maintenance: table.Maintenance()})
	return nil
}

// maintainedKey returns the key for a request, and the cluster in it.
func maintainedKey(c *call) (kv.Key, string, error) {
	name := "gateway/maintenance"
	if c.rest != "" {
		name += "/" + c.rest
	}
	key, err := writable(name)
	if err != nil || c.rest == "" {
		return key, "", err
	}
	return key, string(key[len("gateway/maintenance/"):]), nil
}

func (a *API) beginMaintenance(c *call) error {
	key, cluster, err := maintainedKey(c)
	if err != nil {
		return err
	}
	if there, hint := a.Gateway.Table().FindCluster(cluster); cluster != "" && !there {
		return codeNotFound.errorf("cluster %q: does not exist%s", cluster, hint).about(string(key))
	}
	value, notices, err := a.maintenanceOf(c, key)
	if err != nil {
		return err
	}
	done := MaintenanceChange{Cluster: cluster, Scope: gateway.ScopeAll, On: true, Value: value, Notices: notices}
	if c.query.on("local") {
		return a.changeLocal(c, done, func() error { return a.Gateway.BeginLocal(cluster, value, c.author()) })
	}
	return a.changeMaintenance(c, done, kv.Put(key, value))
}

// maintenanceOf returns the value to store, with the time at which it ends.
func (a *API) maintenanceOf(c *call, key kv.Key) ([]byte, []spec.Fault, error) {
	data, err := c.read(maxValueBody)
	if err != nil {
		return nil, nil, err
	}
	form := c.form()
	if len(bytes.TrimSpace(data)) == 0 {
		data, form = []byte("on"), spec.FormShorthand
	}
	decoded, err := spec.Decode(string(key), data, form)
	if err != nil {
		return nil, nil, err
	}
	m := *decoded.Value.(*spec.Maintenance)
	if !m.Enabled {
		return nil, nil, invalidValues(codeInvalid, spec.Faults{{Key: string(key), Field: "enabled", Value: "false", Problem: "must be true; to end a maintenance, use DELETE"}})
	}
	now := a.Now()
	if ends := c.query["for"] != "" || !m.Until.IsZero(); ends && !c.query.on("local") {
		if now, err = a.timeToStore(c); err != nil {
			return nil, nil, err
		}
	}
	if given := c.query["for"]; given != "" {
		var span spec.Duration
		switch err := span.UnmarshalText([]byte(given)); {
		case err != nil:
			return nil, nil, codeBadRequest.errorf("for %q: %v", given, err)
		case time.Duration(span) < time.Second || time.Duration(span) > maxFor:
			return nil, nil, codeBadRequest.errorf("for %q: must be from 1s to 8784h (366 days)", given)
		case !m.Until.IsZero():
			return nil, nil, codeBadRequest.errorf("for %q: can't be combined with until in the value", given)
		}
		m.Until = spec.Time{Time: now.Add(time.Duration(span)).UTC().Truncate(time.Second)}
	}
	if !m.Until.IsZero() && !m.Until.After(now) {
		return nil, nil, invalidValues(codeInvalid, spec.Faults{{
			Key: string(key), Field: "until", Value: m.Until.Format(time.RFC3339), Problem: "has passed: it is " + now.UTC().Format(time.RFC3339) + " on this node",
		}})
	}
	return spec.Encode(&m), decoded.Notices, nil
}

func (a *API) endMaintenance(c *call) error {
	key, cluster, err := maintainedKey(c)
	if err != nil {
		return err
	}
	done := MaintenanceChange{Cluster: cluster, Scope: gateway.ScopeAll}
	if c.query.on("local") {
		return a.changeLocal(c, done, func() error {
			was, err := a.Gateway.EndLocal(cluster)
			if err == nil && !was {
				err = codeNotFound.errorf("%s: no maintenance was set on this node", key).about(string(key))
			}
			return err
		})
	}
	return a.changeMaintenance(c, done, kv.Delete(key))
}

func (a *API) changeMaintenance(c *call, done MaintenanceChange, op kv.Op) error {
	w, err := a.write(c, kv.Txn{Then: []kv.Op{op}})
	switch {
	case err != nil:
		return err
	case op.Kind == kv.OpDelete && w.result.Deleted == 0:
		return a.noMaintenance(done.Cluster)
	}
	done.Rev, done.Applied, done.DryRun, done.Notices = w.result.Rev.String(), w.applied, w.dryRun, join(done.Notices, w.notices)
	c.answer(w.status(), done)
	return nil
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
	return codeNotFound.errorf("%s is not under maintenance%s", what, hint)
}

func (a *API) changeLocal(c *call, done MaintenanceChange, change func() error) error {
	for _, name := range []string{"wait", "dryRun", "message"} {
		if _, given := c.query[name]; given {
			return codeBadRequest.errorf("%s: can't be combined with local=1, which changes only this node", name)
		}
	}
	if err := change(); err != nil {
		return err
	}
	done.Scope, done.Applied, done.Notices = gateway.ScopeNode, Applied{Nodes: 1, Of: a.live()}, join(done.Notices)
	a.Logger.Info("maintenance of this node changed", "cluster", done.Cluster, "on", done.On, "by", c.author())
	c.answer(http.StatusOK, done)
	return nil
}
