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

const maxFormer = 1000

// Former counts requests for the route that would have had them before it was changed or removed. The zero
// value is ready for use. Only Add and Empty may be called concurrently.
type Former struct {
	trie  atomic.Pointer[routing.Trie]
	rules []*formerRule
}

type formerRule struct {
	rule    routing.Rule
	removed bool          // its route no longer exists
	left    time.Duration // until it is forgotten
	lost    Counter
	sample  atomic.Pointer[lostRequest]
}

// lostRequest is one of the requests that a former rule would have had.
type lostRequest struct {
	routing.Request
	takenBy spec.RouteID // "": it had no route
}

// Remember adds a rule that has left the table.
func (f *Former) Remember(rule routing.Rule, removed bool) {
	rule.Value = nil // release the route
	f.rules = append(f.rules, &formerRule{rule: rule, removed: removed, left: maxPause})
}

// Rules returns the remembered rules.
func (f *Former) Rules() (rules []*routing.Rule) {
	for _, r := range f.rules {
		rules = append(rules, &r.rule)
	}
	return rules
}

// Empty reports whether there are no rules, so that Add would count nothing.
func (f *Former) Empty() bool { return f.trie.Load() == nil }

// Add counts a request if a former rule would have had it, and reports that. taken is the live rule that has it, or nil.
func (f *Former) Add(q *routing.Request, taken *routing.Rule, r Result) bool {
	trie := f.trie.Load()
	if trie == nil {
		return false
	}
	rule := trie.Match(q).Rule
	if rule == nil {
		return false
	}
	former := rule.Value.(*formerRule)
	if taken != nil && (taken.ID == former.rule.ID || taken.Outranks(rule, q.Host)) {
		return false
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

// Takers returns the ids of the routes for which Add has counted requests. Add needs their successes too, because a route that
// has taken over well also responds with some 404s.
func (f *Former) Takers() map[string]bool {
	ids := map[string]bool{}
	for _, r := range f.rules {
		if q := r.sample.Load(); q != nil {
			ids[string(q.takenBy)] = true
		}
	}
	return ids
}

// MoveTo adds the counts of a step to those of the live routes. If another route now matches the lost requests, its successes
// count for the former one for a few steps, which ends the outage.
func (f *Former) MoveTo(tally Tally, live *routing.Trie) {
	for _, r := range f.rules {
		subject := RoutePrefix + string(r.rule.ID)
		r.left -= Step
		if r.lost.Used() {
			if r.lost.failed.Load() > 9*(r.lost.served.Load()+r.lost.excused.Load()) {
				r.left = maxSilence
			} else {
				r.left = min(r.left, minSteps*Step)
			}
			r.lost.MoveTo(tally, subject)
		} else if heir := r.heir(live); heir != nil {
			if n := tally[RoutePrefix+string(heir.ID)]; n.Served+n.Excused > 0 {
				own := tally[subject] // it may be its own heir
				tally.Add(subject, Counts{Served: max(0, n.Served-own.Served), Excused: max(0, n.Excused-own.Excused)})
				r.left = min(r.left, minSteps*Step)
			}
		}
	}
	slices.SortFunc(f.rules, func(a, b *formerRule) int { return cmp.Compare(b.left, a.left) })
	edit := (*routing.Trie)(nil).Edit()
	for i, r := range f.rules {
		if r.left <= 0 || i == maxFormer {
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

// heir returns the live rule that has the requests of r, or nil.
func (r *formerRule) heir(live *routing.Trie) *routing.Rule {
	if q := r.sample.Load(); q != nil {
		rule := live.Match(new(q.Request)).Rule
		if rule != nil && rule.ID == q.takenBy { // its successes with other requests say nothing
			return nil
		}
		return rule
	}
	if !r.removed {
		return nil
	}
	last := r.rule
	last.Order = math.MaxInt
	return live.Shadowing(&last)
}
