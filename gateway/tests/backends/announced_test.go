package backends_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/kvtest"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

func drain(a *gatewaytest.Announcer, name string) {
	a.T.Helper()
	a.Do(kvtest.Drain(a.Store, a.Own, gatewaytest.InstanceKey(name)))
}

func withdraw(a *gatewaytest.Announcer, name string) {
	a.T.Helper()
	a.Do(a.Own.Withdraw(gatewaytest.InstanceKey(name)))
}

// other applies changes by another owner, as if they came from another node.
func other(a *gatewaytest.Announcer, owner kv.OwnerID, seq uint64, ops ...ephemeral.Op) {
	a.T.Helper()
	a.Store.SetOwner(owner, ephemeral.Active)
	for i := range ops {
		ops[i].Seq = seq - uint64(len(ops)-1-i)
	}
	change := ephemeral.Change{Owner: owner, Incarnation: 1, From: seq - uint64(len(ops)), Seq: seq, Ops: ops}
	if _, gap, err := a.Store.ApplyOwned([][]byte{ephemeral.AppendChange(nil, change)}); err != nil || gap {
		a.T.Fatal(gap, err)
	}
	settle(a)
}

// settle waits until the table includes the newest revision.
func settle(a *gatewaytest.Announcer) {
	a.T.Helper()
	ctx, cancel := context.WithTimeout(a.T.Context(), gatewaytest.WaitTimeout)
	defer cancel()
	if err := a.Gateway.WaitOwned(ctx, "nobody", kv.OwnerMark{}); err != nil {
		a.T.Fatal(err)
	}
}

// served sends n requests and returns the names of the backends that responded, sorted, without duplicates.
func served(a *gatewaytest.Announcer, target string, n int) (names []string) {
	a.T.Helper()
	for range n {
		name := a.Get(target).Seen(a.T).Backend
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// wantServed checks which backends serve at least n requests. On a busy machine the balancer may avoid one for a while, because
// its responses were slow, so it goes on while one is missing.
func wantServed(a *gatewaytest.Announcer, target string, n int, want ...string) {
	a.T.Helper()
	got := served(a, target, n)
	for end := time.Now().Add(gatewaytest.WaitTimeout); len(got) < len(want) && time.Now().Before(end); {
		got = slices.Compact(slices.Sorted(slices.Values(append(got, served(a, target, n)...))))
	}
	if !slices.Equal(got, want) {
		a.T.Errorf("%s is served by %v; want %v", target, got, want)
	}
}

func instance(a *gatewaytest.Announcer, name string) gateway.InstanceStatus {
	a.T.Helper()
	for _, s := range a.Gateway.Instances() {
		if s.Key == gatewaytest.InstanceKey(name) {
			return s
		}
	}
	a.T.Fatalf("no instance %s in %+v", name, a.Gateway.Instances())
	return gateway.InstanceStatus{}
}

// Instances with the same route id become one route, with one destination for each instance. They take turns.
func TestInstancesMakeARoute(t *testing.T) {
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, ""))
	a.Get("/warehouse").WantProblem(t, 404, "no_route")
	a.Announce("warehouse/a", "/warehouse/{**rest}", gatewaytest.Backend(t, "a"), "pathRemovePrefix", `"/warehouse"`, "version", `"1.2.0"`)
	if got := a.Get("/warehouse/x?y").Seen(t); got.Backend != "a" || got.Target != "/x?y" {
		t.Errorf("backend got %+v", got)
	}
	a.Announce("warehouse/b", "/warehouse/{**rest}", gatewaytest.Backend(t, "b"), "pathRemovePrefix", `"/warehouse"`)
	wantServed(a, "/warehouse/x", 4, "a", "b")
	row := a.Row(t, "warehouse", "announced")
	if row.State != "live" || row.Target != "cluster warehouse" || row.Rev != "" {
		t.Errorf("row %+v", row)
	}
	c, found := a.Gateway.Table().Cluster("warehouse")
	if !found || c.Source != "announced" || len(c.Destinations) != 2 || c.Destinations[0].Version != "1.2.0" || c.Destinations[0].Instance != "a" {
		t.Errorf("cluster %+v", c)
	}
	e, err := a.Gateway.Table().Explain(gateway.Question{URL: "/warehouse/x"})
	if err != nil || e.Route != "warehouse" || e.Candidates[0].Source != "announced" {
		t.Errorf("explained as %+v, %v", e, err)
	}
	withdraw(a, "warehouse/a")
	wantServed(a, "/warehouse/x", 4, "b")
	effective, notices := a.Gateway.Effective("warehouse")
	if want := `{"cluster":"warehouse","path":"/warehouse/{**rest}","pathRemovePrefix":"/warehouse"}`; string(effective) != want || len(notices) > 0 {
		t.Errorf("effective %s %v; want %s", effective, notices, want)
	}
}

