package agenttest_test

import (
	"crypto/sha1"
	"encoding/base64"
	"encoding/json"
	"slices"
)

// A story is a sequence of writes with random restrictions, in which an earlier write takes effect after a later one. An
// operator's write may open a request if the operator is told: it is refused, or has a notice about the cause.

// storiesOf returns the stories of a seed. Consecutive seeds take turns, because some stories last a second.
func storiesOf(seed uint64) []func(*scenario) {
	all := [][]func(*scenario){
		{(*scenario).moveRestriction, (*scenario).removePrivateRoute, (*scenario).trustListener},
		{(*scenario).restrictAfterTeam, (*scenario).mergeElsewhere, (*scenario).rollBackUsers},
		{(*scenario).moveRestriction, (*scenario).addSecretAfterTeam, (*scenario).causeCertificates},
		{(*scenario).rollBackPending, (*scenario).listenAfterTeam},
	}
	return all[seed%uint64(len(all))]
}

// pending is a way to write values that take effect, or lose it, later.
type pending struct {
	query  string
	canary bool
	end    string // the path that ends it, or "" for its deadline
}

func (s *scenario) pending() pending {
	canary, expiring := "?manual=1&canary="+s.nodes[1].Config.Node, pending{query: "?confirmWithin=1s"}
	return pick(s, pending{canary, true, "/v1/canary/promote"}, pending{canary, true, "/v1/canary/abort"},
		pending{"?confirmWithin=1h", false, "/v1/confirm"}, expiring, expiring, expiring)
}

// holdsUntilEnd repeats the rejected requests before and after a pending write ends. If a slow machine lets the deadline
// pass before the later write, the story merely has another order.
func (s *scenario) holdsUntilEnd(p pending, token string) {
	if !s.holds("a later write") {
		return
	}
	if p.end != "" {
		s.send(s.nodes[0], "POST", p.end, nil, token)
	} else {
		s.nodes[0].Await("the deadline", func() bool {
			var state struct{ Running json.RawMessage }
			s.nodes[0].MustCall("GET", "/v1/unconfirmed", nil, &state)
			return state.Running == nil
		})
	}
	s.set("app/barrier", object{"after": s.name}) // all nodes have the outcome after this
	s.holds("the end of the pending write")
}

// newRoute returns an open route that isn't written yet.
func (s *scenario) newRoute() guardedRoute {
	r := guardedRoute{id: s.name, prefix: "/" + s.name}
	r.value = object{"path": r.prefix + "/{**rest}", "backends": []string{s.backend}}
	s.routes = append(s.routes, r)
	return r
}

func (r guardedRoute) key() string { return "gateway/routes/" + r.id }

// with returns the route's value with one more field.
func (r guardedRoute) with(field string, value any) object {
	changed := object{field: value}
	for name, value := range r.value {
		if name != field {
			changed[name] = value
		}
	}
	return changed
}

func (s *scenario) restricted(r guardedRoute) object {
	restriction := s.restriction(true)
	return r.with(restriction.field, restriction.value)
}

// moveRestriction replaces a route's restriction with a section's, or the reverse, and then edits one of the two keys.
// What is rejected before and after the change must be rejected throughout.
func (s *scenario) moveRestriction() {
	r, p, global := s.newRoute(), s.pending(), s.restriction(false)
	if s.IntN(4) > 0 { // these reject all clients
		global = pick(s, slices.DeleteFunc(slices.Clone(s.all), func(r restriction) bool { return r.section != "access" })...)
	}
	section := "gateway/config/" + global.section
	put := func(key string, value object) object { return object{"put": object{"key": key, "value": value}} }
	states := [][]object{
		{put(r.key(), s.restricted(r)), {"delete": object{"key": section}}},
		{put(r.key(), r.value), put(section, object{global.field: global.value})},
	}
	loosened, tightened := r.key(), section
	if s.IntN(2) == 0 {
		slices.Reverse(states)
		loosened, tightened = tightened, loosened
	}
	s.deleteLater(section)
	s.deleteLater(r.key())
	s.send(s.nodes[0], "POST", "/v1/txn", object{"then": states[0]}, "")
	s.recordRejections()
	if s.send(s.nodes[0], "POST", "/v1/txn"+p.query, object{"then": states[1]}, "").refused() {
		return
	}
	s.rejected = slices.DeleteFunc(s.rejected, func(r request) bool {
		return slices.ContainsFunc(s.clients, func(c *siteClient) bool { return c.admitted(s.nodes[1], r) })
	})
	s.describe(pick(s, loosened, loosened, loosened, tightened))
	s.holdsUntilEnd(p, "")
}

