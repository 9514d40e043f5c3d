package outage

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

const maxPreviousRoutes = 1000

// PreviousRoutes counts requests for the route that would have had them before it was changed or removed. The zero
// value is ready for use. Only Add and Empty may be called concurrently.
type PreviousRoutes struct {
	trie  atomic.Pointer[routing.Trie]
	rules []*previousRule
}

type previousRule struct {
	rule    routing.Rule
	removed bool          // its route no longer exists, or is shadowed
	left    time.Duration // until it is forgotten
	lost    Counter
	sample  atomic.Pointer[lostRequest]
	heir    atomic.Value // the spec.RouteID of the live route that matches its requests, or ""
}

// lostRequest is one of the requests that a former rule would have had.
type lostRequest struct {
	routing.Request
	takenBy spec.RouteID // "": it had no route
}

// Remember adds a rule that has left the table, or that another one has begun to shadow.
func (f *PreviousRoutes) Remember(rule routing.Rule, removed bool) {
	rule.Value = nil // release the route
	f.rules = append(f.rules, &previousRule{rule: rule, removed: removed, left: maxPause})
}

// Rules returns the remembered rules.
func (f *PreviousRoutes) Rules() (rules []*routing.Rule) {
	for _, r := range f.rules {
		rules = append(rules, &r.rule)
	}
	return rules
}

// Empty reports whether there are no rules, so that Add would count nothing.
func (f *PreviousRoutes) Empty() bool { return f.trie.Load() == nil }

// Add counts a request if a former rule would have had it, and reports that. taken is the live rule that has it, or nil.
func (f *PreviousRoutes) Add(q *routing.Request, taken *routing.Rule, r Result) bool {
	trie := f.trie.Load()
	if trie == nil {
		return false
	}
	rule := trie.Match(q).Rule
	if rule == nil {
		return false
	}
	former := rule.Value.(*previousRule)
	if taken != nil {
		hadItBefore := !former.hasHeir(taken.ID) && taken.Outranks(rule, q.Host)
		if hadItBefore || taken.ID == former.rule.ID {
			return false
		}
	}
	if !former.lost.Used() {
		former.sample.Store(newLostRequest(q, taken))
	}
	former.lost.Add(r)
	return true
}

func newLostRequest(q *routing.Request, taken *routing.Rule) *lostRequest {
	lost := &lostRequest{Request: routing.Request{
		Method: strings.Clone(q.Method), Host: bytes.Clone(q.Host), Path: bytes.Clone(q.Path), Query: bytes.Clone(q.Query),
		Client: q.Client, Listener: q.Listener,
	}}
	for _, field := range q.Fields { // only the names, because values may be credentials
		lost.Announced = fmt.Appendf(lost.Announced, "%s,", field.Name)
	}
	if taken != nil {
		lost.takenBy = taken.ID
	}
	return lost
}

// FindReplacements returns the ids of the routes that now get requests of former rules. Add needs all their results, because only a
// success of such a request shows that a route has taken over well.
func (f *PreviousRoutes) FindReplacements(live *routing.Trie) map[string]bool {
	ids := map[string]bool{}
	for _, r := range f.rules {
		var heir spec.RouteID
		if rule := r.findHeir(live); rule != nil {
			heir = rule.ID
		}
		r.heir.Store(heir)
		if heir != r.rule.ID {
			ids[string(heir)] = true
		}
		if q := r.sample.Load(); q != nil {
			ids[string(q.takenBy)] = true
		}
	}
	return ids
}

// MoveTo adds the counts of a step to the counts of the live routes. A rule whose requests are served is forgotten after a few steps.
func (f *PreviousRoutes) MoveTo(tally Tally) {
	for _, r := range f.rules {
		subject := RoutePrefix + string(r.rule.ID)
		r.left -= Step
		if r.lost.Used() {
			if r.lost.failed.Load() > 9*(r.lost.served.Load()+r.lost.excused.Load()) {
				r.left = maxSilence
				tally.Add(subject, Counts{Lost: float64(r.lost.failed.Load())})
			} else {
				r.left = min(r.left, minSteps*Step)
			}
			r.lost.MoveTo(tally, subject)
		} else if own := tally[subject]; r.hasHeir(r.rule.ID) && own.Served+own.Excused > 0 {
			r.left = min(r.left, minSteps*Step)
		}
	}
	slices.SortFunc(f.rules, func(a, b *previousRule) int { return cmp.Compare(b.left, a.left) })
	edit := (*routing.Trie)(nil).Edit()
	for i, r := range f.rules {
		if r.left <= 0 || i == maxPreviousRoutes {
			f.rules = slices.Delete(f.rules, i, len(f.rules))
			break
		}
		rule := r.rule
		rule.ID, rule.Value = spec.RouteID(fmt.Sprintf("%03d", i)), r // a route may have several; the id decides between equal ones
		edit.Insert(&rule)
	}
	if len(f.rules) == 0 {
		f.trie.Store(nil)
		return
	}
	f.trie.Store(edit.Done())
}

func (r *previousRule) hasHeir(id spec.RouteID) bool {
	heir, _ := r.heir.Load().(spec.RouteID)
	return heir == id
}

// findHeir returns the live rule that has the requests of r, or nil.
func (r *previousRule) findHeir(live *routing.Trie) *routing.Rule {
	if q := r.sample.Load(); q != nil {
		return live.Match(new(q.Request)).Rule
	}
	if !r.removed {
		return nil
	}
	last := r.rule
	last.Order = math.MaxInt
	return live.Shadowing(&last)
}
