package spec_test

import (
	"strings"
	"testing"

	"grapevine/gateway/spec"
)

func TestForeignConfigurationIsRecognized(t *testing.T) {
	for _, row := range []struct{ name, text, want string }{
		{"a.json", `{"Logging": {}, "ReverseProxy": {"Routes": {}, "Clusters": {}}}`, "YARP's configuration; docs/guides/migrate.md#yarp"},
		{"a.json", `{"Routes": {"r": {"ClusterId": "c", "Match": {"Path": "/"}}}}`, "the content of YARP's ReverseProxy; "},
		{"a.json", `{"Routes": [{"UpstreamPathTemplate": "/a/{x}", "DownstreamPathTemplate": "/{x}"}]}`, "Ocelot's configuration; docs/guides/migrate.md#ocelot"},
		{"a.json", `{"GlobalConfiguration": {"BaseUrl": "http://a"}}`, "Ocelot's configuration; "},
		{"a.json", `{"apps": {"http": {"servers": {}}}}`, "Caddy's JSON; docs/guides/migrate.md#caddy"},
		{"a.yaml", "http:\n  middlewares:\n    strip: {stripPrefix: {prefixes: [/a]}}\n", "Traefik's dynamic configuration; docs/guides/migrate.md#traefik"},
		{"kong.yml", "_format_version: '3.0'\nservices:\n- name: a\n", "Kong's configuration; docs/guides/migrate.md#kong"},
		{"kong.json", `{"services": [{"name": "a"}], "_format_version": "3.0"}`, "Kong's configuration; "},
		{"kong.yml", "_format_version: '3.0'\nservices:\n{{ range .All }}\n", "Kong's configuration; "},
		{"Caddyfile", "a.test {\n\ttls internal\n}\n", "a Caddyfile; docs/guides/migrate.md#caddy"},
		{"a.yml", "entryPoints:\n  web: {address: ':80'}\n", "Traefik's static configuration; "},
		{"a.toml", "[http.routers.a]\nrule = \"Path(`/a`)\"\n", "Traefik's configuration in TOML; "},
		{"a.yaml", "apiVersion: networking.k8s.io/v1\nkind: Ingress\nmetadata: {name: shop}\n", "a Kubernetes manifest; docs/guides/migrate.md"},
		{"a.json", `{"service": {"name": "shop", "port": 80}}`, "Consul's definition of a service; docs/guides/migrate.md#consul"},
		{"a.json", `{"services": [{"id": "a", "name": "shop", "port": 80}]}`, "Consul's definition of a service; "},
		{"a.toml", "[routes.a]\npath = \"/a\"\n", "TOML; docs/guides/migrate.md#toml"},
		{"a.yaml", "# ours\r\n[routes.a]\r\npath = \"/a\"\r\n", "TOML; "},
		{"a.toml", "path = 1\n", "TOML; "},
		{"nginx.conf", "events {}\nhttp {\n  server {\n    listen 80;\n    location /a { proxy_pass http://b:81; }\n  }\n}\n", "nginx's configuration; docs/guides/migrate.md#nginx"},
		{"Caddyfile", "docs.example {\n\treverse_proxy /a/* b:81\n}\n", "a Caddyfile; "},
		{"Caddyfile", ":80\n\nhandle_path /a/* {\n  reverse_proxy b:81\n}\n", "a Caddyfile; "},
	} {
		_, err := spec.ParseFiles(yaml(row.name, row.text))
		if err == nil || !strings.HasPrefix(err.Error(), row.name+":1:1: this is "+row.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s\ngot  %v\nwant %s", row.text, err, row.want)
		}
	}
}

