package access_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/analysis"
	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/xslices"
	"grapevine/internal/testing/testseed"
	"grapevine/kv"
)

// This file compares the review of a write with an exhaustive comparison: all requests of a small site, before and after the write. Their
// checks come from the reference in protected_reference_test.go.

const tenantHost = "acme.w.test"

// modelSite has the routes by id, and the clusters of the tenant acme by the cluster that they replace.
type modelSite struct {
	routes   map[string]*modelRoute
	clusters map[string]string
}

func (s modelSite) clone() modelSite { return modelSite{maps.Clone(s.routes), maps.Clone(s.clusters)} }

func (s modelSite) list() (routes []*modelRoute) {
	for _, r := range xslices.ByKey(s.routes) {
		routes = append(routes, r)
	}
	return routes
}

func (s modelSite) String() string { return fmt.Sprint(describeSite(s.list()), "\nacme: ", s.clusters) }

// edit gives the route with an id a changed copy of itself.
func (s modelSite) edit(id string, change func(*modelRoute)) {
	s.routes[id] = new(*s.routes[id])
	change(s.routes[id])
}

// values returns what the store has for the site, by key.
func (s modelSite) values() map[string]string {
	values := map[string]string{"gateway/tenants/acme": string(spec.Encode(map[string]any{"clusters": s.clusters}))}
	for id, r := range s.routes {
		if !r.service || r.hasCheck() {
			values[plan.RoutePrefix+id] = r.String()
		}
	}
	return values
}

// opsTo returns the write that turns s into another site.
func (s modelSite) opsTo(next modelSite) (ops []kv.Op) {
	old, now := s.values(), next.values()
	for key := range xslices.ByKey(old) {
		if now[key] == "" {
			ops = append(ops, kv.Delete(kv.Key(key)))
		}
	}
	for key, value := range xslices.ByKey(now) {
		if old[key] != value {
			ops = append(ops, kv.Put(kv.Key(key), []byte(value)))
		}
	}
	return ops
}

// write returns the site after a write of one or two routes.
func (d dice) write(s modelSite) modelSite {
	next := s.clone()
	for range 1 + d.IntN(3)/2 {
		id := d.maybe(1, slices.Sorted(maps.Keys(s.routes))...)
		old, other := next.routes[id], d.route(id, s.routes["service"] != nil)
		switch {
		case old == nil || d.some(.25):
			other.id = fmt.Sprint("r", d.IntN(8))
			next.routes[other.id] = other
		case old.service:
			next.edit(id, func(r *modelRoute) {
				r.checks = [kinds]string{who: d.maybe(.3, "key", "login"), where: d.maybe(.2, office)}
			})
		case d.some(.3):
			delete(next.routes, id)
		case d.some(.1): // a rename
			delete(next.routes, id)
			next.routes[id+"x"] = new(*old)
			next.routes[id+"x"].id = id + "x"
		case old.backend != "" && other.backend != "":
			next.edit(id, func(r *modelRoute) { d.takeField(r, other) })
		}
	}
	return next
}

// takeField gives r one property of another route.
func (d dice) takeField(r, other *modelRoute) {
	switch d.IntN(6) {
	case 0:
		r.backend = other.backend
	case 1:
		r.hosts, r.checks[certificate] = other.hosts, ""
	case 2:
		r.path, r.rest, r.strip = other.path, other.rest, other.strip
	case 3:
		r.checks, r.anonymous, r.forOffice = other.checks, other.anonymous, other.forOffice
		r.checks[certificate] = ""
	case 4:
		r.private = !r.private
	default:
		r.disabled, r.inactive, r.onlyPost = other.disabled, other.inactive, other.onlyPost
	}
}

func allModelRequests() (all []modelRequest) {
	paths := []string{"/x", acmePath, acmePath + "/x"}
	for _, path := range []string{"/admin", "/admin/x", "/admin/db", "/admin/db/x", "/v2", "/v2/x", "/v2/admin", "/v2/admin/x"} {
		paths = append(paths, path, "/v2"+path)
	}
	for _, host := range []string{"other.test", "a.test", "b.test", "globex.w.test", tenantHost} {
		for _, path := range xslices.Distinct(paths) {
			for _, method := range []string{"GET", "POST"} {
				for _, from := range []string{"", office, "partner"} {
					all = append(all, modelRequest{false, method, host, path, from}, modelRequest{true, method, host, path, from})
				}
			}
		}
	}
	return all
}

