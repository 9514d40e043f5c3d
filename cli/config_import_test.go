package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"grapevine/cli/internal/configcmd"
	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/nginx"
	"grapevine/cli/internal/importer/traefik"
	"grapevine/cli/internal/importer/yarp"
	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// importCase is an archive in testdata/import. Its name begins with the product. It has the product's files, and:
//
//	notices   the beginnings of some expected notices
//	requests  lines of the form METHOD URL | HEADER... => STATUS BACKEND TARGET | HEADER...
type importCase struct {
	name              string
	inputs            []spec.Input
	notices, requests string
}

func importCases(t testing.TB, hosts *strings.Replacer) (cases []importCase) {
	files, err := filepath.Glob("testdata/import/*.txtar")
	if err != nil || files == nil {
		t.Fatalf("no test cases: %v", err)
	}
	for _, file := range files {
		archive, err := txtar.ParseFile(file)
		if err != nil {
			t.Fatal(err)
		}
		c := importCase{name: filepath.Base(file)}
		for _, f := range archive.Files {
			switch text := hosts.Replace(string(f.Data)); f.Name {
			case "notices":
				c.notices = text
			case "requests":
				c.requests = text
			default:
				c.inputs = append(c.inputs, spec.Input{Name: f.Name, Data: []byte(text)})
			}
		}
		cases = append(cases, c)
	}
	return cases
}

func convertAs(product string, inputs ...spec.Input) (*importer.Result, error) {
	if strings.HasPrefix(product, "nginx") {
		return nginx.Convert(inputs)
	}
	if strings.HasPrefix(product, "yarp") {
		return yarp.Convert(inputs)
	}
	return traefik.Convert(inputs, traefik.Options{Getenv: func(string) string { return "" }})
}

func TestImportOfYARPKeepsLimitsForAllRoutes(t *testing.T) {
	result, err := convertAs("yarp", spec.Input{Name: "a.json", Data: []byte(`{"ReverseProxy": {"Routes": {}}, "GatewayRateLimiting": {"PermitLimit": 7, "WindowSeconds": 5}}`)})
	if err != nil {
		t.Fatal(err)
	}
	_, text := validImport(t, result)
	for _, want := range []string{"edge:", "profile: gateway", "permitLimit: 7", "window: 5s"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing in:\n%s", want, text)
		}
	}
}

func validImport(t *testing.T, result *importer.Result) (*spec.File, string) {
	t.Helper()
	text, file, _, err := configcmd.ImportedFile(result)
	if err != nil {
		t.Fatal(err)
	}
	return file, string(text)
}

func loadImported(t *testing.T, result *importer.Result) (*gateway.Gateway, string) {
	t.Helper()
	file, text := validImport(t, result)
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	g := gateway.New(gateway.Options{Source: store, Keeper: store, Static: file})
	t.Cleanup(func() {
		g.Close()
		store.Close()
	})
	if err := g.Load(); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return g, text
}

// importBackend responds with its name and the target, and returns each header with the prefix Got-. Its path /auth
// requires the header X-Key.
func importBackend(t *testing.T, name string) (host string) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Got-Host", r.Host)
		for header, values := range r.Header {
			w.Header()["Got-"+header] = values
		}
		if r.URL.Path == "/auth" && r.Header.Get("X-Key") == "" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		fmt.Fprint(w, name, " ", r.RequestURI)
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func TestImportedRoutesServeRequests(t *testing.T) {
	t.Parallel()
	for _, c := range importCases(t, strings.NewReplacer("a.invalid", importBackend(t, "a"), "b.invalid", importBackend(t, "b"))) {
		t.Run(c.name, func(t *testing.T) {
			result, err := convertAs(c.name, c.inputs...)
			if err != nil {
				t.Fatal(err)
			}
			g, text := loadImported(t, result)
			for notice := range strings.Lines(c.notices) {
				if !strings.Contains(text, "# "+strings.TrimSpace(notice)) {
					t.Errorf("missing notice %sgot %v", notice, result.Notices)
				}
			}
			for line := range strings.Lines(c.requests) {
				checkImportedRequest(t, g, strings.TrimSpace(line))
			}
		})
	}
}

func checkImportedRequest(t *testing.T, g http.Handler, line string) {
	t.Helper()
	request, response, _ := strings.Cut(line, " => ")
	sent, want := strings.Split(request, " | "), strings.Split(response, " | ")
	method, url, _ := strings.Cut(sent[0], " ")
	r, w := httptest.NewRequest(method, url, nil), httptest.NewRecorder()
	r.RemoteAddr, r.RequestURI = "127.0.0.1:1", r.URL.RequestURI()
	for _, header := range sent[1:] {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Add(name, value)
	}
	g.ServeHTTP(w, r)
	got := fmt.Sprint(w.Code)
	if w.Code == http.StatusOK {
		got += " " + w.Body.String()
	}
	for _, header := range want[1:] {
		name, _, _ := strings.Cut(header, ":")
		got += " | " + strings.TrimSpace(name+": "+w.Header().Get(name))
	}
	if got != response {
		t.Errorf("%s: got %s, want %s", request, got, response)
	}
}