// An operator's route overrides an announced one, which overrides a static one. When one is removed, the next
// one is live again.
func TestAnnouncedPrecedence(t *testing.T) {
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, gatewaytest.Static("r", "/r", gatewaytest.Backend(t, "static"))))
	wantServed(a, "/r", 1, "static")
	a.Announce("r/1", "/r", gatewaytest.Backend(t, "announced"))
	wantServed(a, "/r", 1, "announced")
	if row := a.Row(t, "r", "static"); row.State != "shadowed" || row.Problem != "instances announce a route with this id" {
		t.Errorf("static row %+v", row)
	}
	a.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.Backend(t, "operator")))
	wantServed(a, "/r", 2, "operator")
	if s := instance(a, "r/1"); s.Serves || !strings.Contains(s.Why, "operator") {
		t.Errorf("instance %+v; want hidden by the operator", s)
	}
	if rows := []gateway.RouteStatus{a.Row(t, "r", "static"), a.Row(t, "r", "announced")}; rows[0].State != "shadowed" || rows[1].State != "shadowed" {
		t.Errorf("rows %+v", rows)
	}
	withdraw(a, "r/1")
	wantServed(a, "/r", 1, "operator")
	a.Announce("r/1", "/r", gatewaytest.Backend(t, "announced"))
	a.Put("gateway/routes/r", `{"enabled":false}`)
	a.Get("/r").WantProblem(t, 404, "no_route")
	a.Delete("gateway/routes/r")
	wantServed(a, "/r", 1, "announced")
	withdraw(a, "r/1")
	wantServed(a, "/r", 1, "static") // at once: a route lingers only if no route of a lower layer can take over
}

// An operator can define a route or a policy for announced instances.
func TestOperatorUsesAnnouncedInstances(t *testing.T) {
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, "clusters: {c: {destinations: {s: '"+gatewaytest.Backend(t, "static")+"'}}}"))
	a.Put("gateway/routes/pinned", `{"path":"/pinned","cluster":"c"}`)
	wantServed(a, "/pinned", 1, "static")
	a.Announce("c/1", "/c", gatewaytest.Backend(t, "announced"))
	wantServed(a, "/pinned", 2, "announced")
	a.Put("gateway/clusters/c", `{"loadBalancing":"random","allowDegraded":false}`)
	wantServed(a, "/c", 2, "announced")
	wantServed(a, "/pinned", 2, "announced")
	if c, _ := a.Gateway.Table().Cluster("c"); c.Balancing != "random" || c.Source != "announced" {
		t.Errorf("cluster %+v", c)
	}
	a.Put("gateway/clusters/c", `{"destinations":{"o":"`+gatewaytest.Backend(t, "operator")+`"}}`)
	wantServed(a, "/c", 2, "operator")
	wantServed(a, "/pinned", 2, "operator")
	if s := instance(a, "c/1"); s.Serves || !strings.Contains(s.Why, "operator") {
		t.Errorf("instance %+v", s)
	}
	if _, notices := a.Gateway.Effective("c"); len(notices) != 1 || !strings.Contains(notices[0], "1 announced instances get no requests") {
		t.Errorf("notices %q", notices)
	}
	a.Delete("gateway/clusters/c")
	wantServed(a, "/pinned", 1, "announced")
	if err := a.Check(kv.Put("gateway/routes/p2", []byte(`{"path":"/p2","cluster":"c"}`))); err != nil {
		t.Error(err)
	}
	a.Put("gateway/routes/c", `{"enabled":false}`) // the route, not its instances
	a.Get("/c").WantProblem(t, 404, "no_route")
	wantServed(a, "/pinned", 1, "announced")
	if s := instance(a, "c/1"); !s.Serves {
		t.Errorf("instance %+v; want it to serve /pinned", s)
	}
}

