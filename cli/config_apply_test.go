package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"grapevine/cli/internal/command"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

const shopFile = `
routes:
  shop: {path: "/shop/{**rest}", backends: ["http://127.0.0.1:1"], timeout: 50s}
  blog: {path: /blog, backends: ["http://127.0.0.1:2"]}
`

func TestApply(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.must("config set gateway/routes/shop 'path=/shop/{**rest},backends=http://127.0.0.1:1'")
	n.must("config set gateway/routes/old path=/old,backends=http://127.0.0.1:3")
	n.must("config set gateway/config/logging level=debug")

	const changes = "" +
		"--- gateway/routes/blog: absent\n+++ gateway/routes/blog: -:4\n@@ -0,0 +1,3 @@\n+backends:\n+  - http://ADDRESS\n+path: /blog\n" +
		"--- gateway/routes/shop: revision 1\n+++ gateway/routes/shop: -:3\n@@ -1,3 +1,4 @@\n backends:\n   - http://ADDRESS\n path: /shop/{**rest}\n+timeout: 50s\n"
	n.callWith(shopFile, "config diff -f -").check(t, "diff", 1, changes, "1 key to create, 1 to change\n")
	n.callWith(shopFile, "config apply -f - --dry-run").check(t, "dry run", 0, "", changes+
		"1 key to create, 1 to change\nthis was a dry run: nothing was written\n")
	n.callWith(shopFile, "config apply -f - -m shop").check(t, "apply", 0, "", changes+
		"1 key to create, 1 to change\nrevision 4, live on this node in N ms\n")
	n.callWith(shopFile, "config diff -f -").check(t, "diff", 0, "", "no differences\n")
	n.callWith(shopFile, "config apply -f - -o name").check(t, "apply again", 0, "\n", "no differences: nothing to write\n")
	if r := n.must("config list --long gateway/routes/shop"); !strings.Contains(r.stdout, "shop\n") {
		t.Errorf("the message is not kept: %s", r.stdout)
	}

	// The file contains only routes, so --prune deletes only routes.
	const deleted = "--- gateway/routes/old: revision 2\n+++ gateway/routes/old: absent\n@@ -1,3 +0,0 @@\n-backends:\n-  - http://ADDRESS\n-path: /old\n"
	n.callWith(shopFile, "config diff --prune -f -").check(t, "diff --prune", 1, deleted, "1 key to delete\n")
	n.callWith(shopFile, "config apply --prune -f -").check(t, "prune without --yes", command.ExitRefused, "", deleted+"1 key to delete\n"+
		"error: delete 1 key: gateway/routes/old? Refused without --yes, because there is no terminal to confirm on. Nothing was written.\n")
	n.callWith(shopFile, "config apply --prune -f - --yes -q -o name").check(t, "prune", 0, "gateway/routes/old\n", "")
	if r := n.must("config list gateway -o name"); r.stdout != "gateway/config/logging\ngateway/routes/blog\ngateway/routes/shop\n" {
		t.Errorf("after --prune: %s", r.stdout)
	}
}

// --prune never deletes the tokens of services, even if the file has other keys in the same section. The output never
// contains secrets.
func TestPruneKeepsTokens(t *testing.T) {
	n := startNode(t)
	n.must("config set gateway/config/announce default=allow")
	n.must("config set gateway/config/logging level=debug")
	n.must("config set gateway/policies/p limit=5")
	n.must("config set app/x 1")
	const file = "config: {cors: {origins: ['https://a.test']}}\nroutes: {}\nsecrets: {s: hidden-text}\nlisteners: {http: '127.0.0.1:0'}\n"
	r := n.callWith(file, "config apply --prune --yes -f -")
	for _, want := range []string{"each node has its own: listeners\n", "does not show its secrets: secrets;", "1 key to create, 1 to delete\n"} {
		if r.exit != 0 || !strings.Contains(r.stderr, want) || strings.Contains(r.stderr, "hidden-text") {
			t.Errorf("exit %d, want %q in %s", r.exit, want, r.stderr)
		}
	}
	if r := n.must("config list -o name"); r.stdout != "app/x\ngateway/config/announce\ngateway/config/cors\ngateway/policies/p\n" {
		t.Errorf("after --prune: %s", r.stdout)
	}
}

