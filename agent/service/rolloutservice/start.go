package rolloutservice

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/agent/operation"
	"grapevine/agent/review"
	"grapevine/gateway/rollout"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// Defaults of a canary.
const (
	defaultPeriod        = time.Minute
	defaultCanaryTimeout = 10 * time.Minute
	defaultManualTimeout = time.Hour
	defaultErrorIncrease = 0.02
	defaultErrors        = 0.10
	defaultSlowdown      = 1.5
)

const (
	maxRolloutTimeout = 24 * time.Hour
	// minCanaryMargin is the time that a canary needs beside its period, to start and to warm up.
	minCanaryMargin = 5 * time.Second
)

// canaryParams are the parameters that need the parameter canary.
var canaryParams = []operation.Param{
	{Name: "manual", Text: "1: the figures neither promote nor abort the canary", Values: operation.SwitchValues()},
	{Name: "canaryPeriod", Text: "how long the canary is measured before it is promoted; 1m by default"},
	{Name: "canaryTimeout", Text: "when the canary is aborted unless it has been promoted; by default 10m or twice the period, with manual 1h; at most 24h"},
	{Name: "maxErrorIncrease", Text: "by how many percentage points the share of 5xx responses may exceed the other nodes' share; 2% by default"},
	{Name: "maxErrors", Text: "the highest share of 5xx responses for a changed key, whatever the other nodes have; 10% by default"},
	{Name: "maxSlowdown", Text: "by which factor the median and the 90th percentile may exceed the other nodes' values; 1.5 by default"},
	{Name: "maxLatency", Text: "the highest 90th percentile for a changed key, whatever the other nodes have; none by default"},
}

// ChangeParams returns the parameters of the writes that can start a rollout.
func ChangeParams() []operation.Param {
	return slices.Concat(operation.WriteParams(), []operation.Param{
		operation.AcceptParam,
		{Name: "confirmWithin", Text: "revert the change unless POST /v1/confirm follows within this time; 1s to 24h"},
		{Name: "canary", Text: "serve the change only on some gateways at first: a percentage, or names or ids of nodes, separated by commas; 100% compares all gateways with the period before"},
	}, canaryParams)
}

// Start is what a request asks for with ChangeParams.
type Start struct {
	kind      rollout.Kind
	record    rollout.Record
	selection Selection
	notices   []spec.Fault
}

// CheckRollout returns the error that an agent would respond with for the parameters of a canary or an unconfirmed change.
func CheckRollout(params url.Values) error {
	q := operation.Query{}
	for name := range params {
		q[name] = params.Get(name)
	}
	_, err := ParseStart(q)
	return err
}

// ParseStart returns nil for an ordinary write.
func ParseStart(q operation.Query) (s *Start, err error) {
	nodes, isCanary := q["canary"]
	_, isUnconfirmed := q["confirmWithin"]
	for _, p := range canaryParams {
		if _, given := q[p.Name]; given && !isCanary {
			return nil, operation.CodeBadRequest.Errorf("%s: needs canary", p.Name)
		}
	}
	s = &Start{kind: rollout.Canary, record: rollout.Record{ID: strings.ToLower(rand.Text()), Manual: q.On("manual")}}
	switch {
	case isCanary && isUnconfirmed:
		return nil, operation.CodeBadRequest.Errorf("canary and confirmWithin can't be used together")
	case isUnconfirmed:
		s.kind = rollout.Unconfirmed
		s.record.Timeout, err = duration(q, "confirmWithin", 0, time.Second)
		return s, err
	case !isCanary:
		return nil, nil
	}
	if s.selection, err = parseSelection(nodes); err != nil {
		return nil, err
	}
	return s, s.parseLimits(q)
}

func parseSelection(text string) (s Selection, err error) {
	if number, is := strings.CutSuffix(text, "%"); is {
		if s.Percent, err = strconv.ParseFloat(number, 64); err != nil || !(s.Percent > 0 && s.Percent <= 100) {
			return s, operation.CodeBadRequest.Errorf("canary %.80q: a percentage must be above 0%% and up to 100%%", text)
		}
		return s, nil
	}
	for name := range strings.SplitSeq(text, ",") {
		name = strings.TrimSpace(name)
		if name == "" {
			return s, operation.CodeBadRequest.Errorf("canary %.80q: must be a percentage such as 10%%, or nodes such as gw-1,gw-2", text)
		}
		s.Nodes = append(s.Nodes, name)
	}
	return s, nil
}

