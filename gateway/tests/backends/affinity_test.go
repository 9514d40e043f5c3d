package backends_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// With its cookie, a client reaches the same destination through every node, and another destination while that
// one is unhealthy.
func TestAffinity(t *testing.T) {
	store := gatewaytest.StoreOf(t)
	f, g := gatewaytest.StartWith(t, store, gateway.Options{}), gatewaytest.StartWith(t, store, gateway.Options{})
	var backends []*gatewaytest.CheckedBackend
	destinations := ""
	for i := range 5 {
		backends = append(backends, gatewaytest.NewCheckedBackend(t, fmt.Sprint("b", i)))
		destinations += fmt.Sprintf(`,"d%d":{"address":"%s","weight":%d}`, i, backends[i].URL, i+1)
	}
	cluster := func(policy string) string { return `{"destinations":{` + destinations[1:] + `},` + policy + `}` }
	f.Put("gateway/clusters/c", cluster(`"affinity":{"cookie":"gv"}`))
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	f.Put("gateway/routes/bystander", gatewaytest.Route("/bystander", backends[0].URL))
	awaitGateway(f, g)

	seen := map[string]bool{}
	for range 10 {
		first := f.Get("/r", "Cookie: a=b")
		c := first.Cookie("gv")
		if c == nil || !c.HttpOnly || c.Secure || c.Path != "/" || c.SameSite != http.SameSiteLaxMode || c.MaxAge != 0 {
			t.Fatalf("cookie %v", c)
		}
		if raw, err := base64.RawURLEncoding.DecodeString(c.Value); err != nil || len(raw) != 12 || strings.Contains(string(raw), "127.0") {
			t.Errorf("cookie %s", c)
		}
		seen[first.Body] = true
		for _, node := range []*gatewaytest.Fixture{f, g, f} {
			again := node.Get("/r", "Cookie: x=y; gv="+c.Value)
			if again.Body != first.Body || again.Cookie("gv") != nil {
				t.Errorf("first response from %s, then from %s with cookie %v", first.Body, again.Body, again.Cookie("gv"))
			}
		}
	}
	if len(seen) < 2 {
		t.Errorf("all clients reached %v", seen)
	}
	for _, wrong := range []string{"", "x", strings.Repeat("A", 16), `"` + strings.Repeat("A", 16) + `"`} {
		if got := f.Get("/r", "Cookie: gv="+wrong); got.StatusCode != 200 || got.Cookie("gv") == nil {
			t.Errorf("cookie %q: %d, %v", wrong, got.StatusCode, got.Cookie("gv"))
		}
	}
	if f.Get("/bystander").Cookie("gv") != nil {
		t.Error("a cluster without affinity sets the cookie")
	}
}

func TestAffinityFallsOver(t *testing.T) {
	f := gatewaytest.Start(t, "")
	one, other := gatewaytest.NewCheckedBackend(t, "one"), gatewaytest.NewCheckedBackend(t, "other")
	cluster := `{"destinations":{"a":{"address":"` + one.URL + `","status":"%s"},"b":"` + other.URL + `"},"affinity":{"cookie":"gv","ttl":"90m"}}`
	f.Put("gateway/clusters/c", fmt.Sprintf(cluster, "healthy"))
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	var at gatewaytest.Answer
	for at = f.Get("/r"); at.Body != "one"; at = f.Get("/r") {
	}
	stay := "Cookie: gv=" + at.Cookie("gv").Value
	if age := at.Cookie("gv").MaxAge; age != 5400 {
		t.Errorf("the cookie's Max-Age is %d", age)
	}
	f.Put("gateway/clusters/c", fmt.Sprintf(cluster, "draining"))
	moved := f.Get("/r", stay)
	if moved.Body != "other" || moved.Cookie("gv") == nil || moved.Cookie("gv").Value == at.Cookie("gv").Value {
		t.Errorf("while the destination drains: %s, %v", moved.Body, moved.Cookie("gv"))
	}
	f.Put("gateway/clusters/c", fmt.Sprintf(cluster, "degraded"))
	if got := f.Get("/r", stay); got.Body != "one" {
		t.Errorf("while the destination is degraded: %s", got.Body)
	}
	f.Put("gateway/clusters/c", fmt.Sprintf(cluster, "healthy"))
	one.Status.Store(503)
	for range 5 {
		f.Get("/r", stay)
	}
	if got := f.Get("/r", stay); got.Body != "other" {
		t.Errorf("after the destination was ejected: %s", got.Body)
	}
	f.Put("gateway/clusters/c", `{"destinations":{"a":"`+testutil.RefusingURL()+`","b":"`+other.URL+`"},"affinity":{"cookie":"gv"}}`)
	for range 4 { // also from a destination that can't be reached
		if got := f.Get("/r", stay); got.Body != "other" || got.Cookie("gv") == nil {
			t.Errorf("after the destination was removed: %s, %v", got.Body, got.Cookie("gv"))
		}
	}
}

// Cookie values differ between clusters and between sets of nodes, so that they reveal nothing.
func TestAffinityCookieIsOpaque(t *testing.T) {
	one := gatewaytest.NewCheckedBackend(t, "one")
	values := map[string]bool{}
	for range 2 {
		f := gatewaytest.Start(t, "")
		f.Txn(kv.Put("gateway/clusters/c", []byte(`{"destinations":{"a":"`+one.URL+`"},"affinity":{"cookie":"gv"}}`)),
			kv.Put("gateway/clusters/d", []byte(`{"destinations":{"a":"`+one.URL+`"},"affinity":{"cookie":"gv"}}`)))
		f.Txn(kv.Put("gateway/routes/c", []byte(`{"path":"/c","cluster":"c"}`)), kv.Put("gateway/routes/d", []byte(`{"path":"/d","cluster":"d"}`)))
		for _, target := range []string{"/c", "/d"} {
			values[f.Get(target).Cookie("gv").Value] = true
		}
	}
	if len(values) != 4 {
		t.Errorf("the cookie values for one address are %v", values)
	}
}
