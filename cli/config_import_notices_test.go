package cli

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/cli/internal/importer/nginx"
	"grapevine/gateway/spec"
)

func TestImportOfTraefikHasOnlyNoticesThatApply(t *testing.T) {
	const (
		static  = "entryPoints: {web: {}}\n"
		service = "services: {s: {loadBalancer: {servers: [{url: 'http://127.0.0.1:1'}]}}}"
		named   = "http: {routers: {a: {rule: Host(`a`), entryPoints: [in], middlewares: [up], service: s}, b: {rule: Host(`a`), entryPoints: [safe], tls: {}, service: s}}, " +
			"middlewares: {up: {redirectScheme: {scheme: https}}}, " + service + "}\n"
		proxy    = "services: {traefik: {command: [--entrypoints.web.asdefault=true]"
		docker   = "services: {traefik: {command: [--entrypoints.web.asdefault=true, --providers.docker"
		template = "app: {labels: [APP, 'traefik.http.routers.b.rule=HostRegexp(`{name:.+}.b.test`)']}}"
		fromFile = "app: {labels: [APP, traefik.http.routers.b.rule=Host(`b.test`), traefik.http.routers.b.middlewares=m@file]}}"
		mounts   = proxy + ", volumes: ['./s.yml:/traefik.yml:ro', {source: ./d, target: /etc/traefik/dynamic/}, './acme.json:/acme.json', 'data:/etc/traefik']}, app: {labels: [APP]}}"
	)
	for name, c := range map[string]struct {
		given   string
		files   composeFiles
		notices []string // a part of each one
		closed  string
	}{
		"no host": {"a", composeFiles{"a": static + "http: {routers: {a: {rule: PathPrefix(`/`), service: s}}, " + service + "}"}, nil, ""},
		"no host, but a probe's path": {
			"a",
			composeFiles{"a": static + "http: {routers: {a: {rule: PathPrefix(`/health/l`), service: s}}, " + service + "}"},
			[]string{"doesn't take /health/live"},
			"",
		},
		"internal service": {
			"a",
			composeFiles{"a": static + "http: {routers: {a: {rule: Host(`a.test`), service: rest@internal}}}"},
			[]string{"would be a part of Traefik itself"},
			"a",
		},
		"unknown resolver": {
			"a",
			composeFiles{"a": static + "http: {routers: {a: &a {rule: Host(`a.test`), tls: {certResolver: le}, service: s}, b: {<<: *a, rule: Host(`b.test`)}}, " + service + "}"},
			[]string{"[a.test b.test]: the resolver is not in the files, so its authority is unknown; to do:"},
			"",
		},
		"dashboard": {
			"a",
			composeFiles{"a": proxy + `, labels: {
			traefik.http.routers.d.rule: 'PathPrefix("/api") || PathPrefix("/dashboard")', traefik.http.routers.d.service: api@internal,
			traefik.http.routers.d.middlewares: 'users, other@file', traefik.http.middlewares.users.basicauth.usersfile: no,
			traefik.http.routers.up.rule: 'Host("up")', traefik.http.routers.up.middlewares: up, traefik.http.middlewares.up.redirectregex.regex: '^.*',
			traefik.http.middlewares.up.redirectregex.replacement: 'https://a/', traefik.http.services.d.loadbalancer.server.port: 8080}}}`},
			[]string{"Traefik's own dashboard"},
			"d d-2",
		},
		"named entry points": {"a", composeFiles{"a": named + "entryPoints: {in: {address: ':1'}, safe: {address: ':2'}}"}, nil, ""},
		"named entry point behind a proxy": {
			"a",
			composeFiles{"a": named + "entryPoints: {in: {address: ':1', forwardedHeaders: {trustedIPs: [10.0.0.1]}}, safe: {address: ':2'}}"},
			[]string{"redirects to HTTPS, but has no tls"},
			"a-2",
		},
		"profile without labels": {"a", composeFiles{"a": proxy + "}, db: {profiles: [x]}, app: {labels: [APP, traefik.constraint-label=x]}}"}, nil, ""},
		"own settings": {
			"a b",
			composeFiles{"a": static + "api: {}\nproviders:\n docker:\n  endpoint: x\n  defaultRule: 'Host(`{{ .Name }}`)'", "b": "services: {app: {labels: [APP]}}"},
			[]string{"api: info:", "defaultRule: not converted"},
			"",
		},
		"template in Traefik 3": {"a", composeFiles{"a": proxy + ", image: 'traefik:v3.1'}, " + template}, []string{"the image is Traefik 3"}, ""},
		"template in Traefik 2": {"a", composeFiles{"a": proxy + ", image: 'traefik:v2.3'}, " + template}, nil, ""},
		"no file provider":      {"a", composeFiles{"a": docker + "]}, " + fromFile}, []string{"has no file provider"}, "b"},
		"file provider":         {"a", composeFiles{"a": docker + ", --providers.file.directory=/d]}, " + fromFile}, []string{"to do: give the file", "to do: give the files that Traefik has at /d"}, "b"},
		"variable in the static file": {
			"a",
			composeFiles{"a": static + "certificatesResolvers: {le: {acme: {email: '${EMAIL}'}}}\n" +
				"http: {routers: {a: {rule: Host(`a.test`), tls: {certResolver: le}, service: s}}, " + service + "}"},
			[]string{"write the value in a static file"},
			"",
		},
		"mounts": {"x/a", composeFiles{"x/a": mounts}, []string{"s.yml, give that too", "d, give that too"}, ""},
		"given mounts": {
			"x/a x/s.yml x/d/b",
			composeFiles{
				"x/a":     strings.Replace(mounts, "[APP]", "[APP, traefik.http.routers.b.rule=Host(`b.test`), traefik.http.routers.b.tls.certresolver=le]", 1),
				"x/s.yml": "certificatesResolvers: {le: {acme: {caServer: 'https://127.0.0.1:1/'}}}", "x/d/b": "http: {}",
			},
			[]string{"to do: if entry points add", "info: ignored, as in Traefik", "info: the gateway orders new certificates"},
			"",
		},
	} {
		t.Run(name, func(t *testing.T) {
			result, err := importCompose(t, c.given, c.files, nil)
			if err != nil {
				t.Fatal(err)
			}
			ok := len(result.Notices) == len(c.notices) && strings.Join(result.Closed, " ") == c.closed
			for i := 0; ok && i < len(c.notices); i++ {
				ok = strings.Contains(result.Notices[i].String(), c.notices[i])
			}
			_, text := validImport(t, result)
			if !ok {
				t.Errorf("want the notices %q, and the closed routes %q; got:\n%s", c.notices, c.closed, text)
			}
		})
	}
}