func (s *Start) parseLimits(q operation.Query) error {
	l := &s.record.Limits
	var errs [6]error
	l.Period, errs[0] = duration(q, "canaryPeriod", defaultPeriod, time.Second)
	timeout := min(max(defaultCanaryTimeout, 2*l.Period), maxRolloutTimeout)
	if s.record.Manual {
		timeout = defaultManualTimeout
	}
	s.record.Timeout, errs[1] = duration(q, "canaryTimeout", timeout, time.Second)
	l.Latency, errs[2] = duration(q, "maxLatency", 0, time.Millisecond)
	l.ErrorIncrease, errs[3] = percentage(q, "maxErrorIncrease", defaultErrorIncrease)
	l.Errors, errs[4] = percentage(q, "maxErrors", defaultErrors)
	l.Slowdown = defaultSlowdown
	if text, given := q["maxSlowdown"]; given {
		l.Slowdown, errs[5] = strconv.ParseFloat(text, 64)
		if errs[5] != nil || !(l.Slowdown >= 1.1 && l.Slowdown <= 100) {
			errs[5] = operation.CodeBadRequest.Errorf("maxSlowdown %.80q: must be a factor from 1.1 to 100", text)
		}
	}
	if err := cmp.Or(errs[:]...); err != nil {
		return err
	}
	if !s.record.Manual && s.record.Timeout < l.Period+minCanaryMargin {
		return operation.CodeBadRequest.Errorf("canaryTimeout %s: must exceed canaryPeriod, which is %s, by at least %s", s.record.Timeout, l.Period, minCanaryMargin)
	}
	if s.selection.isAll() {
		s.record.Lead = l.Period
		s.record.Timeout += l.Period
	}
	return nil
}

