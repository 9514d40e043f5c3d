package analysis

import (
	"encoding/json"
	"fmt"
	"slices"

	"grapevine/gateway/spec"
	"grapevine/kv"
	"grapevine/kv/keyscope"
)

// ManagerLabel is the label in which agent config apply --manager records its argument.
const ManagerLabel = "grapevine-manager"

// ListedLabel names the credentials of a consumer that come from its manager's files. Without it, a key that was removed
// from a file would look like one from agent consumers key.
const ListedLabel = "grapevine-credentials"

const prefixesOverlap = "prefixes_overlap"

// Labels returns the labels of a stored value.
func Labels(value []byte) map[string]string {
	var meta spec.Meta
	_ = json.Unmarshal(value, &meta) // an absent or unreadable value has none
	return meta.Labels
}

// takenKeys finds the keys that pass from one manager to another, because the files of both have them.
func takenKeys(c *Change) (found []effect) {
	for _, change := range c.changes {
		before, _ := c.Before.View.Get(kv.Key(change.Key))
		after, _ := c.After.View.Get(kv.Key(change.Key))
		if before.Value == nil || before.ModRev == after.ModRev {
			continue
		}
		was, is := Labels(before.Value)[ManagerLabel], Labels(after.Value)[ManagerLabel]
		if was != "" && is != "" && was != is {
			found = append(found, keyEffect(change.Key, fmt.Sprintf("the manager %q takes it from %q", is, was)))
		}
	}
	return found
}

// Overlap returns a finding for each prefix of a new API token that overlaps a prefix of the token otherName, such as
// gateway/routes/shop and gateway/routes/shopping. An equal prefix is no finding, because it is shared on purpose, as when a
// token is replaced.
func Overlap(prefixes []string, otherName string, others []string) (report Report) {
	covers := func(wide, narrow string) bool {
		return keyscope.Scope{Prefixes: []string{wide}}.Covers(narrow)
	}
	for _, prefix := range prefixes {
		i := slices.IndexFunc(others, func(other string) bool { return covers(prefix, other) || covers(other, prefix) })
		if i >= 0 && !slices.Contains(others, prefix) {
			problem := fmt.Sprintf("overlaps %s of the token %s, so one can change and prune keys of the other", others[i], otherName)
			report = append(report, Of(prefixesOverlap, spec.Fault{Key: prefix, Problem: problem})...)
		}
	}
	return report
}
