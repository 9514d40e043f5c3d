package gateway

import (
	"maps"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// lintListeners finds listeners of a route that no node has.
func (t *Table) lintListeners(r *route) (found []spec.Fault) {
	for _, name := range r.planned.Spec.Listeners {
		if !name.IsDefault() && !t.hasListener(name) {
			found = append(found, spec.Fault{Key: r.planned.Key, Field: "listeners", Value: string(name), Problem: "no node has this listener: " +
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
