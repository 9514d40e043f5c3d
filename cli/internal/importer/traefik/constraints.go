package traefik

import (
	"regexp"
	"slices"
	"strings"

	"grapevine/cli/internal/importer/compose"
	"grapevine/cli/internal/importer/source"
)

// readConstraints reads the expression that selects containers by their labels. It closes all routes unless the files
// show which containers these are.
func (c *converter) readConstraints(n *source.Node) {
	if n.Text() == "" {
		return
	}
	rule, err := parseRule(n.Text())
	if err != nil || c.constraints != nil || slices.ContainsFunc(slices.Concat(rule...), isUndecidable) {
		rule = nil
		c.closeAll([]compose.Value{{At: n, Text: "only one expression of Label and LabelRegex is converted, and not for Docker's own labels com.docker.*; remove it, together with the services that it excludes"}})
	}
	c.constraints = rule
}

func isUndecidable(m matcher) bool {
	isKnown := m.name == "label" || m.name == "labelregex"
	return !isKnown || len(m.args) != 2 || strings.HasPrefix(m.args[0], "com.docker.")
}

// meetsConstraints is also true if a missing file may add the labels that they ask for.
func (c *converter) meetsConstraints(s *compose.Service) bool {
	all := allLabels(s)
	fails := func(m matcher) bool {
		return !s.Spend(len(all)) || slices.ContainsFunc(all, m.matchesLabel) == m.negated
	}
	holds := func(matchers []matcher) bool { return !slices.ContainsFunc(matchers, fails) }
	return c.constraints == nil || s.Gaps != nil || slices.ContainsFunc(c.constraints, holds)
}

func (m matcher) matchesLabel(v compose.Value) bool {
	if v.Name != m.args[0] {
		return false
	}
	value := compose.Known(v.At, v.Text)
	if m.name == "label" {
		return value == m.args[1]
	}
	matches, _ := regexp.MatchString(m.args[1], value) // in Traefik, an invalid expression matches nothing
	return matches
}
