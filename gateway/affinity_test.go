package gateway_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// cookie returns the cookie of that name that the response sets, or nil.
func (a answer) cookie(name string) *http.Cookie {
	for _, c := range a.Cookies() {
		if c.Name == name {
			return c
		}
	}
	return nil
}

// With its cookie, a client reaches the same destination through every node, and another destination while that
// one is unhealthy.
func TestAffinity(t *testing.T) {
	store := storeOf(t)
	f, g := startWith(t, store, gateway.Options{}), startWith(t, store, gateway.Options{})
	var backends []*checkedBackend
	destinations := ""
	for i := range 5 {
		backends = append(backends, newCheckedBackend(t, fmt.Sprint("b", i)))
		destinations += fmt.Sprintf(`,"d%d":{"address":"%s","weight":%d}`, i, backends[i].url, i+1)
	}
	cluster := func(policy string) string { return `{"destinations":{` + destinations[1:] + `},` + policy + `}` }
	f.put("gateway/clusters/c", cluster(`"affinity":{"cookie":"gv"}`))
	f.put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	f.put("gateway/routes/bystander", route("/bystander", backends[0].url))
	f.awaitGateway(g)

	seen := map[string]bool{}
	for range 10 {
		first := f.get("/r", "Cookie: a=b")
		c := first.cookie("gv")
		if c == nil || !c.HttpOnly || c.Secure || c.Path != "/" || c.SameSite != http.SameSiteLaxMode || c.MaxAge != 0 {
			t.Fatalf("cookie %v", c)
		}
		if raw, err := base64.RawURLEncoding.DecodeString(c.Value); err != nil || len(raw) != 12 || strings.Contains(string(raw), "127") {
			t.Errorf("cookie %s", c)
		}
		seen[first.body] = true
		for _, node := range []*fixture{f, g, f} {
			again := node.get("/r", "Cookie: x=y; gv="+c.Value)
			if again.body != first.body || again.cookie("gv") != nil {
				t.Errorf("first response from %s, then from %s with cookie %v", first.body, again.body, again.cookie("gv"))
			}
		}
	}
	if len(seen) < 2 {
		t.Errorf("all clients reached %v", seen)
	}
	for _, wrong := range []string{"", "x", strings.Repeat("A", 16), `"` + strings.Repeat("A", 16) + `"`} {
		if got := f.get("/r", "Cookie: gv="+wrong); got.StatusCode != 200 || got.cookie("gv") == nil {
			t.Errorf("cookie %q: %d, %v", wrong, got.StatusCode, got.cookie("gv"))
		}
	}
	if f.get("/bystander").cookie("gv") != nil {
		t.Error("a cluster without affinity sets the cookie")
	}
}

func TestAffinityFallsOver(t *testing.T) {
	f := start(t, "")
	one, other := newCheckedBackend(t, "one"), newCheckedBackend(t, "other")
	cluster := `{"destinations":{"a":{"address":"` + one.url + `","status":"%s"},"b":"` + other.url + `"},"affinity":{"cookie":"gv","ttl":"90m"}}`
	f.put("gateway/clusters/c", fmt.Sprintf(cluster, "healthy"))
	f.put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	var at answer
	for at = f.get("/r"); at.body != "one"; at = f.get("/r") {
	}
	stay := "Cookie: gv=" + at.cookie("gv").Value
	if age := at.cookie("gv").MaxAge; age != 5400 {
		t.Errorf("the cookie's Max-Age is %d", age)
	}
	f.put("gateway/clusters/c", fmt.Sprintf(cluster, "draining"))
	moved := f.get("/r", stay)
	if moved.body != "other" || moved.cookie("gv") == nil || moved.cookie("gv").Value == at.cookie("gv").Value {
		t.Errorf("while the destination drains: %s, %v", moved.body, moved.cookie("gv"))
	}
	f.put("gateway/clusters/c", fmt.Sprintf(cluster, "degraded"))
	if got := f.get("/r", stay); got.body != "one" {
		t.Errorf("while the destination is degraded: %s", got.body)
	}
	f.put("gateway/clusters/c", fmt.Sprintf(cluster, "healthy"))
	one.status.Store(503)
	for range 5 {
		f.get("/r", stay)
	}
	if got := f.get("/r", stay); got.body != "other" {
		t.Errorf("after the destination was ejected: %s", got.body)
	}
	f.put("gateway/clusters/c", `{"destinations":{"a":"`+testutil.RefusingURL()+`","b":"`+other.url+`"},"affinity":{"cookie":"gv"}}`)
	for range 4 { // also from a destination that can't be reached
		if got := f.get("/r", stay); got.body != "other" || got.cookie("gv") == nil {
			t.Errorf("after the destination was removed: %s, %v", got.body, got.cookie("gv"))
		}
	}
}

// Cookie values differ between clusters and between sets of nodes, so that they reveal nothing.
func TestAffinityCookieIsOpaque(t *testing.T) {
	one := newCheckedBackend(t, "one")
	values := map[string]bool{}
	for range 2 {
		f := start(t, "")
		f.txn(kv.Put("gateway/clusters/c", []byte(`{"destinations":{"a":"`+one.url+`"},"affinity":{"cookie":"gv"}}`)),
			kv.Put("gateway/clusters/d", []byte(`{"destinations":{"a":"`+one.url+`"},"affinity":{"cookie":"gv"}}`)))
		f.txn(kv.Put("gateway/routes/c", []byte(`{"path":"/c","cluster":"c"}`)), kv.Put("gateway/routes/d", []byte(`{"path":"/d","cluster":"d"}`)))
		for _, target := range []string{"/c", "/d"} {
			values[f.get(target).cookie("gv").Value] = true
		}
	}
	if len(values) != 4 {
		t.Errorf("the cookie values for one address are %v", values)
	}
}