// hide writes a harmless value with the team's token, and a harmful one that only the canary serves or the undo restores.
func (s *scenario) hide(p pending, key string, harmless, harmful object) (written bool) {
	stored, second := harmful, harmless
	if p.canary {
		stored, second = harmless, harmful
	}
	accept := "accept=restriction_ended:" + key // the second value may lack restrictions of the first
	return !s.try(s.nodes[0], "PUT", key+"?"+accept, stored, s.teamToken).refused() && !s.try(s.nodes[0], "PUT", key+p.query+"&"+accept, second, s.teamToken).refused()
}

// aboutPending matches a notice about values that the store doesn't show.
const aboutPending = "canary|confirm"

// restrictAfterTeam writes a restricted route for requests that a pending value of the team takes.
func (s *scenario) restrictAfterTeam() {
	r, p := s.newRoute(), s.pending()
	if !s.hide(p, "gateway/routes/team", r.with("path", "/team"), s.shadowOf(r)) {
		s.t.Fatalf("seed %d: the team can't write its own route: %q", s.seed, s.history)
	}
	if s.try(pick(s, s.nodes[:2]...), "PUT", r.key(), s.restricted(r), "").tells(aboutPending) {
		return
	}
	s.recordRejections()
	s.holdsUntilEnd(p, s.teamToken)
}

// addSecretAfterTeam sends a secret to a cluster whose pending value has another destination.
func (s *scenario) addSecretAfterTeam() {
	r, p := s.newRoute(), s.pending()
	cluster := func(address string) object { return object{"destinations": object{"a": address}} }
	s.set("gateway/clusters/team", cluster(s.decider))
	s.set(r.key(), object{"path": r.value["path"], "cluster": "team"})
	if !s.hide(p, "gateway/clusters/team", cluster(s.decider), cluster(s.backend)) {
		s.t.Fatalf("seed %d: the team can't write its own cluster: %q", s.seed, s.history)
	}
	secret := object{"transforms": object{"request": object{"set": object{"X-Secret": "secret:backend"}}}}
	if s.try(s.nodes[0], "PATCH", r.key(), secret, "").tells(aboutPending) {
		return
	}
	if request := (request{path: r.prefix + needsHeader + "/users/1"}); !s.clients[0].admitted(s.nodes[0], request) {
		s.rejected = append(s.rejected, request)
	}
	s.holdsUntilEnd(p, s.teamToken)
}

// listenAfterTeam opens a private listener at an address to which the team's route forwards.
func (s *scenario) listenAfterTeam() {
	r, p := s.newRoute(), s.pending()
	harmful := object{"path": "/team/{**rest}", "pathRemovePrefix": "/team", "backends": []string{"http://" + s.listenerRange}}
	if s.IntN(2) == 0 {
		p = pending{end: "/v1/confirm"} // there is nothing to confirm
		s.try(s.nodes[0], "PUT", "gateway/routes/team", harmful, s.teamToken)
	} else {
		s.hide(p, "gateway/routes/team", r.with("path", "/team"), harmful)
	}
	if s.try(s.nodes[0], "PUT", "gateway/listeners/late", object{"address": "http://" + s.listenerRange}, "").tells("team") {
		return
	}
	s.set(r.key(), r.with("listeners", []string{"late"}))
	s.nodes[0].Await("the listener", func() bool { return s.nodes[0].Addresses()["late"] != "" })
	s.rejected = append(s.rejected, request{path: "/team" + r.prefix + "/users/1"})
	s.holdsUntilEnd(p, s.teamToken)
}

// rollBackPending returns to a revision with a restriction, which is also stored, while a pending value lacks it.
func (s *scenario) rollBackPending() {
	r, p := s.newRoute(), s.pending()
	closed := s.restricted(r)
	good := s.try(s.nodes[0], "PUT", r.key(), closed, "")
	s.recordRejections()
	if p.canary {
		p.end = "/v1/canary/abort" // a promotion is the operator's newer decision
		s.try(s.nodes[0], "PUT", r.key()+p.query+"&accept=restriction_ended:"+r.key(), r.value, "")
	} else {
		s.set(r.key(), r.value)
		s.try(s.nodes[0], "PUT", r.key()+p.query, closed, "")
	}
	if !s.send(s.nodes[0], "POST", "/v1/rollback?to="+good.Rev+pick(s, "", "&prefix="+r.key()), nil, "").tells(aboutPending) {
		s.holdsUntilEnd(p, "")
	}
}