// An instance that requires a token is not served without a provider. An announcement can't open a path that an
// operator protects.
func TestAnnouncedAccess(t *testing.T) {
	t.Parallel()
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, ""))
	a.Announce("auth/1", "/auth", gatewaytest.Backend(t, "auth"), "requireAuth", "true")
	a.Announce("claims/1", "/claims", gatewaytest.Backend(t, "claims"), "claims", `[{"type":"role","value":"admin"}]`)
	a.Announce("open/1", "/open", gatewaytest.Backend(t, "open"), "allowAnonymous", "true")
	a.Get("/auth").WantProblem(t, 503, "route_quarantined")
	a.Get("/claims").WantProblem(t, 503, "route_quarantined")
	wantServed(a, "/open", 1, "open")
	if s := instance(a, "auth/1"); s.Serves || !strings.Contains(s.Why, "requireAuth") {
		t.Errorf("instance %+v", s)
	}
	if row := a.Row(t, "auth", "announced"); row.State != "invalid" || !strings.Contains(row.Problem, "requireAuth: needs a provider") {
		t.Errorf("row %+v", row)
	}
	if err := a.Gateway.SetStatic(gatewaytest.Parse(t, "")); err != nil {
		t.Errorf("a file is refused because of an announced instance: %v", err)
	}
	// An operator's route without access rules keeps those of the instances.
	a.Put("gateway/routes/pin", `{"path":"/pin","cluster":"auth"}`)
	a.Get("/pin").WantProblem(t, 503, "route_quarantined")
	a.Put("gateway/routes/pin", `{"path":"/pin","cluster":"auth","allowAnonymous":true}`)
	wantServed(a, "/pin", 1, "auth")
	// An announcement below an operator's protected path doesn't open it.
	a.Put("gateway/routes/admin", `{"path":"/admin/{**rest}","backends":["http://127.0.0.1:1"],"requireAuth":true}`)
	a.Announce("hole/1", "/admin/users/{**rest}", gatewaytest.Backend(t, "hole"))
	a.Get("/admin/users/1").WantProblem(t, 503, "route_quarantined")
	a.Delete("gateway/routes/admin")
	wantServed(a, "/admin/users/1", 1, "hole")
	a.Put("gateway/routes/admin", `{"path":"/admin/{**rest}","backends":["http://127.0.0.1:1"],"auth":{}}`)
	a.Get("/admin/users/1").WantProblem(t, 503, "route_quarantined")
	// An instance can't announce the root path, and its announcement is validated like any configuration.
	a.Announce("root/1", "/{any}/x", gatewaytest.Backend(t, "root"))
	a.Announce("root/2", "/root", gatewaytest.Backend(t, "root"), "surplus", "1")
	a.Announce("root/3", "/root", gatewaytest.Backend(t, "root"), "tunnel", "true")
	a.Get("/root/x").WantProblem(t, 404, "no_route")
	a.Get("/root").WantProblem(t, 404, "no_route")
	for name, why := range map[string]string{"root/1": "literal segment", "root/2": "surplus", "root/3": "tunnel"} {
		if s := instance(a, name); s.Serves || !strings.Contains(s.Why, why) {
			t.Errorf("instance %+v; want %s", s, why)
		}
	}
	a.Announce("probe/1", "/ready", gatewaytest.Backend(t, "probe"))
	if got := a.Get("/ready"); !strings.Contains(got.Body, `"ready"`) {
		t.Errorf("a probe got %d %q", got.StatusCode, got.Body)
	}
}

