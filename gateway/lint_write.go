package gateway

import (
	"slices"
	"strings"

	"grapevine/gateway/internal/upstream"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// LintWrite is like Lint, but only for the keys of a write and the routes that it hides. pending are the operations of
// the write if the table doesn't have them yet; the result then lacks the findings about files on this node.
func (t *Table) LintWrite(keys []kv.Key, pending []kv.Op) (found []spec.Fault) {
	if !slices.ContainsFunc(keys, func(key kv.Key) bool { return kv.Under("gateway/", key) }) {
		return nil
	}
	after := t.with(pending)
	hasRoutes := slices.ContainsFunc(keys, func(key kv.Key) bool { return kv.Under(plan.RoutePrefix, key) })
	written := map[string]bool{}
	var rules []*routing.Rule
	for _, key := range keys {
		key := string(key)
		written[key] = true
		switch v := after.plan.Verdicts.Get(key); {
		case v == nil:
		case strings.HasPrefix(key, plan.ClusterPrefix):
			used, named := after.usesOf(v.Cluster.ID)
			// A cluster must exist before its routes, so it is unused at first.
			found = append(found, upstream.Lint(key, v.Cluster, used || !hasRoutes, named)...)
		case strings.HasPrefix(key, plan.RoutePrefix):
			found = append(found, after.lintRouteKey(key, v)...)
			if r := after.routes.Get(key); r != nil {
				if rules = append(rules, r.rules...); r.planned.Blocked && len(v.Faults) == 0 {
					found = append(found, spec.Fault{Key: key, Problem: "responds with 503: " + r.planned.Problem})
				}
			}
		}
	}
	for _, rule := range after.trie.ShadowedBy(rules, maxHidden) {
		if r := routeOf(rule); !written[r.planned.Key] {
			found = append(found, after.lintShadowed(r)...)
		}
	}
	found = append(found, after.lintBypasses(after.routesOf(keys))...)
	found = append(found, after.lintWrittenTraps(keys, written)...)
	found = append(found, after.lintRequired(func(id string) bool {
		return written[readyKey] || written[plan.ClusterPrefix+id] || written[plan.RoutePrefix+id]
	})...)
	if written[readyKey] {
		for _, r := range after.routes.Under("") {
			if !written[r.planned.Key] {
				found = append(found, after.lintProbe(r)...)
			}
		}
	}
	if after == t && slices.ContainsFunc(keys, hasOwnLint) {
		found = append(found, slices.DeleteFunc(t.lintFeatures(), func(f spec.Fault) bool { return !written[f.Key] })...)
	}
	return after.located(found)
}

// Bypasses returns the findings of LintWrite about open routes that bypass restricted ones, without positions in files. t is
// nil on a node without a gateway, and the result is then empty.
func (t *Table) Bypasses(keys []kv.Key, pending []kv.Op) []spec.Fault {
	if t == nil {
		return nil
	}
	after := t.with(pending)
	return after.lintBypasses(after.routesOf(keys))
}

// routesOf returns the routes that have one of the keys, or use it as a cluster.
func (t *Table) routesOf(keys []kv.Key) map[*route]bool {
	routes := map[*route]bool{}
	for _, key := range keys {
		routes[t.routes.Get(string(key))] = true
		for user := range t.plan.RoutesUsing(string(key)) {
			routes[t.routes.Get(user)] = true
		}
	}
	delete(routes, nil)
	return routes
}

// maxHidden is the maximum number of hidden or trapped routes that LintWrite looks for, because one key can affect all routes.
const maxHidden = 1000

const readyKey = "gateway/config/ready"

// hasOwnLint reports whether a feature may have findings about a key that LintValue doesn't have.
func hasOwnLint(key kv.Key) bool {
	return kv.Under("gateway/config/", key) || kv.Under("gateway/maintenance/", key)
}

// with returns a table that has the plan and the rules after ops, but can't serve requests. It returns t if ops change
// nothing, or can't be applied.
func (t *Table) with(ops []kv.Op) *Table {
	view := t.plan.View
	commit, result, err := view.Resolve(kv.Txn{Then: ops})
	if err == nil && len(result.Changed) > 0 {
		view, err = view.Apply(commit)
	}
	if err != nil || len(result.Changed) == 0 {
		return t
	}
	return t.at(view)
}

// LintFile returns the findings of Table.Lint for files that have no faults. It contacts no backend.
func LintFile(file *spec.File) []spec.Fault {
	offline := New(Options{})
	defer offline.Close()
	t, _ := offline.compile(nil, plan.New(nil, file, kv.View{}, offline.environment()))
	return t.Lint()
}
