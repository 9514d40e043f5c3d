package effects

import (
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
)

// rule finds one kind of effect. Each has a row in docs/reference/findings.md.
type rule struct {
	code     string
	severity finding.Severity
	remedy   string // for the effects that have none of their own
	// find returns what the change does. It need not sort, merge or filter that.
	find func(*Change) []effect
	// state is set if find describes only the state after the change. It is then also a rule of lint, for which all verdicts
	// count as changed. Review runs it on the opposite change too, and keeps what is new.
	state bool
}

// effect is what a rule has found. Effects that differ only in Key become one finding.
type effect struct {
	spec.Fault // Key is the key to change
	// others has the further keys that the text names. A token that may not read one of them doesn't get the text.
	others []string
	remedy string
}

// effectsOf converts faults that name no other key.
func effectsOf(faults []spec.Fault) (found []effect) {
	for _, f := range faults {
		found = append(found, effect{Fault: f})
	}
	return found
}

var rules = []rule{
	// Access

	// Quotas and limits

	// Certificates and credentials

	// Routing and settings
}
