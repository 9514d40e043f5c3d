package rollout

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// outcomePrefix is followed by the id of a rollout.
const outcomePrefix = "cluster/outcomes/"

const (
	// maxOutcomes is the number of outcomes in the store. A command that waits must find its own, even if further rollouts have
	// ended since it last asked.
	maxOutcomes = 10
	// MaxListed is the maximum number of keys, nodes and comparisons in an outcome.
	MaxListed = 20
)

// Values of Outcome.Result.
const (
	Promoted   = "promoted"
	Aborted    = "aborted"
	Confirmed  = "confirmed"
	Reverted   = "reverted"
	Superseded = "superseded"
)

// Outcome describes how a rollout has ended.
type Outcome struct {
	ID          string       `json:"id" doc:"the id of the canary or the unconfirmed change"`
	Result      string       `json:"result" doc:"of a canary: promoted or aborted; of an unconfirmed change: confirmed, reverted, or superseded if later writes have changed all its keys"`
	Reason      string       `json:"reason" doc:"one line for people, which is also in the history"`
	Rev         string       `json:"rev" doc:"the revision that ended it"`
	At          time.Time    `json:"at" doc:"when it ended, by the cluster's time"`
	By          string       `json:"by" doc:"the author of that revision"`
	Keys        []kv.Key     `json:"keys" doc:"its first 20 keys"`
	MoreKeys    int          `json:"moreKeys,omitempty" doc:"the number of its other keys"`
	Comparisons []Comparison `json:"comparisons,omitempty" doc:"the first 20 of the last figures of a canary, the worst first"`
}

// OfCanary reports whether the rollout was a canary.
func (o Outcome) OfCanary() bool { return o.Result == Promoted || o.Result == Aborted }

// Values of Comparison.Decision, from the worst to the best.
const (
	Worse        = "worse"
	TooFew       = "too few requests"
	Inconclusive = "inconclusive"
	Unused       = "unused"
	Good         = "ok"
)

// Comparison contains the figures of both groups of nodes for some requests.
type Comparison struct {
	Subject  string  `json:"subject" doc:"the key of the route, cluster or tenant whose requests are counted, all requests, or other keys"`
	Canary   Figures `json:"canary" doc:"the nodes with the new values"`
	Baseline Figures `json:"baseline" doc:"the nodes with the old values"`
	Decision string  `json:"verdict" doc:"ok, worse, inconclusive, too few requests, or unused: deleted, and without requests"`
	Detail   string  `json:"detail,omitempty" doc:"the figures that are worse or inconclusive"`
}

// Figures summarize requests.
type Figures struct {
	Requests     uint64  `json:"requests" doc:"number of finished requests"`
	ServerErrors uint64  `json:"serverErrors" doc:"those with a 5xx status, or with a response that broke off"`
	ClientErrors uint64  `json:"clientErrors" doc:"those with a 4xx status, including those without a route"`
	P50Ms        float64 `json:"p50Ms" doc:"median duration in milliseconds, without errors and responses from the cache; 0 if there are none"`
	P90Ms        float64 `json:"p90Ms" doc:"their 90th percentile"`
}

// Outcomes returns the outcomes in the store, the newest first.
func Outcomes(view kv.View) (outcomes []Outcome) {
	for _, entry := range newestFirst(view) {
		var o Outcome
		if json.Unmarshal(entry.Value, &o) == nil {
			outcomes = append(outcomes, o)
		}
	}
	return outcomes
}

func newestFirst(view kv.View) []kv.Entry {
	return slices.SortedFunc(view.Under(outcomePrefix), func(a, b kv.Entry) int { return b.ModRev.Compare(a.ModRev) })
}

// Store returns the operations that add o to the outcomes in view, and delete the oldest.
func (o Outcome) Store(view kv.View) []kv.Op {
	o.MoreKeys = max(0, len(o.Keys)-MaxListed)
	o.Keys, o.Comparisons = xslices.First(o.Keys, MaxListed), xslices.First(o.Comparisons, MaxListed)
	value, _ := json.Marshal(o) // its numbers are finite
	var ops []kv.Op
	entries := newestFirst(view)
	for _, old := range entries[min(len(entries), maxOutcomes-1):] {
		ops = append(ops, kv.Delete(old.Key))
	}
	return append(ops, kv.Put(kv.Key(outcomePrefix+o.ID), value))
}

// List returns the first names and the number of the others, for a message.
func List[S ~string](names []S) string { return list(names, 0) }

// KeyList is List for all keys of the rollout.
func (o Outcome) KeyList() string { return list(o.Keys, o.MoreKeys) }

func list[S ~string](names []S, others int) string {
	const most = 3
	shown := xslices.Strings(xslices.First(names, most))
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(shown, ", "), len(names)-most+others)
	}
	return strings.Join(shown, ", ")
}
