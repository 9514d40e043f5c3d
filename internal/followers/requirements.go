package followers

import (
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// RequirementsLevel is the first feature level whose gateways enforce requirements. Older ones ignore them.
const RequirementsLevel = 5

const requirementPrefix = "gateway/requirements/"

// IsEnforced reports whether a stored value is a requirement that rejects requests. value is nil for a missing key.
func IsEnforced(key kv.Key, value []byte) bool {
	if value == nil || !kv.Under(requirementPrefix, key) {
		return false
	}
	decoded, _ := spec.DecodeStored(string(key), value) // an invalid one rejects requests too
	r, _ := decoded.Value.(*spec.Requirement)
	return r == nil || r.Mode != spec.ModeObserve
}

// FirstEnforced returns the key of a stored requirement that rejects requests, or "".
func FirstEnforced(view kv.View) kv.Key {
	for e := range view.Under(requirementPrefix) {
		if IsEnforced(e.Key, e.Value) {
			return e.Key
		}
	}
	return ""
}