// modelOutcome is what a request gets.
type modelOutcome struct {
	server  *modelRoute // nil if no route matches
	backend string      // "" if a restriction keeps all such requests from it
	path    string      // at the backend
	checks  verdict
}

// outcome asks the table only for the route that matches the request.
func (s modelSite) outcome(t *selection.Table, routes []*modelRoute, q modelRequest) (o modelOutcome) {
	request := &routing.Request{Method: q.method, Host: []byte(q.host), Path: []byte(q.path), Client: netip.MustParseAddr(addresses[q.from])}
	request.Listener = map[bool]spec.ListenerName{false: spec.ListenerHTTPS, true: "internal"}[q.private]
	d := t.Decide(request, t.Match(request))
	if d.Route == nil {
		return o
	}
	o.server = s.routes[d.Route.ID]
	if d.Closed == selection.Inactive {
		return o
	}
	v := decide(routes, o.server, q)
	conflicts := slices.Contains(v[who], "key") && slices.Contains(v[who], "password")
	if slices.Equal(v[who], closed[who]) || conflicts || slices.ContainsFunc(v[where], func(list string) bool { return list != q.from }) {
		return o
	}
	v[where] = nil
	o.backend, o.path, o.checks = o.server.backend, q.path[len(o.server.strip):], v
	if q.host == tenantHost && !o.server.service {
		o.backend = cmp.Or(s.clusters[o.backend], o.backend)
	}
	return o
}

// opens reports whether a client that a restriction has kept from a backend now reaches it.
func opens(was, is modelOutcome) bool {
	if was.server == nil || is.backend == "" {
		return false
	}
	needsLess := was.backend == ""
	for kind, checks := range was.checks {
		needsLess = needsLess || slices.ContainsFunc(checks, func(check string) bool { return !slices.Contains(is.checks[kind], check) })
	}
	isSameBackend := was.server.id == is.server.id || (!was.server.service && was.server.backend == is.server.backend)
	return needsLess && isSameBackend
}

// modelWrite is a write and its review.
type modelWrite struct {
	before, after modelSite
	change        analysis.Change
	refusals      []finding.Finding
}

// review returns nil if the write is invalid or empty.
func (g modelGateway) review(before, after modelSite) *modelWrite {
	ops := before.opsTo(after)
	if len(ops) == 0 || g.Check(ops...) != nil {
		return nil
	}
	view, _ := viewAfter(g.Fixture, ops...)
	w := &modelWrite{before: before, after: after, change: g.Gateway.Table().Change(g.Store.View(), view)}
	w.refusals = analysis.Refusals(w.change).Findings()
	return w
}

func (w *modelWrite) String() string {
	return fmt.Sprintf("\nbefore:%s\nafter:%s\nfindings: %+v", w.before, w.after, analysis.Review(w.change).Findings())
}

func (w *modelWrite) writes(r *modelRoute) bool {
	return !reflect.DeepEqual(w.before.routes[r.id], r)
}

// maySaySo reports whether the write has a route that may allow a request to be opened: its server with allowAnonymous, a check, or without
// one that it had; or a route with a check or an exception that it gets.
func (w *modelWrite) maySaySo(q modelRequest, server *modelRoute) bool {
	old := w.before.routes[server.id]
	isRestated := old == nil || old.checks != server.checks || old.anonymous != server.anonymous || old.forOffice != server.forOffice ||
		old.private != server.private || old.isOff() || !old.matches(q) || old.template() != server.template() || !slices.Equal(old.hosts, server.hosts) || old.onlyPost != server.onlyPost
	if w.writes(server) && isRestated && (server.isPublic() || server.hasCheck() || (old != nil && !old.service && (old.hasCheck() || old.private || old.isOff()))) {
		return true
	}
	d := reference{modelRequest: q, routes: w.after.list(), server: server}
	d.matching = slices.DeleteFunc(w.after.list(), func(r *modelRoute) bool { return r.service || !r.matches(q) })
	return slices.ContainsFunc(d.around(), func(r *modelRoute) bool { return w.writes(r) && (r.hasCheck() || server.service) })
}

