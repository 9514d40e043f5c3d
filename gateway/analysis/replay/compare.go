package replay

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// Result is what a table does with a request.
type Result struct {
	Outcome
	// Tried contains the routes that were tried, including the one that matched.
	Tried []*plan.Route
	// Keys contains the keys of the request's route, clusters and tenant.
	Keys []string
}

// Table is a configuration that requests are replayed against.
type Table struct {
	Plan *plan.Plan
	// Try must have no side effects. It returns false if the request is invalid.
	Try func(*Request) (Result, bool)
}

// routingSections are the sections whose effect a replay shows.
var routingSections = []string{"gateway/config/access", plan.TenancyKey}

// Compare replays the sample against two tables. changed contains the keys in which they differ. The only error is that
// of ctx.
func (s *Sample) Compare(ctx context.Context, before, after Table, changed []kv.Key) (Report, error) {
	report, effects := Report{Rev: before.Plan.Rev().String()}, groups{}
	c := comparison{fields: map[string][]string{}, untested: map[string]bool{}}
	for _, key := range changed {
		c.fields[string(key)], c.untested[string(key)] = changedFields(string(key), before.Plan, after.Plan), true
	}
	requests, words := s.recent(time.Now()), newDictionary(before.Plan, after.Plan)
	listeners := map[uint32]string{}
	for name := range before.Plan.Settings.Listeners {
		listeners[hashListener(string(name))] = string(name)
	}
	slices.SortFunc(requests, func(a, b request) int { return bytes.Compare(a.line[:], b.line[:]) })
	for i := 0; i < len(requests) && ctx.Err() == nil; i++ {
		q := words.restore(&requests[i])
		if q.Listener = listeners[requests[i].listener]; q.Listener == "" && requests[i].listener != 0 {
			continue // its listener was removed earlier
		}
		old, valid := before.Try(q)
		if !valid {
			continue
		}
		report.Replayed++
		if at := time.Unix(0, requests[i].at).UTC(); report.Since.IsZero() || at.Before(report.Since) {
			report.Since = at
		}
		now, _ := after.Try(q)
		if e := c.effect(q, old, now); e.Kind != "" {
			report.Affected++
			example := q.Method + " " + q.URL
			if q.Listener != "" {
				example += " on " + q.Listener
			}
			effects.add(e, example)
		}
	}
	report.Effects, report.Untested = effects.sorted(), append([]string{}, slices.Sorted(maps.Keys(c.untested))...)
	return report, ctx.Err()
}

type comparison struct {
	fields   map[string][]string // the result of changedFields for each changed key
	untested map[string]bool
}

// effect compares the results of a request. Kind is "" if the request is not affected.
func (c comparison) effect(q *Request, old, now Result) Effect {
	e := Effect{Before: old.Outcome, After: now.Outcome}
	if tried := slices.Concat(old.Tried, now.Tried); slices.ContainsFunc(tried, q.undecided) && slices.ContainsFunc(tried, c.isChanged) {
		e.Kind = Unknown
		return e
	}
	for _, key := range slices.Concat(old.Keys, now.Keys, routingSections) {
		delete(c.untested, key)
	}
	for _, key := range now.Keys {
		if slices.Contains(old.Keys, key) {
			e.Fields = append(e.Fields, c.fields[key]...)
		}
	}
	switch {
	case old.hasRoute() && !now.hasRoute():
		e.Kind = NoRoute
	case !old.hasRoute() && now.Route != "":
		e.Kind = Rerouted
	case old.Status != now.Status || old.Code != now.Code || old.Credentials != now.Credentials:
		e.Kind = Response
	case old.Outcome != now.Outcome:
		e.Kind = Rerouted
	case len(e.Fields) > 0:
		e.Kind = Settings
	}
	return e
}

func (o Outcome) hasRoute() bool {
	return o.Route != "" || o.Code != errcode.NoRoute.Name && o.Code != errcode.MethodNotAllowed.Name
}

// isChanged reports whether the key of a route or of one of its clusters is changed.
func (c comparison) isChanged(r *plan.Route) bool {
	_, changed := c.fields[r.Key]
	return changed || slices.ContainsFunc(append([]*plan.ClusterRef{r.Cluster}, r.Split...), func(cluster *plan.ClusterRef) bool {
		return cluster != nil && len(c.fields[plan.ClusterPrefix+cluster.ID]) > 0
	})
}

// ignoredFields have no effect on requests, or their whole effect is visible in an Outcome.
var ignoredFields = []string{
	"description", "labels", "schema", "type", "enabled", "order", "path", "pathRegex", "hosts", "methods", "headers", "query", "clients", "listeners",
	"caseInsensitive", "ipAllowList", "ipDenyList", "aliases", "cluster", "clusters", "split",
}

// changedFields returns the top-level fields that differ between the served versions of a key, each as "KEY: FIELD".
func changedFields(key string, before, after *plan.Plan) (changed []string) {
	old, now := fieldsOf(before.Results.Get(key)), fieldsOf(after.Results.Get(key))
	all := maps.Clone(old)
	maps.Copy(all, now)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if !bytes.Equal(old[name], now[name]) && !slices.Contains(ignoredFields, name) && !strings.HasPrefix(name, "x-") {
			changed = append(changed, key+": "+name)
		}
	}
	return changed
}

// fieldsOf returns the fields of the route, cluster or tenant in a result, which may be nil.
func fieldsOf(v *plan.Result) map[string]json.RawMessage {
	fields := map[string]json.RawMessage{}
	var value any
	switch {
	case v.GetRoute() != nil:
		value = v.Route.Spec
	case v.GetCluster() != nil:
		value = v.Cluster.Policy
	case v != nil && v.Tenant != nil && !v.Tenant.Invalid:
		value = v.Tenant.Spec
	default:
		return fields
	}
	_ = json.Unmarshal(spec.Encode(value), &fields) // these types are always encoded as objects
	return fields
}
