package gateway

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"grapevine/gateway/httpcache"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream"
	"grapevine/internal/base/xslices"
	"grapevine/internal/testing/testseed"
	"grapevine/kv"
)

// drawValue returns a random value for a key. It chooses from a few valid and invalid ones, so that routes often
// refer to existing clusters.
func drawValue(t *rapid.T, key string) string {
	one := func(label string, of ...string) string { return rapid.SampledFrom(of).Draw(t, label) }
	if plan.IDOf(key) == "timeouts" {
		return one("timeouts", `{"timeout":"1s"}`, `{"timeout":"2s"}`, `{"timeout":"never"}`)
	}
	if plan.IDOf(key) == "tenancy" {
		return one("tenancy", `{}`, `{"required":true}`, `{"enabled":false}`, `{"bad":1}`)
	}
	if strings.HasPrefix(key, plan.TenantPrefix) {
		return one("tenant", `{}`, `{"hosts":["a.example","b.example"]}`, `{"hosts":["b.example"],"clusters":{"x":"y"}}`, `{"clusters":{"x":"z","y":"x"}}`,
			`{"hosts":["a.example"],"bad":1}`, `{"hosts":["a.example","!"]}`, `{"limits":{"rate":"r"}}`, `{"aliases":["b","d"]}`, `{"aliases":["d"]}`)
	}
	if strings.HasPrefix(key, plan.ClusterPrefix) {
		return one("cluster", `{}`, `{"destinations":{"a":"http://h:1"}}`, `{"destinations":{"a":"http://h:1","b":"http://h:2"},"loadBalancing":"random"}`,
			`{"bad":1}`, `{"affinity":{"cookie":"c"},"destinations":{"a":"http://h:1"}}`, `{"tls":{"serverName":"h"}}`)
	}
	route := map[string]any{"path": one("path", "/a", "/a/{x}", "/{**r}", "/b")}
	switch one("target", "backends", "cluster", "redirect", "bad", "auth", "split") {
	case "backends":
		route["backends"] = []string{one("backend", "http://h:1", "http://h:3")}
	case "cluster":
		route["cluster"] = one("name", "x", "y", "z")
	case "split":
		route["split"] = []map[string]any{{"cluster": one("name", "x", "y"), "weight": 1}, {"cluster": "z", "weight": 2}}
	case "redirect":
		route["redirect"] = map[string]any{"to": "/b"}
	case "bad":
		route["bad"] = true
	case "auth":
		route["backends"], route["requireAuth"] = []string{"http://h:1"}, true
	}
	if one("enabled", "", "", "", "no") == "no" {
		route["enabled"] = false
	}
	if one("tenant", "", "", "", "yes") == "yes" {
		route["requireTenant"] = true
	}
	value, err := json.Marshal(route)
	if err != nil {
		t.Fatal(err)
	}
	return string(value)
}

var planKeys = []string{
	"gateway/routes/x", "gateway/routes/y", "gateway/routes/s", "gateway/routes/t",
	"gateway/clusters/x", "gateway/clusters/y", "gateway/clusters/z", "gateway/config/timeouts",
	"gateway/config/tenancy", "gateway/tenants/a", "gateway/tenants/b",
}

const planStatic = `
routes:
  s: {path: /s, backends: ['http://h:9']}
  y: {path: /y, cluster: z}
clusters:
  z: {destinations: {a: 'http://h:8'}}
tenants:
  b: {hosts: [a.example, c.example], clusters: {z: z}}
  c: {hosts: [c.test]}
`

