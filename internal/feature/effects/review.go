package effects

import (
	"cmp"
	"slices"

	"grapevine/internal/base/finding"
)

// Review returns the findings that are new with a change.
func Review(c Change) (found []finding.Finding) {
	if c.TrieBefore == nil {
		c.TrieBefore, c.TrieAfter = trieOf(c.Before), trieOf(c.After)
	}
	c.changes = slices.Collect(c.After.Since(c.Before))
	for _, r := range rules {
		for _, e := range r.find(&c) {
			keys := append([]string{e.Key}, e.others...)
			e.Key = ""
			found = append(found, finding.Finding{Code: r.code, Severity: r.severity, Keys: keys, Text: e.Error(), Remedy: cmp.Or(e.remedy, r.remedy)})
		}
	}
	return found
}
