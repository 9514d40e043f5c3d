package main

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// When a consumer from a configuration file gets a new key or password, its other settings stay the same.
func TestConsumersOfAFile(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "gateway.yaml")
	old := strings.Repeat("ab", 32)
	if err := os.WriteFile(file, []byte("consumers:\n  ann: {keys: ["+old+"], routes: [shop]}\n  bob: {keys: ["+old+"], routes: [shop]}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	password := filepath.Join(dir, "password")
	if err := os.WriteFile(password, []byte("correct horse"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := startAgent(t, dir, "--config", file)
	for _, row := range []struct {
		args         []string
		keys, routes string // what the consumer has afterwards
		says         string
	}{
		{[]string{"key", "ann"}, old, "shop", "now replaces the consumer of the configuration file"},
		{[]string{"key", "ann", "--route", "new-*", "--route", "shop2"}, "", "new-*,shop2", "it may use the routes new-*, shop2; before, it could use the routes shop\n"},
		{[]string{"key", "ann"}, "", "new-*,shop2", "it may use the routes new-*, shop2\n"},
		{[]string{"password", "bob", "--password-file", password}, old, "shop", "now replaces the consumer of the configuration file"},
		{[]string{"key", "new", "--route", "*"}, "", "*", "it may use all routes\n"},
	} {
		exit, _, stderr := p.cli(append([]string{"consumers"}, row.args...)...)
		if exit != 0 || !strings.Contains(stderr, row.says) {
			t.Errorf("%q: exit %d, no %q in %s", row.args, exit, row.says, stderr)
		}
		_, value, _ := p.cli("config", "get", "gateway/consumers/"+row.args[1])
		value = strings.NewReplacer(" ", "", "\n", "").Replace(value)
		routes := `"routes":["` + strings.ReplaceAll(row.routes, ",", `","`) + `"]`
		if !strings.Contains(value, row.keys) || strings.Contains(value, routes) != (row.routes != "") {
			t.Errorf("%q: the value is %s", row.args, value)
		}
	}
}

// The errors for a token with prefixes say which command works. These are the commands in docs/operations/security.md.
func TestTokenWithPrefix(t *testing.T) {
	dir := t.TempDir()
	p := startAgent(t, dir)
	exit, token, stderr := p.cli("token", "create", "ci", "--role", "write", "--prefix", "gateway/routes/", "--ttl", "720h")
	if exit != 0 {
		t.Fatal(stderr)
	}
	file := filepath.Join(dir, "ci.token")
	if err := os.WriteFile(file, []byte(token), 0o600); err != nil {
		t.Fatal(err)
	}
	limited := `token "ci" is limited to keys under gateway/routes/: `
	for _, row := range []struct{ command, says string }{
		{"config list gateway/routes/", ""},
		{"config list gateway/clusters", limited + "it can't be used for \"gateway/clusters\"\ntry: agent config list gateway/routes/\n"},
		{"config watch gateway/config/", limited + "it can't be used for \"gateway/config/\"\ntry: agent config watch gateway/routes/\n"},
		{"config list", ""},
		{"config export", "needs all keys, but this token is limited to keys under gateway/routes/"},
		{"routes list", limited + "this request (the routes of the live table) needs a token without --prefix, or one with --host or --path\n"},
		{"maintenance on --yes", limited + "this request (put the whole gateway under maintenance) needs a token without --prefix"},
		{"token list", `has the role write, but this request (the join tokens) needs the role admin`},
	} {
		exit, _, stderr := p.cli(append(strings.Fields(row.command), "--api-token-file", file)...)
		if (exit == 0) != (row.says == "") || !strings.Contains(stderr, row.says) {
			t.Errorf("%s: exit %d, no %q in %s", row.command, exit, row.says, stderr)
		}
	}
}

func TestCustomersAreManaged(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "gateway.yaml")
	config := fmt.Sprintf(`
routes:
  api: {path: /api, respond: {}, credentials: {apiKey: {}}}
policies:
  free: {by: caller, quota: {limit: 2}}
consumers:
  "007": {keys: [%x], limits: {rate: free}}
  old: {keys: [%x], expires: 2020-01-01T00:00:00Z}
`, sha256.Sum256([]byte("bond")), sha256.Sum256([]byte("old")))
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	p := startAgent(t, dir, "--config", file)
	request := func(want int) {
		t.Helper()
		r, _ := http.NewRequest("GET", "http://"+p.proxy+"/api", nil)
		r.Header.Set("X-API-Key", "bond")
		r.Close = true
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != want {
			t.Fatalf("got %d, want %d", response.StatusCode, want)
		}
	}
	run := func(command string, wantExit int, pattern string) {
		t.Helper()
		exit, stdout, stderr := p.cli(strings.Fields(command)...)
		if exit != wantExit || !regexp.MustCompile(pattern).MatchString(stdout+stderr) {
			t.Errorf("%s: exit %d, and no %s in\n%s%s", command, exit, pattern, stdout, stderr)
		}
	}
	request(200)
	request(200)
	request(429)
	run("consumers list", 0, `007 +active +free +1 +no +never +all +-\nold +expired `)
	run("consumers list --search OL -o name", 0, `^old\n$`)
	run("consumers show 007", 0, `requests +free: 2 of 2 in [0-9-]{7}; 0 in `)
	run("consumers show 00", 4, `consumer "00": not found`)
	run("consumers usage", 0, `007 +free +[0-9-]{7} +2 +2 +100% +0\nold +- `)
	run("consumers usage -o csv", 0, `^name,kind,.*\n'007,consumer,,active,free,2,[0-9-]{7},2,[0-9-]{7},0,0,0\nold,consumer,,expired,`)
	run("consumers list -o csv", 2, `not one of`)
	run("tail --recent", 0, `007@127.0.0.1 +429 (?s:.*)quota_exceeded`)
	run("consumers reset 007", 0, `forgives 2 requests`)
	request(200)
	run("consumers usage -o jsonl", 0, `"current":1,.*"forgiven":2`)

	_, token, _ := p.cli("token", "create", "billing", "--role", "write", "--prefix", "gateway/consumers/old")
	tokenFile := filepath.Join(dir, "token")
	if err := os.WriteFile(tokenFile, []byte(token), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"list", "usage", "show 007", "reset 007", "revoke 007"} {
		run("consumers "+command+" --api-token-file "+tokenFile, 8, `is limited to keys under`)
	}
	run("consumers revoke old --api-token-file "+tokenFile, 0, `were revoked: old has no API key`)

	run("consumers revoke 007", 0, `now replaces the consumer of the configuration file`)
	request(401)
	run("consumers show 007", 0, `state +revoked\nplan +free\n`)
	run("config set gateway/policies/free limit=1", 0, `was the plan of consumer 007`)
	run("consumers list", 0, `007 +revoked +free \(missing\)`)
	run("consumers key old", 0, `has expired`)
	run("config set --merge gateway/consumers/007 plan=gold", 3, `unknown field "plan"`)
	run("config set gateway/consumers/new password=my,secret=text", 3, `the name of a field is unknown`)
}
