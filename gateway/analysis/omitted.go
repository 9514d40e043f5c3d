package analysis

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/xslices"
)

// This file finds the restrictions that a stored route loses when its whole value is replaced.

// Omitted returns a critical finding for each restriction that a stored route loses only because its new value doesn't name
// it. merged is the new value together with the stored fields that it doesn't name.
func Omitted(c Change, key string, stored, merged, next *spec.Route) (report Report) {
	for _, field := range lostRestrictions(c, key, merged, next) {
		f := finding.Finding{Code: RestrictionEnded, Severity: finding.Critical, Keys: []string{key}}
		f.Remedy = "keep it with --merge, or remove it with --merge " + replacement(field, stored, next)
		const problem = "is in the stored route but not in this value, so the route would admit more requests"
		report = append(report, NewResult(f, spec.Fault{Key: key, Field: field, Problem: problem}))
	}
	return report
}

// Undone returns a critical finding for each restriction that a stored route loses by getting its earlier value.
func Undone(c Change, key string, stored, earlier *spec.Route) (report Report) {
	for _, field := range lostRestrictions(c, key, stored, earlier) {
		f := finding.Finding{Code: RestrictionEnded, Severity: finding.Critical, Keys: []string{key}}
		const problem = "restricts less after the undo, so the route would admit more requests"
		report = append(report, NewResult(f, spec.Fault{Key: key, Field: field, Problem: problem}))
	}
	return report
}

// lostRestrictions returns the fields of a route whose restrictions its next value doesn't enforce.
func lostRestrictions(c Change, key string, route, next *spec.Route) (fields []string) {
	if !next.IsEnabled() || next.RejectsAll() {
		return nil
	}
	// These fields select requests or answer them, and restrict nobody.
	kept := *route
	kept.Enabled, kept.Respond = next.Enabled, next.Respond
	kept.ActiveFrom, kept.ActiveUntil = next.ActiveFrom, next.ActiveUntil
	kept.Path, kept.PathRegex = next.Path, next.PathRegex
	kept.CaseInsensitive, kept.ExactPath = next.CaseInsensitive, next.ExactPath
	kept.Order = next.Order

	s := newSampler(&c)
	old, now := c.Before.Results.Get(key).GetRoute(), c.After.Results.Get(key).GetRoute()
	keepsDemands := isConfigured(old) && isConfigured(now) && s.keepsDemands(old, now)
	for _, lost := range spec.Unenforced(&kept, next) {
		if keepsDemands && s.isHarmless(lost, old, now, false) {
			continue
		}
		fields = append(fields, lost.Field)
	}
	return fields
}

// plainValue matches the JSON values that shorthand takes as they are, apart from their quotes.
var plainValue = regexp.MustCompile(`^(true|false|"[a-zA-Z][\w./:-]*")$`)

// replacement returns the argument of --merge that removes a field from the stored route, and adds the restrictions that only the
// next route has. Removing the field alone would leave the route open until a second write.
func replacement(field string, stored, next *spec.Route) string {
	var values map[string]json.RawMessage
	_ = json.Unmarshal(spec.Encode(next), &values) // a route is an object
	added := map[string]json.RawMessage{}
	for _, f := range spec.Unenforced(next, stored) {
		for _, name := range strings.Split(f.Field, ",") {
			name, _, _ = strings.Cut(strings.TrimSpace(name), ".")
			if values[name] != nil && name != field {
				added[name] = values[name]
			}
		}
	}
	shorthand, isPlain := field+"=null", true
	for name, value := range xslices.ByKey(added) {
		shorthand += fmt.Sprintf(",%s=%s", name, strings.Trim(string(value), `"`))
		isPlain = isPlain && plainValue.Match(value)
	}
	if isPlain {
		return shorthand
	}
	var patch map[string]any
	encoded, _ := json.Marshal(added)
	_ = json.Unmarshal(encoded, &patch)
	setNull(patch, field)
	encoded, _ = json.Marshal(patch)
	return "'" + strings.ReplaceAll(string(encoded), "'", `\u0027`) + "'"
}

// setNull sets a field such as auth.claims to null in a merge patch.
func setNull(patch map[string]any, field string) {
	name, rest, isNested := strings.Cut(field, ".")
	if !isNested {
		patch[name] = nil
		return
	}
	if _, isObject := patch[name].(map[string]any); !isObject {
		patch[name] = map[string]any{}
	}
	setNull(patch[name].(map[string]any), rest)
}
