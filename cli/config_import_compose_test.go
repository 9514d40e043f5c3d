package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/traefik"
	"grapevine/gateway/spec"
)

type composeFiles map[string]string

// importCompose writes files to a new working directory, and converts those named in given. Their texts can use the
// abbreviations below.
func importCompose(t *testing.T, given string, files composeFiles, shell map[string]string) (*importer.Result, error) {
	t.Helper()
	t.Chdir(t.TempDir())
	abbreviations := strings.NewReplacer(
		"PROXY", "proxy: {image: traefik, command: [--providers.docker.exposedbydefault=false]}",
		"APP", "traefik.enable=true, traefik.http.routers.app.rule=Host(`app`), traefik.http.services.app.loadbalancer.server.url=http://"+importBackend(t, "a"),
		"GUARD", "traefik.http.routers.app.middlewares",
		"RANGE", "traefik.http.middlewares.office.ipallowlist.sourcerange",
		"OTHER", "traefik.enable=true, traefik.http.routers.b.rule=Host(`b`), traefik.http.services.b.loadbalancer.server.url=http://"+importBackend(t, "b"),
	)
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(abbreviations.Replace(text)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var inputs []spec.Input
	for name := range strings.FieldsSeq(given) {
		inputs = append(inputs, spec.Input{Name: name, Data: []byte(abbreviations.Replace(files[name]))})
	}
	return traefik.Convert(inputs, traefik.Options{Getenv: func(name string) string { return shell[name] }})
}

func TestImportCombinesComposeFiles(t *testing.T) {
	const (
		open    = "services: {PROXY, app: {image: a, labels: [APP]}}"
		guarded = "services: {PROXY, app: {image: a, labels: [APP, GUARD=office, RANGE=10.0.0.0/8]}}"
		guard   = "services: {app: {labels: {GUARD: office, RANGE: 10.0.0.0/8}}}"
		base    = "services: {base: {labels: [GUARD=office, RANGE=10.0.0.0/8]}}"
		byEnv   = "services: {app: {labels: [APP, GUARD=office, 'RANGE=${NET:-127.0.0.1}']}}"

		served, refused, absent = "GET http://app/ => 200 a /", "GET http://app/ => 403", "GET http://app/ => 404"
		otherServed             = "\nGET http://b/ => 200 b /"
	)
	for name, c := range map[string]struct {
		given    string
		files    composeFiles
		requests string
		want     string // in the result or its notices
		closed   string
	}{
		"override adds an allow list": {"a b", composeFiles{"a": open, "b": guard}, refused, "10.0.0.0/8", ""},
		"override adds a router":      {"a b", composeFiles{"a": open, "b": "services: {app: {labels: [traefik.http.routers.x.rule=Host(`x`)]}}"}, "GET http://x/ => 200 a /", "", ""},
		"later label wins":            {"a b", composeFiles{"a": guarded, "b": "services: {app: {labels: {RANGE: 127.0.0.1}}}"}, served, "", ""},
		"deploy labels":               {"a b", composeFiles{"a": "services: {app: {deploy: {labels: [APP]}}}", "b": "services: {app: {deploy: {labels: {traefik.enable: false}}}, b: {labels: [OTHER]}}"}, absent, "", ""},
		"null keeps labels":           {"a b", composeFiles{"a": guarded, "b": "services: {app: {labels: null}}"}, refused, "", ""},
		"command is replaced":         {"a b", composeFiles{"a": "services: {PROXY, app: {labels: [traefik.http.routers.app.rule=Host(`app`)], expose: [9]}}", "b": "services: {proxy: {command: [--api]}}"}, "", "http://app:9", ""},
		"ports are appended":          {"a b", composeFiles{"a": "services: {app: {labels: [traefik.http.routers.app.rule=Host(`app`)], ports: ['1:8']}}", "b": "services: {app: {ports: [{target: 9}]}}"}, "", "http://app:8", ""},
		"range of ports":              {"a", composeFiles{"a": "services: {app: {labels: [traefik.http.routers.app.rule=Host(`app`)], ports: ['1-2:7-8', 9]}}"}, "", "http://app:7", ""},
		"network of another service":  {"a b", composeFiles{"a": "services: {app: {labels: [traefik.http.routers.app.rule=Host(`app`)], expose: [9], network_mode: host}}", "b": "services: {app: {network_mode: 'service:vpn'}}"}, "", "http://vpn:9", ""},
		"network of the host":         {"a", composeFiles{"a": "services: {app: {labels: [traefik.http.routers.app.rule=Host(`app`)], expose: [9], network_mode: host}}"}, "", "the name app doesn't resolve", ""},
		"environment by name":         {"a b", composeFiles{"a": "services: {t: {environment: [TRAEFIK_ENTRYPOINTS_WEB_HTTP_MIDDLEWARES=x]}, app: {labels: [APP, RANGE=10.0.0.0/8]}}", "b": "services: {t: {environment: {TRAEFIK_ENTRYPOINTS_WEB_HTTP_MIDDLEWARES: office}}}"}, refused, "", ""},
		"override tag":                {"a b", composeFiles{"a": guarded, "b": "services: {app: {labels: !override [APP]}}"}, served, "", ""},
		"reset of a service":          {"a b", composeFiles{"a": open, "b": "services: {app: !reset null, b: {labels: [OTHER]}}"}, absent + otherServed, "", ""},
		"reset of a label":            {"a b c", composeFiles{"a": guard, "b": "services: {app: {labels: {GUARD: !reset null}}}", "c": open}, served, "", ""},
		"reset misses a list":         {"a b", composeFiles{"a": guarded, "b": "services: {app: {labels: {GUARD: !reset null}}}"}, refused, "", ""},

		"default override":      {"compose.yaml", composeFiles{"compose.yaml": open, "docker-compose.override.yml": guard}, refused, "docker-compose.override.yml is read too", ""},
		"COMPOSE_FILE":          {"compose.yaml", composeFiles{"compose.yaml": open, "b": guard, ".env": "COMPOSE_FILE=b"}, refused, "b is read too", ""},
		"override is not given": {"compose.yaml b", composeFiles{"compose.yaml": open, "b": "services: {}", "compose.override.yaml": guard}, served, "compose.override.yaml is not read", ""},
		"override comes first":  {"compose.override.yaml compose.yaml", composeFiles{"compose.yaml": open, "compose.override.yaml": guard}, refused, "opposite order", ""},

		"override elsewhere": {"a x/b", composeFiles{"a": open, "x/b": guard}, refused, "merged into the project of a", ""},
		"two directories":    {"x/compose.yaml y/compose.yaml", composeFiles{"x/compose.yaml": open, "y/compose.yaml": "services: {app: {labels: [OTHER]}}"}, served + otherServed, "", ""},
		"two names":          {"a b", composeFiles{"a": "name: a\n" + open, "b": "name: b\nservices: {app: {image: b, labels: [OTHER]}}"}, served + otherServed, "", ""},
		"two default services": {"x/a y/a", composeFiles{
			"x/a": "services: {app: {image: a, expose: [1], labels: [traefik.http.routers.a.rule=Host(`a`)]}}",
			"y/a": "services: {app: {image: b, expose: [2], labels: [traefik.http.routers.b.rule=Host(`b`)]}}",
		}, "", "cluster: app-2", ""},
		"doubtful project": {"a x/compose.yaml", composeFiles{"a": open, "x/compose.yaml": guard}, refused, "the same top-level name", "app"},

		"extends chain": {"a", composeFiles{
			"a":   "services: {PROXY, app: {extends: near, labels: [APP]}, near: {extends: {file: x/b, service: far}}}",
			"x/b": "services: {far: {extends: {file: c, service: base}}}", "x/c": base,
		}, refused, "10.0.0.0/8", ""},
		"own label wins":     {"a", composeFiles{"a": "services: {app: {extends: {file: b, service: base}, labels: [APP, RANGE=127.0.0.1]}}", "b": base}, served, "", ""},
		"missing base":       {"a", composeFiles{"a": "services: {app: {extends: {file: no, service: base}, labels: [APP]}, b: {labels: [OTHER]}}"}, refused + otherServed, "a:1: services.app.extends.file", "app"},
		"partial middleware": {"a", composeFiles{"a": "services: {PROXY, m: {label_file: no, labels: [RANGE=127.0.0.1]}, app: {labels: [APP, GUARD=office]}}"}, refused, "", "app"},
		"label file":         {"a", composeFiles{"a": "services: {app: {label_file: [l], labels: [APP, RANGE=10.0.0.0/8]}}", "l": "GUARD=office\nRANGE=127.0.0.1"}, refused, "", ""},
		"include":            {"a", composeFiles{"a": "include: [x/b]", "x/b": byEnv, "x/.env": "NET=10.0.0.0/8"}, refused, "", ""},
		"long include":       {"a", composeFiles{"a": "include: [{path: [b, c], env_file: e}]", "b": open, "c": byEnv, "e": "NET=10.0.0.0/8"}, refused, "", ""},
		"included and given": {"a x/b", composeFiles{"a": "include: [x/b]\nservices: {app: {image: a, labels: [RANGE=127.0.0.1]}}", "x/b": guarded}, served, "", ""},
		"included and first": {"b a", composeFiles{"a": "include: [b]\nservices: {b: {labels: [OTHER]}}", "b": guarded}, refused + otherServed, "", ""},
		"missing include":    {"a", composeFiles{"a": "include: [no]\n" + open}, refused, "a:1: include[0]", "app"},
		"env_file":           {"a", composeFiles{"a": "services: {t: {image: 'traefik:v3', env_file: e}, app: {env_file: no, labels: [APP, RANGE=10.0.0.0/8]}}", "e": "TRAEFIK_ENTRYPOINTS_WEB_HTTP_MIDDLEWARES=office"}, refused, "", ""},
		"missing env_file":   {"a", composeFiles{"a": "services: {t: {image: traefik, env_file: no}, app: {labels: [APP]}}"}, refused, "", "app"},
		"unknown profile":    {"a", composeFiles{"a": "services: {app: {profiles: [x], labels: [APP]}}"}, refused, "COMPOSE_PROFILES", "app"},
		"selected profile":   {"a", composeFiles{"a": "services: {app: {profiles: [x], labels: [APP]}, b: {profiles: [y], labels: [OTHER]}}", ".env": "COMPOSE_PROFILES=y"}, absent + otherServed, "none of its profiles", ""},
		"first .env":         {"x/a y/b", composeFiles{"x/a": "services: {}", "y/b": byEnv, "x/.env": "NET=10.0.0.0/8"}, refused, "", ""},
		"directory .env":     {"a", composeFiles{"a": byEnv, ".env/x": ""}, served, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			result, err := importCompose(t, c.given, c.files, nil)
			if err != nil {
				t.Fatal(err)
			}
			g, text := loadImported(t, result)
			if !strings.Contains(text, c.want) || strings.Join(result.Closed, " ") != c.closed {
				t.Errorf("want %q, and the closed routes %q; got:\n%s", c.want, c.closed, text)
			}
			for line := range strings.Lines(c.requests) {
				checkImportedRequest(t, g, strings.TrimSpace(line))
			}
		})
	}
}

