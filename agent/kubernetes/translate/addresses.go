package translate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
)

// Translator remembers earlier results, only to save time. The zero value is ready for use. It is not safe for concurrent
// use.
type Translator struct {
	public address
	bound  map[string]*address // by controller name
}

// Translate returns all keys, and the statuses and events that are due. An object with parents at several addresses can
// have a status from each. Each keeps the others' entries, so they can be written in any order, one per translation.
func (t *Translator) Translate(in kuberoutes.Input) kuberoutes.Output {
	out, before := t.public.translate(in), t.bound
	t.bound = map[string]*address{}
	for _, bound := range boundInputs(in) {
		a := cmp.Or(before[bound.ControllerName], new(address))
		t.bound[bound.ControllerName] = a
		more := a.translate(bound)
		out.Keys = a.appendMoved(out.Keys, more.Keys, &bound)
		out.Statuses = append(out.Statuses, more.Statuses...)
		out.Events = append(out.Events, more.Events...)
		out.Relaxations = append(out.Relaxations, more.Relaxations...)
		out.Differences = append(out.Differences, more.Differences...)
	}
	return out
}

// boundInputs returns an input for each further address. Its Service is the Service of the oldest class that names one.
func boundInputs(in kuberoutes.Input) (inputs []kuberoutes.Input) {
	var classes []kuberoutes.Class
	for _, kind := range Kinds {
		if _, isClass := kind.New().(kuberoutes.Class); isClass {
			classes = append(classes, kuberoutes.ByAge[kuberoutes.Class](in.Objects, kind)...)
		}
	}
	slices.SortStableFunc(classes, func(a, b kuberoutes.Class) int { return a.Meta().CreationTimestamp.Compare(b.Meta().CreationTimestamp) })
	var controllers []string
	services := map[string]string{}
	for _, c := range classes {
		name := c.Controller()
		services[name] = cmp.Or(services[name], c.Meta().Annotations[kuberoutes.ClassService])
		if strings.HasPrefix(name, in.Controller()+kuberoutes.At) && !slices.Contains(controllers, name) {
			controllers = append(controllers, name)
		}
	}
	taken := map[spec.ListenerName]string{}
	if in.PublishedService != nil {
		for _, p := range in.PublishedService.Spec.Ports {
			taken[p.Listener()] = "the public address"
		}
	}
	for _, name := range controllers {
		inputs = append(inputs, in.Bind(name, services[name], taken))
	}
	return inputs
}

// hostOwners returns Input.HostOwners. Each address has its own owners.
func hostOwners(in kuberoutes.Input) func() map[string]string {
	isHere := spec.ListenerName.IsDefault
	if own := replace(new(spec.Route).ServedOn(), &in); own != nil {
		isHere = func(name spec.ListenerName) bool { return slices.Contains(own, name) }
	}
	return func() map[string]string {
		if in.Routes == nil {
			return nil
		}
		return kuberoutes.OwnersOfHosts(func(yield func(*spec.Route) bool) {
			in.Routes(func(r *spec.Route) bool { return !slices.ContainsFunc(r.ServedOn(), isHere) || yield(r) })
		})
	}
}

// replace returns the named listeners that take the place of default ones.
func replace(defaults []spec.ListenerName, in *kuberoutes.Input) (named []spec.ListenerName) {
	for _, name := range defaults {
		named = append(named, in.Binding.Listeners[name]...)
	}
	return named
}

// placed is what a moved key depends on.
type placed struct {
	key       kuberoutes.Key
	listeners string
}

// appendMoved adds the keys of a bound address to all, except those that it has, such as a cluster that both use.
// Unchanged values keep their pointers, so that the controller doesn't encode them again.
func (t *address) appendMoved(all, keys []kuberoutes.Key, in *kuberoutes.Input) []kuberoutes.Key {
	present := map[string]bool{}
	for _, k := range all {
		present[k.Key] = true
	}
	before, listeners := t.moved, fmt.Sprint(in.Binding.Listeners)
	t.moved = map[placed]kuberoutes.Key{}
	for _, k := range keys {
		at := placed{k, listeners}
		moved, known := before[at]
		if !known {
			moved = move(k, in)
		}
		t.moved[at] = moved
		if moved.Key != "" && !present[moved.Key] {
			all = append(all, moved)
		}
	}
	return all
}

// move takes a key from the default listeners to the listeners of the binding. It returns the zero Key if there are none, because
// a value without listeners would be public.
func move(k kuberoutes.Key, in *kuberoutes.Input) kuberoutes.Key {
	var listeners []spec.ListenerName
	switch v := k.Value.(type) {
	case *spec.Route:
		listeners = replace(v.ServedOn(), in)
		moved := *v
		moved.Listeners, k.Value = listeners, &moved
	case *spec.Certificate:
		if !slices.Contains(v.Listeners, spec.ListenerHTTPS) { // an authority, or a certificate for backends
			return k
		}
		listeners = replace(v.Listeners, in)
		moved := *v
		moved.Listeners, k.Value = listeners, &moved
	default:
		return k
	}
	if listeners == nil {
		return kuberoutes.Key{}
	}
	// One resource can have routes at several addresses. Only the hash at the end of the id changes: the rest ranks the route.
	const hashed = 13
	other := kuberoutes.ID(in.ControllerName, k.Key)
	k.Key = k.Key[:len(k.Key)-hashed] + other[len(other)-hashed:]
	return k
}
