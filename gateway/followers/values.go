package followers

import (
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
	"grapevine/kv"
)

// maxName limits the names in a notice, in bytes. Other nodes have supplied them.
const maxName = 100

// Notice returns a notice if one of the followers may be unable to read the parts that a write adds to a key.
func Notice(key kv.Key, added []spec.Newer, connected []Follower) (notice spec.Fault, needed bool) {
	var newest spec.Newer
	for _, part := range added {
		if part.Level > newest.Level {
			newest = part
		}
	}
	names := Below(newest.Level, connected)
	if names == "" {
		return spec.Fault{}, false
	}
	problem := fmt.Sprintf("needs feature level %d, so these gateways may not apply it: %s; upgrade or rebuild them", newest.Level, names)
	return spec.Fault{Key: string(key), Field: newest.Field, Problem: problem}, true
}

// Below names the followers below a feature level, or returns "".
func Below(level int, connected []Follower) string {
	var names []string
	for _, f := range slices.SortedFunc(slices.Values(connected), byLevel) {
		if f.Level < level {
			names = append(names, f.describe())
		}
	}
	if len(names) > maxListed {
		names = append(names[:maxListed], "and more")
	}
	return strings.Join(names, ", ")
}

func (f Follower) describe() string {
	name := escape.Cut(escape.Line(f.Client+" on node "+f.Node), maxName)
	if f.Level == 0 {
		return name + " (level unknown)"
	}
	return fmt.Sprintf("%s (level %d)", name, f.Level)
}
