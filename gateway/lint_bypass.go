package gateway

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// An open route bypasses a restricted one if it forwards a typical request of that route to the same backend. A route for
// only a part of the restricted paths, such as /public, doesn't get that request, and so counts as intended.

const (
	// maxBypassProbes limits the requests that one search tries, because their number can be the square of the routes'.
	maxBypassProbes = 200_000
	// maxCompared is how many destinations of a cluster are compared with those of other routes.
	maxCompared = 8
	// anySegment stands for the value of a parameter. No route is expected to name it.
	anySegment = "~any~"
)

// entrance is a way to a backend that some open route offers.
type entrance struct {
	host           spec.Host // "": any
	listener       spec.ListenerName
	removed, added string // prefixes of the path
}

// lintBypasses finds the open routes that bypass restricted ones. Unless written is nil, one of the two must be in it.
func (t *Table) lintBypasses(written map[*route]bool) (found []spec.Fault) {
	if t.plan.Counts.Restricted+t.plan.Counts.Guarding+t.plan.Counts.Generated == 0 || written != nil && len(written) == 0 {
		return nil
	}
	restricted, entrances := t.groupByBackend(written)
	reported, probes := map[[2]*route]bool{}, 0
	for _, guard := range restricted {
		for backend := range backendsOf(guard.planned) {
			for _, e := range entrances[backend] {
				if probes++; probes > maxBypassProbes {
					return append(found, spec.Fault{Key: guard.planned.Key, Problem: "this and later routes were not checked for open routes to the same backend, because there are too many"})
				}
				open, request := t.bypass(guard, e, backend)
				if pair := [2]*route{open, guard}; open != nil && !reported[pair] && (written == nil || written[open] || written[guard]) {
					reported[pair] = true
					found = append(found, spec.Fault{Key: open.planned.Key, Problem: fmt.Sprintf(
						"bypasses the restrictions of route %q: it forwards %s to the same backend for any client; restrict it too, or close that path with another route", guard.id, request)})
				}
			}
		}
	}
	return found
}

// groupByBackend returns the restricted routes, and the entrances of the open ones by backend. Unless written is nil, it
// leaves out the routes that share no backend with those.
func (t *Table) groupByBackend(written map[*route]bool) (restricted []*route, entrances map[string][]entrance) {
	wanted := map[string]bool{}
	for r := range written {
		for backend := range backendsOf(r.planned) {
			wanted[backend] = true
		}
	}
	type way struct {
		backend string
		entrance
	}
	known, entrances := map[way]bool{}, map[string][]entrance{}
	for _, r := range t.routes.Under("") {
		for backend := range backendsOf(r.planned) {
			if written != nil && !wanted[backend] {
				continue
			}
			if restricts(r.planned) && (restricted == nil || restricted[len(restricted)-1] != r) {
				restricted = append(restricted, r)
			}
			if w := (way{backend, entranceOf(r.planned.Spec)}); !known[w] && admitsAnyone(r.planned) {
				known[w], entrances[backend] = true, append(entrances[backend], w.entrance)
			}
		}
	}
	return restricted, entrances
}

func restricts(r *plan.Route) bool {
	return r.Restricted || r.Tokens != nil && r.Tokens.Mode == spec.ModeRequired
}

// admitsAnyone is like isOpen, but also for a route that only requires HTTPS. Such a route also restricts.
func admitsAnyone(r *plan.Route) bool {
	if !restricts(r) {
		return !r.Spec.RejectsAll()
	}
	plain := *r
	plain.Spec = new(*r.Spec)
	plain.Spec.HTTPSOnly = false
	return isOpen(&plain)
}

// backendsOf yields the ids of a route's named clusters, and the addresses of their destinations.
func backendsOf(r *plan.Route) func(func(string) bool) {
	return func(yield func(string) bool) {
		clusters := r.Split
		if r.Cluster != nil {
			clusters = []*plan.Cluster{r.Cluster}
		}
		for _, c := range clusters {
			if r.Blocked || c.Named && !yield(c.ID) {
				return
			}
			for _, d := range c.Destinations[:min(len(c.Destinations), maxCompared)] {
				if !yield(string(d.Address)) {
					return
				}
			}
		}
	}
}

func entranceOf(s *spec.Route) entrance {
	e := entrance{removed: typicalPath(s.PathRemovePrefix), added: strings.TrimSuffix(string(s.PathPrefix), "/")}
	if len(s.Listeners) > 0 {
		e.listener = s.Listeners[max(0, slices.IndexFunc(s.Listeners, spec.ListenerName.IsDefault))]
	}
	if len(s.Hosts) > 0 {
		e.host = s.Hosts[0]
	}
	return e
}

// typicalPath returns a path that matches a template, without a slash at its end.
func typicalPath(template spec.Path) string {
	if template == "" {
		return ""
	}
	return typicalPathOf(template.Template())
}

func typicalPathOf(template spec.Template) (path string) {
	for _, s := range template.Segments {
		if s.Kind != spec.Literal {
			s.Text = anySegment
		}
		path += "/" + s.Text
	}
	return path
}

// bypass returns the open route that forwards a typical request of guard from an entrance to a backend, or nil, and a
// description of that request. Routes with regular expressions have no typical request.
func (t *Table) bypass(guard *route, e entrance, backend string) (open *route, request string) {
	s := guard.planned.Spec
	own := entranceOf(s)
	received := own.added + strings.TrimPrefix(typicalPath(s.Path), own.removed)
	rest, reaches := strings.CutPrefix(received+"/", e.added+"/")
	if !reaches || s.PathRegex != "" || s.Rewrite != nil {
		return nil, ""
	}
	path := cmp.Or(strings.TrimSuffix(e.removed+"/"+rest, "/"), "/")
	q := &routing.Request{Method: "GET", Host: []byte(e.host), Path: []byte(path), Listener: e.listener, Clock: t.now}
	if len(s.Methods) > 0 {
		q.Method = string(s.Methods[0])
	}
	open = routeOf(t.trie.Match(q).Rule)
	if open == nil || open.planned.Layer == plan.LayerAnnounced || !admitsAnyone(open.planned) { // announced routes inherit restrictions
		return nil, ""
	}
	o := open.planned.Spec
	taken := entranceOf(o)
	sameRequest := o.Rewrite == nil && taken.removed == e.removed && taken.added == e.added && slices.Contains(slices.Collect(backendsOf(open.planned)), backend)
	onlyMethods := len(o.Methods) > 0 && o.Path == s.Path // such as public reads beside restricted writes
	if !sameRequest || onlyMethods || isOnAnotherPort(guard.planned, o) || admitsAnyone(guard.planned) && !t.plan.MoreOpen(open.planned, guard.planned) {
		return nil, ""
	}
	return open, string(e.host) + strings.ReplaceAll(path, anySegment, "*")
}

// isOnAnotherPort reports whether guard is the same route as open for other listeners, and restricts nothing else.
func isOnAnotherPort(guard *plan.Route, open *spec.Route) bool {
	s := guard.Spec
	if s.Listeners == nil || s.Path != open.Path || !slices.Equal(s.Hosts, open.Hosts) || s.HTTPSOnly || s.IPDenyList != nil {
		return false
	}
	anywhere := *guard
	anywhere.Spec = new(*s)
	anywhere.Spec.Listeners = nil
	return isOpen(&anywhere)
}