func TestImportRefusesInvalidFiles(t *testing.T) {
	for _, c := range []struct{ product, text, want string }{
		{"yarp", "{\n\"ReverseProxy\" 1}", "f:2: not valid JSON"},
		{"nginx", "server {}\n}\ndeny all;", "f:2: unexpected }"},
		{"nginx", "\nserver {\n", "f:2: this block is not closed"},
		{"nginx", "server {\nroot /a\ndeny all; }", "f:2: root: has too many arguments"},
		{"nginx", "server { return 200 'a; }", "a quote is not closed"},
		{"nginx", "server {\n\u00a0deny all; }", "f:2: <U+00A0>deny: the name contains a no-break space"},
		{"nginx", "server { deny 10.0.0; }", `"10.0.0" is not an address`},
		{"nginx", "server { location /a {} location /a {} }", "occurs twice"},
		{"nginx", strings.Repeat("a {", 100), "nested deeper"},
		{"nginx", "http {}", "has no server block"},
		{"yarp", `{"Logging": {}}`, "has no section ReverseProxy"},
		{"yarp", `{"ReverseProxy": {"Routes": {"r": {"Order": "first"}}}}`, `f:1: ReverseProxy.Routes.r.Order: "first" is not an integer`},
		{"yarp", `{"ReverseProxy": {"Routes": {"r": {"AuthorizationPolicy": ["a"]}}}}`, "expected a single value"},
		{"yarp", `{"ReverseProxy": {"Routes": {"r": {"Match": {"Path": "/{a"}}}}}`, "is not a route template"},
		{"traefik", "[http]\n[http]", "f:2: not valid TOML"},
		{"traefik", "[http]\na =\u00a01", "f:2: not valid TOML: found a no-break space (U+00A0)"},
		{"traefik", "[http]\n\u00a0a = 1", "f:2: not valid TOML: found a no-break space (U+00A0)"},
		{"traefik", "[http]\na\u200b = 1", "f:2: not valid TOML: found a zero-width space (U+200B)"},
		{"yarp", "{\n\u201ca\u201d: 1}", "f:2: not valid JSON: found a curly quote (U+201C)"},
		{"traefik", "http:\n\u00a0\u00a0routers: {}", "f:2: <U+00A0><U+00A0>routers: the name contains a no-break space"},
		{"traefik", "services:\n  a: {labels: [traefik.http.routers.a.rule=$UNSET]}", "f:2: services.a.labels[0]: has a variable without a value"},
		{"traefik", "services:\n  a: {labels: ['traefik.http.routers.a[b.rule=Path(`/`)']}", `f:2: services.a: can't convert the router name "a[b"`},
		{"traefik", "services:\n  a: {labels: [traefik.http.routers.i.rule=a, traefik.http.routers.\u0130.rule=a]}", "f:2: services.a: can't convert the router name"},
		{"traefik", "http:\n\trouters: {}", "replace tabs"},
		{"traefik", "http: &a {routers: *a}", "nested deeper"},
		{"traefik", "http: {}\n---\nhttp: {}", "a second YAML document"},
		{"traefik", "http: {}\nhttp: {}", "f:1: http: occurs again in line 2"},
		{"traefik", "http: {routers: {r: {rule: Host(a)}}}", "must be in backticks"},
		{"traefik", "http: {routers: {r: {rule: '" + strings.Repeat("(A(`a`) || B(`b`)) && ", 40) + "A(`a`)'}}}", "more than 256 alternatives"},
		{"traefik", "\n{{ range $i := until 3 }}", "f:2: only {{env"},
		{"traefik", `a: {{ env "GRAPEVINE_UNSET" }}`, "set the environment variable GRAPEVINE_UNSET"},
	} {
		if _, err := convertAs(c.product, spec.Input{Name: "f", Data: []byte(c.text)}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %s", c.text, err, c.want)
		}
	}
}

// Each file is either refused, or converted to a file that a gateway accepts.
func FuzzImport(f *testing.F) {
	for _, c := range importCases(f, strings.NewReplacer()) {
		for _, input := range c.inputs {
			f.Add(input.Data)
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, product := range []string{"yarp", "traefik", "nginx"} {
			if result, err := convertAs(product, spec.Input{Name: "f", Data: data}); err == nil {
				validImport(t, result)
			}
		}
	})
}

