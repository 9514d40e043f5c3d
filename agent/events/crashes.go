package events

import (
	"fmt"
	"slices"

	"grapevine/internal/base/xslices"
)

// maxCrashes limits the crashes that the reporter takes from the report of one node.
const maxCrashes = 100

// Crash is the end of an announced instance without a drain, or after a failed trial.
type Crash struct {
	ID       string `json:"id"` // of its event
	Cluster  string `json:"cluster"`
	Instance string `json:"instance"`
	Address  string `json:"address,omitempty"`
	Reason   string `json:"reason"`
	Rejected bool   `json:"rejected,omitempty"` // it has failed its trial
	Watched  bool   `json:"watched,omitempty"`  // it may be announced at another node than the one that reports it
}

// crashes returns a journal entry for each crash that the nodes have newly reported, unless an earlier reporter has already
// recorded it.
func (r *reporter) crashes() (entries []entry) {
	known := r.current().Entries
	for _, p := range r.peers {
		for _, c := range p.newCrashes {
			if slices.ContainsFunc(known, func(e entry) bool { return e.ID == shorten(c.ID) }) {
				continue
			}
			kind, what := InstanceCrashed, "has crashed"
			if c.Rejected {
				kind, what = InstanceRejected, "has failed its trial"
			}
			e := Event{ID: shorten(c.ID), Resolves: shorten(c.ID), Kind: kind, Reason: shorten(c.Reason)}
			e.Subject = Subject{Cluster: shorten(c.Cluster), Destination: shorten(c.Address), Node: p.Name}
			e.Text = shorten(fmt.Sprintf("instance %s/%s on node %s %s: %s", c.Cluster, c.Instance, p.Name, what, c.Reason))
			if c.Watched {
				e.Subject.Node, e.Text = "", shorten(fmt.Sprintf("instance %s/%s %s: %s", c.Cluster, c.Instance, what, c.Reason))
			}
			entries = append(entries, entry{Event: e, Problem: e.Kind})
		}
		p.newCrashes = nil
	}
	return entries
}

// noteCrashes adds to p.newCrashes the crashes in a node's report that its previous report didn't have. Checking the journal
// alone would not do: a full journal drops entries, and their crashes would then be recorded again.
func (p *participant) noteCrashes(reported []Crash) {
	reported = xslices.First(reported, maxCrashes)
	isOld := func(c Crash) bool { return slices.Contains(p.crashes, c) }
	p.newCrashes = append(p.newCrashes, xslices.Without(reported, isOld)...)
	p.crashes = reported
}
