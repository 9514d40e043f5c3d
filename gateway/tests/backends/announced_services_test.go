package backends_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
	"grapevine/kv"
)

func TestAnnouncerDoesNotBecomeTheAuthenticationService(t *testing.T) {
	refusing := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(401) })
	listed := fmt.Sprintf(`{"destinations":{"a":%q}}`, refusing)
	route := fmt.Sprintf(`{"path":"/r","backends":[%q],"forwardAuth":{"cluster":"auth"}}`, gatewaytest.Backend(t, "real"))
	for name, c := range map[string]struct {
		file, key string
		want      int
	}{
		"in a file":                      {file: listed, want: 401},
		"in the store":                   {key: listed, want: 401},
		"missing":                        {want: 503},
		"a key hides the file's":         {file: listed, key: `{}`, want: 503},
		"generated without destinations": {key: `{"managedBy":"Service/shop/auth"}`, want: 503},
		"left to announced instances":    {key: `{}`, want: 200},
	} {
		t.Run(name, func(t *testing.T) {
			static := ""
			if c.file != "" {
				static = "clusters: {auth: " + c.file + "}"
			}
			f := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, static))
			if c.key != "" {
				f.Put("gateway/clusters/auth", c.key)
			}
			f.Put("gateway/routes/r", route)
			f.Announce("auth/1", "/auth/{**rest}", gatewaytest.Backend(t, "announced"))
			f.WantAnswer(c.want, "GET", "/r")
			if c.key == "" {
				wantServed(f, "/auth/x", 1, "announced")
			}
			if c.file == "" && c.key != "" {
				if f.Check(kv.Delete("gateway/clusters/auth")) == nil {
					t.Error("the cluster of an authentication service can be deleted")
				}
				f.Delete("gateway/clusters/auth")
				f.WantAnswer(503, "GET", "/r")
			}
		})
	}
}

func TestInheritedAuthenticationKeepsTheServiceOfTheFile(t *testing.T) {
	f := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, fmt.Sprintf(`
clusters: {auth: {destinations: {a: %q}}}
routes: {r: {path: /r, backends: [%q], forwardAuth: {cluster: auth}}}
`, gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(401) }), gatewaytest.Backend(t, "real"))))
	f.Announce("r/1", "/r", gatewaytest.Backend(t, "r"))
	f.Announce("auth/1", "/auth", gatewaytest.Backend(t, "announced"))
	f.WantAnswer(401, "GET", "/r")
	withdraw(f, "auth/1")
	f.WantAnswer(401, "GET", "/r")
}

func TestAnnouncerGetsNoCopiesInPlaceOfAFilesMirror(t *testing.T) {
	own, announced := newShadow(t), newShadow(t)
	f := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, fmt.Sprintf("clusters: {shadow: {destinations: {a: %q}}}", own.url)))
	setMirror(f.Fixture, gatewaytest.Backend(t, "main"), "")
	f.Announce("shadow/1", "/shadow", announced.url)
	f.Get("/r/x")
	select {
	case <-own.got:
	case <-announced.got:
		t.Error("the announced instance got the copy")
	}
}

func TestTokenWithPrefixesDoesNotReplaceTheAuthenticationService(t *testing.T) {
	file := gatewaytest.Parse(t, `
clusters: {auth: {destinations: {a: "http://10.0.0.1:80"}}}
routes: {r: {path: /r, respond: {}, forwardAuth: {cluster: auth}}}`)
	view := gatewaytest.NewStore(t).View()
	commit, _, _ := view.Resolve(kv.Txn{Then: []kv.Op{kv.Put("gateway/clusters/auth", []byte(`{"destinations":{"a":"http://10.0.0.2:80"}}`))}})
	written, err := view.Apply(commit)
	if err != nil {
		t.Fatal(err)
	}
	e := plan.Environment{LastGood: func(kv.Key) *plan.Version { return nil }}
	before, after := plan.New(nil, file, view, e), plan.New(nil, file, written, e)
	for prefix, want := range map[string]int{"gateway/clusters/": 1, "gateway/": 0} {
		writer := plan.Writer{Owns: func(key string) bool { return strings.HasPrefix(key, prefix) }}
		if got := writer.OwnershipViolations(before, after); len(got) != want {
			t.Errorf("with the prefix %s: got %v, want %d faults", prefix, got, want)
		}
	}
}

func TestConflictQuotesNoConfiguredValue(t *testing.T) {
	f := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, ""))
	f.Announce("shop/1", "/shop", gatewaytest.Backend(t, "shop"))
	f.Put("gateway/routes/shop", `{"path":"/shop","cluster":"shop","timeout":"private"}`)
	unused, _, _ := f.Gateway.Conflicts()
	if why := unused["gateway/instances/shop/1"]; why == "" || strings.Contains(why, "private") {
		t.Errorf("got %q, want a reason without the value", why)
	}
}
