package gateway

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/internal/upstream"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// Lint finds configuration that works but is probably a mistake: routes that get no requests, clusters that no
// route uses, duplicate destinations, paths hidden by probes, consumers of missing routes, and hosts without a
// certificate. It checks every route, so call it only on request.
func (t *Table) Lint() []spec.Fault {
	found := spec.Faults{}
	for key, v := range t.plan.Verdicts.Under(plan.RoutePrefix) {
		found = append(found, t.lintRouteKey(key, v)...)
	}
	for key, v := range t.plan.Verdicts.Under(plan.ClusterPrefix) {
		used, named := t.usesOf(v.Cluster.ID)
		found = append(found, upstream.Lint(key, v.Cluster, used, named)...)
	}
	found = slices.Concat(found, t.lintBypasses(nil), t.lintTraps(), t.lintCertificates(), t.lintCovered(), t.lintRequired(func(string) bool { return true }))
	for _, f := range t.gateway.features {
		if f.lintAll != nil {
			found = append(found, f.lintAll(t)...)
		}
	}
	return t.located(append(found, t.lintFeatures()...))
}

func (t *Table) lintFeatures() (found []spec.Fault) {
	for _, f := range t.gateway.features {
		if f.lint != nil {
			found = append(found, f.lint(t)...)
		}
	}
	return found
}

// located adds the positions in files to findings, and sorts them.
func (t *Table) located(found []spec.Fault) []spec.Fault {
	for i, f := range found {
		if t.plan.Versions.Get(f.Key) == nil { // otherwise the fault is in the operator's value
			found[i] = t.plan.Static.Locate(f)
		}
	}
	plan.SortFaults(found)
	return found
}

// usesOf returns the arguments of upstream.Lint for a named cluster.
func (t *Table) usesOf(id string) (used, named bool) {
	is := func(c *plan.Cluster) bool { return c != nil && c.Named && c.ID == id }
	for user := range t.plan.Users.Under(id + " ") {
		v := t.plan.Verdicts.Get(strings.TrimPrefix(user, id+" "))
		switch r := v.Route; {
		case v.Tenant != nil:
			named = !v.Tenant.Blocked && t.tenancy != nil
		case r != nil:
			used, named = true, is(r.Cluster) || is(r.Auth) || slices.ContainsFunc(r.Split, is)
		default:
			used = true
		}
		if named {
			return true, true
		}
	}
	return used, false
}

// LintValue is like Lint, but checks a value that is being written. It finds settings that have no effect in
// combination with the other keys of the live table.
func (t *Table) LintValue(key string, value any) (found []spec.Fault) {
	if place := t.PlaceInFile(key); place != "" && t.plan.Versions.Get(key) == nil {
		found = append(found, spec.Fault{Key: key, Problem: "replaces the whole value in " + place})
	}
	for _, f := range t.gateway.features {
		if f.lintValue != nil {
			found = append(found, f.lintValue(t, key, value)...)
		}
	}
	return found
}

// lintOf returns a feature.lintValue for the values of one type.
func lintOf[T any](lint func(t *Table, key string, value *T) []spec.Fault) func(*Table, string, any) []spec.Fault {
	return func(t *Table, key string, value any) []spec.Fault {
		if v, is := value.(*T); is {
			return lint(t, key, v)
		}
		return nil
	}
}

// PlaceInFile returns the configuration file and the line that define a key. It returns "" if no file defines
// the key.
func (t *Table) PlaceInFile(key string) string {
	place := t.plan.Static.Locate(spec.Fault{Key: key})
	if place.File == "" {
		return ""
	}
	return fmt.Sprintf("%s:%d", place.File, place.Line)
}

