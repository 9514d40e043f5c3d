package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"grapevine/gateway/spec"
	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

// del deletes a key, or with ?recurse=1 a prefix.
func (a *API) del(c *call) error {
	op, conditions, err := a.deletion(c)
	if err != nil {
		return err
	}
	w, err := a.writeUnder(c, conditions, op.Key, op)
	if err != nil {
		return err
	}
	switch {
	case !w.result.Succeeded:
		return conflict(a.Store.View(), op.Key)
	case w.result.Deleted == 0:
		return a.missing(kv.Key(string(op.Key)+op.Prefix), a.Store.View())
	}
	c.answer(w.status(), Deleted{
		Key: string(op.Key) + op.Prefix, Rev: w.result.Rev.String(), Deleted: w.result.Deleted,
		Applied: w.applied, DryRun: w.dryRun, Notices: join(w.notices), Rollout: w.started,
	})
	return nil
}

func (a *API) deletion(c *call) (kv.Op, preconditions, error) {
	var none preconditions
	if c.query.on("recurse") {
		if c.r.Header.Get("If-Match")+c.r.Header.Get("If-None-Match") != "" {
			return kv.Op{}, none, codeBadRequest.errorf("recurse: a condition applies to one key; use POST /v1/txn with compares and a deleteRange")
		}
		if c.rest == "" {
			return kv.Op{}, none, codeBadKey.errorf("recurse: an empty prefix would delete every key")
		}
		return kv.DeleteRange(c.rest), none, deletable(c.rest)
	}
	key, err := writable(c.rest)
	if err != nil {
		return kv.Op{}, none, err
	}
	conditions, err := preconditionsOf(c.r.Header, a.epoch())
	return kv.Delete(key), conditions, err
}

func (a *API) epoch() uint32 { return a.Store.View().Rev().Epoch }

// writeResult is the outcome of a write, with its receipt.
type writeResult struct {
	result  kv.Result
	dryRun  bool
	waited  bool
	reached bool // the requested share of nodes serves it
	applied Applied
	// notices are the restrictions that the write has ended, the live table's faults in the written keys, and the
	// findings of lint.
	notices []spec.Fault
}

// keyWrite is the result of a write that may have started a rollout.
type keyWrite struct {
	writeResult
	started *Rollout // nil for an ordinary write
	// transferTime is added to the default time limit of the receipt.
	transferTime time.Duration
}

// inStore reports whether the keys have their new values.
func (w keyWrite) inStore() bool { return !w.dryRun && (w.started == nil || w.started.Nodes == nil) }

// status returns 202 if the requested receipt was not complete in time: the change is written, but not served
// everywhere yet.
func (w writeResult) status() int {
	if w.waited && !w.reached {
		return http.StatusAccepted
	}
	return http.StatusOK
}

// writeUnder applies op if the preconditions for key hold. If they do not, Succeeded is false in the result.
func (a *API) writeUnder(c *call, p preconditions, key kv.Key, op kv.Op) (w keyWrite, err error) {
	for _, compares := range p.alternatives(key) {
		if w, err = a.write(c, kv.Txn{Compare: compares, Then: []kv.Op{op}}); err != nil || w.result.Succeeded {
			break
		}
	}
	return w, err
}

// auditedKeys is the maximum number of changed keys that a log line names.
const auditedKeys = 10

// write executes a transaction, or validates it for a dry run, and waits for the receipt.
func (a *API) write(c *call, t kv.Txn) (keyWrite, error) {
	c.audited = true
	t.ID, t.At = c.id, a.Now()
	if c.writes++; c.writes > 1 { // the leader applies each transaction id only once
		t.ID = rand.Text()
	}
	t.By, t.Message = c.by(), cmp.Or(t.Message, c.query["message"])
	w := keyWrite{writeResult: writeResult{dryRun: c.query.on("dryRun"), applied: a.unapplied()}, transferTime: transferTime(t)}
	share, err := c.share()
	if err != nil {
		return w, err
	}
	if err := checkMessage(c.query["message"]); err != nil {
		return w, err
	}
	start, err := parseRollout(c.query)
	if err != nil {
		return w, err
	}
	reviewer, before := a.reviewer(), a.Store.View()
	reports, err := a.reviewElsewhere(c, before, t)
	if err != nil {
		return w, err
	}
	if start == nil {
		w.result, err = a.propose(c, t, w.dryRun)
	} else {
		w.result, err = start.propose(c, a.Rollouts, t, w.dryRun)
	}
	if err != nil {
		return w, err
	}
	committed := !w.dryRun && len(w.result.Changed) > 0
	opened := a.opened(c, reviewer, before, t, w.result)
	w.started = noteRollouts(c, &w.writeResult, start, t, before)
	w.notices = slices.Concat(w.notices, a.unenforced(before, t, w.result), opened)
	if committed {
		a.Logger.Info("audit: changed", "by", c.author(), "keys", keyNames(w.result.Changed[:min(len(w.result.Changed), auditedKeys)]), "count", len(w.result.Changed),
			"rev", w.result.Rev.String(), "reason", t.Message)
	}
	w.waited = committed && share != Nobody
	if w.waited {
		a.await(c, &w, share)
	}
	if w.started != nil && !w.dryRun { // the stored record has the leader's deadline, and the first id of a repeated request
		w.started = cmp.Or(start.stored(a.Store.View(), w.result.Rev), w.started)
	}
	written := w.result.Rev
	if !w.inStore() {
		written = kv.Rev{}
	}
	w.notices = append(w.notices, a.lintWrite(c, branchOf(t, w.result), w.result.Changed, written)...)
	w.notices = append(w.notices, openedElsewhere(c, reports, w.result.Changed, w.notices)...)
	return w, nil
}