// Broken files in our own form are not reported as another product's configuration.
func TestOwnFilesAreNotForeign(t *testing.T) {
	for _, text := range []string{
		"routes:\n  a: {path: /a\n  redirect: {to: /b}\n", "Routes:\n- {RouteId: a, Path: /a, Backend: x}\n", "routes: [\n", "hello\n", "routes:\n  route: {}\n  handle: {path: x}\n",
	} {
		if _, err := spec.ParseFiles(yaml("f.yaml", text)); err == nil || strings.Contains(err.Error(), "coming-from") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// The settings file of a .NET program can contain the gateway's settings and those of other programs.
func TestSettingsOfDotNet(t *testing.T) {
	const file = `{
  // as the template of a web application has it
  "Serilog": {"MinimumLevel": "Debug"}, "AllowedHosts": "*", "FeatureFlags": {},
  "Authentication": {"Schemes": {"Bearer": {}}, "JwtBearer": {"Authority": "https://id.example", "RequireHttpsMetadata": "True"}},
  "Gateway": {"HttpUrl": "http://*:8099", "Routes": [
    {"RouteId": "docs", "Path": "/docs", "Backends": ["http://10.1.1.1:81"], "Order": "3"},
    {"RouteId": "shop", "Path": "/shop", "Backends": ["http://10.1.1.1:82"]},
  ]},
  "Clusters": {"docs": {"Destinations": {"one": "http://10.1.1.9:81"}, "Resilience": {"TimeoutMs": "2500"}}},
}`
	f := parse(t, yaml("appsettings.json", file))
	got := string(spec.Encode(f.Routes)) + string(spec.Encode(f.Clusters)) + string(f.Config["auth"].JSON)
	want := `{"docs":{"cluster":"docs","order":3,"path":"/docs"},"shop":{"backends":["http://10.1.1.1:82"],"path":"/shop"}}` +
		`{"docs":{"destinations":{"one":{"address":"http://10.1.1.9:81"}},"resilience":{"timeout":"2.5s"}}}` +
		`{"providers":{"main":{"authority":"https://id.example","mode":"required","requireHttpsMetadata":true}}}`
	if got != want || f.Listeners.HTTP != ":8099" {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	wantNotices := "appsettings.json:1:1: Authentication.Schemes.Bearer, Serilog, AllowedHosts, FeatureFlags: ignored, because it is not for the gateway\n" +
		"appsettings.json:4:49: Authentication.JwtBearer: all routes without AllowAnonymous need a token; Mode can change that\n" +
		"appsettings.json:5:43: routes: docs, shop: paths are case-sensitive here, but ASP.NET ignored case; " +
		"set CaseInsensitive in each route: true to keep that, or false to remove this notice\n" +
		"appsettings.json:6:42: gateway/routes/docs: backends are not used: the cluster of the same name has destinations"
	if f.Notices.Error() != wantNotices {
		t.Errorf("got  %s\nwant %s", f.Notices, wantNotices)
	}
	// A typo in one of our names is still a fault.
	for text, want := range map[string]string{
		`{"Logging": {}, "Gatewy": {}, "Routs": {}}`:      `unknown field "Routs" (did you mean "routes"?)`,
		`{"Logging": {}, "Gateway": {"Rutes": []}}`:       `Gateway: unknown field "Rutes" (did you mean "Routes"?)`,
		`{"Logging": {}, "Gateway": {"Something": true}}`: `Gateway: unknown field "Something"`,
	} {
		if _, err := spec.ParseFiles(yaml("f.json", text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

func TestFilesWithoutSettings(t *testing.T) {
	full, empty, cut := yaml("a.yaml", docsRoute), yaml("b.yaml", "# nothing yet\n"), yaml("a.yaml", "")
	f := parse(t, full, empty)
	if want := "b.yaml:1:1: has no content: if that is intended, write routes: {}"; f.Notices.Error() != want || f.SaysNothing() {
		t.Errorf("got %v, want %s", f.Notices, want)
	}
	if !parse(t, cut, empty).SaysNothing() || parse(t, yaml("a.yaml", "routes: {}\n")).SaysNothing() || parse(t, yaml("a.json", "{}")).SaysNothing() {
		t.Error("SaysNothing returned the wrong result")
	}
	for _, row := range []struct {
		now  *spec.File
		want string
	}{
		{parse(t, full, empty), ""},
		{parse(t, yaml("a.yaml", "routes: {}\n"), empty), ""},
		{parse(t, empty), ""},
		{parse(t, cut, empty), "a.yaml:1:1: is empty, and was not before: if that is intended, write routes: {}"},
		{parse(t, full, yaml("new.yaml", "")), ""},
		{parse(t, yaml("new.yaml", "")), "new.yaml:1:1: is empty, and was not before: if that is intended, write routes: {}"},
		{parse(t), "none of the 2 configuration files is left: if that is intended, keep one that contains routes: {}"},
	} {
		got := ""
		if err := row.now.Emptied(f); err != nil {
			got = err.Error()
		}
		if got != row.want {
			t.Errorf("got %q, want %q", got, row.want)
		}
	}
}

func TestManyFaultsAreShortened(t *testing.T) {
	_, err := spec.ParseFiles(yaml("f.yaml", "routes:\n"+strings.Repeat("  -a: {}\n", 1000)))
	lines := strings.Split(err.Error(), "\n")
	if faults := err.(spec.Faults); len(faults) != 1000 || len(lines) != 21 || lines[20] != "and 980 more" || !strings.HasPrefix(lines[19], "f.yaml:21:") {
		t.Errorf("%d faults, reported in %d lines:\n%v", len(faults), len(lines), err)
	}
}
