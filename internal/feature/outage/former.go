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

// Former counts requests without a route for the route that would have had them before it was changed or removed. The zero
// value is ready for use. Only Add may be called concurrently.
type Former struct {
	trie  atomic.Pointer[routing.Trie]
	rules []*formerRule
}

type formerRule struct {
	rule    routing.Rule
	removed bool          // its route no longer exists
	left    time.Duration // until it is forgotten
	lost    Counter
	sample  atomic.Pointer[routing.Request] // one of the lost requests
}

// Remember adds a rule that has left the table.
func (f *Former) Remember(rule routing.Rule, removed bool) {
	rule.Value = nil // release the route
	f.rules = append(f.rules, &formerRule{rule: rule, removed: removed, left: maxPause})
}

// Add counts a request without a route.
func (f *Former) Add(q *routing.Request, r Result) {
	trie := f.trie.Load()
	if trie == nil {
		return
	}
	if rule := trie.Match(q).Rule; rule != nil {
		former := rule.Value.(*formerRule)
		if !former.lost.Used() {
			sample := routing.Request{
				Method: strings.Clone(q.Method), Host: bytes.Clone(q.Host), Path: bytes.Clone(q.Path), Query: bytes.Clone(q.Query),
				Client: q.Client, Listener: q.Listener,
			}
			for _, field := range q.Fields { // only the names, because values may be credentials
				sample.Announced = fmt.Appendf(sample.Announced, "%s,", field.Name)
			}
			former.sample.Store(&sample)
		}
		former.lost.Add(r)
	}
}

// MoveTo adds the counts of a step to those of the live routes. If another route now matches the lost requests, its successes
// count for the former one for a few steps, which ends the outage.
func (f *Former) MoveTo(tally Tally, live *routing.Trie) {
	for _, r := range f.rules {
		subject := RoutePrefix + string(r.rule.ID)
		r.left -= Step
		if r.lost.Used() {
			r.lost.MoveTo(tally, subject)
			r.left = maxSilence
		} else if heir := r.heir(live); heir != nil {
			if served := tally[RoutePrefix+string(heir.ID)].Served; served > 0 {
				tally.Add(subject, Counts{Served: max(0, served-tally[subject].Served)}) // it may be its own heir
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
	f.trie.Store(edit.Done())
}

// heir returns the live rule that has the requests of r, or nil.
func (r *formerRule) heir(live *routing.Trie) *routing.Rule {
	if q := r.sample.Load(); q != nil {
		return live.Match(new(*q)).Rule
	}
	if !r.removed {
		return nil
	}
	last := r.rule
	last.Order = math.MaxInt
	return live.Shadowing(&last)
}