func TestImportOfTraefikKeepsEntryPointsApart(t *testing.T) {
	result, err := convertAs("traefik", spec.Input{Name: "a.yaml", Data: []byte(`
entryPoints:
  web: {address: ":80"}
  metrics: {address: "127.0.0.1:9000/tcp", proxyProtocol: {trustedIPs: [10.0.0.0/8]}}
  secure: {address: ":9443"}
http:
  routers:
    private: {rule: "Path(` + "`/a`" + `)", entryPoints: [metrics], service: a}
    partners: {rule: "Path(` + "`/b`" + `)", entryPoints: [secure], tls: {}, service: a}
    unknown: {rule: "Path(` + "`/c`" + `)", entryPoints: [other], service: a}
  services: {a: {loadBalancer: {servers: [{url: "http://a.invalid"}]}}}
`)})
	if err != nil {
		t.Fatal(err)
	}
	validImport(t, result)
	for key, want := range map[string]string{
		"gateway/listeners/metrics-routes": `{"address":"http://127.0.0.1:9000","proxyProtocol":["10.0.0.0/8"]}`,
		"gateway/listeners/secure":         `{"address":"https://:9443"}`,
		"gateway/routes/private":           `"listeners":["metrics-routes"]`,
		"gateway/routes/partners":          `"listeners":["secure"]`,
	} {
		if got := string(result.Values[key]); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", key, got, want)
		}
	}
	if got := result.Values["gateway/routes/unknown"]; got != nil {
		t.Errorf("a router whose entry point has no address: %s", got)
	}
}

func TestImportConvertsTheLimitsOfAUI(t *testing.T) {
	result, err := convertAs("yarp", spec.Input{Name: "a.json", Data: []byte(`{"ReverseProxy": {"Routes": {}},
		"UiRateLimiting": {"PermitLimit": 7}, "BlazorCircuitLimits": {"MaxActiveCircuits": 3}}`)})
	if err != nil {
		t.Fatal(err)
	}
	if got := string(result.Values["gateway/config/edge"]); got != `{"maxLongLived":3,"permitLimit":7,"profile":"ui"}` {
		t.Errorf("got %s", got)
	}
}

// stricterNotice is the reason of the exemptions for isNoticedAsStricter.
const stricterNotice = "another route protects the path, and the import says that the request's route is stricter than its source"

// isNoticedAsStricter reports whether a request gets the checks of a route that protects its path, and the import has a notice for
// that. request has a method and a URL, and headers after vertical bars.
func isNoticedAsStricter(g *gateway.Gateway, result *importer.Result, request, listener string) bool {
	parts := strings.Split(request, " | ")
	q := gateway.Question{Listener: listener, Client: netip.MustParseAddr("127.0.0.1")}
	q.Method, q.URL, _ = strings.Cut(parts[0], " ")
	for _, header := range parts[1:] {
		name, value, _ := strings.Cut(header, ": ")
		if name == "From" {
			q.Client = netip.MustParseAddr(value)
		}
		q.Fields = append(q.Fields, exchange.Field{Name: []byte(name), Value: []byte(value)})
	}
	e, err := g.Table().Explain(q)
	if err != nil || e.RestrictedBy == "" {
		return false
	}
	_, _, stricter, _ := configcmd.ImportedFile(result) // it has been loaded
	return slices.ContainsFunc(stricter, func(f spec.Fault) bool { return f.Key == "gateway/routes/"+e.Route })
}

func TestImportKeepsTheMeaningOfProtectedPaths(t *testing.T) {
	result, err := convertAs("nginx", spec.Input{Name: "nginx.conf", Data: []byte(`
		server { listen 80 default_server; location /metrics { return 403; } location /ops/ { allow 10.0.0.0/8; deny all; proxy_pass http://app.invalid; } }
		server { listen 80; server_name a.test; allow 10.0.0.0/8; deny all;
			location / { proxy_pass http://app.invalid; }
			location /admin/ { proxy_pass http://app.invalid; }
			location /staff { proxy_pass http://app.invalid; }
			location /api/ { allow all; auth_request /check; proxy_pass http://api.invalid; }
			location = /check { internal; proxy_pass http://login.invalid; }
		}
		server { listen 80; server_name b.test; location / { proxy_pass http://app.invalid; } location /blog/ { proxy_pass http://blog.invalid; } }
		server { listen 80; server_name e.test;
			location / { proxy_pass http://e.invalid; }
			location = /status { allow 10.0.0.0/8; deny all; proxy_pass http://e.invalid; }
			location = /old { deny all; }
		}
		server { listen 80; server_name c.test; location / { proxy_pass http://app.invalid; } location ~ \.php$ { proxy_pass http://php.invalid; } }`)})
	if err != nil {
		t.Fatal(err)
	}
	_, file, _, err := configcmd.ImportedFile(result)
	if err != nil {
		t.Fatal(err)
	}
	table := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Static: file}).Gateway.Table()
	for url, want := range map[string]int{
		"a.test/admin/x": 403, "a.test/api/x": 0, "b.test/admin/x": 0, "b.test/staff-list": 0, "c.test/staff/x": 0, "b.test/metrics/x": 0, "b.test/ops/x": 0,
		"d.test/metrics/x": 403, "d.test/ops/x": 403,
		"e.test/status": 403, "e.test/status/": 0, "e.test/status/x": 0, "e.test/old": 403, "e.test/old/": 0, "e.test/old/x": 0,
	} {
		e, err := table.Explain(gateway.Question{URL: url, Client: netip.MustParseAddr("192.0.2.1")})
		if err != nil || e.Status != want {
			t.Errorf("%s: got %d (%s) and %v, want %d", url, e.Status, e.Detail, err, want)
		}
	}
}