// If a file has errors, each error is reported with its position, and nothing is written.
func TestApplyNothingAfterAFault(t *testing.T) {
	n := startNode(t)
	for file, want := range map[string]string{
		"routes:\n  a: {path: /a, backends: ['http://127.0.0.1:1']}\n  b: {path: /b, cluster: none}\n": "-:3:",
		"routes:\n  a: {path: /a, bakends: ['http://127.0.0.1:1']}\n":                                  `unknown field "bakends" (did you mean "backends"?)`,
	} {
		if r := n.callWith(file, "config apply -f -"); r.exit != command.ExitInvalid || !strings.Contains(r.stderr, want) || !strings.Contains(r.stderr, "Nothing was written.") {
			t.Errorf("exit %d, want %q in %s", r.exit, want, r.stderr)
		}
	}
	if r := n.must("config list -o name"); r.stdout != "" {
		t.Errorf("written: %s", r.stdout)
	}
	for line, exit := range map[string]int{
		"config apply": command.ExitUsage, "config diff": command.ExitUsage, "config diff -f none.yaml": command.ExitInvalid, "config apply -f - --wait x": command.ExitUsage,
		"config diff -f - --node nobody": command.ExitNotFound,
	} {
		if r := n.callWith(shopFile, line); r.exit != exit {
			t.Errorf("%s: exit %d, want %d: %s", line, r.exit, exit, r.stderr)
		}
	}
}

// The values of variables are written to the store, but never printed.
func TestDiffConcealsVariables(t *testing.T) {
	n := startNode(t)
	const file = "routes:\n  a:\n    path: /a\n    backends: ['http://127.0.0.1:1']\n    transforms: {request: {set: {X-Key: '${APPLY_KEY}', X-Other: b}}}\n"
	t.Setenv("APPLY_KEY", "first-key")
	r := n.callWith(file, "config apply -f -")
	if r.exit != 0 || strings.Contains(r.stderr, "first-key") || !strings.Contains(r.stderr, `X-Key: "${APPLY_KEY}"`) {
		t.Errorf("apply: %s", r.stderr)
	}
	n.callWith(file, "config diff -f -").check(t, "same", 0, "", "no differences\n")
	t.Setenv("APPLY_KEY", "second-key")
	r = n.callWith(file, "config diff -f -")
	if r.exit != 1 || strings.Contains(r.stdout, "-key") || !strings.Contains(r.stdout, "-      X-Key: \"(another value)\"\n+      X-Key: \"${APPLY_KEY}\"\n") {
		t.Errorf("diff: %s", r.stdout)
	}
	n.must("config set gateway/consumers/bob routes=*,password=$2a$10$" + strings.Repeat("a", 53))
	if r := n.callWith("consumers: {}", "config diff --prune -f -"); r.exit != 1 || !strings.Contains(r.stdout, "-password: \"(hash ") {
		t.Errorf("diff of a password: %+v", r)
	}
}

// One revision can contain thousands of keys, up to the limit of a transaction.
func TestApplyMany(t *testing.T) {
	testutil.Extended(t)
	n := startNode(t)
	many := func(count int) string {
		var b strings.Builder
		b.WriteString("routes:\n")
		for i := range count {
			fmt.Fprintf(&b, "  r%d: {path: /r%d, backends: ['http://127.0.0.1:1']}\n", i, i)
		}
		return b.String()
	}
	r := n.callWith(many(kv.MaxTxnOps/2+1), "config apply -q -f -")
	if want := "5001 changed keys need 10002 comparisons and operations, and one revision can have at most 10000"; r.exit != command.ExitInvalid || !strings.Contains(r.stderr, want) {
		t.Errorf("too many: exit %d, %s", r.exit, r.stderr)
	}
	if r := n.callWith(many(4000), "config apply -q -f - --timeout 5m"); r.exit != 0 {
		t.Fatalf("exit %d, %s", r.exit, r.stderr)
	}
	if r := n.must("status"); !strings.Contains(r.stdout, "revision 1, 4000 keys") {
		t.Error(r.stdout)
	}
}

// If a key is changed between the comparison and the write, nothing is written.
func TestApplyIsOvertaken(t *testing.T) {
	n := startNode(t)
	place, err := command.Locate(n.address, false)
	if err != nil {
		t.Fatal(err)
	}
	target, err := url.Parse(place.Base)
	if err != nil {
		t.Fatal(err)
	}
	between := "" // command that runs before the proxy forwards a transaction
	proxy := &httputil.ReverseProxy{Transport: command.NewClient(place, time.Minute).HTTP.Transport, Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/txn" {
			n.must(between)
		}
		proxy.ServeHTTP(w, r)
	}))
	defer server.Close()

	n.must("config set gateway/routes/shop 'path=/shop/{**rest},backends=http://127.0.0.1:9'")
	for _, test := range []struct{ between, want string }{
		{"config set gateway/routes/shop path=/shop,backends=http://127.0.0.1:8", "error: gateway/routes/shop: was changed by USER after the difference was read, at revision 2. Nothing was written.\n"},
		{"config set gateway/routes/blog path=/blog,backends=http://127.0.0.1:8", "error: gateway/routes/blog: was changed by USER after the difference was read, at revision 3. Nothing was written.\n"},
		{"config delete gateway/routes/shop", "error: gateway/routes/shop: was deleted after the difference was read. Nothing was written.\n"},
	} {
		between = test.between
		r := call(shopFile, "config", "apply", "-q", "-f", "-", "--addr", server.URL)
		r.check(t, between, command.ExitConflict, "", test.want+"try: the same command again, to see the new difference\n")
	}
}
