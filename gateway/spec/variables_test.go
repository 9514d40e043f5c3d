package spec_test

import (
	"strings"
	"testing"

	"grapevine/gateway/spec"
)

func TestVariablesAreReplaced(t *testing.T) {
	for name, value := range map[string]string{
		"GV_HOST": "10.7.7.7", "GV_KEY": "a: {b}, [c] # d", "GV_ON": "true", "GV_TIME": "1500ms", "GV_COUNT": "7", "GV_EMPTY": "",
		"GV_ADDR": "https://:9443",
	} {
		t.Setenv(name, value)
	}
	const file = `
listeners: {http: "${GV_NONE:-:8099}"}
routes:
  docs:
    description: cost $5, $$${GV_COUNT}, $${GV_KEY}
    path: /docs
    backends: ["http://${GV_HOST}:${GV_PORT:-81}"]
    enabled: ${GV_ON}
    order: ${GV_COUNT}
    timeout: ${GV_TIME}
    pathPrefix: ${GV_EMPTY}
    transforms: {request: {set: {X-Key: "${GV_KEY}"}}}
  groups:
    pathRegex: ^/(?P<name>.*)${0}
    cluster: c
    rewrite: {regex: "^/(?P<name>.*)", to: "/x/${name}"}
`
	f := parse(t, yaml("f.yaml", file))
	want := `{"backends":["http://10.7.7.7:81"],"description":"cost $5, $${GV_COUNT}, ${GV_KEY}","enabled":true,"order":7,"path":"/docs",` +
		`"timeout":"1.5s","transforms":{"request":{"set":{"X-Key":"a: {b}, [c] # d"}}}}`
	if got := string(spec.Encode(f.Routes["docs"])); got != want || f.Listeners.HTTP != ":8099" {
		t.Errorf("http at %s\ngot  %s\nwant %s", f.Listeners.HTTP, got, want)
	}
	if got := f.Routes["groups"]; got.Rewrite.To != "/x/${name}" || got.PathRegex != "^/(?P<name>.*)${0}" {
		t.Errorf("groups: %s", spec.Encode(got))
	}
	json := parse(t, yaml("f.json", `{"routes": {"a": {"path": "/a", "cluster": "c", "order": "${GV_COUNT}", "enabled": "${GV_ON}"}}}`))
	if got := json.Routes["a"]; got.Order != 7 || !got.IsEnabled() {
		t.Errorf("in JSON: %s", spec.Encode(got))
	}
	// The value of a variable is validated like text in the file.
	_, err := spec.ParseFiles(yaml("f.yaml", "listeners: {http: \"${GV_ADDR}\"}\n"))
	if err == nil || !strings.Contains(err.Error(), "without TLS") {
		t.Errorf("an https URL for http: %v", err)
	}
}

// A key has the same value on every node, so variables are not replaced in it.
func TestVariablesInKeysAreNotReplaced(t *testing.T) {
	t.Setenv("GV_HOST", "10.7.7.7")
	if got := decode(t, "gateway/maintenance", "enabled=on,reason=${GV_HOST}", spec.FormAuto); string(got.JSON) != `{"enabled":true,"reason":"${GV_HOST}"}` {
		t.Errorf("got %s", got.JSON)
	}
}

func TestNoticeAboutVariablesWithoutBraces(t *testing.T) {
	const file = "routes:\n  a:\n    path: /a\n    description: US$5 for $GV_A\n    query: [{name: q, regex: a$GV_B}]\n    respond: {body: '$${GV_C}', headers: {X-D: '{$GV_D}'}}\n"
	want := `f.yaml:4:18: gateway/routes/a: description "US$5 for $GV_A": $GV_A is taken literally; a variable is written ${GV_A}
f.yaml:6:48: gateway/routes/a: respond.headers.X-D "{$GV_D}": $GV_D is taken literally; a variable is written ${GV_D}`
	if got := parse(t, yaml("f.yaml", file)).Notices.Error(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := decode(t, "gateway/maintenance", "enabled=on,reason=$GV_HOST", spec.FormAuto); len(got.Notices) > 0 {
		t.Errorf("of a key: %v", got.Notices)
	}
}

func TestFaultsOfVariables(t *testing.T) {
	t.Setenv("GV_SECRET", "pä ss.word")
	for _, row := range []struct{ field, want string }{
		{"description: a ${GV_NONE} b", "description \"a ${GV_NONE} b\": the environment variable GV_NONE is not set: set it, write ${GV_NONE:-default}, or $${GV_NONE} for the text itself"},
		{"description: ${a-b}", "description \"${a-b}\": ${a-b} is not a valid variable: write ${NAME} or ${NAME:-default}, and $${a-b} for the text itself"},
		{"description: ${GV_NONE", "description \"${GV_NONE\": ${GV_NONE is not a valid variable: write ${NAME} or ${NAME:-default}, and $${GV_NONE for the text itself"},
		{"cluster: ${GV_SECRET}", "cluster \"${GV_SECRET}\": must be 1 to 63 of a-z, 0-9, \".\", \"_\" and \"-\", with a letter or digit at both ends (after replacing its variables)"},
		{"hosts: [\"${GV_SECRET}\"]", "hosts[0] \"${GV_SECRET}\": \"***\" cannot be part of a host name: it can't be converted to a DNS name (xn--) (after replacing its variables)"},
	} {
		_, err := spec.ParseFiles(yaml("f.yaml", "routes:\n  a:\n    path: /a\n    enabled: false\n    "+row.field+"\n"))
		if err == nil || !strings.HasPrefix(err.Error(), "f.yaml:5:") || !strings.Contains(err.Error(), "gateway/routes/a: "+row.want) || strings.Contains(err.Error(), "ss") && strings.Contains(err.Error(), "word") {
			t.Errorf("%s\ngot  %v\nwant %s", row.field, err, row.want)
		}
	}
}

// A fault that is found after the file was read contains the variable's name, not its value.
func TestLocateNamesTheVariable(t *testing.T) {
	t.Setenv("GV_HOST", "10.7.7.7")
	f := parse(t, yaml("f.yaml", "routes:\n  a:\n    path: /a\n    backends: [\"http://${GV_HOST}\"]\n"))
	got := f.Locate(spec.Fault{Key: "gateway/routes/a", Field: "backends[0]", Value: "http://10.7.7.7", Problem: "p"}).Error()
	if want := `f.yaml:4:16: gateway/routes/a: backends[0] "http://${GV_HOST}": p`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestErrorsHideTheHostOfAVariable(t *testing.T) {
	t.Setenv("GV_A", "http://10.7.7.7:81")
	t.Setenv("GV_B", "https://Billing.internal")
	file := parse(t, yaml("f.yaml", `routes: {a: {path: /a, backends: ["${GV_A}", "${GV_B}"]}}`))
	for text, want := range map[string]string{
		"dial tcp 10.7.7.7:81: refused":            "dial tcp ${GV_A}: refused",
		"billing.internal:443: connect":            "${GV_B}: connect",
		"lookup billing.internal: no such host":    "lookup ${GV_B}: no such host",
		"lookup billing.internal on 127.0.0.53:53": "lookup ${GV_B} on 127.0.0.53:53",
		"dial tcp 10.7.7.7:8100: refused":          "dial tcp 10.7.7.7:8100: refused",
	} {
		if got := file.HideVariables().Replace(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
