package agent_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"grapevine/agent"
	"grapevine/agent/api"
	"grapevine/internal/testing/testutil"
)

func TestStaticRouteIsServed(t *testing.T) {
	c := config(t)
	c.Metrics = "127.0.0.1:0"
	c.ConfigFiles = []string{file(t, "gateway.yaml", `
routes:
  hello: {path: "/hello/{**rest}", backends: ["`+backend(t, "hello")+`"]}
`)}
	n := start(t, c)
	if r := n.get("http", "/hello/world"); r.body != "hello /hello/world" {
		t.Errorf("the static route returned %s", r)
	}
	for _, listener := range []string{"http", "admin", "socket"} {
		if r := n.get(listener, "/health/ready"); r.status != 200 {
			t.Errorf("%s is not ready: %s", listener, r)
		}
	}
	s := decode[api.Status](t, n.get("socket", "/v1/status"))
	if s.Name != "test" || len(s.ID) != 26 || s.Version != "0.0.1" || s.Build != "abc" || s.PID != os.Getpid() ||
		s.StartedAt.IsZero() || s.DataDir != c.DataDir || len(s.Listeners) != 5 || s.Reload != nil || s.Table.Routes != 1 {
		t.Errorf("status %+v", s)
	}
	// The proxy's listener does not serve the API, and the metrics listener serves only metrics.
	if r := n.get("http", "/v1/status"); r.status != 404 {
		t.Errorf("/v1/status on the proxy's listener: %s", r)
	}
	testutil.Contains(t, n.get("metrics", "/metrics").body, `grapevine_build_info{build="abc"`, "go_goroutines")
	if r := n.get("metrics", "/targets"); r.body != "[]\n" {
		t.Errorf("/targets on the metrics listener: %s", r)
	}
	if r := n.get("metrics", "/v1/status"); r.status != 404 {
		t.Errorf("/v1/status on the metrics listener: %s", r)
	}
	if err := n.stopped(); err != nil {
		t.Error(err)
	}
}

func TestRouteIsServedAfterRestart(t *testing.T) {
	c := config(t)
	n := start(t, c)
	first := decode[api.Status](t, n.get("admin", "/v1/status"))
	n.set("gateway/routes/booking", `{"path":"/booking/{**rest}","pathRemovePrefix":"/booking","backends":["`+backend(t, "booking")+`"]}`)
	if r := n.get("http", "/booking/health"); r.body != "booking /health" {
		t.Errorf("the new route returned %s", r)
	}
	if err := n.stopped(); err != nil {
		t.Fatal(err)
	}

	n = start(t, c)
	if r := n.get("http", "/booking/health"); r.body != "booking /health" {
		t.Errorf("after a restart the route returned %s", r)
	}
	if s := decode[api.Status](t, n.get("admin", "/v1/status")); s.ID != first.ID || s.Rev != "1.1" {
		t.Errorf("after a restart the status is %+v", s)
	}
}

// A write is refused if the value is valid but contradicts the rest of the configuration.
func TestWriteMustFitConfiguration(t *testing.T) {
	n := start(t, config(t))
	n.set("gateway/clusters/shop", `{"destinations":{"a":"`+backend(t, "shop")+`"}}`)
	n.set("gateway/routes/shop", `{"path":"/shop","cluster":"shop"}`)
	for _, r := range []reply{
		n.do("admin", "PUT", "/v1/kv/gateway/routes/shop", `{"path":"/shop","cluster":"nowhere"}`),
		n.do("admin", "DELETE", "/v1/kv/gateway/clusters/shop", ""),
	} {
		if r.status != 422 {
			t.Errorf("got %s, want 422", r)
		}
	}
	if s := decode[api.Status](t, n.get("admin", "/v1/status")); s.Rev != "1.2" {
		t.Errorf("status %+v", s)
	}
	if r := n.get("http", "/shop"); r.body != "shop /shop" {
		t.Errorf("after refused writes the route returned %s", r)
	}
}

func TestDataDirectoryIsPrivate(t *testing.T) {
	c := config(t)
	n := start(t, c)
	for name, mode := range map[string]os.FileMode{
		"": os.ModeDir | 0o700, "agent.sock": os.ModeSocket | 0o660, "agent.lock": 0o600, "node.id": 0o600, "kv.db": 0o600,
	} {
		info, err := os.Lstat(filepath.Join(c.DataDir, name))
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode() != mode {
			t.Errorf("%s has mode %s, want %s", name, info.Mode(), mode)
		}
	}
	if err := n.stopped(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Lstat(filepath.Join(c.DataDir, "agent.sock")); !os.IsNotExist(err) {
		t.Errorf("the socket is still there: %v", err)
	}
}

func TestDevWritesNoFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	n := start(t, agent.Config{Dev: true, HTTP: "127.0.0.1:0", Admin: "127.0.0.1:0"})
	n.set("app/x", "1")
	if _, ok := n.Addresses()["socket"]; ok {
		t.Error("there is a unix socket")
	}
	if s := decode[api.Status](t, n.get("admin", "/v1/status")); s.DataDir != "" || s.Keys != 1 {
		t.Errorf("status %+v", s)
	}
	if err := n.stopped(); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir("."); err != nil || len(left) > 0 {
		t.Errorf("files in the working directory: %v, %v", left, err)
	}
}