func duration(q operation.Query, name string, fallback, least time.Duration) (time.Duration, error) {
	text, given := q[name]
	if !given {
		return fallback, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < least || d > maxRolloutTimeout {
		return 0, operation.CodeBadRequest.Errorf("%s %.80q: must be a duration from %s to 24h, such as 5m%s", name, text, least, userinput.DaysHint(text))
	}
	return d, nil
}

// percentage returns a share from 0 to 1. It requires the percent sign, because 0.05 could mean either.
func percentage(q operation.Query, name string, fallback float64) (float64, error) {
	text, given := q[name]
	if !given {
		return fallback, nil
	}
	number, hasSign := strings.CutSuffix(text, "%")
	percent, err := strconv.ParseFloat(number, 64)
	if !hasSign || err != nil || !(percent > 0 && percent <= 100) {
		return 0, operation.CodeBadRequest.Errorf("%s %.80q: must be a percentage above 0%% and up to 100%%, such as 2%%", name, text)
	}
	return percent / 100, nil
}

// IsCanary reports whether the write starts a canary, and not an unconfirmed change.
func (s *Start) IsCanary() bool { return s.kind == rollout.Canary }

// Check returns an error if this node can't start the rollout with a transaction. d may be nil.
func (s *Start) Check(c *operation.Call, d *Decider, t kv.Txn) error {
	if d == nil {
		return operation.CodeRefused.Errorf("this node can't start a canary or an unconfirmed change")
	}
	if n := len(t.Compare) + len(t.Then) + len(t.Else); n == kv.MaxTxnOps { // the record needs one more
		return operation.CodeTooLarge.Errorf("a change that can be undone has at most %d keys; divide it", MaxKeys)
	}
	_, err := c.Node.TimeToStore(c) // the leader then knows the time too, and sets the deadline
	return err
}

// WithRecord returns a transaction whose branches also write the record of the rollout. A canary needs ChooseNodes first.
func (s *Start) WithRecord(c *operation.Call, t kv.Txn) (kv.Txn, error) {
	s.record.Scope = c.Scope()
	s.record.Scope.Prefixes = append([]string{}, c.Prefixes()...)
	value, err := json.Marshal(s.record)
	for _, branch := range []*[]kv.Op{&t.Then, &t.Else} {
		if len(*branch) > 0 {
			*branch = append(slices.Clip(*branch), kv.Put(s.kind.Key(), value))
		}
	}
	return t, err
}

// ChooseNodes selects the nodes that serve a canary, and the nodes that they are compared with. ops and keys are the
// operations of the write and the keys that it changes.
func (s *Start) ChooseNodes(c *operation.Call, d *Decider, ops []kv.Op, keys []kv.Key) (err error) {
	for _, key := range keys {
		if err := CheckKey(s.kind, key); err != nil {
			return err
		}
	}
	var notices []string
	if s.record.Nodes, s.record.Baseline, notices, err = d.Choose(c.R.Context(), s.selection, keys); err != nil {
		return operation.CodeRefused.Errorf("%v", err)
	}
	if !s.selection.isAll() {
		// Whoever names the nodes or decides by hand may direct the requests too. New and deleted keys need none on the baseline.
		strict := s.selection.Nodes == nil && !s.record.Manual && changesValue(c.Node.View(), ops, keys)
		switch problem, refuse := d.checkTraffic(c.R.Context(), &s.record, strict); {
		case refuse:
			return operation.CodeRefused.Errorf("%s", problem)
		case problem != "":
			notices = append(notices, problem)
		}
	}
	for _, notice := range notices {
		s.notices = append(s.notices, spec.Fault{Problem: notice})
	}
	return nil
}

// ChangedKeys returns the keys of a revision without the keys of rollouts.
func ChangedKeys(all []kv.Key) []kv.Key {
	return xslices.Without(all, func(key kv.Key) bool {
		_, owned := rollout.Owns(key)
		return owned
	})
}

// Note replaces the keys of rollouts in the result of a write by notices, and returns the one that s has
// started. s may be nil. before is this node's view before the write.
func Note(c *operation.Call, w *operation.WriteResult, s *Start, t kv.Txn, before kv.View) *Rollout {
	all, ops := w.Result.Changed, operation.BranchOf(t, w.Result)
	w.Result.Changed = ChangedKeys(all)
	if len(all) == len(w.Result.Changed) {
		return nil
	}
	if s != nil && s.kind == rollout.Canary {
		for _, key := range all {
			if changed, _ := rollout.Owns(key); changed != "" && kv.Under(string(s.kind), key) {
				w.Result.Changed = append(w.Result.Changed, changed)
			}
		}
		slices.Sort(w.Result.Changed)
		w.Notices = slices.Concat(s.notices, s.stillOpen(c.Node.Table(), before, ops, w.Result.Changed))
	} else if slices.Contains(all, rollout.Canary.Key()) && !isEnd(t, rollout.Canary) {
		w.Notices = append(w.Notices, spec.Fault{Problem: endOfCanary(before, ops, w.DryRun)})
	}
	if r := rollout.Unconfirmed.Read(before); r != nil && !isEnd(t, r.Kind) {
		w.Notices = append(w.Notices, keptKeys(r, all)...)
	}
	w.Result.Deleted = len(w.Result.Changed) // only requests that delete read it
	if s == nil {
		return nil
	}
	s.record.Deadline = c.Node.Now().Add(s.record.Timeout).UTC().Truncate(time.Second)
	started := Describe(&rollout.Rollout{Record: s.record, Start: kv.Entry{ModRev: w.Result.Rev, By: t.By, Message: t.Message}})
	started.Keys = w.Result.Changed
	return started
}

// Stored returns the rollout that a revision has started, or nil if it is not in a view.
func (s *Start) Stored(view kv.View, rev kv.Rev) *Rollout {
	if r := s.kind.Read(view); r != nil && r.Start.ModRev == rev {
		return Describe(r)
	}
	return nil
}

// keptKeys returns a notice for each key that a write exempts from an undo. changed are all keys of its revision.
func keptKeys(r *rollout.Rollout, changed []kv.Key) (notices []spec.Fault) {
	for _, change := range r.Changes {
		if _, exempt := slices.BinarySearch(changed, r.Kind.Stage(change).Key); !exempt || len(notices) == operation.MaxFindings {
			continue
		}
		problem := fmt.Sprintf("keeps this value even if revision %d is not confirmed", r.Start.ModRev.Rev)
		if _, written := slices.BinarySearch(changed, change.Entry.Key); !written {
			problem = fmt.Sprintf("keeps its value even if revision %d is not confirmed, because its undo would admit too much after this write", r.Start.ModRev.Rev)
		}
		notices = append(notices, spec.Fault{Key: string(change.Entry.Key), Problem: problem})
	}
	return notices
}

// isEnd reports whether a transaction without a start ends a rollout on purpose.
func isEnd(t kv.Txn, kind rollout.Kind) bool {
	return slices.ContainsFunc(t.Then, func(op kv.Op) bool { return op.Key == kind.Key() })
}

// IsRecord reports whether a key is the record of a canary or an unconfirmed change.
func IsRecord(key kv.Key) bool {
	return key == rollout.Canary.Key() || key == rollout.Unconfirmed.Key()
}

func endOfCanary(before kv.View, ops []kv.Op, dryRun bool) string {
	is := "the running canary is"
	if dryRun {
		is = "the running canary would be"
	}
	if result, err := review.After(before, ops); err == nil {
		if r := rollout.Canary.Read(before); r != nil && r.InEffect(result) {
			return is + " promoted, because this write has all its values"
		}
	}
	return is + " aborted, because this write changes one of its keys or makes its values invalid or unsafe"
}

// stillOpen returns a notice if keys of a canary reject requests that the other nodes still accept.
func (s *Start) stillOpen(table operation.Table, before kv.View, ops []kv.Op, keys []kv.Key) []spec.Fault {
	result, _ := review.After(before, ops) // the leader has accepted these operations
	tightened := xslices.Without(keys, func(key kv.Key) bool {
		old, _ := before.Get(key)
		next, _ := result.Get(key)
		return !table.Tightens(string(key), old.Value, next.Value)
	})
	if len(tightened) == 0 {
		return nil
	}
	open := "the other nodes still serve the old, more open configuration until it is promoted"
	if s.record.Lead > 0 {
		open = "all nodes still serve the old, more open configuration until it applies"
	}
	return []spec.Fault{{Problem: "the canary restricts or removes " + rollout.List(tightened) + ", but " + open + "; if that is urgent, write it without a canary"}}
}
