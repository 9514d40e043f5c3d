package routing_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
)

func shadowedBy(id string) string {
	return `gets no requests: route "` + id + `" comes first and matches all of them; change the order of one route, or delete one`
}

// There is a test case for each kind of notice. Each notice has its position in the file.
func TestLintOfFile(t *testing.T) {
	f := gatewaytest.Start(t, `
routes:
  all: {path: '/{**r}', order: -1, methods: [GET], hosts: [shop.test], backends: ['http://127.0.0.1:1']}
  shadowed:
    path: /a
    methods: [GET]
    hosts: [shop.test]
    backends: ['http://127.0.0.1:1']
  used: {path: /used, cluster: used}
  probe:
    order: 2
    path: /Health/Ready
    backends: ['http://127.0.0.1:1']
  hidden: {path: /hidden, backends: ['http://127.0.0.1:1']}
  empty: {path: /empty, cluster: none}
  zero: {path: /zero, cluster: zero}
  policy: {path: /policy, backends: ['http://127.0.0.1:1', 'http://127.0.0.1:2']}
clusters:
  used:
    destinations:
      a: http://127.0.0.1:1
      b: http://127.0.0.1:2
      c: {address: 'http://127.0.0.1:1', weight: 2}
      d: HTTP://127.0.0.1:1/
  unused: {destinations: {a: 'http://127.0.0.1:1'}}
  none: {destinations: {}}
  policy: {loadBalancing: random}
  zero:
    destinations:
      a: {address: 'http://127.0.0.1:1', weight: 0}
consumers:
  app: {routes: [used, 'sha*', typo, 'typo*']}
`)
	f.Put("gateway/routes/hidden", `{"enabled":false}`)
	want := []string{
		`gateway.yaml:26:10: gateway/clusters/none: destinations: there are none, so every request gets 503`,
		`gateway.yaml:25:3: gateway/clusters/unused: no route uses this cluster`,
		`gateway.yaml:23:7: gateway/clusters/used: destinations.c "http://127.0.0.1:1": is the same address as a: it gets a double share`,
		`gateway.yaml:24:10: gateway/clusters/used: destinations.d "http://127.0.0.1:1": is the same address as a: it gets a double share`,
		`gateway.yaml:29:5: gateway/clusters/zero: destinations: all have weight 0, so every request gets 503`,
		`gateway.yaml:32:32: gateway/consumers/app: routes[2] "typo": matches no existing route`,
		`gateway.yaml:32:38: gateway/consumers/app: routes[3] "typo*": matches no existing route`,
		`gateway.yaml:14:3: gateway/routes/hidden: the static route with this id is hidden by a disabled one`,
		`gateway.yaml:12:11: gateway/routes/probe: path "/Health/Ready": gets no requests: the gateway answers probes on this path itself, see paths in gateway/config/ready`,
		`gateway.yaml:4:3: gateway/routes/shadowed: ` + shadowedBy("all"),
	}
	if diff := cmp.Diff(want, f.Lint()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	for _, notice := range f.Gateway.Table().Lint() {
		if notice.File != "gateway.yaml" || notice.Line == 0 || notice.Column == 0 {
			t.Errorf("%+v has no position", notice)
		}
	}
}

// Notices about operators' keys have no position in the file, even if the file has a key with that name.
func TestLintOfKeys(t *testing.T) {
	f := gatewaytest.Start(t, `
routes: {r: {path: /r, backends: ['http://127.0.0.1:1']}}
clusters: {c: {destinations: {a: 'http://127.0.0.1:1', b: 'http://127.0.0.1:2'}}}
`)
	f.Put("gateway/routes/all", gatewaytest.Forwarding(`"path":"/{**r}","order":-1`, "http://127.0.0.1:1"))
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/other"`, "http://127.0.0.1:1"))
	f.Put("gateway/clusters/c", `{"destinations":{"a":"http://127.0.0.1:1","b":"http://127.0.0.1:1"}}`)
	want := []string{
		`gateway/clusters/c: no route uses this cluster`,
		`gateway/clusters/c: destinations.b "http://127.0.0.1:1": is the same address as a: it gets a double share`,
		`gateway/routes/r: ` + shadowedBy("all"),
	}
	if diff := cmp.Diff(want, f.Lint()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	f.Put("gateway/routes/all", `{"path":"/all","cluster":"c"}`)
	if diff := cmp.Diff(want[1:2], f.Lint()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	f.Delete("gateway/routes/all")
	f.Delete("gateway/clusters/c")
	if diff := cmp.Diff([]string{`gateway.yaml:3:12: gateway/clusters/c: no route uses this cluster`}, f.Lint()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A cluster without destinations is the policy of the route with the same id. It is only empty if that has no backends.
func TestLintOfEmptyClusters(t *testing.T) {
	const to = "http://127.0.0.1:1"
	f := gatewaytest.Start(t, "")
	f.Put("gateway/clusters/x", `{"loadBalancing":"random"}`)
	f.Put("gateway/clusters/y", `{"destinations":{"a":"`+to+`"}}`)
	f.Put("gateway/routes/x", gatewaytest.Forwarding(`"path":"/x"`, to))
	f.Put("gateway/routes/y", `{"path":"/y","cluster":"y"}`)
	if got := f.Lint(); got != nil {
		t.Errorf("notices %q", got)
	}
	empty := []string{"gateway/clusters/x: destinations: there are none, so every request gets 503"}
	f.Put("gateway/routes/z", `{"path":"/z","cluster":"x"}`)
	if got := f.Lint(); got != nil {
		t.Errorf("notices %q; want none, because z has the backends of x", got)
	}
	f.Put("gateway/routes/x", `{"path":"/x","cluster":"y"}`)
	f.Get("/z").WantProblem(t, 503, "no_destination")
	if got := f.Lint(); !slices.Equal(got, empty) {
		t.Errorf("notices %q; want %q, for z alone", got, empty)
	}
}

func TestLintOfIdentityHeaders(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", `{"path":"/","headers":[{"name":"x_user_id","value":"ann"},{"name":"X-User-Id","present":false}],"respond":{}}`)
	f.Put("gateway/config/identity", `{"trustHeaders":true}`)
	f.Put("gateway/config/tenancy", `{"trustHeader":true}`)
	want := []string{
		`gateway/config/identity: trustHeaders: has no effect: trustedProxies in gateway/config/headers lists no proxy`,
		`gateway/config/tenancy: trustHeader: has no effect: trustedProxies in gateway/config/headers lists no proxy`,
		`gateway/routes/r: headers[0].name "x_user_id": is never met: clients can't send this header, see trustHeaders in gateway/config/identity`,
	}
	if diff := cmp.Diff(want, f.Lint()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	f.Put("gateway/config/headers", `{"trustedProxies":["loopback"]}`)
	if got := f.Lint(); got != nil {
		t.Errorf("with a trusted proxy: notices %q", got)
	}
}

func TestLintFindsNothing(t *testing.T) {
	const to = "http://127.0.0.1:1"
	f := gatewaytest.Start(t, `
routes:
  a: {path: '/a/{**r}', backends: ['http://127.0.0.1:1', 'http://127.0.0.1:2']}
  b: {path: '/a/b', cluster: c}
clusters:
  c: {destinations: {a: 'http://127.0.0.1:1', b: {address: 'http://127.0.0.1:2', weight: 0}}}
  a: {loadBalancing: random}
`)
	f.Routes(map[string]string{
		"all":      gatewaytest.Forwarding(`"path":"/{**r}"`, to), // includes the probes' paths, but catches all other paths on purpose
		"health":   gatewaytest.Forwarding(`"path":"/health/{**r}"`, to),
		"healthy":  gatewaytest.Forwarding(`"path":"/healthy"`, to),
		"get":      gatewaytest.Forwarding(`"path":"/m","methods":["GET"]`, to),
		"any":      gatewaytest.Forwarding(`"path":"/m"`, to),
		"blocked":  `{"path":"/blocked","fromTheFuture":1}`,
		"redirect": `{"path":"/redirect","redirect":{"to":"/a"}}`,
		"off":      `{"enabled":false}`,
	})
	if got := f.Lint(); got != nil {
		t.Errorf("notices %q", got)
	}
	f.Put("gateway/config/ready", `{"paths":{"live":["/livez"],"ready":[],"startup":[]}}`)
	f.Put("gateway/routes/alive", gatewaytest.Forwarding(`"path":"/alive"`, to))
	f.Put("gateway/routes/livez", gatewaytest.Forwarding(`"path":"/LIVEZ/"`, to))
	if got := f.Lint(); len(got) != 1 || !strings.Contains(got[0], `gateway/routes/livez: path "/LIVEZ": gets no request`) {
		t.Errorf("notices %q; want the notice about the probe's path", got)
	}
	if got := f.Get("/livez"); got.StatusCode != 200 || got.Body != "{\"status\":\"alive\"}\n" {
		t.Errorf("/livez: %d %s", got.StatusCode, got.Body)
	}
}

// Lint finds routes that get no requests because another route matches all of them. The test verifies this with
// real requests.
func TestShadowed(t *testing.T) {
	t.Parallel()
	first, second := gatewaytest.Backend(t, "first"), gatewaytest.Backend(t, "second")
	for _, tt := range []struct {
		name, first, second string
		shadowed            bool
		request             string // a request that the second route would match
	}{
		{"lower order", `"path":"/{**r}","order":-1`, `"path":"/a"`, true, "GET /a"},
		{"more specific path", `"path":"/{**r}"`, `"path":"/a"`, false, ""},
		{"fewer conditions, lower order", `"path":"/a","order":-1`, `"path":"/a","methods":["GET"],"headers":[{"name":"X-A","value":"1"}]`, true, "GET /a\nX-A: 1"},
		{"more conditions", `"path":"/a","methods":["GET"]`, `"path":"/a"`, false, ""},
		{"same template", `"path":"/{x}"`, `"path":"/{y}"`, true, "GET /a"},
		{"same regular expression", `"pathRegex":"/a+"`, `"pathRegex":"/a+"`, true, "GET /aa"},
		{"regular expression after a catch-all", `"path":"/{**r}"`, `"pathRegex":"/a+"`, true, "GET /aa"},
		{"one host before any host", `"path":"/{**r}","hosts":["h.test"]`, `"path":"/a"`, false, ""},
		{"any host before some hosts", `"path":"/{**r}","order":-1`, `"path":"/a","hosts":["h.test","*.h.test"]`, true, "GET /a\nHost: x.h.test"},
		{"one of two hosts", `"path":"/a","hosts":["h.test"],"order":-1`, `"path":"/a","hosts":["h.test","i.test"]`, false, ""},
		{"wildcard before a longer one", `"path":"/a","hosts":["*.test"],"order":-1`, `"path":"/a","hosts":["*.h.test","x.test"]`, true, "GET /a\nHost: x.h.test"},
		{"wildcard before its parent domain", `"path":"/a","hosts":["*.h.test"],"order":-1`, `"path":"/a","hosts":["h.test"]`, false, ""},
		{"case-insensitive before case-sensitive", `"path":"/A/{x}","caseInsensitive":true,"order":-1`, `"path":"/a/B"`, true, "GET /a/B"},
		{"case-sensitive before case-insensitive", `"path":"/a/{x}","order":-1`, `"path":"/a/b","caseInsensitive":true`, false, ""},
		{"parameter before literal", `"path":"/{x}/{y}","order":-1`, `"path":"/a/b"`, true, "GET /a/b"},
		{"literal before parameter", `"path":"/a/{y}","order":-1`, `"path":"/{x}/b"`, false, ""},
		{"catch-all before its own root", `"path":"/a/{**r}","order":-1`, `"path":"/a"`, true, "GET /a/"},
		{"one segment before a catch-all", `"path":"/a/{x}","order":-1`, `"path":"/a/{**r}"`, false, ""},
		{"subset of the methods", `"path":"/a","methods":["GET","PUT"],"order":-1`, `"path":"/a","methods":["PUT"]`, true, "PUT /a"},
		{"more methods", `"path":"/a","methods":["GET"],"order":-1`, `"path":"/a","methods":["GET","PUT"]`, false, ""},
		{"subset of the clients", `"path":"/a","clients":["127.0.0.0/8"],"order":-1`, `"path":"/a","clients":["127.0.0.0/30"]`, true, "GET /a"},
		{"more clients", `"path":"/a","clients":["127.0.0.0/30"],"order":-1`, `"path":"/a","clients":["127.0.0.0/8"]`, false, ""},
		{"any value before some values", `"path":"/a","headers":[{"name":"x-a","present":true}],"order":-1`, `"path":"/a","headers":[{"name":"X-A","values":["1","2"]}]`, true, "GET /a\nX-A: 2"},
		{"case of a query parameter", `"path":"/a","query":[{"name":"A","present":true}],"order":-1`, `"path":"/a","query":[{"name":"a","value":"1"}]`, false, ""},
		{"subset of the values", `"path":"/a","query":[{"name":"a","values":["1","2","3"]}],"order":-1`, `"path":"/a","query":[{"name":"a","values":["3","1"]}]`, true, "GET /a?a=3"},
		{"other values", `"path":"/a","query":[{"name":"a","values":["1","2"]}],"order":-1`, `"path":"/a","query":[{"name":"a","values":["3","1"]}]`, false, ""},
	} {
		f := gatewaytest.Start(t, "")
		f.Routes(map[string]string{"a": gatewaytest.Forwarding(tt.first, first), "b": gatewaytest.Forwarding(tt.second, second)})
		got := f.Lint()
		switch {
		case tt.shadowed && !slices.Equal(got, []string{"gateway/routes/b: " + shadowedBy("a")}):
			t.Errorf("%s: notices %q; want that b is shadowed", tt.name, got)
		case !tt.shadowed && got != nil:
			t.Errorf("%s: notices %q", tt.name, got)
		}
		row := f.Row(t, "b", "operator")
		switch {
		case tt.shadowed && (row.State != "shadowed" || row.Problem != `route "a" gets all its requests` || row.Hidden):
			t.Errorf("%s: row %+v; want shadowed", tt.name, row)
		case !tt.shadowed && (row.State != "live" || row.Problem != ""):
			t.Errorf("%s: row %+v; want live", tt.name, row)
		}
		if row := f.Row(t, "a", "operator"); row.State != "live" {
			t.Errorf("%s: row %+v; want live", tt.name, row)
		}
		if tt.shadowed {
			if got := f.Send(tt.request).Outcome(t); got != "first" {
				t.Errorf("%s: %q went to %s", tt.name, tt.request, got)
			}
			f.Delete("gateway/routes/a")
			if got := f.Send(tt.request).Outcome(t); got != "second" {
				t.Errorf("%s: %q went to %s, with b alone", tt.name, tt.request, got)
			}
		}
	}
}

// In the list of routes, a hidden route (another layer has a route with the same id) differs from a shadowed one
// (another route gets its requests).
func TestRouteStates(t *testing.T) {
	const to = "http://127.0.0.1:1"
	f := gatewaytest.Start(t, gatewaytest.Static("r", "/r", to))
	f.Put("gateway/routes/all", gatewaytest.Forwarding(`"path":"/{**r}","order":-1,"methods":["GET"]`, to))
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/r","hosts":["h.test"],"methods":["GET"]`, to))
	f.Put("gateway/routes/bad", gatewaytest.Forwarding(`"path":"/bad","fromTheFuture":1`, to))
	f.Put("gateway/routes/redirect", `{"path":"/redirect","redirect":{"to":"/r"}}`)
	want := []gateway.RouteStatus{
		{ID: "all", Order: -1, Hosts: []string{}, Path: "/{**r}", Target: to, Source: "operator", Rev: "1.1", State: "live", ServingRev: "1.1"},
		{ID: "bad", Hosts: []string{}, Path: "/bad", Target: to, Source: "operator", Rev: "1.3", State: "invalid", Problem: `unknown field "fromTheFuture"`},
		{
			ID: "r", Hosts: []string{"h.test"}, Path: "/r", Target: to, Source: "operator", Rev: "1.2", State: "shadowed",
			Problem: `route "all" gets all its requests`, ServingRev: "1.2",
		},
		{ID: "r", Hosts: []string{}, Path: "/r", Target: to, Source: "static", State: "shadowed", Problem: "an operator's route has this id", Hidden: true},
		{ID: "redirect", Hosts: []string{}, Path: "/redirect", Target: "redirect /r", Source: "operator", Rev: "1.4", State: "live", ServingRev: "1.4"},
	}
	table := f.Gateway.Table()
	if diff := cmp.Diff(want, table.Routes()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if table.Len() != len(want) {
		t.Errorf("Len() = %d; want %d", table.Len(), len(want))
	}
	f.Put("gateway/routes/r", `{"enabled":false}`)
	if row := f.Row(t, "r", "static"); row.State != "shadowed" || !row.Hidden {
		t.Errorf("row %+v; want hidden", row)
	}
	f.Delete("gateway/routes/r")
	if row := f.Row(t, "r", "static"); row.State != "live" || row.Hidden || row.Problem != "" {
		t.Errorf("row %+v; want live", row)
	}
	if got := f.Gateway.Table().Len(); got != len(f.Gateway.Table().Routes()) {
		t.Errorf("Len() = %d of %d", got, len(f.Gateway.Table().Routes()))
	}
}