// Conflicts between instances are resolved in the same way on every node, and reported.
func TestConflictingInstances(t *testing.T) {
	t.Parallel()
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, ""))
	type announced struct{ id, path, version, started string }
	for _, tt := range []struct {
		name      string
		instances []announced
		winner    string // path
	}{
		{"highest version", []announced{{"a", "/old", "1.9.0", ""}, {"b", "/old", "1.9.0", ""}, {"c", "/new", "1.10.0", ""}}, "/new"},
		{"no version is the lowest", []announced{{"a", "/none", "", ""}, {"b", "/none", "today", ""}, {"c", "/pre", "1.0.0-rc.1", ""}}, "/pre"},
		{"a release is above its candidates", []announced{{"a", "/rc", "2.0.0-rc.1", ""}, {"b", "/release", "v2.0.0", ""}}, "/release"},
		{"the most", []announced{{"a", "/one", "1.0.0", ""}, {"b", "/two", "1.0.0", ""}, {"c", "/two", "0.1.0", ""}}, "/two"},
		{"the youngest", []announced{{"a", "/first", "", "2026-01-01T00:00:00Z"}, {"b", "/last", "", "2026-01-01T00:00:00.5Z"}}, "/last"},
		{"the lowest id", []announced{{"b", "/b", "", ""}, {"a", "/a", "", ""}}, "/a"},
	} {
		agree := 0
		for _, i := range tt.instances {
			fields := []string{"version", fmt.Sprintf("%q", i.version)}
			if i.started != "" {
				fields = append(fields, "startedAt", fmt.Sprintf("%q", i.started))
			}
			if i.path == tt.winner {
				agree++
			} else { // otherwise it would serve its own path
				fields = append(fields, "weight", "0")
			}
			a.Announce("r/"+i.id, i.path, "http://"+i.id+".test:1", fields...)
		}
		row := a.Row(t, "r", "announced")
		c, _ := a.Gateway.Table().Cluster("r")
		if row.Path != tt.winner || len(c.Destinations) != agree {
			t.Errorf("%s: %s by %d; want %s by %d", tt.name, row.Path, len(c.Destinations), tt.winner, agree)
		}
		for _, i := range tt.instances {
			if s := instance(a, "r/"+i.id); s.Serves != (i.path == tt.winner) || !s.Serves && !strings.Contains(s.Why, "announces "+tt.winner) {
				t.Errorf("%s: %+v", tt.name, s)
			}
		}
		a.AwaitMetric(t, `grapevine_announced_excluded_instances{route="r"}`, float64(len(tt.instances)-agree))
		notices := a.Gateway.Table().Notices()
		if len(notices) != 1 || notices[0].Key != "gateway/instances/r" || !strings.Contains(notices[0].Problem, "get no requests") {
			t.Errorf("%s: notices %v", tt.name, notices)
		}
		for _, i := range tt.instances {
			withdraw(a, "r/"+i.id)
		}
		a.AwaitMetric(t, `grapevine_announced_excluded_instances{route="r"}`, -1)
	}
}

// Instances with the same definition stay together. An instance that drains doesn't decide the definition.
func TestAgreeingInstances(t *testing.T) {
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, ""))
	a.Announce("r/a", "/r/{**rest}", gatewaytest.Backend(t, "a"), "version", `"1.0.0"`, "description", `"old"`)
	a.Announce("r/b", "/r/{**all}", gatewaytest.Backend(t, "b"), "version", `"2.0.0"`, "description", `"new"`)
	wantServed(a, "/r/x", 4, "a", "b")
	if effective, _ := a.Gateway.Effective("r"); !strings.Contains(string(effective), `"new"`) {
		t.Errorf("effective %s; want the definition of the higher version", effective)
	}
	a.Announce("r/c", "/s", gatewaytest.Backend(t, "c"), "version", `"3.0.0"`)
	wantServed(a, "/s", 2, "c")
	drain(a, "r/c")
	wantServed(a, "/r/x", 4, "a", "b")
}

// If several instances announce one address, the latest announcement wins, even with another route or owner.
func TestAddressAnnouncedAgain(t *testing.T) {
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, ""))
	address := gatewaytest.Backend(t, "moved")
	old := func(second int) (field, value string) {
		return "startedAt", fmt.Sprintf(`"2026-01-01T00:00:0%dZ"`, second)
	}
	one, two := func() (string, string) { return old(1) }, func() (string, string) { return old(2) }
	f, v := one()
	a.Announce("old/1", "/old", address, f, v)
	wantServed(a, "/old", 1, "moved")
	f, v = two()
	a.Announce("new/2", "/new", address, f, v)
	wantServed(a, "/new", 1, "moved")
	a.Get("/old").WantProblem(t, 503, "no_destination") // the route lingers
	if s := instance(a, "old/1"); s.Serves || !strings.HasPrefix(s.Why, "instance new/2 announced the same address later; ") {
		t.Errorf("%+v", s)
	}
	if row := a.Row(t, "old", "announced"); !strings.HasPrefix(row.Problem, "its instance 1 gets no requests: instance new/2 announced the same address later; ") {
		t.Errorf("row %+v", row)
	}
	withdraw(a, "new/2")
	wantServed(a, "/old", 1, "moved")
	// The same happens if the other instance was announced to another node, unless that instance is orphaned.
	other(a, "node2", 1, ephemeral.Op{Key: gatewaytest.InstanceKey("new/2"), Value: []byte(gatewaytest.Values("/new", address, f, v))})
	wantServed(a, "/new", 1, "moved")
	a.Store.SetOwner("node2", ephemeral.Orphaned)
	settle(a)
	wantServed(a, "/old", 1, "moved")
	// One process can serve several routes.
	a.Announce("other/1", "/other", address)
	wantServed(a, "/other", 1, "moved")
	wantServed(a, "/old", 1, "moved")
}

