package requirement

import (
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// Level is the first feature level whose nodes enforce requirements.
const Level = 5

// IsEnforced reports whether a stored value is a requirement that rejects requests. value is nil for a missing key.
func IsEnforced(key kv.Key, value []byte) bool {
	if value == nil || !kv.Under(plan.RequirementPrefix, key) {
		return false
	}
	r, _ := plan.Decode(key, value, kv.Rev{}).Value.(*spec.Requirement)
	return r == nil || r.Mode != spec.ModeObserve
}

// FirstEnforced returns the key of a stored requirement that rejects requests, or "".
func FirstEnforced(view kv.View) kv.Key {
	for e := range view.Under(plan.RequirementPrefix) {
		if IsEnforced(e.Key, e.Value) {
			return e.Key
		}
	}
	return ""
}
