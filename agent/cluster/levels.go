package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"grapevine/agent/api"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// FeatureLevel is the version of the data that this program can read, both from the store and from other
// nodes. It is incremented by each release that stores or sends something which the previous release can't
// read. Nodes of the first release report no level, which counts as 0.
const FeatureLevel = 3

// lowestLevel returns the lowest feature level of all nodes: those in levels, all live nodes, and all raft
// servers. Dead servers count because they will read the log entries that they missed. A node that has not
// reported a level yet counts as 0. Log entries, snapshots and frames are written in the format of the lowest
// level. A call takes microseconds for each node, so do not call it for every frame.
func (m *member) lowestLevel() int {
	if m.met.Load() == nil {
		return 0 // the node is still entering the cluster
	}
	levels, lowest := m.n.facts().of, FeatureLevel
	for _, facts := range levels {
		lowest = min(lowest, facts.Level)
	}
	for _, other := range m.members() {
		if alive(other) {
			lowest = min(lowest, levels[string(other.ID)].Level)
		}
	}
	if m.raft != nil {
		for _, server := range m.raft.Peers() {
			lowest = min(lowest, levels[server.Node].Level)
		}
	}
	return lowest
}

// LowestLevel returns the lowest feature level of the cluster's nodes, or FeatureLevel if this node is not in
// a cluster.
func (n *Node) LowestLevel() int {
	if m := n.member.Load(); m != nil {
		return m.lowestLevel()
	}
	return FeatureLevel
}

// check validates a write on the leader: the gateway must accept it, the store must have room for it, and all
// nodes must be able to read it.
func (m *member) check(current, candidate kv.View) error {
	if err := m.checkSteps(current, candidate); err != nil { // first, because the gateway's fault would name no node
		return err
	}
	if m.n.o.Check != nil {
		if err := m.n.o.Check(current, candidate); err != nil {
			return err
		}
	}
	if err := m.capacity.check(current, candidate); err != nil {
		return err
	}
	if err := m.keyring.checkSecrets(current, candidate); err != nil {
		return err
	}
	return m.readable(current, candidate)
}

// readable rejects a write if a node is too old to read a part of it. Parts that are already in the key's
// present value are accepted: the old node fails to read that value anyway, and operators must still be able
// to change or disable such a route. A node that has just joined and has not reported its facts yet is
// ignored.
func (m *member) readable(current, candidate kv.View) error {
	var levels map[string]NodeFacts
	var faults spec.Faults
	for _, key := range changedKeys(current, candidate) {
		for _, part := range addedParts(key, current, candidate) {
			if levels == nil {
				levels = m.n.facts().of
			}
			if behind := tooOld(levels, part.Level); behind != "" {
				faults = append(faults, needsLevel(string(key), part, behind))
			}
		}
	}
	if faults != nil {
		return &api.UpgradeError{Faults: faults}
	}
	return nil
}

// Readable is the check of writes for the parts of an ephemeral value, which passes no leader. The error is an
// *api.UpgradeError.
func (n *Node) Readable(key string, parts ...spec.Newer) error {
	levels := n.facts().of
	for _, part := range parts {
		if behind := tooOld(levels, part.Level); behind != "" {
			return &api.UpgradeError{Faults: spec.Faults{needsLevel(key, part, behind)}}
		}
	}
	return nil
}

func needsLevel(key string, part spec.Newer, behind string) spec.Fault {
	return spec.Fault{Key: key, Field: part.Field, Value: part.Value, Problem: fmt.Sprintf("needs feature level %d; %s", part.Level, behind)}
}

// changedKeys returns the keys that a write changes, or all keys of the gateway if that is unknown.
func changedKeys(current, candidate kv.View) []kv.Key {
	keys, known := candidate.ChangedSince(current)
	if !known {
		for entry := range candidate.Under("gateway") {
			keys = append(keys, entry.Key)
		}
	}
	return keys
}

// addedParts returns the parts of a key's new value that need a newer feature level and are not in its present
// value.
func addedParts(key kv.Key, current, candidate kv.View) []spec.Newer {
	next, there := candidate.Get(key)
	if !there || spec.Ephemeral(string(key)) {
		return nil
	}
	parts := spec.NewerParts(string(key), next.Value)
	if len(parts) == 0 {
		return nil
	}
	before, existed := current.Get(key)
	if !existed {
		return parts
	}
	had := spec.NewerParts(string(key), before.Value)
	return slices.DeleteFunc(parts, func(p spec.Newer) bool { return slices.Contains(had, p) })
}

// namedAtMost is the maximum number of nodes that an error names.
const namedAtMost = 5

// tooOld names the nodes below a feature level and asks to upgrade them. It returns "" if there are none.
func tooOld(levels map[string]NodeFacts, level int) string {
	var nodes []string
	for id, facts := range levels {
		if facts.Level < level {
			nodes = append(nodes, fmt.Sprintf("%s (%s) has %d", cmp.Or(facts.Name, id), facts.Version, facts.Level))
		}
	}
	switch len(nodes) {
	case 0:
		return ""
	case 1:
		return nameNodes(nodes) + ": upgrade it first"
	}
	return nameNodes(nodes) + ": upgrade them first"
}

// nameNodes sorts names, and lists them for an error. It returns "" if there are none.
func nameNodes(nodes []string) string {
	slices.Sort(nodes)
	switch {
	case len(nodes) == 0:
		return ""
	case len(nodes) == 1:
		return "node " + nodes[0]
	case len(nodes) > namedAtMost:
		nodes = append(nodes[:namedAtMost], fmt.Sprintf("and %d more", len(nodes)-namedAtMost))
	}
	return "nodes " + strings.Join(nodes, ", ")
}
