package plan

import (
	"cmp"
	"slices"

	"grapevine/gateway/spec"
	"grapevine/kv"
)

// Locate completes faults for the user: with their position in the file, and with the valid alternatives.
func (p *Plan) Locate(faults spec.Faults) spec.Faults {
	for i, f := range faults {
		faults[i] = p.withExistingClusters(f)
		if p.Versions.Get(f.Key) == nil { // otherwise the fault is in the operator's value
			faults[i] = p.Static.Locate(faults[i])
		}
	}
	return faults
}

// Worsened returns the faults for which a write is refused. before and after are the plans without and with the write, and touched
// reports whether the write sets a key. The result has:
//
//   - all faults of touched keys, and the faults of other keys that before did not have;
//   - a fault for each route that was served and is now invalid, for example because its cluster is gone;
//   - a fault for backends that are removed while another key uses them as its cluster, and for anything that is removed while a
//     requirement names it.
//
// An untouched key that the Kubernetes controller has generated counts only in the controller's writes, so that it never blocks an
// operator.
func Worsened(before, after *Plan, touched func(key string) bool) spec.Faults {
	var worse spec.Faults
	counts := func(key string) bool {
		v := after.Versions.Get(key)
		return v == nil || spec.ManagerOf(key, v.value) == "" || touched(key) || touched(spec.ControllerKey)
	}
	for c := range after.Since(before) {
		if faults := c.worsened(touched(c.Key)); faults != nil && counts(c.Key) {
			worse = append(worse, faults...)
		}
		worse = append(worse, after.lostBackends(c, counts)...)
	}
	if _, faults := after.passedHeaders(counts); len(faults) > 0 {
		_, known := before.passedHeaders(counts)
		worse = append(worse, Change{IdentityKey, &Result{Faults: known}, &Result{Faults: faults}}.worsened(touched(IdentityKey))...)
	}
	worse = append(worse, lostByRequirements(before, after)...)
	SortFaults(worse)
	return worse
}

// worsened returns the faults that Worsened reports for one key. touched says whether the write sets that key.
func (c Change) worsened(touched bool) (worse spec.Faults) {
	if c.Now == nil {
		return nil
	}
	known := map[spec.Fault]bool{}
	if c.Old != nil {
		for _, f := range c.Old.Faults {
			known[Identity(f)] = true
		}
	}
	for _, f := range c.Now.Faults {
		if touched || !known[Identity(f)] {
			worse = append(worse, f)
		}
	}
	for _, f := range c.Now.Notices {
		if touched && f.Field == mirrorCluster && f.Problem == noSuchCluster { // the name of the cluster is probably misspelled
			worse = append(worse, f)
		}
	}
	if r := c.Now.Route; len(worse) == 0 && r != nil && r.Invalid && c.Old.serves() {
		worse = spec.Faults{{Key: c.Key, Problem: "would no longer be served: " + r.Problem}}
	}
	return worse
}

// serves reports whether any version of a route's key is served.
func (v *Result) serves() bool { return v != nil && v.Route != nil && !v.Route.Invalid }

// SortFaults puts faults in the order of their keys.
func SortFaults(faults spec.Faults) {
	slices.SortStableFunc(faults, func(a, b spec.Fault) int { return cmp.Compare(a.Key, b.Key) })
}

// Identity returns a fault without its text. Faults with equal identities are the same problem, although the
// text may differ, for example because it lists the existing clusters.
func Identity(f spec.Fault) spec.Fault {
	return spec.Fault{Key: f.Key, Field: f.Field, Value: f.Value}
}

// Written reports whether the view candidate has a version of key that the view current lacks. It is false for a deleted key.
func Written(key kv.Key, current, candidate kv.View) bool {
	before, had := current.Get(key)
	after, has := candidate.Get(key)
	return has && (!had || before.ModRev != after.ModRev)
}

// StaticFaults returns the faults of the configuration file.
func (p *Plan) StaticFaults() spec.Faults {
	var faults spec.Faults
	ofFile := func(key string) bool { return p.Versions.Get(key) == nil }
	if ofFile(IdentityKey) {
		_, faults = p.passedHeaders(ofFile)
	}
	for _, f := range p.Faults() {
		if p.Versions.Get(f.Key) == nil {
			faults = append(faults, f)
		}
	}
	SortFaults(faults)
	return faults
}

// valueFault returns the fault of a field that has this value.
func valueFault[V ~string](key, field string, value V, problem string) spec.Fault {
	return spec.Fault{Key: key, Field: field, Value: string(value), Problem: problem}
}
