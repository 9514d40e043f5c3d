package api

import (
	"encoding/json"
	"errors"
	"fmt"

	"grapevine/agent/operation"
	"grapevine/agent/review"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// This file serves transactions. A transaction has conditions (compare) and two lists of operations, called branches: then is executed
// if all conditions hold, and else otherwise. The code here converts the request's JSON document to a kv.Txn, which API.write executes.

func (a *API) txn(c *operation.Call) error {
	var doc Txn
	if err := c.Document(operation.MaxBatchBody, &doc); err != nil {
		return err
	}
	b := batch{epoch: a.epoch(), seal: a.seal}
	t := kv.Txn{
		Compare: b.compares(doc.Compare),
		Then:    b.ops("then", doc.Then),
		Else:    b.ops("else", doc.Else),
	}
	if err := b.err(); err != nil {
		return err
	}
	check := &accessCheck{replacements: map[bool][]review.Replacement{true: replacementsOf(doc.Then, t.Then), false: replacementsOf(doc.Else, t.Else)}}
	w, err := a.write(c, t, check)
	if err != nil {
		return err
	}
	c.Answer(w.Status(), Committed{
		Succeeded: w.Result.Succeeded, Rev: w.Result.Rev.String(), Changed: keyNames(w.Result.Changed),
		Applied: w.Applied, DryRun: w.DryRun, Notices: operation.JoinFaults(b.notices, w.Notices), Findings: w.findings, Rollout: w.started,
	})
	return nil
}

// replacementsOf returns the key and the value, as the client sent it, of each put in a branch. ops[i] is the decoded form of docs[i].
func replacementsOf(docs []Op, ops []kv.Op) (all []review.Replacement) {
	for i, doc := range docs {
		if doc.Put != nil {
			all = append(all, review.Replacement{Key: ops[i].Key, Data: []byte(scalar(doc.Put.Value)), Form: spec.FormAuto})
		}
	}
	return all
}

// batch decodes the conditions and operations of one transaction. It collects their errors, so that the faults of all values can be
// reported together.
type batch struct {
	// epoch is the store's current epoch, which is needed to parse revisions.
	epoch   uint32
	seal    func(spec.Decoded, error) (spec.Decoded, error) // API.seal: checks a decoded value and encrypts its secrets
	faults  spec.Faults
	refused *operation.Failure // the first invalid key or operation
	notices []spec.Fault
}

// err returns the first invalid key or operation if there is one, otherwise the faults of all values, or nil.
func (b *batch) err() error {
	switch {
	case b.refused != nil:
		return b.refused
	case len(b.faults) > 0:
		return b.faults
	}
	return nil
}

// take records err, and reports whether err is nil. where is the position in the request's body, such as "then[2]".
func (b *batch) take(where string, err error) bool {
	var faults spec.Faults
	switch {
	case err == nil:
		return true
	case errors.As(err, &faults):
		b.faults = append(b.faults, xslices.First(faults, operation.MaxBatchFaults-len(b.faults))...)
	case b.refused == nil:
		f := *failureOf(err)
		f.Detail = where + ": " + f.Detail
		b.refused = &f
	}
	return false
}

// ops decodes the operations of the branch field, which is "then" or "else". It records and omits the invalid operations.
func (b *batch) ops(field string, docs []Op) []kv.Op {
	var ops []kv.Op
	spelled := map[kv.Key]string{}
	for i, doc := range docs {
		op, err := b.op(doc)
		if err == nil && doc.Put != nil {
			err = checkSpelling(spelled, op.Key, doc.Put.Key)
		}
		if b.take(fmt.Sprintf("%s[%d]", field, i), err) {
			ops = append(ops, op)
		}
	}
	return ops
}

// checkSpelling rejects two puts that spell the same key differently, because one value would be lost. key is the canonical form of
// written. spelled maps the canonical keys of earlier puts to their spellings, and checkSpelling adds key to it.
func checkSpelling(spelled map[kv.Key]string, key kv.Key, written string) error {
	if first, twice := spelled[key]; twice && first != written {
		return operation.CodeBadKey.Errorf("%q and %q are the same key, %q", first, written, key)
	}
	spelled[key] = written
	return nil
}

func (b *batch) op(doc Op) (kv.Op, error) {
	switch {
	case doc.Put != nil && doc.Delete == nil && doc.DeleteRange == nil:
		return b.put(*doc.Put)
	case doc.Delete != nil && doc.Put == nil && doc.DeleteRange == nil:
		key, err := operation.WritableKey(doc.Delete.Key)
		return kv.Delete(key), err
	case doc.DeleteRange != nil && doc.Put == nil && doc.Delete == nil:
		prefix := doc.DeleteRange.Prefix
		if prefix == "" {
			return kv.Op{}, operation.CodeBadKey.Errorf("an empty prefix would delete every key")
		}
		return kv.DeleteRange(prefix), deletable(prefix)
	}
	return kv.Op{}, operation.CodeBadRequest.Errorf("want exactly one of put, delete and deleteRange")
}

func (b *batch) put(doc PutOp) (kv.Op, error) {
	key, err := operation.WritableKey(doc.Key)
	if err != nil {
		return kv.Op{}, err
	}
	value, err := b.seal(decodeWire(doc.Key, doc.Value, doc.Encoding))
	b.notices = append(b.notices, value.Notices...)
	return kv.Put(key, value.JSON), err
}

// compares decodes the conditions of a transaction. It records and omits the invalid conditions.
func (b *batch) compares(docs []Compare) []kv.Compare {
	var compares []kv.Compare
	for i, doc := range docs {
		c, err := b.compare(doc)
		if b.take(fmt.Sprintf("compare[%d]", i), err) {
			compares = append(compares, c)
		}
	}
	return compares
}

func (b *batch) compare(doc Compare) (kv.Compare, error) {
	key, err := operation.ReadableKey(doc.Key)
	if err != nil {
		return kv.Compare{}, err
	}
	c := kv.Compare{Key: key}
	if c.Op, err = compareOp(doc.Op); err != nil {
		return c, err
	}
	switch doc.Target {
	case "modRev":
		c.Target = kv.TargetModRev
		c.Rev, err = kv.ParseRev(scalar(doc.Value), b.epoch)
	case "version":
		c.Target = kv.TargetVersion
		err = json.Unmarshal(doc.Value, &c.Version)
	case "value":
		c.Target = kv.TargetValue
		var value spec.Decoded
		value, err = decodeWire(doc.Key, doc.Value, "")
		c.Value = value.JSON
	case "absent":
		return compareAbsent(c, doc)
	default:
		return c, operation.CodeBadRequest.Errorf("target %q: want modRev, version, value or absent", doc.Target)
	}
	if err != nil {
		return c, operation.CodeBadRequest.Errorf("%s %s: %v", doc.Target, doc.Value, err)
	}
	return c, nil
}

// compareAbsent completes c for a condition with the target "absent". The value true, or no value, requires that the key does not exist,
// and false requires that it exists.
func compareAbsent(c kv.Compare, doc Compare) (kv.Compare, error) {
	c.Target = kv.TargetAbsent
	switch {
	case doc.Op != "" && doc.Op != "=":
		return c, operation.CodeBadRequest.Errorf("op %q: absent takes value true or false and no op", doc.Op)
	case doc.Value == nil || string(doc.Value) == "true":
		c.Op = kv.Equal
	case string(doc.Value) == "false":
		c.Op = kv.NotEqual
	default:
		return c, operation.CodeBadRequest.Errorf("value %s: absent takes true or false", doc.Value)
	}
	return c, nil
}

func compareOp(op string) (kv.CompareOp, error) {
	switch op {
	case "", "=":
		return kv.Equal, nil
	case "!=":
		return kv.NotEqual, nil
	case "<":
		return kv.Less, nil
	case ">":
		return kv.Greater, nil
	}
	return 0, operation.CodeBadRequest.Errorf("op %q: want =, !=, < or >", op)
}

// scalar returns the content of a JSON string without its quotes, and any other JSON value as it is written.
func scalar(value json.RawMessage) string {
	var text string
	if json.Unmarshal(value, &text) == nil {
		return text
	}
	return string(value)
}
