package access_test

import (
	"cmp"
	"slices"
	"strings"
)

// This file is the rule of docs/reference/routing.md#protected-paths as a short program. It shares no code with the gateway.

// These are the kinds of checks, as indexes of modelRoute.checks.
const (
	who = iota
	where
	certificate
	customStep
	kinds
)

const (
	acmePath = "/.well-known/acme-challenge"
	nobody   = "nobody" // the check of a route that responds with 403
	office   = "office"
)

// modelRoute is a generated route.
type modelRoute struct {
	id      string
	hosts   []string
	path    string // "" for a catch-all
	rest    bool   // the path ends in {**r}
	backend string // "" responds with 403
	strip   string // pathRemovePrefix
	// checks has a name for each kind, or "". Those of a service are in its settings.
	checks [kinds]string
	// forOffice has the field clients, and onlyPost the field methods.
	forOffice, onlyPost, anonymous, disabled, inactive, private, service bool
}

// modelRequest is a request without credentials.
type modelRequest struct {
	private            bool // it is for the listener internal
	method, host, path string
	from               string // the name of the client's range, or "" for a stranger
}

// verdict has the names of the checks that a request must pass, by kind. The check nobody closes it.
type verdict [kinds][]string

var closed = verdict{who: {nobody}}

func depth(path string) int { return strings.Count(path, "/") }

func isBelow(prefix, path string) bool { return strings.HasPrefix(path+"/", prefix+"/") }

func (r *modelRoute) isOff() bool { return r.disabled || r.inactive }

func (r *modelRoute) isPublic() bool { return !r.service && (r.anonymous || r.path == acmePath) }

func (r *modelRoute) hasCheck() bool { return r.checks != [kinds]string{} || r.forOffice }

// rank says how exactly the route names a host. It is -1 for another host.
func (r *modelRoute) rank(host string) int {
	switch {
	case len(r.hosts) == 0:
		return 0
	case slices.Contains(r.hosts, host):
		return 2
	case strings.HasPrefix(r.hosts[0], "*") && strings.HasSuffix(host, r.hosts[0][1:]):
		return 1
	}
	return -1
}

func (r *modelRoute) hasPath(path string) bool {
	return r.path == path || (r.rest && isBelow(r.path, path))
}

func (r *modelRoute) isHere(q modelRequest) bool {
	return r.private == q.private && r.rank(q.host) >= 0
}

func (r *modelRoute) existsFor(q modelRequest) bool {
	return r.isHere(q) && (!r.forOffice || q.from == office)
}

func (r *modelRoute) hasMethod(q modelRequest) bool { return !r.onlyPost || q.method == "POST" }

func (r *modelRoute) matches(q modelRequest) bool {
	return r.existsFor(q) && r.hasMethod(q) && r.hasPath(q.path) && !r.isOff()
}

// sameBackend reports whether a protects a backend of b. A tenant has the cluster acme in place of shop. The address of a service is no
// backend that it protects, because it could announce any.
func sameBackend(a, b *modelRoute) bool {
	replaces := func(own, shared *modelRoute) bool {
		return own.backend == "acme" && shared.backend == "shop" && !shared.service
	}
	return a.backend != "" && (!a.service || a == b) && (a.backend == b.backend || replaces(a, b) || replaces(b, a))
}

// reference decides about one request that server gets.
type reference struct {
	modelRequest
	routes, matching []*modelRoute // matching has only configured routes
	server           *modelRoute
}

const nowhere = 1000 // the distance of a route that doesn't have the request's path

// atBackend returns how many segments of the request are below the path that r names at the server's backend.
func (d reference) atBackend(r *modelRoute) int {
	own, sent := r.path[len(r.strip):], d.path[len(d.server.strip):]
	if own == "" || !sameBackend(r, d.server) || !isBelow(own, sent) {
		return nowhere
	}
	return depth(sent) - depth(own)
}

func (d reference) isInside(r *modelRoute) bool {
	return d.server.service || (!r.service && depth(d.server.path) >= depth(r.path))
}

// asSent is like atBackend for the path that the client sends. A route without hosts leaves a site alone that has only other backends.
func (d reference) asSent(r *modelRoute) int {
	site := slices.DeleteFunc(slices.Clone(d.matching), func(s *modelRoute) bool { return len(s.hosts) == 0 })
	isOtherSite := len(r.hosts) == 0 && len(site) > 0 && !slices.ContainsFunc(site, func(s *modelRoute) bool { return sameBackend(r, s) })
	counts := r.backend == "" || sameBackend(r, d.server) || (d.isInside(r) && !isOtherSite)
	if !counts || !isBelow(r.path, d.path) {
		return nowhere
	}
	return depth(d.path) - depth(r.path)
}