func TestImportReplacesComposeVariables(t *testing.T) {
	const env = "\ufeffexport A=a#b # comment\r\n# B=no\r\nB=\"\\\"\\$A $A\" # comment\nC='$A\\'s'\nD: yaml\nLINES = \"1\nD=no\"\nEMPTY=\nS=file\nT=$S\nHASH=$apr1$x\nBARE"
	for text, want := range map[string]string{
		"$A|${B}|$C|$D":             `a#b|\"$A a#b|$A's|yaml`,
		"$S|$T|$$S":                 "shell|shell|$S",
		"${EMPTY-d}|${EMPTY:-d}":    "|d",
		"${A:+y}|${U+y}|${D:?no}":   "y||yaml",
		"${U:-${V:-$D}}|${U-a{b}c}": "yaml|a{b}c",
	} {
		file := "services:\n app:\n  environment: [X=$HASH]\n  labels: [APP, GUARD=h, 'traefik.http.middlewares.h.headers.customresponseheaders.X=(" + text + ")']"
		result, err := importCompose(t, "a", composeFiles{"a": file, ".env": env}, map[string]string{"S": "shell"})
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if got := string(result.Values["gateway/routes/app"]); !strings.Contains(got, "("+want+")") {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestImportRefusesInvalidComposeProjects(t *testing.T) {
	chain, doubling, includes := "services:\n", "V0=xxxxxxxx\n", composeFiles{"a": "include: [f0]", "f20": "services: {}"}
	for i := range 40 {
		chain += fmt.Sprintf("  s%d: {extends: s%d}\n", i, i+1)
		doubling += fmt.Sprintf("V%d=$V%d$V%[2]d\n", i+1, i)
	}
	for i := range 20 {
		includes[fmt.Sprint("f", i)] = fmt.Sprintf("include: [f%d, f%[1]d]", i+1)
	}
	for want, files := range map[string]composeFiles{
		`b:1: services.y.extends: the service "x" extends itself`: {"a": "services: {x: {extends: {file: b, service: y}}}", "b": "services: {y: {extends: {file: a, service: x}}}"},
		`the service "y" is not defined`:                          {"a": "services: {x: {extends: y}}"},
		"limit of 32 levels":                                      {"a": chain + "  s40: {}"},
		"b:1: include[0]: the files include each other":           {"a": "include: [b]", "b": "include: [a]"},
		"limit of 1000 includes":                                  includes,
		"limit of 256 MiB":                                        {"a": "services: {}", ".env": doubling},
		".env:2: expected NAME=VALUE":                             {"a": "services: {}", ".env": "A=1\nB=\"2\n"},
		"without a value, $U":                                     {"a": "services: {x: {labels: [APP, GUARD=$A]}}", ".env": "A=$U"},
		"without a value, $LABEL":                                 {"a": "services: {x: {labels: [APP, $LABEL]}}"},
		"without a value, ${A:-":                                  {"a": "services: {x: {labels: [APP, 'GUARD=${A:-']}}"},
		"from dynamic.yml, give that too":                         {"a": "services: {traefik: {volumes: ['./dynamic.yml:/dynamic.yml']}}"},
		"a:1: include[0]: open no":                                {"a": "include: [no]"},
	} {
		_, err := importCompose(t, "a", files, nil)
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %.300v, want %s", err, want)
		}
	}
}