func (t *Table) lintRouteKey(key string, v *plan.Verdict) (found []spec.Fault) {
	if v.Hidden != nil && v.Route == nil && t.plan.Versions.Get(key) != nil {
		found = append(found, t.plan.Static.Locate(spec.Fault{Key: key, Problem: "the static route with this id is hidden by a disabled one"}))
	}
	r := t.routes.Get(key)
	if r == nil {
		return found
	}
	found = slices.Concat(found, t.lintShadowed(r), t.lintProbe(r))
	for _, f := range t.gateway.features {
		if f.lintRoute != nil {
			found = append(found, f.lintRoute(t, r)...)
		}
	}
	return append(found, upstream.LintDestinations(key, r.planned.Cluster)...)
}

func (t *Table) lintShadowed(r *route) []spec.Fault {
	by := t.shadowing(r)
	if by == nil {
		return nil
	}
	return []spec.Fault{{Key: r.planned.Key, Problem: fmt.Sprintf(
		"gets no requests: route %q comes first and matches all of them; change the order of one route, or delete one", by.ID)}}
}

func (t *Table) lintProbe(r *route) []spec.Fault {
	path := r.planned.Spec.Path
	reachable := slices.ContainsFunc(r.planned.Spec.ServedOn(), func(name spec.ListenerName) bool {
		return t.probesOn(name).byPath[strings.ToLower(string(path))] == noProbe
	})
	if reachable || r.planned.Spec.ServeProbePaths || path.Template().CatchAll() {
		return nil
	}
	return []spec.Fault{{Key: r.planned.Key, Field: "path", Value: string(path), Problem: "gets no requests: the gateway answers probes on this path " +
		"itself, see paths in " + readyKey}}
}

func (t *Table) lintListeners(r *route) []spec.Fault {
	return t.unknownListeners(r.planned.Key, r.planned.Spec.Listeners)
}

// unknownListeners finds the names in the field listeners of a value that no node has.
func (t *Table) unknownListeners(key string, names []spec.ListenerName) (found []spec.Fault) {
	for _, name := range names {
		if !name.IsDefault() && !t.hasListener(name) {
			found = append(found, spec.Fault{Key: key, Field: "listeners", Value: string(name), Problem: "no node has this listener: " +
				"add it to listeners in a node's file, or use --listener " + string(name) + "=http://127.0.0.1:9000"})
		}
	}
	return found
}

func (t *Table) hasListener(name spec.ListenerName) bool {
	l, has := t.plan.Settings.Listeners[name], t.gateway.options.HasListener
	return l.Address != "" && (!l.Stored || t.refusesListener(l.Address) == nil) || has != nil && has(name)
}

func (t *Table) refusesListener(address spec.ListenerURL) error {
	if allows := t.gateway.options.AllowsListener; allows != nil {
		return allows(address)
	}
	return nil
}

// lintListener finds an address in the store that this node doesn't open.
func (t *Table) lintListener(key string, l *spec.Listener) []spec.Fault {
	own, problem := t.plan.Settings.Listeners[spec.ListenerName(plan.IDOf(key))], ""
	switch err := t.refusesListener(l.Address); {
	case l.Address == "":
		return nil
	case own.Address != "" && !own.Stored:
		problem = "this node keeps its own address, " + string(own.Address)
	case err != nil:
		problem = err.Error()
	default:
		return nil
	}
	return []spec.Fault{{Key: key, Field: "address", Value: string(l.Address), Problem: problem}}
}

// lintReplacedListeners finds restrictions in this node's files that keys of the store lift. The node that has accepted
// such a key may have other files, and then gave no notice.
func (t *Table) lintReplacedListeners() (found []spec.Fault) {
	for _, name := range slices.Sorted(maps.Keys(t.plan.Static.NamedListeners)) {
		key := plan.ListenerPrefix + name
		if v := t.plan.Verdicts.Get(key); v != nil && v.Good != nil {
			for _, f := range t.Unenforced(key, nil, v.Good.JSON) {
				f.Problem += ", because the key replaces the whole value in " + t.PlaceInFile(key)
				found = append(found, f)
			}
		}
	}
	return found
}