// Weights and states affect the choice of a destination. Orphaned instances are used only if there are no
// others.
func TestInstanceStates(t *testing.T) {
	t.Parallel()
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, ""))
	a.Announce("r/a", "/r", gatewaytest.Backend(t, "a"), "weight", "3")
	a.Announce("r/b", "/r", gatewaytest.Backend(t, "b"), "weight", "1")
	counts := map[string]int{}
	for range 8 {
		counts[a.Get("/r").Seen(t).Backend]++
	}
	if counts["a"] != 6 || counts["b"] != 2 {
		t.Errorf("%v; want 3 to 1", counts)
	}
	a.Announce("r/a", "/r", gatewaytest.Backend(t, "a"), "status", `"degraded"`)
	wantServed(a, "/r", 4, "b")
	a.Announce("r/b", "/r", gatewaytest.Backend(t, "b"), "status", `"unhealthy"`)
	wantServed(a, "/r", 4, "a")
	withdraw(a, "r/b")
	other(a, "node2", 1, ephemeral.Op{Key: gatewaytest.InstanceKey("r/c"), Value: []byte(gatewaytest.Values("/r", gatewaytest.Backend(t, "c")))})
	wantServed(a, "/r", 4, "c")
	a.Store.SetOwner("node2", ephemeral.Orphaned)
	settle(a)
	wantServed(a, "/r", 4, "a")
	if s := instance(a, "r/c"); !s.Orphaned || !s.Serves {
		t.Errorf("%+v; want an orphaned instance that gets requests", s)
	}
	if s := instance(a, "r/a"); s.Use != "yes" || s.Why != "" {
		t.Errorf("%+v; want an instance that gets requests", s)
	}
	drain(a, "r/a")
	wantServed(a, "/r", 4, "c")
	if s := instance(a, "r/a"); s.Use == "yes" || s.Why != "it is draining" {
		t.Errorf("%+v; want an instance without requests because it is draining", s)
	}
	a.Store.SetOwner("node2", ephemeral.Hidden)
	settle(a)
	wantServed(a, "/r", 4, "a") // better than 503
	a.Announce("r/a", "/r", gatewaytest.Backend(t, "a"))
	a.Announce("r/b", "/r", gatewaytest.Backend(t, "b"), "weight", "0")
	wantServed(a, "/r", 4, "a")
}

// Of two announced routes with the same path, only the first gets requests.
func TestAnnouncedRouteBehindAnother(t *testing.T) {
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, ""))
	a.Announce("web-a/1", "/web/{**rest}", gatewaytest.Backend(t, "a"))
	a.Announce("web-b/2", "/web/{**rest}", gatewaytest.Backend(t, "b"))
	wantServed(a, "/web/x", 4, "a")
	if s := instance(a, "web-a/1"); s.Use != "yes" || s.Why != "" {
		t.Errorf("%+v", s)
	}
	const why = `route "web-a" comes first and matches all requests of route "web-b"; `
	if s := instance(a, "web-b/2"); s.Use != "no" || !strings.HasPrefix(s.Why, why) {
		t.Errorf("%+v", s)
	}
	if _, notices := a.Gateway.Effective("web-b"); len(notices) != 1 || !strings.HasPrefix(notices[0], why) {
		t.Errorf("notices %q", notices)
	}
}

// A node prefers the instances of its own region.
func TestInstancesOfTheRegion(t *testing.T) {
	a := gatewaytest.AnnounceTo(t, gatewaytest.StartWith(t, gatewaytest.StoreOf(t), gateway.Options{Region: "eu"}))
	a.Announce("r/a", "/r", gatewaytest.Backend(t, "a"), "region", `"us"`)
	a.Announce("r/b", "/r", gatewaytest.Backend(t, "b"), "region", `"eu"`)
	wantServed(a, "/r", 4, "b")
	drain(a, "r/b")
	wantServed(a, "/r", 4, "a")
}

