package maintenanceservice

import (
	"bytes"
	"time"

	"grapevine/agent/operation"
	"grapevine/gateway/maintenance"
	"grapevine/gateway/spec"
	"grapevine/kv"
	"grapevine/kv/keyscope"
)

// This file turns the body and the parameters of a PUT below /v1/maintenance into the value to store. "Window" is another word for a
// maintenance, and a local maintenance applies only on this node.

// maxFor is the maximum of ?for=, so that a typing error does not cause an endless maintenance.
const maxFor = 366 * 24 * time.Hour

// maintenanceOf returns the value to store for a request's body, and notices about that value. It converts the parameter for, a
// duration, to the field until, and at to the field from. It refuses times in the past. present is the key's current value, or nil;
// only merge=1 uses it.
func (h *Handler) maintenanceOf(c *operation.Call, key kv.Key, body, present []byte) ([]byte, []spec.Fault, error) {
	decoded, err := h.decodeMaintenance(c, string(key), body, present)
	if err != nil {
		return nil, nil, err
	}
	m := *decoded.Value.(*spec.Maintenance)
	if !m.Enabled {
		return nil, nil, spec.Faults{{
			Key: string(key), Field: "enabled", Value: "false", Problem: "must be true; to end a maintenance, use DELETE",
		}}
	}
	now := c.Node.Now()
	if ends := c.Query["for"] != "" || !m.Until.IsZero() || plansMaintenance(c); ends && !c.Query.On("local") {
		if now, err = c.Node.TimeToStore(c); err != nil {
			return nil, nil, err
		}
	}
	start := now
	if plansMaintenance(c) {
		before := ReadWindow(string(key), present)
		if m.From, err = startOf(c, now); err != nil {
			return nil, nil, err
		}
		start = m.From.Time
		if c.Query.On("merge") && c.Query["for"] == "" && m.Until.IsZero() { // a moved maintenance keeps its length
			m.Until.Time = start.Add(before.Until.Sub(before.From.Time))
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
		m.Until = spec.Time{Time: start.Add(time.Duration(span)).UTC().Truncate(time.Second)}
	}
	if !m.Until.IsZero() && !m.Until.After(now) {
		return nil, nil, spec.Faults{{
			Key: string(key), Field: "until", Value: m.Until.Format(time.RFC3339), Problem: "has passed: it is " + now.UTC().Format(time.RFC3339) + " on this node",
		}}
	}
	return spec.Encode(&m), decoded.Notices, nil
}

// decodeMaintenance decodes a request's body. An empty body means "on". With merge=1, the body's fields are merged into present, the
// current value, which must be a running maintenance.
func (h *Handler) decodeMaintenance(c *operation.Call, key string, body, present []byte) (spec.Decoded, error) {
	form := c.Form()
	if len(bytes.TrimSpace(body)) == 0 {
		body, form = []byte("on"), spec.FormShorthand
	}
	unplanned := keyscope.Unplanned(key) // a body has no start
	if !c.Query.On("merge") {
		return spec.Decode(unplanned, body, form)
	}
	running := ReadWindow(key, present)
	if plansMaintenance(c) && !running.IsAhead(c.Node.Now()) {
		return spec.Decoded{}, operation.CodeNotFound.Errorf("%s: no maintenance is planned; to plan one, omit merge=1 (--merge)", key).About(key)
	}
	if !plansMaintenance(c) && !running.IsOn(c.Node.Now()) {
		scope := "for all nodes"
		if c.Query.On("local") {
			scope = "for this node alone"
		}
		const text = "%s: no maintenance is running %s, so requests may have reached the backends; to begin one, omit merge=1 (--merge)"
		return spec.Decoded{}, operation.CodeNotFound.Errorf(text, key, scope).About(key)
	}
	if c.Query["for"] != "" || plansMaintenance(c) {
		running.Until = spec.Time{}
	}
	start := running.From
	running.From = spec.Time{}
	merged, err := spec.Merge(unplanned, spec.Encode(&running), body, form)
	if err == nil {
		merged.Value.(*spec.Maintenance).From = start
	}
	return merged, err
}

// readsWindow reports whether a request has merge=1 or create=1. Such a request needs the maintenance's current value, and never
// replaces a running maintenance as a whole.
func readsWindow(c *operation.Call) bool { return c.Query.On("merge") || c.Query.On("create") }

// checkCreate returns a conflict if the request has create=1 and the present value is a running maintenance.
// author is who began that maintenance.
func (h *Handler) checkCreate(c *operation.Call, key kv.Key, present []byte, author string) error {
	if !c.Query.On("create") || !isRunning(key, present, c.Node.Now()) {
		return nil
	}
	m := ReadWindow(string(key), present)
	running := maintenance.MaintenanceStatus{By: author, Reason: m.Reason, Until: &m.Until.Time}
	if !m.From.IsZero() {
		running.From = &m.From.Time
	}
	return operation.CodeConflict.Errorf("%s: %s", key, Conflict(running)).About(string(key))
}

// isRunning reports whether a key's value, which may be nil, is a running maintenance. A value that can't be decoded counts as running.
func isRunning(key kv.Key, value []byte, now time.Time) bool {
	_, err := spec.DecodeStored(string(key), value)
	return value != nil && (err != nil || ReadWindow(string(key), value).IsOn(now))
}

// localAuthor returns who began this node's local maintenance of a cluster, or "" if there is none.
func (h *Handler) localAuthor(cluster string) string {
	for _, m := range h.Gateway.Table().Maintenance() {
		if m.Cluster == cluster && m.Scope == maintenance.ScopeNode {
			return m.By
		}
	}
	return ""
}

// ReadWindow decodes the stored value of a maintenance's key. It returns the zero Maintenance if the value is missing or invalid.
func ReadWindow(key string, value []byte) spec.Maintenance {
	decoded, err := spec.DecodeStored(key, value)
	if m, ok := decoded.Value.(*spec.Maintenance); ok && err == nil {
		return *m
	}
	return spec.Maintenance{}
}
