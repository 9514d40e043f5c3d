package rolloutservice

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"grapevine/agent/restore"
	"grapevine/gateway/auth/block"
	"grapevine/gateway/plan"
	"grapevine/gateway/rollout"
	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

// Amend implements consensus.Amend. It completes the writes that start or end a rollout, and lets other writes end one
// in the same revision. Only a start, and the write of a token with prefixes, can be refused.
func (d *Decider) Amend(c kv.Commit, ops []kv.Op, current, candidate kv.View) (*consensus.Amendment, error) {
	if err := d.checkAuthor(c, current, candidate); err != nil {
		return nil, err
	}
	exists := func(k rollout.Kind) bool {
		_, before := current.Get(k.Key())
		_, after := candidate.Get(k.Key())
		return before || after
	}
	if !exists(rollout.Canary) && !exists(rollout.Unconfirmed) {
		return nil, nil
	}
	w := &write{Decider: d, commit: c, current: current, candidate: candidate, Amendment: consensus.Amendment{Ops: slices.Clone(ops), Message: c.Message}}
	for _, effect := range c.Effects {
		if _, owned := rollout.Owns(effect.Entry.Key); !owned {
			w.changes = append(w.changes, effect)
		}
	}
	if plan.Written(rollout.Canary.Key(), current, candidate) {
		return w.start(rollout.Canary)
	}
	w.followCanary()
	if plan.Written(rollout.Unconfirmed.Key(), current, candidate) {
		return w.start(rollout.Unconfirmed)
	}
	w.followUnconfirmed()
	return &w.Amendment, nil
}

// write is a write that is being amended.
type write struct {
	*Decider
	consensus.Amendment
	commit             kv.Commit
	current, candidate kv.View
	changes            []kv.Effect // of the commit, without the keys of rollouts
}

func (w *write) touches(key kv.Key) bool {
	_, found := slices.BinarySearchFunc(w.changes, key, func(e kv.Effect, key kv.Key) int { return cmp.Compare(e.Entry.Key, key) })
	return found
}

// MaxKeys is the number of keys whose comparisons and operations fit into one transaction with the comparison and the operation of the record.
const MaxKeys = kv.MaxTxnOps/2 - 1

// start stores the changes of a rollout. The check has accepted the write as it is, so the new values are valid.
func (w *write) start(kind rollout.Kind) (*consensus.Amendment, error) {
	if len(w.changes) == 0 {
		return &consensus.Amendment{}, nil
	}
	if running := kind.Read(w.current); running != nil {
		return nil, &consensus.RefusedError{Message: Busy(running)}
	}
	staged, size := make([]kv.Op, len(w.changes)), 0
	for i, change := range w.changes {
		if err := CheckKey(kind, change.Entry.Key); err != nil {
			return nil, err
		}
		size += len(change.Entry.Value)
		if kind == rollout.Unconfirmed {
			old, existed := w.current.Get(change.Entry.Key)
			if err := checkCredentials(change.Entry.Key, old.Value, change.Entry.Value); err != nil {
				return nil, err
			}
			old.Key, size = change.Entry.Key, size+len(old.Value)
			change = kv.Effect{Entry: old, Deleted: !existed}
		}
		staged[i] = kind.Stage(change)
		size += 2 * len(staged[i].Key)
	}
	switch most := kv.MaxTxnBytes - 1<<10; { // the rest is for the key of the record
	case len(staged) > MaxKeys:
		return nil, &kv.LimitError{What: "the number of keys of a change that can be undone", Got: len(staged), Max: MaxKeys}
	case size > most:
		return nil, &kv.LimitError{What: "the size in bytes of a change that can be undone, with the values that it saves", Got: size, Max: most}
	}
	record := kind.Read(w.candidate).Record
	record.Deadline = w.o.Now().Add(record.Timeout).UTC().Truncate(time.Millisecond)
	if kind == rollout.Unconfirmed {
		record.Publishes = len(w.o.Review().Table.Published(w.candidate, w.current)) > 0
	}
	value, err := json.Marshal(record)
	if err != nil {
		return nil, err
	}
	if kind == rollout.Canary {
		w.Ops, w.Message = nil, withReason("canary on "+rollout.Names(record.Nodes), w.Message)
	}
	// The stored data of an earlier release may have keys of another rollout.
	w.Ops = slices.Concat(w.Ops, []kv.Op{kv.DeleteRange(string(kind)), kv.Put(kind.Key(), value)}, staged)
	if kind == rollout.Canary {
		w.followCanaryStart()
	}
	result, err := after(w.current, w.commit, w.Ops)
	if err != nil {
		return nil, err
	}
	return &w.Amendment, w.o.Check(w.current, result) // the store needs room for both versions
}