func TestImportAppliesTheConstraintsInTraefiksCommand(t *testing.T) {
	for command, want := range map[string]string{
		"['--providers.docker.constraints=Label(`zone`, `a b`) && !Label(`old`, `1`)', --api]":     "200 404",
		`'--providers.docker.constraints "Label(\"old\", \"1\")" --api'`:                           "403 403",
		"'--providers.docker.constraints \"!Label(`zone`, `c`) && LabelRegex(`old`, `.`)\" --api'": "404 200",
		"['--providers.docker.constraints=Label(`com.docker.compose.project`, `a`)']":              "403 403",
		"['--providers.docker.constraints=Tag(`a`)']":                                              "403 403",
	} {
		t.Run(command, func(t *testing.T) {
			file := "services: {traefik: {command: " + command + "}, app: {labels: [APP, zone=a b]}, b: {labels: [OTHER, zone=a b, old=1]}}"
			result, err := importCompose(t, "a", composeFiles{"a": file}, nil)
			if err != nil {
				t.Fatal(err)
			}
			g, _ := loadImported(t, result)
			first, second, _ := strings.Cut(want, " ")
			checkImportedRequest(t, g, "GET http://app/ => "+strings.Replace(first, "200", "200 a /", 1))
			checkImportedRequest(t, g, "GET http://b/ => "+strings.Replace(second, "200", "200 b /", 1))
		})
	}
}

