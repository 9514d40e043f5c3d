package gatewayapi

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
)

// Limits of an HTTPRoute or a GRPCRoute.
const (
	maxRules     = 16 // as in the specification
	maxRouteKeys = 1024
)

const unsupportedValue = "UnsupportedValue"

// translatedRoute is the result for a route, with all that it depends on.
type translatedRoute struct {
	object    *route
	namespace *kuberoutes.Head
	rejected  problem
	parents   []*parent // for each of parentRefs
	backends  []resolution
	permitted []permit

	// Only extensions and events depend on these.
	dependencies []dependency
	settings     kuberoutes.Settings

	keys      []kuberoutes.Key
	clusters  []*cluster
	listeners []*listener
	gateways  []kuberoutes.Ref
	events    []kuberoutes.Event
	statuses  []parentStatus
	reported  bool // the object has the statuses
	lastRound int
}

// resolution is the result for a reference to a backend.
type resolution struct {
	ref *reference
	backend
}

func (t *translation) translateRoutes() {
	for _, kind := range routeKinds {
		for _, o := range t.Objects[kind] {
			ref := kuberoutes.RefOf(kind, o)
			r := t.routes[ref]
			if r == nil || r.object != o || !t.isCurrent(ref, r) {
				r = t.translateRoute(kind, o.(*route), r)
				t.routes[ref] = r
			}
			t.emit(kind, r)
		}
	}
	maps.DeleteFunc(t.routes, func(_ kuberoutes.Ref, r *translatedRoute) bool { return r.lastRound != t.round })
	maps.DeleteFunc(t.clusters, func(_ target, c *cluster) bool { return c.lastRound != t.round })
}

// isCurrent reports whether nothing has changed that r depends on.
func (t *translation) isCurrent(ref kuberoutes.Ref, r *translatedRoute) bool {
	for i, p := range r.parents {
		if t.parentOf(ref.Namespace, &r.object.Spec.ParentRefs[i]) != p {
			return false
		}
	}
	for i := range r.backends {
		if b := &r.backends[i]; t.resolve(ref, b.ref) != b.backend {
			return false
		}
	}
	for _, d := range r.dependencies {
		if t.Objects[d.kind][d.name] != d.object || t.Settings != r.settings {
			return false
		}
	}
	return r.namespace == t.namespace(ref.Namespace) && r.rejected == t.rejection(unsupportedValue, ref) && slices.Equal(r.permitted, t.permitsOf(ref))
}

// emit adds the result for a route to the output, and to the statuses of the objects that it uses.
func (t *translation) emit(kind *kuberoutes.Kind, r *translatedRoute) {
	r.lastRound = t.round
	for _, c := range r.clusters {
		if c.lastRound != t.round {
			c.lastRound, t.out.Keys = t.round, append(t.out.Keys, c.key)
		}
	}
	t.out.Keys, t.out.Events = append(t.out.Keys, r.keys...), append(t.out.Events, r.events...)
	for _, l := range r.listeners {
		t.attached[l]++
	}
	for i := range r.backends {
		for _, p := range t.secured[r.backends[i].service] {
			for _, g := range r.gateways {
				p.ancestors[g] = true
			}
		}
	}
	if o := r.object; !r.reported && !t.setStatus(kind, o, o.Status, routeStatus{t.parentStatuses(o, o.Status.Parents, r.statuses)}) {
		r.reported, r.statuses = true, nil
	}
}

// builder translates one route.
type builder struct {
	*translation
	*translatedRoute
	kind  *kuberoutes.Kind
	ref   kuberoutes.Ref
	spots map[spot][]spec.Host

	// closed is why all rules respond with an error.
	closed problem
	// These are the first problems with a reference and with a rule.
	unresolved, invalid problem
	validRules          int
}

// translateRoute reuses the unchanged values of before, which may be nil.
func (t *translation) translateRoute(kind *kuberoutes.Kind, o *route, before *translatedRoute) *translatedRoute {
	ref := kuberoutes.RefOf(kind, o)
	r := &translatedRoute{object: o, namespace: t.namespace(ref.Namespace), rejected: t.rejection(unsupportedValue, ref), permitted: t.permitsOf(ref)}
	r.settings = t.Settings
	b := &builder{translation: t, translatedRoute: r, kind: kind, ref: ref, spots: map[spot][]spec.Host{}, closed: r.rejected}
	var detached []problem
	for i := range o.Spec.ParentRefs {
		to := &o.Spec.ParentRefs[i]
		p := t.parentOf(ref.Namespace, to)
		r.parents = append(r.parents, p)
		if p != nil {
			detached, r.statuses = append(detached, b.attach(p, to)), append(r.statuses, parentStatus{ParentRef: to})
		}
	}
	var refused problem
	if len(detached) > 0 && (kind == httpRoutes || kind == grpcRoutes) {
		b.warnOfRestrictions() // first, because the events of an object are limited
		refused = b.addRules()
		b.warnOfForgeableHeaders()
	}
	for i, why := range detached {
		why = cmp.Or(why, refused)
		r.statuses[i].Conditions = []condition{why.denies(accepted), b.unresolved.denies(resolvedRefs)}
		if !why.exists() && b.invalid.exists() { // the specification prescribes how the message begins
			r.statuses[i].Conditions = append(r.statuses[i].Conditions, problem{b.invalid.reason, "Dropped " + b.invalid.message}.affirms(partiallyInvalid))
		}
	}
	if before != nil {
		for i, k := range r.keys {
			at := slices.IndexFunc(before.keys, func(old kuberoutes.Key) bool { return old.Key == k.Key })
			if at >= 0 && reflect.DeepEqual(before.keys[at].Value, k.Value) {
				r.keys[i] = before.keys[at]
			}
		}
	}
	return r
}