// fault compares all requests, and says what is wrong with the review, or returns "".
func (w *modelWrite) fault(requests []modelRequest) string {
	isRefused, changes := len(w.refusals) > 0, false
	isNamed := slices.ContainsFunc(analysis.Review(w.change), func(f analysis.Result) bool { return f.Opens != nil })
	old, now := w.before.list(), w.after.list()
	for _, q := range requests {
		was, is := w.before.outcome(&w.change.RoutesBefore, old, q), w.after.outcome(&w.change.RoutesAfter, now, q)
		changes = changes || was.backend != is.backend || was.path != is.path || !reflect.DeepEqual(was.checks, is.checks)
		leavesOwnCluster := q.host == tenantHost && was.backend == "acme" && is.backend != "" && is.backend != "acme"
		switch {
		case leavesOwnCluster && !isRefused && (was.server.id == is.server.id || !isNamed):
			return fmt.Sprintf("%+v leaves the tenant's cluster without a refusal", q)
		case opens(was, is) && !isRefused && !w.maySaySo(q, is.server):
			return fmt.Sprintf("%+v is opened without a refusal", q)
		case opens(was, is) && !isRefused && !isNamed:
			return fmt.Sprintf("%+v is opened in silence", q)
		}
	}
	if !changes && slices.ContainsFunc(w.refusals, isOfComparison) {
		return "it is refused, but changes nothing"
	}
	return ""
}

// isOfComparison is false for a conflict, whose requests get 503 and not 403 or 404.
func isOfComparison(f finding.Finding) bool { return f.Code != "guard_conflict" }

// remedies has the wording of each first remedy, and follows it. named has the submatches.
var remedies = map[*regexp.Regexp]func(w *modelWrite, next modelSite, named []string){
	regexp.MustCompile(`^leave route "(\w+)" as it is`): func(w *modelWrite, next modelSite, named []string) {
		next.routes[named[1]] = w.before.routes[named[1]]
	},
	regexp.MustCompile(`^give the routes "(\w+)" and "(\w+)" the new backend`): func(w *modelWrite, next modelSite, named []string) {
		moved, other := named[1], named[2]
		if old := w.before.routes[moved]; old.backend == next.routes[moved].backend {
			moved, other = other, moved
		}
		next.edit(other, func(r *modelRoute) { r.backend = next.routes[moved].backend })
	},
	regexp.MustCompile(`^give route "(\w+)" hosts that route "\w+" doesn't have`): func(_ *modelWrite, next modelSite, named []string) {
		next.edit(named[1], func(r *modelRoute) { r.hosts = []string{"new.test"} })
	},
	regexp.MustCompile(`^add (.+) to the hosts of route "(\w+)"`): func(_ *modelWrite, next modelSite, named []string) {
		next.edit(named[2], func(r *modelRoute) { r.hosts = xslices.Distinct(append(strings.Split(named[1], ", "), r.hosts...)) })
	},
	regexp.MustCompile(`^give route "(\w+)" the (.+?) of route "(\w+)"`): func(w *modelWrite, next modelSite, named []string) {
		next.edit(named[1], func(r *modelRoute) { r.takeChecks(w.before.routes[named[3]], named[2]) })
	},
	regexp.MustCompile(`^write a (?:copy of route "(\w+)" with|route with cluster=(\w+),) path=(\S*)/\{\*\*rest\}.*?(?:hosts=(\S+), )?and the (.+?) of route "(\w+)"`): func(w *modelWrite, next modelSite, named []string) {
		r := new(*next.routes[named[1]+named[2]])
		r.id, r.path, r.rest, r.service = fmt.Sprint("copy", len(next.routes)), named[3], true, false
		r.hosts = strings.Fields(named[4])
		r.takeChecks(w.before.routes[named[6]], named[5])
		next.routes[r.id] = r
	},
	regexp.MustCompile(`^write a route with (?:hosts=(\S+), )?path=(\S*)/\{\*\*rest\} and respond.status=403`): func(_ *modelWrite, next modelSite, named []string) {
		next.routes["closed"] = &modelRoute{id: "closed", hosts: strings.Fields(named[1]), path: named[2], rest: true, checks: [kinds]string{who: nobody}}
	},
	regexp.MustCompile(`^map (\w+) in the tenant's clusters`): func(_ *modelWrite, next modelSite, named []string) {
		next.clusters[named[1]] = "acme"
	},
}

