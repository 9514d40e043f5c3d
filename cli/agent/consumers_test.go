package main

import (
	"os"
	"path/filepath"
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
		{[]string{"key", "new"}, "", "", "it may use all routes\n"},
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
		{"config list", limited + "it can't be used for all keys\ntry: agent config list gateway/routes/\n"},
		{"config list gateway/routes", limited + "it can't be used for \"gateway/routes\"\ntry: agent config list gateway/routes/\n"},
		{"config watch gateway/", limited + "it can't be used for \"gateway/\"\ntry: agent config watch gateway/routes/\n"},
		{"routes list", limited + "this request (the routes of the live table) needs a token without --prefix\n"},
		{"maintenance on --yes", limited + "this request (put the whole gateway under maintenance) needs a token without --prefix"},
		{"token list", `has the role write, but this request (the join tokens) needs the role admin`},
	} {
		exit, _, stderr := p.cli(append(strings.Fields(row.command), "--api-token-file", file)...)
		if (exit == 0) != (row.says == "") || !strings.Contains(stderr, row.says) {
			t.Errorf("%s: exit %d, no %q in %s", row.command, exit, row.says, stderr)
		}
	}
}
