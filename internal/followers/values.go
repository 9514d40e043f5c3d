package followers

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
	"grapevine/kv"
)

// FoldWeight returns an instance with the operator's weight in the field weight, for a follower that states no level. Below
// level 3, it would stop using an instance with the field operatorWeight. Other entries are returned as they are.
func FoldWeight(e kv.Entry) kv.Entry {
	const field = "operatorWeight"
	if !kv.Under("gateway/instances", e.Key) || !bytes.Contains(e.Value, []byte(field)) {
		return e
	}
	var fields map[string]json.RawMessage
	if json.Unmarshal(e.Value, &fields) != nil || fields[field] == nil {
		return e
	}
	fields["weight"] = fields[field]
	delete(fields, field)
	e.Value = spec.Encode(fields)
	return e
}

// The first feature levels whose gateways can read a maintenance with hold, endStreams and maxHeld.
const (
	holdLevel       = 6
	EndStreamsLevel = 7
	MaxHeldLevel    = 8
)

// MaintenanceFor returns a maintenance without the fields that are too new for a follower's level, because the follower
// would ignore the whole maintenance. Other entries are returned as they are.
func MaintenanceFor(level int, e kv.Entry) kv.Entry {
	var fields map[string]json.RawMessage
	if !kv.Under("gateway/maintenance", e.Key) || json.Unmarshal(e.Value, &fields) != nil {
		return e
	}
	all := len(fields)
	if level < holdLevel {
		delete(fields, "hold")
	}
	if level < EndStreamsLevel {
		delete(fields, "endStreams")
	}
	if level < MaxHeldLevel {
		delete(fields, "maxHeld")
	}
	if len(fields) < all {
		e.Value = spec.Encode(fields)
	}
	return e
}

// DefaultsLevel is the first feature level whose gateways can read a cluster with useDefaults, nextTrialAfter or the balancer auto.
const DefaultsLevel = 8

// OlderCluster returns a cluster without the parts that need DefaultsLevel, because an older follower would answer its
// requests with 503. Other entries are returned as they are.
func OlderCluster(e kv.Entry) kv.Entry {
	var fields map[string]json.RawMessage
	if !kv.Under("gateway/clusters", e.Key) || json.Unmarshal(e.Value, &fields) != nil {
		return e
	}
	all := len(fields)
	delete(fields, "useDefaults")
	if string(fields["loadBalancing"]) == `"auto"` {
		delete(fields, "loadBalancing")
	}
	if removeField(fields, "resilience", "circuitBreaker", "nextTrialAfter") || len(fields) < all {
		e.Value = spec.Encode(fields)
	}
	return e
}

// DefaultRetryLevel is the first feature level whose gateways can read gateway/config/defaults with retry.
const DefaultRetryLevel = 9

// WithoutDefaultRetry returns gateway/config/defaults without retry, because an older follower would ignore the whole section.
// Other entries are returned as they are.
func WithoutDefaultRetry(e kv.Entry) kv.Entry {
	var fields map[string]json.RawMessage
	if e.Key == spec.DefaultsKey && json.Unmarshal(e.Value, &fields) == nil && removeField(fields, "retry") {
		e.Value = spec.Encode(fields)
	}
	return e
}

// removeField reports whether the nested field has existed.
func removeField(fields map[string]json.RawMessage, name string, below ...string) bool {
	value := fields[name]
	if len(below) == 0 {
		delete(fields, name)
		return value != nil
	}
	var inner map[string]json.RawMessage
	if json.Unmarshal(value, &inner) != nil || !removeField(inner, below[0], below[1:]...) {
		return false
	}
	fields[name] = spec.Encode(inner)
	return true
}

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
