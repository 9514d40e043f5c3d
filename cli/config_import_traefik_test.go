package cli

import (
	"encoding/pem"
	"fmt"
	"maps"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

func TestImportOfTraefikListsOnlyTheHostsOfAResolver(t *testing.T) {
	const (
		resolver = "certificatesResolvers: {le: {acme: {email: a@b.test, caServer: 'https://127.0.0.1:1/dir', storage: x, tlsChallenge: {}}}}"
		viaDNS   = "certificatesResolvers: {le: {acme: {caServer: 'https://127.0.0.1:1/dir', dnsChallenge: {provider: x}}}}"
		shop     = "shop: {rule: Host(`shop.test`) || Host(`routes`), tls: {certResolver: le}}"
		private  = "private: {rule: Host(`private.test`), tls: {}}"
		wildcard = "all: {rule: Host(`x.test`), tls: {certResolver: le, domains: [{main: a.test, sans: ['*.a.test']}]}}"
		onlyShop = `{"directory":"https://127.0.0.1:1/dir","email":"a@b.test","hosts":["shop.test"]}`
	)
	for name, c := range map[string]struct{ static, routers, want, notice string }{
		"router": {resolver, shop + ", " + private, onlyShop, "agrees to this authority's terms"},
		"entry point": {
			resolver + "\nentryPoints: {websecure: {http: {tls: {certResolver: le}}}}", "shop: {rule: Host(`shop.test`)}, " + private, onlyShop, "",
		},
		"arguments": {
			"services: {traefik: {command: [--certificatesresolvers.le.acme.email=a@b.test, '--certificatesresolvers.le.acme.caserver=https://127.0.0.1:1/dir']}}", shop, onlyShop, "",
		},
		"covered host": {
			viaDNS, wildcard + ", b: {rule: Host(`b.a.test`), tls: {certResolver: le}}",
			`{"challenge":"dns","directory":"https://127.0.0.1:1/dir","hosts":["a.test","*.a.test"]}`, "set dnsProvider",
		},
		"wildcard without DNS": {resolver, wildcard, strings.Replace(onlyShop, "shop", "a", 1), "a wildcard needs dnsChallenge"},
		"second authority": {
			strings.TrimSuffix(resolver, "}") + ", own: {acme: {caServer: 'https://127.0.0.1:2/dir'}}}",
			shop + ", z: {rule: Host(`z.test`), tls: {certResolver: own}}", onlyShop, "only one authority",
		},
		"unused resolver":   {resolver, private, "", "no converted router uses it"},
		"unknown resolver":  {"log: {}", shop, "", "its authority is unknown"},
		"invalid directory": {"certificatesResolvers: {le: {acme: {caServer: nowhere}}}", shop, "", "caServer is not a valid directory"},
		"external account":  {"certificatesResolvers: {le: {acme: {eab: {kid: a}}}}", shop, "", "an external account"},
		"missing variable":  {"services: {traefik: {command: ['--certificatesresolvers.le.acme.caserver=${CA}']}}", shop, "", "a variable without a value"},
	} {
		t.Run(name, func(t *testing.T) {
			result, err := convertAs("traefik",
				spec.Input{Name: "a.yaml", Data: []byte(c.static)}, spec.Input{Name: "b.yaml", Data: []byte("http: {routers: {" + c.routers + "}}")})
			if err != nil {
				t.Fatal(err)
			}
			_, text := validImport(t, result)
			if got := string(result.Values["gateway/config/acme"]); got != c.want || !strings.Contains(text, c.notice) {
				t.Errorf("got %s, want %s and the notice %q in:\n%s", got, c.want, c.notice, text)
			}
		})
	}
}

func TestImportOfTraefikConvertsCertificateFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	server := httptest.NewTLSServer(nil) // its certificate is for example.com
	server.Close()
	for _, name := range []string{"a.pem", "b.pem", "key"} {
		if err := os.WriteFile(name, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	result, err := convertAs("traefik", spec.Input{Name: "a.yaml", Data: []byte(`
certificatesResolvers: {le: {acme: {caServer: "https://127.0.0.1:1/dir"}}}
http: {routers: {a: {rule: 'Host("example.com") || Host("shop.test")', tls: {certResolver: le}}}}
tls:
  certificates: [{certFile: a.pem, keyFile: key}, {certFile: b.pem, keyFile: key}, {certFile: a.pem, keyFile: "-----BEGIN SECRET"}]
  stores: {default: {defaultCertificate: {certFile: b.pem, keyFile: key}}}
`)})
	if err != nil {
		t.Fatal(err)
	}
	if files := result.Certificates; len(files) != 2 || filepath.Base(files[0].Cert) != "b.pem" || !filepath.IsAbs(files[0].Key) {
		t.Errorf("got %v, want b.pem and a.pem with absolute paths", files)
	}
	if notices := fmt.Sprint(result.Notices); !strings.Contains(notices, "a.yaml:5: tls.certificates[2]: not converted") || strings.Contains(notices, "SECRET") {
		t.Errorf("got the notices %s", notices)
	}
	if got := string(result.Values["gateway/config/acme"]); !strings.Contains(got, `"hosts":["shop.test"]`) {
		t.Errorf("got %s, want only the host that no file covers", got)
	}
}

func TestImportOfTraefikKeepsTimeouts(t *testing.T) {
	result, err := convertAs("traefik", spec.Input{Name: "a.yaml", Data: []byte(`
http:
  routers:
    patient: {rule: 'Host("a")', service: patient}
    hasty: {rule: 'Host("b")', service: hasty}
    both: {rule: 'Host("c")', service: both}
  serversTransports: {short: {forwardingTimeouts: {responseHeaderTimeout: 7s}}}
  services:
    patient: {loadBalancer: {servers: [{url: "http://a.invalid"}]}}
    hasty: {loadBalancer: {serversTransport: short, servers: [{url: "http://a.invalid"}]}}
    both: {weighted: {services: [{name: patient}, {name: hasty}]}}
`)})
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]string{"routes/patient": "24h", "routes/hasty": "", "routes/both": "", "clusters/hasty": "7s", "clusters/patient": "24h"} {
		_, rest, _ := strings.Cut(string(result.Values["gateway/"+key]), `"timeout":"`)
		if got, _, _ := strings.Cut(rest, `"`); got != want {
			t.Errorf("%s: got the timeout %q, want %q", key, got, want)
		}
	}
}

func TestImportNamesOnlyTheMissingVariable(t *testing.T) {
	_, err := importCompose(t, "a", composeFiles{"a": "services: {a: {expose: [80], labels: ['traefik.http.routers.a.rule=Host(`${SHOP}`)']}}"}, nil)
	if text := fmt.Sprint(err); !strings.Contains(text, "without a value, $SHOP") || strings.Contains(text, "NUL") {
		t.Errorf("got %s", text)
	}
}

func TestUsersWithACostlyHashAreToldTheLimit(t *testing.T) {
	err := new(spec.Users).UnmarshalText([]byte("ann:$2a$14$" + strings.Repeat(".", 53)))
	if want := "line 1 must have a cost of 4 to 12"; !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestImportReadsTraefiksContainer(t *testing.T) {
	const (
		app      = "app: {labels: [APP, traefik.http.routers.app.tls=true]}"
		variable = "environment: {TRAEFIK_ENTRYPOINTS_HTTPS_ADDRESS: ':3'}"
		flag     = "--entrypoints.https.address=:2"
		redirect = "traefik.http.middlewares.s.redirectscheme.scheme=https, traefik.http.routers.all.rule=PathPrefix(`/`), traefik.http.routers.all.priority=1, " +
			"traefik.http.routers.all.entrypoints=web, traefik.http.routers.all.middlewares=s"
		noRule = "a_b: {expose: [80], labels: [traefik.http.routers.a.tls=true]}"
	)
	for name, c := range map[string]struct{ given, services, want, absent string }{
		"variables":             {"p/a", "traefik: {" + variable + "}, " + app, "--https :3", "ignored"},
		"arguments first":       {"p/a", "traefik: {command: ['" + flag + "'], " + variable + "}, " + app, "--https :2", "--https :3"},
		"static file first":     {"p/a p/s.yml", "traefik: {command: ['" + flag + "'], volumes: ['./s.yml:/traefik.yml'], " + variable + "}, " + app, "--https :1", "not converted"},
		"named static file":     {"p/a p/s.yml", "traefik: {command: [--configFile=/c/s.yml, '" + flag + "'], volumes: ['./:/c']}, " + app, "info: ignored", "--https :2"},
		"own settings":          {"p/a", "traefik: {command: [--ping, --accesslog=false]}, " + app, "instead of /ping", "access log"},
		"another program":       {"p/a", "other: {command: [--log.level=info]}, " + app, "", "its own log"},
		"file provider":         {"p/a", "traefik: {command: [--providers.file.directory=/x, --providers.file.watch]}, " + app, "has at /x", "not converted"},
		"default rule":          {"p/a", noRule, "Host(`a-b-p`)", "closed"},
		"own default rule":      {"p/a", "traefik: {command: [--providers.docker.defaultRule=x]}, " + app, "defaultRule: not converted", "closed"},
		"name of the project":   {"p/a", "a: {expose: [80], labels: ['traefik.http.routers.${COMPOSE_PROJECT_NAME}.tls=true']}", "http.routers.p:", "closed"},
		"TLS elsewhere":         {"p/a", "app: {labels: [APP, traefik.http.routers.app.tls=true, traefik.http.routers.app.entrypoints=own, " + redirect + "]}", "", "closed"},
		"redirect for the host": {"p/a", "app: {labels: [APP, GUARD=s, traefik.http.routers.app.entrypoints=web, " + redirect + "]}, b: {labels: [traefik.http.routers.b.rule=Host(`app`), traefik.http.routers.b.tls=true], expose: [80]}", "", "all-probes"},
	} {
		t.Run(name, func(t *testing.T) {
			result, err := importCompose(t, c.given, composeFiles{
				"p/a": "services: {" + c.services + "}", "p/s.yml": "entryPoints: {https: {address: ':1', http: {tls: {certResolver: le}}}}",
			}, nil)
			if err != nil {
				t.Fatal(err)
			}
			text := fmt.Sprint(result.Notices, slices.Collect(maps.Keys(result.Values)))
			if !strings.Contains(text, c.want) || strings.Contains(text, c.absent) {
				t.Errorf("want %q without %q in %s", c.want, c.absent, text)
			}
		})
	}
}

func TestImportOfTraefikUsesNoLooserDefaults(t *testing.T) {
	result, err := convertAs("traefik", spec.Input{Name: "a.yaml", Data: []byte(`
http:
  routers:
    app: {rule: 'Host("a")', service: app, middlewares: [auth, cors]}
  middlewares:
    auth: {forwardAuth: {address: "http://auth.invalid"}}
    cors: {headers: {accessControlAllowOriginList: ["https://b.test"]}}
  services:
    app: {loadBalancer: {servers: [{url: "http://a.invalid"}]}}
`)})
	if err != nil {
		t.Fatal(err)
	}
	testutil.Contains(t, string(result.Values["gateway/routes/app"]), `"clientHeaders":[]`, `"maxAge":"1s"`)
}