// takeChecks gives r those of the fields of another route that a text names.
func (r *modelRoute) takeChecks(other *modelRoute, fields string) {
	for kind, check := range other.checks {
		if check != "" && strings.Contains(fields, cmp.Or(checksOfModel[check].field, "ipAllowList")) {
			r.checks[kind], r.anonymous = check, r.anonymous && check != "token"
		}
	}
	if strings.Contains(fields, "hosts") {
		r.hosts = other.hosts
	}
	if strings.Contains(fields, "clients") {
		r.checks[where] = office
	}
	r.private = r.private || strings.Contains(fields, "listeners")
}

// follow returns what goes wrong if the first remedy of each refusal is followed, or "".
func (g modelGateway) follow(w *modelWrite) string {
	for _, f := range xslices.Without(w.refusals, func(f finding.Finding) bool { return !isOfComparison(f) }) {
		next := w.after.clone()
		for wording, follow := range remedies {
			if named := wording.FindStringSubmatch(f.Remedy); named != nil {
				follow(w, next, named)
			}
		}
		if len(w.after.opsTo(next)) == 0 || len(f.Opens) == 0 {
			return fmt.Sprintf("the remedy %q changes nothing, or its finding names no path", f.Remedy)
		}
		if len(w.before.opsTo(next)) == 0 {
			continue
		}
		again := g.review(w.before, next)
		if again == nil {
			return fmt.Sprintf("the remedy %q is invalid: %v", f.Remedy, g.Check(w.before.opsTo(next)...))
		}
		isSame := func(other finding.Finding) bool {
			hasTwoCauses := (len(w.before.opsTo(w.after)) > 1 || len(w.refusals) > 1) && other.Remedy != f.Remedy
			return other.Code == f.Code && slices.Equal(other.Keys, f.Keys) && other.Opens[0] == f.Opens[0] && !hasTwoCauses
		}
		if slices.ContainsFunc(xslices.Without(again.refusals, func(f finding.Finding) bool { return !isOfComparison(f) }), isSame) {
			return fmt.Sprintf("the remedy %q doesn't help: %+v", f.Remedy, again.refusals)
		}
	}
	return ""
}

func TestWritesAreJudgedByWhatRequestsGet(t *testing.T) {
	t.Parallel()
	setup, requests := newModelSetup(t), allModelRequests()
	refused, written := 0, 0
	for seed := range testseed.Each(t, modelSeeds()/5) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			d := dice{rand.New(rand.NewPCG(seed, 2))}
			site := modelSite{map[string]*modelRoute{}, map[string]string{"shop": "acme"}}
			g := setup.start(t, nil)
			g.Put("gateway/tenants/acme", site.values()["gateway/tenants/acme"])
			for _, r := range d.site() {
				site.routes[r.id] = r
				g.write(r)
			}
			for range 12 {
				w := g.review(site, d.write(site))
				if w == nil {
					continue
				}
				if fault := cmp.Or(w.fault(requests), g.follow(w)); fault != "" {
					t.Errorf("FAULT %s%s", fault, w)
				}
				refused += min(len(w.refusals), 1)
				written++
			}
		})
	}
	t.Logf("%d of %d writes are refused", refused, written)
	if refused == 0 || refused == written {
		t.Errorf("%d of %d writes are refused", refused, written)
	}
}
