package events

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"grapevine/internal/base/escape"
	"grapevine/internal/base/peer"
)

const (
	// maxNames is the maximum number of nodes that an event names.
	maxNames = 5
	// nodeFailedAfter is how long a node must be dead before it is reported, so that a quick restart causes no event.
	nodeFailedAfter = 10 * time.Second
	// warmUp is how long a restarted node may need to notice a failure again.
	warmUp = time.Minute
	// forgetNodeAfter is how long gossip remembers a dead node.
	forgetNodeAfter = 24 * time.Hour
)

// observation is a current problem with the names of the nodes that see it.
type observation struct {
	Problem
	seenBy []string
}

// changes compares the current problems with the journal, and returns the entries to add.
func (r *reporter) changes(config Config) (entries []entry) {
	members := r.o.Cluster.Members()
	current, open, counts := r.observe(members), r.current().open(), map[Kind]int{}
	before := r.differs
	r.differs, r.doubts = map[problemKey]time.Time{}, nil
	// due reports whether a difference has lasted for the delay.
	due := func(key problemKey, delay time.Duration) bool {
		since := cmp.Or(before[key], time.Now())
		if time.Since(since) < delay {
			r.differs[key] = since
			return false
		}
		return true
	}
	for _, key := range slices.SortedFunc(maps.Keys(open), problemKey.compare) {
		counts[key.kind]++
		if _, known := problemTypes[key.kind]; !known || current[key] != nil {
			continue
		}
		if reason, ended := r.ended(open[key], members); ended && due(key, config.endDelay(key.kind)) {
			reason = r.endReason(open[key], reason)
			delete(r.wasDown, open[key].ID)
			entries = append(entries, entry{Event: endEvent(open[key], reason), Problem: key.kind})
		}
	}
	for _, key := range slices.SortedFunc(maps.Keys(current), problemKey.compare) {
		if _, recorded := open[key]; !recorded && counts[key.kind] < maxOpen && due(key, beginDelay(key.kind)) {
			e := beginEvent(current[key].Problem, current[key].seenBy)
			if counts[key.kind]++; counts[key.kind] == maxOpen {
				e.Text += fmt.Sprintf("; %d such problems are open, so further ones are not recorded", maxOpen)
			}
			entries = append(entries, entry{Event: e, Problem: key.kind})
		}
	}
	return entries
}

func beginDelay(kind Kind) time.Duration {
	if kind == NodeFailed {
		return nodeFailedAfter
	}
	return 0
}

func (c Config) endDelay(kind Kind) time.Duration {
	if problemTypes[kind].flaps {
		return c.RecoverAfter
	}
	return 0
}

// observe returns the problems of all nodes and of the cluster itself.
func (r *reporter) observe(members []peer.Member) map[problemKey]*observation {
	current := map[problemKey]*observation{}
	for _, problem := range r.memberProblems(members) {
		current[problem.key()] = &observation{Problem: problem}
	}
	for _, p := range r.peers {
		for _, handle := range p.problems {
			problem := handle.Value()
			if _, known := problemTypes[problem.Kind]; !known { // a later version may have more kinds
				continue
			}
			o := current[problem.key()]
			if o == nil {
				o = &observation{Problem: problem}
				current[problem.key()] = o
			}
			if len(o.seenBy) < maxNames {
				o.seenBy = append(o.seenBy, p.Name)
			}
		}
	}
	return current
}

// memberProblems returns a problem for each node that is down or drained. Without a quorum it returns only one problem, because this
// node can't know whether the others are dead or it is cut off.
func (r *reporter) memberProblems(members []peer.Member) (problems []Problem) {
	var dead []string
	for _, m := range members {
		if m.Dead {
			dead = append(dead, m.Name)
		} else if !m.Alive {
			continue // it has left
		}
		subject := Subject{Node: m.Name, NodeID: m.ID}
		switch peer.ConditionOf(m.Dead, r.o.Cluster.IsDrained(m.ID)) {
		case peer.Down:
			problems = append(problems, Problem{NodeFailed, subject, "it does not respond at " + m.Address})
		case peer.Drained:
			problems = append(problems, Problem{Kind: NodeDrained, Subject: subject})
		}
	}
	if r.hasQuorum() {
		return problems
	}
	reason := "node " + r.o.Name + " finds no leader"
	if slices.Sort(dead); len(dead) > 0 {
		reason += ", and can't reach " + escape.CutList(dead, maxNames)
	}
	return []Problem{{Kind: QuorumLost, Reason: reason}}
}
