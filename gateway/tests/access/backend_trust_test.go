package access_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/gateway/analysis"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// namingBackend responds with the name of a file in the returned directory, whose content is "invoice".
func namingBackend(t *testing.T) (url, dir string) {
	dir = t.TempDir()
	gatewaytest.MustSucceed(t, os.WriteFile(filepath.Join(dir, "a.txt"), []byte("invoice"), 0o600))
	url = gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery != "plain" {
			w.Header().Set("X-Accel-Redirect", "/in/a.txt")
		}
		io.WriteString(w, "backend")
	})
	return url, dir
}

func TestWhoMayNameFiles(t *testing.T) {
	backend, dir := namingBackend(t)
	for _, tt := range []struct {
		who, allowFrom string
		sent           bool
	}{
		{"operator", "", true},
		{"only announced", "", true},
		{"tenant", "", false},
		{"tenant", "announced", false},
		{"tenant", "tenants", true},
		{"replacement", "", false},
		{"replacement", "tenants", false},
		{"replacement", "announced", true},
	} {
		for _, target := range []string{"cluster: shop", "cluster: shop, cache: on", "split: [{cluster: shop, weight: 1}]"} {
			cluster := "{destinations: {a: '" + backend + "'}}"
			if tt.who == "only announced" {
				cluster = "{}"
			}
			f := gatewaytest.Start(t, fmt.Sprintf(`
config: {tenancy: {pathPrefix: /t}}
tenants: {acme: {clusters: {shop: own}}}
clusters: {shop: %s, own: {destinations: {a: '%s'}}}
routes: {r: {path: /r, %s, sendFile: {directories: {/in: '%s'}, allowFrom: [%s]}}}`, cluster, backend, target, dir, tt.allowFrom))
			path := "/r"
			switch tt.who {
			case "tenant":
				path = "/t/acme/r"
			case "only announced", "replacement":
				gatewaytest.AnnounceTo(t, f).Announce("shop/1", "/announced", backend)
			}
			got := f.Get(path)
			if (got.Body == "invoice") != tt.sent || (got.StatusCode == 404) == tt.sent || got.Header.Get("X-Accel-Redirect") != "" {
				t.Errorf("%+v with %s: got %d %q %v", tt, target, got.StatusCode, got.Body, got.Header)
			}
			if got := f.Get(path + "?plain"); got.Body != "backend" {
				t.Errorf("%+v with %s: an ordinary response became %d %q", tt, target, got.StatusCode, got.Body)
			}
			if !tt.sent {
				testutil.Contains(t, fmt.Sprint(f.Gateway.Table().Lint()), "sendFile.allowFrom")
			}
		}
	}
}

// The destination of a file is down, and an instance is announced while a request waits for it.
func TestHeldRequestMovesOnlyToTrustedInstances(t *testing.T) {
	naming, dir := namingBackend(t)
	for fields, want := range map[string]int{
		`"hold":"5m"`:                           200,
		`"hold":"1s",` + gatewaytest.WithSecret: 503,
		`"hold":"1s","sendFile":{"directories":{"/in":"` + dir + `"}}`: 503,
	} {
		t.Run(fmt.Sprint(want), func(t *testing.T) {
			t.Parallel()
			f := gatewaytest.Start(t, `
secrets: {api: hunter2}
clusters: {shop: {destinations: {a: {address: 'http://127.0.0.1:1', weight: 0}}}}
routes: {r: {"path": "/r", "cluster": "shop", `+fields+`}}`)
			status := make(chan int, 1)
			go func() { status <- f.Get("/r").StatusCode }()
			f.AwaitMetric(t, `grapevine_upstream_held_total{cluster="shop"}`, 1)
			gatewaytest.AnnounceTo(t, f).Announce("shop/1", "/announced", naming)
			if got := <-status; got != want {
				t.Errorf("got %d, want %d", got, want)
			}
		})
	}
}

