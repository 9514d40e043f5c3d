package upstream

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

// Each node lists the clusters whose breakers its own failures have opened in one ephemeral key,
// gateway/breakers/{nodeId}. It has no key while there are none.
const hintPrefix = "gateway/breakers/"

// hintReport is the value of a key below hintPrefix.
type hintReport struct {
	Open []string `json:"open"`
}

const (
	// hintDelay is how long changes are collected before hints are exchanged again.
	hintDelay = 100 * time.Millisecond
	// hintRecheck is how often a node that reports something checks whether that has expired, or failed to be written.
	hintRecheck = time.Second
)

// ShareBreakers exchanges hints about open circuit breakers with the other nodes, until ctx is done.
func (r *Registry) ShareBreakers(ctx context.Context) {
	if r.o.Peers == nil {
		return
	}
	failing := false
	for {
		own, keys := r.breakersChanged.Next(), r.o.Source.Changed()
		self, living, nodes := r.o.Peers.Gateways()
		view := r.o.Source.View()
		open, some := r.takeHints(view, self, living)
		err := r.report(view, self, open)
		if err != nil && !failing {
			r.o.Logger.Warn("other nodes don't learn of this node's circuit breakers", "err", err)
		}
		failing = err != nil
		var again <-chan time.Time
		if len(open) > 0 || failing {
			again = time.After(hintRecheck)
		}
		if !some {
			keys = nil
		}
		select {
		case <-own:
		case <-keys:
		case <-nodes:
		case <-again:
		case <-ctx.Done():
		}
		if !sleep.For(ctx, hintDelay) {
			return
		}
	}
}

// isolation is the state at the beginning of Isolate.
type isolation struct {
	since time.Time
	open  []string // clusters with an open breaker
}

// Isolate stops or resumes the exchange of hints. A node is isolated while its configuration differs from the configuration of the
// others. At the end, breakers and ejections forget the failures of that time. Calls must not overlap.
func (r *Registry) Isolate(on bool) {
	before := r.isolated.Load()
	switch {
	case on == (before != nil):
		return
	case on:
		r.isolated.Store(&isolation{time.Now(), r.OpenBreakers()})
	default:
		for key := range r.withBreaker.Range {
			c := key.(*Cluster)
			if _, failures := c.breaker.Counts(); (failures > 0 || c.breaker.Tripped()) && !slices.Contains(before.open, c.ID) {
				c.breaker.Reset()
			}
		}
		r.Health.EndEjections(before.since)
		r.isolated.Store(nil)
	}
	r.breakersChanged.Notify()
}

// takeHints tells each breaker how many other nodes report its cluster. It returns the clusters that this node must
// report, and whether it has any breakers.
func (r *Registry) takeHints(view kv.View, self string, living []string) (open []string, some bool) {
	var reported map[string]int
	for key := range r.withBreaker.Range {
		if !some {
			some, reported = true, readHints(view, self, living)
		}
		c := key.(*Cluster)
		if r.isolated.Load() != nil {
			c.breaker.SetHints(0)
			continue
		}
		c.breaker.SetHints(reported[c.ID])
		if c.breaker.OpenedLocally() {
			open = append(open, c.ID)
		}
	}
	slices.Sort(open)
	return slices.Compact(open), some
}

// readHints counts the reports for each cluster. A report counts only if its own node wrote it and is alive.
func readHints(view kv.View, self string, living []string) map[string]int {
	reported := map[string]int{}
	for _, node := range living {
		entry, ok := view.Get(kv.Key(hintPrefix + node))
		if !ok || node == self || entry.Own == nil || string(entry.Own.Owner) != node || entry.Own.Orphaned {
			continue
		}
		var report hintReport
		if json.Unmarshal(entry.Value, &report) != nil {
			continue
		}
		slices.Sort(report.Open)
		for _, id := range slices.Compact(report.Open) {
			reported[id]++
		}
	}
	return reported
}

// report writes this node's key, with as many of the clusters as fit. It also withdraws a key from before a restart.
func (r *Registry) report(view kv.View, self string, open []string) error {
	key := kv.Key(hintPrefix + self)
	entry, exists := view.Get(key)
	if len(open) == 0 {
		if !exists {
			return nil
		}
		return r.o.Peers.Withdraw(key)
	}
	size := len(`{"open":[]}`)
	for i, id := range open {
		if size += len(id) + len(`"",`); size > ephemeral.MaxValueBytes {
			open = open[:i]
			break
		}
	}
	value, err := json.Marshal(hintReport{open})
	if err != nil || exists && bytes.Equal(entry.Value, value) {
		return err
	}
	return r.o.Peers.Put(key, value)
}
