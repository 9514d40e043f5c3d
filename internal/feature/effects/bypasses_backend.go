package effects

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
	"strings"

	"grapevine/gateway/action"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// entrance groups the routes that send paths with the same beginning to a backend, after the same checks.
type entrance struct {
	target string // the backend, a space, and the beginning in lower case with a slash at its end
	checks *checks
}

// backendsOf yields the backends of a route: the ids of its named clusters, and the addresses of their destinations.
func backendsOf(r *plan.Route) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, c := range r.Forwards() {
			if c.Named && !yield(c.ID) {
				return
			}
			for _, d := range c.Destinations[:min(len(c.Destinations), maxDestinations)] {
				if !yield(string(d.Address)) {
					return
				}
			}
		}
	}
}

// maxDestinations is how many destinations of a cluster are compared with those of other clusters.
const maxDestinations = 8

// startAtBackend returns how all paths begin that a route forwards.
func startAtBackend(r *spec.Route) string {
	if r.Rewrite != nil {
		return "/"
	}
	kept := strings.TrimPrefix(literalStart(r.Path), literalStart(r.PathRemovePrefix))
	return strings.ToLower(strings.TrimSuffix(string(r.PathPrefix), "/") + kept + "/")
}

// entrances returns the routes that may share paths of a backend with a changed one. The list is sorted by target.
func (s *bypassSearch) entrances() (list []entrance, routes map[entrance][]*plan.Route) {
	shared := map[string]string{} // by backend, the beginning that the paths of all changed routes have
	for _, r := range s.changed {
		start := startAtBackend(r.Spec)
		for backend := range backendsOf(r) {
			shared[backend] = cmp.Or(shared[backend], start)
			if shared[backend] != start {
				shared[backend] = "/"
			}
		}
	}
	routes = map[entrance][]*plan.Route{}
	for _, v := range s.After.Verdicts.Under(plan.RoutePrefix) {
		for backend := range backendsOf(v.Route) {
			wanted := shared[backend]
			if wanted == "" {
				continue
			}
			if start := startAtBackend(v.Route.Spec); strings.HasPrefix(start, wanted) || strings.HasPrefix(wanted, start) {
				e := entrance{backend + " " + start, s.checksOf(v.Route)}
				if routes[e] == nil {
					list = append(list, e)
				}
				routes[e] = append(routes[e], v.Route)
			}
		}
	}
	slices.SortStableFunc(list, func(a, b entrance) int { return strings.Compare(a.target, b.target) })
	return list, routes
}

func (s *bypassSearch) searchBackends() {
	list, routes := s.entrances()
	changed := map[entrance][]*plan.Route{}
	for e, all := range routes {
		changed[e] = xslices.Without(all, func(r *plan.Route) bool { return s.changed[r.Key] == nil })
	}
	compare := func(open, strict entrance) {
		own, wanted := open.checks, strict.checks
		// Another kind of check is a second way in on purpose, unless the strict route singles out some of its paths.
		isAlternative := own.private || len(strict.target) <= len(open.target)
		if own == wanted || !s.spend(routes[open][0]) || !(own.admitsMore(wanted) || own.reachesMore(wanted)) || (isAlternative && own.addsTo(wanted)) {
			return
		}
		for _, r := range routes[open] {
			others := changed[strict]
			if s.changed[r.Key] != nil {
				others = routes[strict]
			}
			for _, guard := range others {
				if isPublic(r) || !s.spend(r) {
					break
				}
				s.tryBackend(r, guard)
			}
		}
	}
	touched := xslices.Without(list, func(e entrance) bool { return len(changed[e]) == 0 })
	for i, wide := range list {
		later := touched
		if len(changed[wide]) > 0 {
			later, touched = list[i+1:], touched[1:]
		}
		for _, narrow := range later {
			if s.work <= 0 || !strings.HasPrefix(narrow.target, wide.target) {
				break
			}
			compare(wide, narrow)
			compare(narrow, wide)
		}
	}
}

func (s *bypassSearch) tryBackend(r, guard *plan.Route) {
	a, b := ruleOf(r), ruleOf(guard)
	own, guarded := samplePaths(a, a), samplePaths(b, b)
	for _, path := range either(append(samplePaths(a, b), guarded...), translate(own, r, guard, guarded[0])) {
		if !s.isSuspect(r, guard) || !s.receives(guard, guard, nil, path) {
			continue
		}
		for _, other := range translate([]string{path}, guard, r, own[0]) {
			if s.isSuspect(r, guard) {
				s.tryPath(r, guard, other)
			}
		}
	}
}

// translate returns paths that the route to forwards as from forwards the given ones. They begin like model, a path of to.
func translate(paths []string, from, to *plan.Route, model string) (found []string) {
	if from.Spec.PathRemovePrefix+to.Spec.PathRemovePrefix == "" && from.Spec.PathPrefix == to.Spec.PathPrefix && from.Spec.Rewrite == to.Spec.Rewrite {
		return paths
	}
	source, target := action.NewTarget(from.Spec), action.NewTarget(to.Spec)
	heads := strings.Split(model, "/")
	for _, path := range paths {
		wanted, _ := source.Apply([]byte(path), nil)
		wanted, _, _ = bytes.Cut(wanted, []byte("?"))
		tails := strings.Split(string(wanted), "/")
		for i := range heads {
			for j := range tails {
				guess := "/" + strings.Join(slices.Concat(heads[1:i+1], tails[j+1:]), "/")
				got, _ := target.Apply([]byte(guess), nil)
				got, _, _ = bytes.Cut(got, []byte("?"))
				if bytes.EqualFold(got, wanted) && !slices.Contains(found, guess) {
					found = append(found, guess)
				}
			}
		}
	}
	return found
}