// Busy returns why no other rollout of the same kind can start.
func Busy(r *rollout.Rollout) string {
	by, _ := kv.AuthorOf(r.Start.By)
	if r.Kind == rollout.Canary {
		return fmt.Sprintf("the canary that %s started in revision %d is still running, and there can only be one; wait for it, or end it with agent canary promote or agent canary abort",
			by, r.Start.ModRev.Rev)
	}
	return fmt.Sprintf("the change of %s in revision %d is not confirmed yet, and there can only be one; wait until it is reverted at %s, or run agent config confirm",
		by, r.Start.ModRev.Rev, r.Deadline.Format(time.RFC3339))
}

// CheckKey returns a spec.Fault if a key can't be part of a rollout.
func CheckKey(kind rollout.Kind, key kv.Key) error {
	under := func(prefix string) bool { return kv.Under(prefix, key) }
	switch {
	case kind == rollout.Canary && !slices.ContainsFunc([]string{plan.RoutePrefix, plan.ClusterPrefix, plan.TenantPrefix}, under):
		return spec.Fault{Key: string(key), Problem: "can't be in a canary, which is only for routes, clusters and tenants; write it separately"}
	case under(plan.RequirementPrefix):
		return spec.Fault{Key: string(key), Problem: "is never reverted automatically; write it without --confirm-within, and try it with mode=observe first"}
	case under(block.Prefix):
		return spec.Fault{Key: string(key), Problem: "is a block, which is never reverted automatically; end it with agent block remove first, or omit --confirm-within"}
	case restore.KindOf(key) != "" || !restore.Restorable(key):
		return spec.Fault{Key: string(key), Problem: "is never reverted automatically, because a revoked credential must not come back; write it separately, without --confirm-within"}
	}
	return nil
}

// checkCredentials returns a spec.Fault if an undo would replace the credentials within a value with earlier ones.
func checkCredentials(key kv.Key, old, next []byte) error {
	if _, has := spec.HideCredentials(string(key), next); !has || bytes.Equal(spec.KeepCredentials(string(key), old, next), old) {
		return nil
	}
	return spec.Fault{Key: string(key), Problem: "its users are never reverted automatically, because a revoked credential must not come back; change them separately, without --confirm-within"}
}

// followCanary ends the canary if the write deletes its record, changes one of its keys, or makes its values invalid.
func (w *write) followCanary() {
	r := rollout.Canary.Read(w.current)
	if r == nil {
		return
	}
	outcome := rollout.Outcome{Result: rollout.Aborted}
	touched := slices.DeleteFunc(r.Keys(), func(key kv.Key) bool { return !w.touches(key) })
	if len(touched) > 0 && r.InEffect(w.candidate) {
		outcome.Result = rollout.Promoted
	}
	decision := "canary " + outcome.Result
	switch _, remains := w.candidate.Get(r.Start.Key); {
	case !remains && strings.HasPrefix(w.Message, decision):
	case !remains:
		outcome.Reason = decision + ": a rollback, a restore or a delete has removed it"
	case outcome.Result == rollout.Promoted:
		outcome.Reason = decision + ": another write has the same values"
	case len(touched) > 0:
		outcome.Reason = decision + ": another write has changed " + rollout.List(touched)
	default:
		if err := w.checkOverlay(r); err != nil {
			outcome.Reason = decision + ": another write has made it invalid: " + oneLine(err.Error())
		} else if unsafe := w.unsafeKeys(r); len(unsafe) > 0 {
			outcome.Reason = decision + ": together with another write, it would admit too much: " + rollout.List(unsafe)
		} else {
			return
		}
	}
	if p := w.LocalProgress(); p.ID == r.ID {
		outcome.Comparisons = p.Comparisons
	}
	w.end(r, outcome, figures(outcome.Comparisons))
}