// lifts reports whether r makes the request public. An exception holds only for the requests that it matches, and only for its own
// backend and for services.
func (d reference) lifts(r *modelRoute) bool {
	isSamePlace := sameBackend(r, d.server) && (d.isInside(r) || r.strip+d.server.strip == "")
	return r.isPublic() && r.matches(d.modelRequest) && d.asSent(r) < nowhere && (isSamePlace || d.server.service)
}

// distance returns how far the request is below the path that r protects or makes public for it.
func (d reference) distance(r *modelRoute) int {
	hasSamePath := func(s *modelRoute) bool { return depth(s.path) == depth(r.path) && s.backend != "" }
	switch {
	case !r.isHere(d.modelRequest) || !r.hasMethod(d.modelRequest) || (r.backend == "" && r.isOff()):
	case !r.existsFor(d.modelRequest): // clients is a check for the routes inside, unless it only chooses between two routes
		if d.isInside(r) && !slices.ContainsFunc(d.matching, hasSamePath) {
			return d.asSent(r)
		}
	case r.hasCheck():
		return min(d.asSent(r), d.atBackend(r))
	case d.lifts(r):
		return d.asSent(r)
	}
	return nowhere
}

// around returns the routes that protect the request or make it public, from the inside out.
func (d reference) around() []*modelRoute {
	around := slices.DeleteFunc(slices.Clone(d.routes), func(r *modelRoute) bool { return d.distance(r) == nowhere })
	last := func(condition bool) int { return map[bool]int{true: 1}[condition] }
	key := func(r *modelRoute) []int {
		return []int{d.distance(r), last(r != d.server), last(r.disabled), -r.rank(d.host), last(r.rest)}
	}
	slices.SortFunc(around, func(a, b *modelRoute) int { return cmp.Or(slices.Compare(key(a), key(b)), cmp.Compare(a.id, b.id)) })
	return around
}

// decide returns the checks of a request that server gets.
func decide(routes []*modelRoute, server *modelRoute, q modelRequest) (v verdict) {
	d := reference{modelRequest: q, routes: routes, server: server}
	d.matching = slices.DeleteFunc(slices.Clone(routes), func(r *modelRoute) bool { return r.service || !r.matches(q) })
	around := d.around()
	if server.backend == "" || d.isProtectedElsewhere(around) || d.isReserved() {
		return closed
	}
	// A check replaces the outer ones of its kind, and allowAnonymous all of them, unless they name the host more exactly. The settings
	// of a service only add checks.
	settled := [kinds]int{-1, -1, -1, -1}
	for _, r := range around {
		for kind, check := range r.checks {
			if kind == where && r.forOffice {
				check = office
			}
			if check != "" && (r.rank(q.host) > settled[kind] || (r == server && r.service)) {
				if r.isOff() || check == nobody {
					return closed
				}
				v[kind] = append(v[kind], check)
			}
			if (check != "" && !r.service) || d.lifts(r) {
				settled[kind] = max(settled[kind], r.rank(q.host))
			}
		}
	}
	for kind := range v {
		slices.Sort(v[kind])
		v[kind] = slices.Compact(v[kind])
	}
	return v
}

// isProtectedElsewhere reports whether the path is protected for other hosts, listeners or clients, and no route states its access here.
func (d reference) isProtectedElsewhere(around []*modelRoute) bool {
	return slices.ContainsFunc(d.routes, func(r *modelRoute) bool {
		protects := (r.hasCheck() && r.private == d.private) || (r.private && !d.private)
		if !protects || r.existsFor(d.modelRequest) || !r.hasMethod(d.modelRequest) || d.atBackend(r) == nowhere {
			return false
		}
		states := func(s *modelRoute) bool {
			return s.existsFor(d.modelRequest) && d.distance(s) <= d.atBackend(r) && sameBackend(s, d.server)
		}
		isTwin := func(s *modelRoute) bool {
			return depth(s.path) == depth(r.path) && depth(s.strip) == depth(r.strip) && sameBackend(s, r)
		}
		mayHaveTwin := (r.private != d.private || r.forOffice) && !r.disabled
		return !slices.ContainsFunc(around, states) && !(mayHaveTwin && slices.ContainsFunc(d.matching, isTwin))
	})
}

// isReserved reports whether a service would get a host or path that a private route names, and no public route repeats.
func (d reference) isReserved() bool {
	return d.server.service && slices.ContainsFunc(d.routes, func(r *modelRoute) bool {
		repeats := func(s *modelRoute) bool {
			isHere := s.isHere(d.modelRequest) && s.hasPath(d.path) && !s.isOff() && !s.service
			return isHere && s.rank(d.host) >= r.rank(d.host) && depth(s.path) >= depth(r.path)
		}
		reserves := r.private && !r.disabled && (r.path != "" || len(r.hosts) > 0) && r.rank(d.host) >= 0 && r.hasPath(d.path)
		return reserves && !slices.ContainsFunc(d.routes, repeats)
	})
}
