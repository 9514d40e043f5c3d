// Package followers knows the feature levels of the embedded gateways that follow an agent. They are not members of the
// cluster, so they never cause the refusal of a write. See docs/design/services.md#following-an-agent.
package followers

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"sync"
)

// LevelHeader is the header in which a follower states its feature level.
const LevelHeader = "Grapevine-Level"

// maxListed limits the followers that a node tells others about, and that a notice names.
const maxListed = 5

// Follower describes the followers of one node that have the same client and level.
type Follower struct {
	Client string `json:"client"`          // as the author of a write would be named
	Level  int    `json:"level,omitempty"` // 0 if it states none
	Node   string `json:"-"`               // the name of the node that it follows
}

// ParseLevel parses the value of LevelHeader. It returns 0 for a missing or invalid one.
func ParseLevel(text string) int {
	level, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return 0
	}
	return int(level)
}

// Registry has the followers that are connected to this node. The zero value is ready for use, and a nil Registry
// records nothing.
type Registry struct {
	mu      sync.Mutex // guards streams
	streams map[Follower]int
}

// Add records a follower until remove is called.
func (r *Registry) Add(f Follower) (remove func()) {
	if r == nil {
		return func() {}
	}
	r.count(f, 1)
	return func() { r.count(f, -1) }
}

func (r *Registry) count(f Follower, change int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.streams == nil {
		r.streams = map[Follower]int{}
	}
	r.streams[f] += change
	if r.streams[f] == 0 {
		delete(r.streams, f)
	}
}

// Oldest returns the few followers with the lowest levels.
func (r *Registry) Oldest() []Follower {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	all := slices.SortedFunc(maps.Keys(r.streams), byLevel)
	return all[:min(len(all), maxListed)]
}

func byLevel(a, b Follower) int {
	return cmp.Or(cmp.Compare(a.Level, b.Level), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Client, b.Client))
}
