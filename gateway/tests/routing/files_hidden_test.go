package routing_test

import (
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

func TestHiddenFilesOfRoutesInTheStore(t *testing.T) {
	t.Parallel()
	root := tree(t, map[string]string{
		".www/.env": "secret", ".www/.git/config": "secret", ".www/.well-known/security.txt": "public",
		".www/env.txt": "-> .env", ".www/git": "-> .git", ".www/a/twice.txt": "-> ../git/config", ".www/app.js": "public", ".www/app.js.gz": "-> .env",
		"outside.txt": "secret", ".www/..2026/page.txt": "public", ".www/..data": "-> ..2026", ".www/page.txt": "-> ..data/page.txt",
	}) + "/.www"
	for name, target := range map[string]string{"a/current": root, "a/hidden": root + "/.git", "a/out": root + "/..", "a/app": root + "/app.js"} {
		putFile(t, root+"/"+name, "-> "+target, false)
	}
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	f := gatewaytest.StartWith(t, store, gateway.Options{FileRoots: []string{root}})
	for _, row := range []struct {
		fields, target string
		status         int
	}{
		{`{"file":"ROOT/.env"}`, "/x", 404},
		{`{"file":"ROOT/.git/config"}`, "/x", 404},
		{`{"file":"ROOT/env.txt"}`, "/x", 404},
		{`{"file":"ROOT/..data/page.txt"}`, "/x", 404},
		{`{"directory":"ROOT/.git"}`, "/config", 404},
		{`{"directory":"ROOT/git"}`, "/config", 404},
		{`{"directory":"ROOT","index":".env"}`, "/", 404},
		{`{"directory":"ROOT","fallback":".git/config"}`, "/x", 404},
		{`{"directory":"ROOT"}`, "/env.txt", 404},
		{`{"directory":"ROOT"}`, "/a/twice.txt", 404},
		{`{"directory":"ROOT"},"errorPages":{"pages":{"404":{"file":"ROOT/.env"}}}`, "/x", 404},
		{`{"directory":"ROOT/a/hidden"}`, "/config", 404},
		{`{"directory":"ROOT/a/out/.www"}`, "/app.js", 404},
		{`{"directory":"ROOT/a/out"}`, "/outside.txt", 404},
		{`{"directory":"ROOT/a"}`, "/app", 404},
		{`{"directory":"ROOT/a/current"}`, "/app.js", 200},
		{`{"file":"ROOT/a/current/page.txt"}`, "/x", 200},
		{`{"directory":"ROOT"}`, "/app.js", 200},
		{`{"directory":"ROOT"}`, "/page.txt", 200},
		{`{"directory":"ROOT"}`, "/.well-known/security.txt", 200},
		{`{"directory":"ROOT/.well-known"}`, "/security.txt", 200},
	} {
		f.Put("gateway/routes/site", `{"path":"/{**file}","static":`+strings.ReplaceAll(row.fields, "ROOT", root)+`}`)
		if a := f.Get(row.target, "Accept: text/html", "Accept-Encoding: gzip"); a.StatusCode != row.status || strings.Contains(a.Body, "secret") {
			t.Errorf("%s, %s: %d %q, want %d", row.fields, row.target, a.StatusCode, a.Body, row.status)
		}
	}
}