// The limit of the store's size also applies to a node without a cluster. At the limit, deletes are still
// accepted.
func TestDevLimitsItsStore(t *testing.T) {
	n := start(t, agent.Config{Dev: true, Node: "test", HTTP: "127.0.0.1:0", Admin: "127.0.0.1:0", MaxStoreSize: 1 << 20})
	value := `"` + strings.Repeat("x", 200_000) + `"`
	for _, key := range []string{"app/a", "app/b", "app/c", "app/d", "app/e"} {
		n.set(key, value)
	}
	full := n.do("admin", "PUT", "/v1/kv/app/f", value)
	if full.status != 507 {
		t.Errorf("write beyond the limit: %s", full)
	}
	testutil.Contains(t, full.body, `"code":"store_full"`, "has 1.0 MB", "would exceed 1.0 MB, the limit of node test")
	if deleted := n.do("admin", "DELETE", "/v1/kv/app/a", ""); deleted.status != 200 {
		t.Errorf("a delete: %s", deleted)
	}
	n.set("app/f", value)
}

func TestLogConfiguration(t *testing.T) {
	n := start(t, config(t))
	testutil.Contains(t, n.log.String(), `"msg":"table is live"`, `"node":"test"`)
	n.set("gateway/config/logging", `{"format":"text","level":"error"}`)
	n.set("app/x", "1")
	if n.set("gateway/config/logging", `{"level":"debug"}`); strings.Contains(n.log.String(), "to=1.2") {
		t.Errorf("a new table was logged at level error:\n%s", n.log)
	}
	n.set("gateway/config/logging", `{"format":"text"}`)
	n.set("gateway/routes/x", `{"path":"/x","respond":{"status":200}}`)
	n.log.Await(t, `msg="table is live"`)
}

// On a terminal, log lines are human-readable, unless the configuration sets a format.
func TestLogOnTerminal(t *testing.T) {
	c := config(t)
	c.LogTerminal = true
	n := start(t, c)
	n.log.Await(t, "agent is up")
	line := regexp.MustCompile(`(?m)^\d\d:\d\d:\d\d INFO  agent is up  addresses=.* data=\S+ version=\S+$`)
	if log := n.log.String(); !line.MatchString(log) || strings.Contains(log, "node=") {
		t.Errorf("the log is\n%s", log)
	}
	n.set("gateway/config/logging", `{"format":"json"}`)
	n.set("gateway/routes/x", `{"path":"/x","respond":{"status":200}}`)
	n.log.Await(t, `"msg":"table is live"`)
}

func TestWatchResumesAfterRestart(t *testing.T) {
	c := config(t)
	n := start(t, c)
	n.set("app/x", "1")
	n.set("app/x", "2")
	if err := n.stopped(); err != nil {
		t.Fatal(err)
	}
	n = start(t, c)
	n.set("app/x", "3")
	events := n.events("/v1/watch?prefix=app", "1.1")
	for _, part := range []string{`"value":2`, `"value":3`, `{"rev":"1.3"}`} {
		if e := events(); !strings.Contains(e, part) {
			t.Fatalf("event %s, want %s", e, part)
		}
	}
}

func TestAddressesHavePorts(t *testing.T) {
	began := time.Now()
	n := start(t, config(t))
	for name, address := range n.Addresses() {
		if strings.HasSuffix(address, ":0") {
			t.Errorf("%s is at %s", name, address)
		}
	}
	if s := decode[api.Status](t, n.get("admin", "/v1/status")); s.StartedAt.Before(began) {
		t.Errorf("started at %s", s.StartedAt)
	}
}

// A new announcement policy is in effect as soon as its write is acknowledged.
func TestAnnouncementPolicyIsInEffectOnceAcknowledged(t *testing.T) {
	n := start(t, config(t))
	for range 10 {
		n.set("gateway/config/announce", `{"default":"allow"}`)
		n.set("gateway/config/announce", `{"default":"deny"}`)
		if r := n.do("socket", "POST", "/v1/announce", `{"routeId":"shop","path":"/shop","address":"http://shop.test:1"}`); r.status != 403 {
			t.Fatalf("the policy denies this announcement: %s", r)
		}
	}
}