func (w *write) changesConfiguration() bool {
	return slices.ContainsFunc(w.changes, func(e kv.Effect) bool { return kv.Under("gateway", e.Entry.Key) && !spec.Managed(string(e.Entry.Key)) })
}

// checkOverlay validates the values of a canary together with the write.
func (w *write) checkOverlay(r *rollout.Rollout) error {
	if !w.changesConfiguration() {
		return nil
	}
	t := r.End(r.Changes, "")
	promoted, err := after(w.candidate, kv.Commit{Rev: w.candidate.Rev().Next(), Prev: w.candidate.Head().Hash}, append(t.Then, kv.DeleteRange(string(r.Kind))))
	if err != nil {
		return err
	}
	return w.o.Check(w.candidate, promoted)
}

// followUnconfirmed ends an unconfirmed change if the write deletes its record. Otherwise, it exempts the keys of the
// write from being reverted, and those whose undo would then admit too much.
func (w *write) followUnconfirmed() {
	r := rollout.Unconfirmed.Read(w.current)
	if r == nil {
		return
	}
	touched := xslices.Without(r.Changes, func(e kv.Effect) bool { return !w.touches(e.Entry.Key) })
	switch _, remains := w.candidate.Get(r.Start.Key); {
	case !remains && strings.HasPrefix(w.commit.Message, confirmedMessage) && len(w.changes) == 0:
		w.end(r, rollout.Outcome{Result: rollout.Confirmed}, "")
	case !remains && strings.HasPrefix(w.commit.Message, rollout.Reverted):
		w.end(r, rollout.Outcome{Result: rollout.Reverted}, "")
	case !remains || len(touched) == len(r.Changes):
		w.end(r, rollout.Outcome{Result: rollout.Superseded, Reason: fmt.Sprintf("the unconfirmed revision %d is superseded", r.Start.ModRev.Rev)}, "")
	default:
		for _, change := range touched {
			w.Ops = append(w.Ops, rollout.Keep(change)...)
		}
		w.pin(r, w.unsafeKeys(r), len(r.Changes)-len(touched))
	}
}

// pin exempts sorted keys of an unconfirmed change from being reverted. If they are all that are left, the change ends.
func (w *write) pin(r *rollout.Rollout, keys []kv.Key, left int) {
	if len(keys) == 0 {
		return
	}
	reason := "the undo of " + rollout.List(keys) + " would admit too much after this write"
	if len(keys) == left {
		w.end(r, rollout.Outcome{Result: rollout.Superseded, Reason: fmt.Sprintf("the unconfirmed revision %d is superseded: %s", r.Start.ModRev.Rev, reason)}, "")
		return
	}
	w.Message = strings.TrimPrefix(w.Message+"; "+reason+", and is left out", "; ")
	for _, change := range r.Changes {
		if _, found := slices.BinarySearch(keys, change.Entry.Key); found {
			w.Ops = append(w.Ops, rollout.Pin(change)...)
		}
	}
}

// end deletes a rollout and stores its outcome. If that has no reason, it is the write's message.
func (w *write) end(r *rollout.Rollout, o rollout.Outcome, figures string) {
	if o.Reason == "" {
		o.Reason, w.Message = w.commit.Message+figures, w.Message+figures
	} else {
		o.Reason += figures
		w.Message = strings.TrimPrefix(w.Message+"; "+o.Reason, "; ")
	}
	o.ID, o.Rev, o.At, o.Keys = r.ID, w.commit.Rev.String(), w.o.Now().UTC().Truncate(time.Millisecond), append(r.Keys(), r.Kept...)
	o.By, _ = kv.AuthorOf(w.commit.By)
	w.Ops = slices.Concat(w.Ops, []kv.Op{kv.DeleteRange(string(r.Kind))}, o.Store(w.current))
}

// after returns the view in which ops have replaced the effects of c.
func after(view kv.View, c kv.Commit, ops []kv.Op) (kv.View, error) {
	c, _ = view.Revise(c, ops)
	if c.Rev.IsZero() {
		return view, nil
	}
	return view.Apply(c)
}

func withReason(text, reason string) string {
	if reason == "" {
		return text
	}
	return text + ": " + reason
}

// oneLine returns a text that may come from another node as a part of a revision's message.
func oneLine(text string) string {
	const most = 1200 // bytes; an operator's message has up to 1,024
	return escape.Line(escape.Cut(text, most))
}