func TestTenantMovesToSharedClusterWithNotice(t *testing.T) {
	const (
		split  = `{"path":"/r","split":[{"cluster":"shop","weight":1},{"cluster":"next","weight":1}]}`
		moved  = "the tenant acme to the shared cluster next"
		shared = "the tenant acme to the shared cluster shop"
	)
	put := func(key, value string) kv.Op { return kv.Put(kv.Key("gateway/"+key), []byte(value)) }
	for _, tt := range []struct {
		ops          []kv.Op
		notice, lint string
	}{
		{[]kv.Op{put("routes/r", split)}, "", ""},
		{[]kv.Op{put("routes/r", strings.Replace(split, "shop", "own", 1))}, moved, moved},
		{[]kv.Op{put("routes/r", `{"path":"/r","cluster":"next"}`)}, moved, ""},
		{[]kv.Op{put("routes/r", `{"path":"/r","backends":["http://127.0.0.1:1"]}`)}, "the tenant acme to the shared cluster r", ""},
		{[]kv.Op{kv.Delete("gateway/routes/r"), put("routes/renamed", `{"path":"/r","cluster":"next"}`)}, moved, ""},
		{[]kv.Op{kv.Delete("gateway/routes/r"), put("routes/renamed", `{"path":"/r","cluster":"shop"}`)}, "", ""},
		{[]kv.Op{put("routes/part", `{"path":"/all/part","cluster":"next"}`)}, moved, ""},
		{[]kv.Op{put("routes/beside", `{"path":"/beside","cluster":"next"}`)}, "", ""},
		{[]kv.Op{kv.Delete("gateway/routes/inner")}, moved, ""},
		{[]kv.Op{kv.Delete("gateway/routes/all")}, "", ""},
		{[]kv.Op{put("tenants/acme", `{}`)}, shared, ""},
		{[]kv.Op{kv.Delete("gateway/tenants/acme")}, shared, ""},
		{[]kv.Op{kv.Delete("gateway/config/tenancy")}, shared, ""},
		{[]kv.Op{put("tenants/acme", `{"enabled":false}`)}, "", ""},
		{[]kv.Op{put("routes/r", `{"path":"/other","cluster":"shop"}`)}, "", ""},
		{[]kv.Op{put("routes/r", split), put("tenants/acme", `{"clusters":{"shop":"own","next":"own"}}`)}, "", ""},
	} {
		f := gatewaytest.Start(t, "")
		f.Put("gateway/config/tenancy", `{"pathPrefix":"/t","acceptUnknown":true}`)
		for _, id := range []string{"shop", "next", "own"} {
			f.Put("gateway/clusters/"+id, `{"destinations":{"a":{"address":"http://127.0.0.1:1"}}}`)
		}
		f.Put("gateway/routes/r", `{"path":"/r","cluster":"shop"}`)
		f.Put("gateway/routes/all", `{"path":"/all/{**rest}","cluster":"shop"}`)
		f.Put("gateway/routes/outer", `{"path":"/outer/{**rest}","cluster":"next"}`)
		f.Put("gateway/routes/inner", `{"path":"/outer/inner","cluster":"shop"}`)
		f.Put("gateway/tenants/acme", `{"clusters":{"shop":"own"}}`)
		f.Put("gateway/tenants/globex", `{}`)
		table, before := f.Gateway.Table(), f.Store.View()
		f.Txn(tt.ops...)
		change := table.Change(before, f.Store.View())
		for _, got := range [][2]string{{fmt.Sprint(analysis.Review(change, "tenant_shared").Notices()), tt.notice}, {fmt.Sprint(f.Gateway.Table().Lint()), tt.lint}} {
			if !strings.Contains(got[0], got[1]) || strings.Contains(got[0], "shared cluster") != (got[1] != "") {
				t.Errorf("%s %s: got %s, want %q", tt.ops[0].Key, tt.ops[0].Value, got[0], got[1])
			}
		}
	}
}

func TestEndOfSplitNamesTheTenantThatLosesItsCluster(t *testing.T) {
	f := gatewaytest.Start(t, `
config: {tenancy: {pathPrefix: /t}}
clusters: {shop: {}, next: {}, own: {}}
tenants: {acme: {clusters: {shop: own}}}`)
	f.Put("gateway/routes/r", `{"path":"/r","split":[{"cluster":"shop","weight":1},{"cluster":"next","weight":1}]}`)
	after, _ := viewAfter(f, kv.Put("gateway/routes/r", []byte(`{"path":"/r","cluster":"next"}`)))
	change := f.Gateway.Table().Change(f.Store.View(), after)
	testutil.Contains(t, fmt.Sprint(analysis.Refusals(change).Notices()), "the tenant acme to the shared cluster next")
}