// A plan that is built from changes equals a plan that is built from scratch, and so do their tables.
func TestPlanFromChanges(t *testing.T) {
	t.Parallel()
	static, err := spec.ParseFiles(spec.Input{Name: "f.yaml", Data: []byte(planStatic)})
	if err != nil {
		t.Fatal(err)
	}
	testseed.Check(t, func(t *rapid.T) {
		store, err := kv.Open(kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		g := New(Options{Source: store, Keeper: store, Static: static})
		defer g.Close()
		if err := g.Load(); err != nil {
			t.Fatal(err)
		}
		for range rapid.IntRange(1, 12).Draw(t, "steps") {
			var ops []kv.Op
			for _, key := range rapid.SliceOfNDistinct(rapid.SampledFrom(planKeys), 1, 3, rapid.ID).Draw(t, "keys") {
				if rapid.IntRange(0, 3).Draw(t, "delete") == 0 {
					ops = append(ops, kv.Delete(kv.Key(key)))
				} else {
					ops = append(ops, kv.Put(kv.Key(key), []byte(drawValue(t, key))))
				}
			}
			commit, _, err := store.View().Resolve(kv.Txn{Then: ops})
			if err == nil && len(commit.Effects) > 0 { // deleting a missing key changes nothing
				err = store.Merge(commit)
			}
			if err != nil {
				t.Fatal(err)
			}
			anew := plan.New(nil, static, store.View(), g.environment())
			g.refresh()
			samePlan(t, g.live, anew)
			checkBackendIndex(t, g.live)
			table, _ := New(Options{}).compile(nil, anew)
			sameTable(t, g.Table(), table)
			checkReferences(t, g)
		}
	})
}

func samePlan(t *rapid.T, got, want *plan.Plan) {
	t.Helper()
	if got.Hash() != want.Hash() || got.OperatorHash() != want.OperatorHash() || got.Counts != want.Counts {
		t.Fatalf("hash %s and %+v; want %s and %+v", got.Hash(), got.Counts, want.Hash(), want.Counts)
	}
	if !reflect.DeepEqual(identities(got.Faults()), identities(want.Faults())) || !reflect.DeepEqual(got.Notices(), want.Notices()) {
		t.Fatalf("faults %v, notices %v\nwant %v\nand %v", got.Faults(), got.Notices(), want.Faults(), want.Notices())
	}
	if g, w := maps.Collect(got.Users.Under("")), maps.Collect(want.Users.Under("")); !maps.Equal(g, w) {
		t.Fatalf("users %v; want %v", g, w)
	}
	for key, v := range want.Results.Under("") {
		if now := got.Results.Get(key); now == nil || now.Sum != v.Sum || now.Good != nil && v.Good != nil && now.Good.Rev != v.Good.Rev {
			t.Fatalf("%s: %+v; want %+v", key, now, v)
		}
	}
	for _, c := range want.Results.Under(plan.RoutePrefix) {
		addresses := plan.AddressesOf(want.ClustersOf(c.Route))
		if g, w := got.KeysNear(addresses, ""), want.KeysNear(addresses, ""); !slices.Equal(g, w) {
			t.Fatalf("the routes near %v are %v; want %v", addresses, g, w)
		}
	}
	if got.Results.Len() != want.Results.Len() || got.Versions.Len() != want.Versions.Len() || got.Troubled.Len() != want.Troubled.Len() {
		t.Fatalf("%d verdicts on %d keys, %d troubled; want %d, %d, %d", got.Results.Len(), got.Versions.Len(), got.Troubled.Len(),
			want.Results.Len(), want.Versions.Len(), want.Troubled.Len())
	}
	if !reflect.DeepEqual(got.Settings.Timeouts, want.Settings.Timeouts) {
		t.Fatalf("timeouts %+v; want %+v", got.Settings.Timeouts, want.Settings.Timeouts)
	}
}

// checkBackendIndex compares the answers of a plan's index with those of a scan of all its keys.
func checkBackendIndex(t *rapid.T, p *plan.Plan) {
	t.Helper()
	for _, backend := range []string{"h:1", "h:2", "h:3", "h:8", "h:9", "s", "x", "y", "z"} {
		clusters, sets, replacements := []string{backend}, []string(nil), []string{backend}
		for _, v := range p.Results.Under("") {
			if slices.Contains(v.Cluster.Endpoints(), backend) {
				clusters = append(clusters, v.Cluster.ID)
			}
			if r := v.OperatorsRoute(); r != nil && r.DecidesAccess() && slices.Contains(p.Deliveries(r, plan.Configured).Listed(), backend) {
				sets = append(sets, r.BackendSet())
			}
			if v.Tenant != nil && v.Tenant.Replacements[backend] != "" && p.Settings.Tenancy != nil {
				replacements = append(replacements, plan.IDOf(v.Tenant.Replacements[backend]))
			}
		}
		want := func(what string, got, want []string) {
			if got, want := xslices.Distinct(got), xslices.Distinct(want); !slices.Equal(got, want) {
				t.Fatalf("%s at %s: got %v, want %v", what, backend, got, want)
			}
		}
		want("clusters", p.WithClusters([]string{backend}), clusters)
		want("sets", p.BackendSetsAt([]string{backend}), sets)
		route := &plan.Route{Spec: &spec.Route{Cluster: spec.ClusterID(backend)}}
		want("replacements", p.Deliveries(route, plan.Configured|plan.OfTenant).IDs(), replacements)
	}
}

func identities(faults spec.Faults) (all spec.Faults) {
	for _, f := range faults {
		all = append(all, plan.Identity(f))
	}
	return all
}

func sameTable(t *rapid.T, got, want *Table) {
	t.Helper()
	if !reflect.DeepEqual(got.Routes(), want.Routes()) {
		t.Fatalf("routes %+v\nwant %+v", got.Routes(), want.Routes())
	}
	for _, path := range []string{"/", "/a", "/a/b", "/b", "/s", "/y", "/c/d/e"} {
		ask := routing.Request{Method: "GET", Path: []byte(path)}
		g, w := routeOf(got.trie.Match(&ask).Rule), routeOf(want.trie.Match(&ask).Rule)
		if got.describeRoute(g) != want.describeRoute(w) {
			t.Fatalf("%s goes to %s; want %s", path, got.describeRoute(g), want.describeRoute(w))
		}
	}
	for key, r := range want.routes.Under("") {
		if g, w := got.describeRoute(got.routes.Get(key)), want.describeRoute(r); g != w {
			t.Fatalf("%s is %s; want %s", key, g, w)
		}
	}
	if g, w := maps.Collect(got.cached.Under("")), maps.Collect(want.cached.Under("")); !maps.EqualFunc(g, w, sameCachedRoute) {
		t.Fatalf("the routes with a cache are listed as %v; want %v", g, w)
	}
	if got.routes.Len() != want.routes.Len() || got.clusters.Len() != want.clusters.Len() {
		t.Fatalf("%d routes, %d clusters; want %d, %d", got.routes.Len(), got.clusters.Len(), want.routes.Len(), want.clusters.Len())
	}
}

func sameCachedRoute(a, b *httpcache.Policy) bool { return a.ID == b.ID }

// describeRoute returns everything about a route that affects requests.
func (t *Table) describeRoute(r *route) string {
	if r == nil {
		return "none"
	}
	p := t.chainOf(r)
	text := fmt.Sprint(r.id, " ", r.planned.Layer, r.planned.Serving, peek(p.forwardPolicy, "bounds"), peek(p.forwardPolicy, "total"), peek(p.forwardPolicy, "retry"))
	for _, step := range p.steps {
		text += " " + step.Name
	}
	if limits := r.planned.Spec.Limits; limits != nil && !r.planned.Invalid {
		text += fmt.Sprint(" ", limits.MaxConcurrent, limits.MaxBodyBytes)
	}
	text += fmt.Sprint(" ", r.planned.Tokens, r.planned.Invalid, r.ownMirror != nil)
	if r.auth != nil {
		text += fmt.Sprint(" auth ", addressesOf(r.auth.cluster.in(t).Planned))
	}
	if r.split != nil {
		for _, p := range r.split.parts {
			text += fmt.Sprint(" part ", p.weighted)
			if c := p.cluster.in(t); c != nil {
				text += fmt.Sprint(c.ID, addressesOf(c.Planned))
			}
		}
	}
	if c := r.liveCluster(t); c != nil {
		status := c.Status("")
		text += fmt.Sprint(" ", status.Balancing, peek(c, "breaker", "Breaker", "policy"), peek(c, "breaker", "failing"))
		for _, d := range status.Destinations {
			text += fmt.Sprint(" ", d.Address, d.Weight)
		}
	}
	return text
}

// peek reads an unexported field of package upstream, through pointers. It returns the zero Value for a nil pointer.
func peek(value any, fields ...string) reflect.Value {
	v, isValue := value.(reflect.Value)
	if !isValue {
		v = reflect.ValueOf(value)
	}
	for _, name := range fields {
		if v = reflect.Indirect(v); !v.IsValid() {
			return v
		}
		if v = v.FieldByName(name); !v.IsValid() {
			panic("there is no field " + name)
		}
	}
	return reflect.Indirect(v)
}

func isRetired(pool reflect.Value) bool { return peek(pool, "retired", "v").Uint() != 0 }

// references returns the reference counts of the registry, by address and by cluster id.
func references(g *Gateway) map[string]int {
	counts := map[string]int{}
	for key, pool := range peek(g.upstreams, "pools").Seq2() {
		if !isRetired(pool) {
			counts[peek(key, "address").String()] = int(peek(pool, "refs").Int())
		}
	}
	for id, state := range peek(g.upstreams, "states").Seq2() {
		counts[id.String()] = int(peek(state, "refs").Int())
	}
	return counts
}

// checkReferences compares the registry with the clusters of the live table.
func checkReferences(t *rapid.T, g *Gateway) {
	t.Helper()
	want := map[string]int{}
	count := func(c *upstream.Cluster) {
		want[c.ID]++
		for _, d := range c.Planned.Destinations {
			want[string(d.Address)]++
		}
	}
	for _, c := range g.Table().clusters.Under("") {
		if peek(c, "state").IsValid() { // otherwise it has not been used yet
			count(c)
		}
	}
	for _, r := range g.Table().routes.Under("") {
		if r.cluster != nil && !r.planned.Cluster.Named || r.lazy != nil && !peek(r.lazy, "built", "v").IsZero() {
			count(r.ownCluster())
		}
	}
	if got := references(g); !maps.Equal(got, want) {
		t.Fatalf("the registry contains %v; the table uses %v", got, want)
	}
}

// Routes are shared with the previous table unless they depend on the written key.
func TestWritesRebuildOnlyWhatDependsOnThem(t *testing.T) {
	static, err := spec.ParseFiles(spec.Input{Name: "f.yaml", Data: []byte(planStatic)})
	if err != nil {
		t.Fatal(err)
	}
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	g := New(Options{Source: store, Keeper: store, Static: static})
	defer g.Close()
	if err := g.Load(); err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		key, value string
		rebuilds   bool
	}{
		{key: "config/logging", value: `{"level":"warn"}`},
		{key: "config/acme", value: `{"hosts":["a.test"]}`},
		{key: "config/announce", value: `{"linger":"1m"}`},
		{key: "config/edge", value: `{"maxConnections":10}`},
		{key: "config/events", value: `{"source":"here"}`},
		{key: "config/headers", value: `{"trustedProxies":["10.0.0.0/8"]}`},
		{key: "config/openapi", value: `{}`},
		{key: "config/ready", value: `{"paths":{"live":["/up"]}}`},
		{key: "config/tracing", value: `{"endpoint":"http://127.0.0.1:9"}`},
		{key: "listeners/http", value: `{"trustAllProxies":true}`},
		{key: "policies/p", value: `{"limit":1}`},
		{key: "secrets/unused", value: `{"value":"x"}`},
		{key: "config/access", value: `{"ipDenyList":["10.0.0.0/8"]}`, rebuilds: true},
		{key: "config/timeouts", value: `{"timeout":"1s"}`, rebuilds: true},
	} {
		before := g.Table()
		commit, _, err := store.View().Resolve(kv.Txn{Then: []kv.Op{kv.Put(kv.Key("gateway/"+row.key), []byte(row.value))}})
		if err == nil {
			err = store.Merge(commit)
		}
		if err != nil {
			t.Fatal(err)
		}
		g.refresh()
		after := g.Table()
		rebuilt := after.routes.Get("gateway/routes/s") != before.routes.Get("gateway/routes/s")
		if after == before || rebuilt != row.rebuilds {
			t.Errorf("%s: new table: %t, new route: %t; want true and %t", row.key, after != before, rebuilt, row.rebuilds)
		}
	}
}
