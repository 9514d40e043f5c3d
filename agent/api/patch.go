package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"grapevine/agent/operation"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// patch applies a JSON merge patch (RFC 7396) to the value in effect: the value of the store, or else the value of the files.
// A route that has neither gets settings for its service. The patch may also be in another format.
func (a *API) patch(c *operation.Call) error {
	key, err := operation.WritableKey(c.Rest)
	if err != nil {
		return err
	}
	data, err := c.Read(operation.MaxValueBody)
	if err != nil {
		return err
	}
	form := c.Form()
	merge := func(entry kv.Entry) (spec.Decoded, error) {
		return spec.Merge(string(entry.Key), entry.Value, data, form)
	}
	if operation.IsFreeKey(c.Rest) || form != spec.FormYAML && form != spec.FormShorthand {
		patch, err := decodeJSON(data)
		if err != nil {
			return operation.CodeBadRequest.Errorf("body: %v", err)
		}
		merge = func(entry kv.Entry) (spec.Decoded, error) { return merged(entry, patch) }
	}
	conditions, err := operation.PreconditionsOf(c.R.Header, a.epoch())
	if err != nil {
		return err
	}
	if conditions.HasIfMatch() { // the client may know a newer value than this node
		if err := a.withTimeLimit(c, a.Cluster.Read); err != nil {
			return err
		}
	}
	for {
		done, err := a.patchOnce(c, key, merge, conditions)
		if done || err != nil {
			return err
		}
	}
}

// patchOnce merges the patch into this node's value of the key, and writes the result if the leader has the same value. If the
// leader's value differs, it waits until this node has caught up, and returns done == false without an error; the caller then tries
// again. Each retry means that another write succeeded, so the retries end when the other writes do.
func (a *API) patchOnce(c *operation.Call, key kv.Key, merge func(kv.Entry) (spec.Decoded, error), conditions operation.Preconditions) (done bool, err error) {
	view := a.Store.View()
	entry, ok := view.Get(key)
	if ok && !conditions.Holds(entry) {
		return false, operation.Conflict(view, key)
	}
	read := kv.IfModRev(key, entry.ModRev)
	if !ok {
		if conditions.HasIfMatch() {
			return false, a.missing(key, view)
		}
		read = kv.IfAbsent(key)
	}
	entry, notices, err := a.mergeBase(c, key, view, merge)
	if err != nil {
		return false, err
	}
	value, err := a.seal(merge(entry))
	if err != nil {
		return false, err
	}
	value.JSON = confinedValue(c, key, value.JSON)
	w, err := a.write(c, kv.Txn{Compare: []kv.Compare{read}, Then: []kv.Op{kv.Put(key, value.JSON)}}, &accessCheck{merged: key})
	switch {
	case err != nil:
		return false, err
	case !w.Result.Succeeded:
		return false, a.withTimeLimit(c, func(ctx context.Context) error { return a.awaitRevision(ctx, w.Result.Rev) })
	}
	if w.inStore() {
		c.W.Header().Set("ETag", operation.ETag(w.Result.Rev))
	}
	value.Notices = append(value.Notices, notices...)
	a.answerPut(c, w.Status(), key, value, w)
	return true, nil
}

// inFiles returns the value that this node's configuration files have for a key that the store lacks.
func (a *API) inFiles(key kv.Key, view kv.View) (kv.Entry, error) {
	if a.Gateway == nil {
		return kv.Entry{}, a.missing(key, view)
	}
	files := a.Gateway.Table().Static()
	value := files.SharedValue(string(key))
	switch {
	case value == nil:
		return kv.Entry{}, a.missing(key, view)
	case files.UsesVariables(string(key)):
		return kv.Entry{}, spec.Faults{files.Locate(spec.Fault{
			Key: string(key), Problem: "uses variables, whose values a merge would copy to the store: change it in the file, or write the whole value",
		})}
	}
	return kv.Entry{Key: key, Value: spec.Encode(value)}, nil
}

// merged returns the entry's value with the patch applied, validated like any written value.
func merged(entry kv.Entry, patch any) (spec.Decoded, error) {
	old, err := decodeJSON(entry.Value)
	if err != nil {
		return spec.Decoded{}, invalidValue(string(entry.Key), "", "the value is not JSON, so nothing can be merged into it")
	}
	// The stored value has canonical field names. Converting the patch's names too lets a patch use any spelling.
	patch, err = spec.CanonicalNames(string(entry.Key), patch)
	if err != nil {
		return spec.Decoded{}, err
	}
	data, err := json.Marshal(mergePatch(old, patch))
	if err != nil {
		return spec.Decoded{}, err
	}
	return spec.Decode(string(entry.Key), data, spec.FormJSON)
}

// decodeJSON decodes JSON. It keeps numbers as they are written, and rejects duplicate names.
func decodeJSON(data []byte) (any, error) {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	v, err := decodeJSONValue(dec)
	if err != nil {
		return nil, err
	}
	if _, err := dec.Token(); err != io.EOF {
		return nil, errors.New("more than one JSON document")
	}
	return v, nil
}

func decodeJSONValue(dec *json.Decoder) (any, error) {
	token, err := dec.Token()
	if err != nil {
		return nil, err
	}
	switch token {
	case json.Delim('{'):
		return decodeJSONObject(dec)
	case json.Delim('['):
		return decodeJSONList(dec)
	}
	return token, nil
}

func decodeJSONObject(dec *json.Decoder) (any, error) {
	object := map[string]any{}
	for dec.More() {
		token, err := dec.Token()
		if err != nil {
			return nil, err
		}
		name := token.(string) // encoding/json returns only strings here
		if _, twice := object[name]; twice {
			return nil, fmt.Errorf("%q is given twice", name)
		}
		if object[name], err = decodeJSONValue(dec); err != nil {
			return nil, err
		}
	}
	_, err := dec.Token() // the closing brace
	return object, err
}

func decodeJSONList(dec *json.Decoder) (any, error) {
	list := []any{}
	for dec.More() {
		item, err := decodeJSONValue(dec)
		if err != nil {
			return nil, err
		}
		list = append(list, item)
	}
	_, err := dec.Token() // the closing bracket
	return list, err
}

// mergePatch implements RFC 7396 §2: null deletes, an object merges, and anything else replaces.
func mergePatch(target, patch any) any {
	changes, ok := patch.(map[string]any)
	if !ok {
		return patch
	}
	object, ok := target.(map[string]any)
	if !ok {
		object = map[string]any{}
	}
	for name, change := range changes {
		if change == nil {
			delete(object, name)
			continue
		}
		object[name] = mergePatch(object[name], change)
	}
	return object
}