// The only instance of a route is withdrawn and announced again (kong#5581).
func TestLastInstanceReturns(t *testing.T) {
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, ""))
	address := gatewaytest.Backend(t, "a")
	a.Announce("r/1", "/r", address)
	wantServed(a, "/r", 1, "a")
	withdraw(a, "r/1")
	got := a.Get("/r")
	got.WantProblem(t, 503, "no_destination")
	if got.Header.Get("Retry-After") == "" {
		t.Error("no Retry-After")
	}
	row := a.Row(t, "r", "announced")
	if row.State != "invalid" || !strings.Contains(row.Problem, "its last instance is gone") {
		t.Errorf("row %+v", row)
	}
	if err := a.Gateway.SetStatic(gatewaytest.Parse(t, "routes: {s: {path: /s, backends: ['"+address+"']}}")); err != nil {
		t.Fatal(err)
	}
	a.Get("/r").WantProblem(t, 503, "no_destination") // also after a full rebuild
	a.Announce("r/2", "/r", address)
	wantServed(a, "/r", 1, "a") // as soon as a table contains the instance
}

func TestAnnouncedHosts(t *testing.T) {
	t.Parallel()
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, fmt.Sprintf(`
config: {access: {ipAllowList: [0.0.0.0/0, "::/0"]}}
routes:
  www: {hosts: [www.test], path: "/{**r}", backends: [%[1]q]}
  admin: {path: "/admin/{**r}", ipAllowList: [10.0.0.0/8], backends: [%[1]q]}
  a: {hosts: [file.test], path: /a, backends: [%[1]q]}
`, gatewaytest.Backend(t, "file"))))
	a.Announce("a/1", "/{**r}", gatewaytest.Backend(t, "a"), "hosts", `["a.test","www.test"]`, "version", `"2"`)
	a.Announce("a/2", "/{**r}", gatewaytest.Backend(t, "a"), "hosts", `["www.test","a.test"]`)
	a.Announce("a/3", "/{**r}", gatewaytest.Backend(t, "disagrees"), "hosts", `["a.test"]`)
	a.Announce("b/1", "/{**r}", gatewaytest.Backend(t, "b"), "hosts", `["*.b.test","b.test"]`)
	for host, want := range map[string]string{"a.test": "a", "x.b.test": "b", "www.test": "file"} {
		if got := a.Get("/", "Host: "+host).Seen(t).Backend; got != want {
			t.Errorf("%s is served by %s, want %s", host, got, want)
		}
	}
	for _, i := range a.Gateway.Instances() {
		if i.Serves == (i.InstanceID == "3") {
			t.Errorf("%s: serves is %v: %s", i.Key, i.Serves, i.Why)
		}
	}
	a.Get("/", "Host: other.test").WantProblem(t, 404, "no_route")
	if got := a.Get("/admin/x", "Host: a.test"); got.StatusCode != 403 {
		t.Errorf("a restricted path on an announced host: got %d, want 403", got.StatusCode)
	}
	if got := a.ACMEHosts(); !slices.Equal(got, []string{"file.test", "www.test"}) {
		t.Errorf("certificates would be ordered for %q", got)
	}
	if got := a.Gateway.Table().Exposure().Open; !slices.Equal(got, []string{"a", "b", "www"}) {
		t.Errorf("the open routes are %q", got)
	}
}

// A route of the store without hosts keeps its access rules on an announced host, and doesn't block the host's root. One
// with that host does.
func TestAnnouncedHostBesideRestrictedRoutes(t *testing.T) {
	t.Parallel()
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, ""))
	restricted := fmt.Sprintf(`"path":"/admin/{**r}","ipAllowList":["10.0.0.0/8"],"backends":[%q]`, gatewaytest.Backend(t, "admin"))
	a.Put("gateway/routes/admin", "{"+restricted+"}")
	a.Put("gateway/routes/own", `{"hosts":["b.test"],`+restricted+"}")
	a.Announce("a/1", "/{**r}", gatewaytest.Backend(t, "a"), "hosts", `["a.test"]`)
	a.Announce("b/1", "/admin/x", gatewaytest.Backend(t, "b"), "hosts", `["b.test"]`)
	if got := a.Get("/", "Host: a.test").Seen(t).Backend; got != "a" {
		t.Errorf("the root is served by %s", got)
	}
	if got := a.Get("/admin/x", "Host: a.test"); got.StatusCode != 403 {
		t.Errorf("a restricted path: got %d, want 403", got.StatusCode)
	}
	if got := a.Get("/admin/x", "Host: b.test"); got.StatusCode != 403 && got.StatusCode != 503 {
		t.Errorf("a restricted path of the same host: got %d", got.StatusCode)
	}
}