func (c *call) share() (Share, error) {
	word, given := c.query["wait"]
	if !given {
		return Local, nil
	}
	share, err := ParseShare(word)
	if err != nil {
		return share, codeBadRequest.errorf("wait %v", err)
	}
	return share, nil
}

// propose executes the write, or validates it for a dry run.
func (a *API) propose(c *call, t kv.Txn, dryRun bool) (kv.Result, error) {
	if err := errors.Join(a.checkScope(c, t), a.checkGenerated(c, t), sealed(t)); err != nil {
		return kv.Result{}, err
	}
	bound := cmp.Or(c.timeout, a.Bound+transferTime(t))
	ctx, cancel := context.WithTimeout(c.r.Context(), bound)
	defer cancel()
	write := a.Log.Propose
	if dryRun {
		write = a.Log.Trial
	}
	result, err := kv.Result{}, a.checkUndo(ctx, c, t)
	if err == nil {
		result, err = write(ctx, t)
	}
	if failureOf(err) == nil && errors.Is(err, context.DeadlineExceeded) {
		// The log guarantees that the write was not tried.
		err = codeTimeout.errorf("the write was still queued after %s", bound)
	}
	return result, err
}

// checkMessage returns an error unless the message is one line of text, so that the history remains readable.
func checkMessage(message string) error {
	const most = 1024 // bytes
	switch {
	case len(message) > most:
		return codeBadRequest.errorf("message: has %d bytes, want at most %d", len(message), most)
	case !utf8.ValidString(message) || strings.ContainsFunc(message, unicode.IsControl):
		return codeBadRequest.errorf("message %q: must be one line of text", message)
	}
	return nil
}

// await waits for the receipt. A quarantined key counts as applied, because nothing more will happen to it; the
// receipt mentions it.
func (a *API) await(c *call, w *keyWrite, share Share) {
	ctx, cancel := context.WithTimeout(c.r.Context(), cmp.Or(c.timeout, a.WaitBound+w.transferTime))
	defer cancel()
	w.applied, w.reached = a.receipt(ctx, w.result.Rev, share)
	if a.Gateway == nil || a.Gateway.Table().Rev().Compare(w.result.Rev) < 0 {
		return
	}
	for _, fault := range a.Gateway.Table().Faults() {
		if slices.Contains(w.result.Changed, kv.Key(fault.Key)) {
			w.notices = append(w.notices, fault)
		}
	}
}

// receipt waits until the share of nodes serves rev.
func (a *API) receipt(ctx context.Context, rev kv.Rev, share Share) (Applied, bool) {
	if share == Local {
		began := time.Now()
		reached := a.awaitHere(ctx, rev) == nil
		applied := a.unapplied()
		applied.Ms = time.Since(began).Milliseconds()
		if reached {
			applied.Nodes = 1
		}
		return applied, reached
	}
	r := a.Cluster.Await(ctx, rev, share)
	return Applied{
		Nodes: r.Nodes, Of: r.Of, Ms: r.Took.Milliseconds(), Slowest: r.Slowest, Missing: r.Missing, Unreachable: r.Unreachable,
		NoGateway: a.Gateway == nil,
	}, r.Nodes >= share.Of(r.Of)
}

func (a *API) unapplied() Applied { return Applied{Of: a.live(), NoGateway: a.Gateway == nil} }

// awaitHere waits until this node serves rev, or has stored it if it runs no gateway.
func (a *API) awaitHere(ctx context.Context, rev kv.Rev) error {
	if a.Gateway != nil {
		return a.Gateway.Wait(ctx, rev)
	}
	return sleep.Until(ctx, a.Store.Changed, func() bool { return a.Store.View().Rev().Compare(rev) >= 0 })
}

// join concatenates faults, and leaves out repetitions. The result is never nil, so that it is encoded as [].
func join(parts ...[]spec.Fault) []spec.Fault {
	seen := map[spec.Fault]bool{}
	return slices.DeleteFunc(append([]spec.Fault{}, slices.Concat(parts...)...), func(f spec.Fault) (repeated bool) {
		repeated, seen[f] = seen[f], true
		return repeated
	})
}

func keyNames(keys []kv.Key) []string {
	names := make([]string, len(keys))
	for i, key := range keys {
		names[i] = strings.Clone(string(key))
	}
	return names
}