func TestImportsOfNginxAndTraefikKeepTheSameProbes(t *testing.T) {
	const want = `"paths":{"live":["/health/live"],"ready":["/health/ready"],"startup":["/health/startup"]}`
	for product, text := range map[string]string{
		"nginx":   "server { location / { proxy_pass http://127.0.0.1:1; } }",
		"traefik": "http: {routers: {a: {rule: PathPrefix(`/`), service: s}}, services: {s: {loadBalancer: {servers: [{url: 'http://127.0.0.1:1'}]}}}}",
	} {
		result, err := convertAs(product, spec.Input{Name: "a", Data: []byte(text)})
		if err != nil {
			t.Fatal(err)
		}
		if got := string(result.Values["gateway/config/ready"]); !strings.Contains(got, want) || !strings.Contains(got, "Probe the gateway at these") {
			t.Errorf("%s: got %s, want %s with a description", product, got, want)
		}
	}
}

func TestImportOfNginxNamesTheFirstLineThatPassesForwardedFor(t *testing.T) {
	const pass = " { proxy_pass http://127.0.0.1:1; proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for; }\n"
	for trust, want := range map[string]int{"": 1, "set_real_ip_from 10.0.0.1;": 0} {
		result, err := convertAs("nginx", spec.Input{Name: "a", Data: []byte("server {" + trust + "\nlocation /a/" + pass + "location /b/" + pass + "}")})
		if err != nil {
			t.Fatal(err)
		}
		if notices := fmt.Sprint(result.Notices); strings.Count(notices, "proxy_set_header: info:") != want {
			t.Errorf("with %q, got %s, want %d about X-Forwarded-For", trust, notices, want)
		}
	}
}

// Traefik takes each status from 200 to 399 for healthy.
func TestImportOfTraefikAcceptsAllStandardStatusesOfHealthChecks(t *testing.T) {
	const text = "http: {services: {s: {loadBalancer: {servers: [{url: 'http://127.0.0.1:1'}], healthCheck: {path: /up}}}}}"
	result, err := convertAs("traefik", spec.Input{Name: "a", Data: []byte(text)})
	if err != nil {
		t.Fatal(err)
	}
	got := string(result.Values["gateway/clusters/s"])
	for status, want := range map[string]bool{"200": true, "201": true, "304": true, "308": true, "400": false} {
		if strings.Contains(got, status) != want {
			t.Errorf("status %s is accepted: %t, want %t, in %s", status, !want, want, got)
		}
	}
}

func TestImportsNameTheirDifferencesAmongSeveralServers(t *testing.T) {
	for directive, want := range map[string]bool{"error timeout": true, "error http_502": false} {
		config := "http { upstream pool { server 127.0.0.1:1; server 127.0.0.1:2; } " +
			"server { listen 80; location / { proxy_pass http://pool; proxy_next_upstream " + directive + "; } } }"
		result, err := nginx.Convert([]spec.Input{{Name: "nginx.conf", Data: []byte(config)}})
		if err != nil || strings.Contains(fmt.Sprint(result.Notices), "retry.perTryTimeout") != want {
			t.Errorf("%s: got %+v, %v", directive, result, err)
		}
	}
	config := "http { upstream pool { random two; server 127.0.0.1:1; } server { listen 80; location / { proxy_pass http://pool; } } }"
	result, err := nginx.Convert([]spec.Input{{Name: "nginx.conf", Data: []byte(config)}})
	if err != nil {
		t.Fatal(err)
	}
	if _, text := validImport(t, result); !strings.Contains(text, "powerOfTwo") {
		t.Errorf("random two has become:\n%s", text)
	}
	for label, want := range map[string]bool{"sticky.cookie=true": true, "passhostheader=true": false} {
		file := "services: {chat: {labels: [traefik.http.routers.chat.rule=Host(`a.test`), traefik.http.services.chat.loadbalancer." + label + "]}}"
		result, err := importCompose(t, "a", composeFiles{"a": file}, nil)
		if err != nil || strings.Contains(fmt.Sprint(result.Notices), "grapevine.route") != want {
			t.Errorf("%s: got %+v, %v", label, result, err)
		}
	}
}