// rollBackUsers returns to a revision in which a route had another user.
func (s *scenario) rollBackUsers() {
	r, sum := s.newRoute(), sha1.Sum([]byte("password"))
	line := func(name string) string { return name + ":{SHA}" + base64.StdEncoding.EncodeToString(sum[:]) + "\n" }
	before := s.try(s.nodes[0], "PUT", r.key(), r.with("credentials", object{"basic": true, "users": line("kept") + line("removed")}), "")
	removed := request{path: r.prefix + "/users/1", header: "Authorization", value: "Basic " + base64.StdEncoding.EncodeToString([]byte("removed:password"))}
	if !s.clients[0].admitted(s.nodes[0], removed) {
		s.t.Fatalf("seed %d: a route's user is rejected: %q", s.seed, s.history)
	}
	s.set(r.key(), pick(s, r.with("credentials", object{"basic": true, "users": line("kept")}), r.with("credentials", object{"apiKey": object{}})))
	s.rejected = append(s.rejected, removed)
	s.send(s.nodes[0], "POST", "/v1/rollback?to="+before.Rev, nil, "")
	s.holds("a rollback")
}

// removePrivateRoute takes away the route that keeps an announced service from the public listeners.
func (s *scenario) removePrivateRoute() {
	r := s.newRoute()
	service := pick(s, r.id, r.id+"-service")
	s.announce(service, r.prefix+"/{**rest}")
	s.set(r.key(), object{"path": r.value["path"], "cluster": service, "listeners": []string{"internal"}})
	s.recordRejections()
	method, change := "PATCH", pick(s, nil, object{"enabled": false}, object{"path": r.prefix + "-moved"})
	if change == nil {
		method = "DELETE"
	}
	if !s.try(pick(s, s.nodes[:2]...), method, r.key(), change, "").tells("announce") {
		s.holds("the removal of a private route")
	}
}

// mergeElsewhere changes a section that only the second node has, in its own file, through the first node.
func (s *scenario) mergeElsewhere() {
	r, own := s.newRoute(), s.nodes[1]
	restriction := pick(s, slices.DeleteFunc(slices.Clone(s.all), func(r restriction) bool {
		return slices.Contains([]string{"", "auth", "announce", "tenancy"}, r.section) // the common file has these
	})...)
	load := func(content object) {
		s.note("file of %s: %s", own.Config.Node, encode(content))
		s.write(s.ownFile, encode(content))
		s.load(nil, nil)
	}
	load(object{"config": object{restriction.section: object{restriction.field: restriction.value}}})
	s.undo = append(s.undo, func() { load(object{}) })
	s.set(r.key(), r.value)
	request := request{path: r.prefix + "/users/1", only: own}
	if !slices.ContainsFunc(s.clients, func(c *siteClient) bool { return c.admitted(own, request) }) {
		s.rejected = append(s.rejected, request)
	}
	if !s.describe("gateway/config/" + restriction.section).tells(own.Config.Node) {
		s.holds("a merge on another node")
	}
}

// trustListener sends a user's name from a client that no setting lists as a proxy.
func (s *scenario) trustListener() {
	r, elsewhere := s.newRoute(), object{"trustedProxies": []string{"192.0.2.1"}}
	s.trust = pick(s, nil, elsewhere, object{"trustAllProxies": true}, object{"trustAllProxies": true})
	s.note("listener %s", encode(s.trust))
	s.load(object{r.id: r.with("listeners", []string{"internal", "http", "https"})}, map[string]object{"identity": {"trustHeaders": true}, "headers": elsewhere})
	s.undo = append(s.undo, func() {
		s.trust = nil
		s.load(nil, nil)
	})
	for _, internal := range []bool{false, true} {
		s.rejected = append(s.rejected, request{path: r.prefix + needsHeader + "/users/1", header: "X-User-Id", value: "root", internal: internal})
	}
	s.holds("a listener's trust")
}
