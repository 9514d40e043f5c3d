package main

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/agent/api"
	"grapevine/agent/events"
	"grapevine/agent/operation"
	"grapevine/agent/service/rolloutservice"
	"grapevine/cli"
	"grapevine/gateway/upstream"
	"grapevine/internal/testing/testutil"
)

const shopKey = "gateway/routes/shop"

// commands runs the command line against a node.
type commands struct {
	t    *testing.T
	node *agenttest.Node
}

// want runs a command, and checks its exit code and parts of its output.
func (c commands) want(line string, exit int, parts ...string) string {
	c.t.Helper()
	var out bytes.Buffer
	got := cli.Main(append(strings.Fields(line), "--addr", c.node.Addresses()["admin"], "--timeout", agenttest.WaitTimeout.String()), strings.NewReader(""), &out, &out)
	if got != exit || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(out.String(), part) }) {
		c.t.Fatalf("%s: exit %d, want %d and %q:\n%s", line, got, exit, parts, &out)
	}
	return out.String()
}

// startForCanaries returns a leader, and a node that can serve a canary.
func startForCanaries(t *testing.T) (run commands, leader, other *agenttest.Node) {
	nodes := agenttest.Start(t, 2)
	run = commands{t, nodes[0]}
	run.want("config set "+shopKey+" path=/shop,respond.body=old --wait all", 0)
	nodes[1].Await("readiness", func() bool {
		_, err := nodes[1].Call("GET", "/health/ready", nil, nil)
		return err == nil
	})
	return run, nodes[0], nodes[1]
}

func TestCanaryCommands(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	run, leader, other := startForCanaries(t)
	bodies := func(want string) {
		t.Helper()
		_, first := leader.Get("/shop")
		if _, second := other.Get("/shop"); first+" "+second != want {
			t.Fatalf("the nodes respond with %q and %q, want %q", first, second, want)
		}
	}
	const start = "config set " + shopKey + " path=/shop,respond.body=new --canary 10% --manual --wait all"
	run.want("canary status", 0, "no canary is running")
	run.want("canary promote", 4, "no canary is running")
	run.want(start+" --dry-run", 0, "canary on "+other.Config.Node, "nothing was written")
	run.want(strings.Replace(start, "10%", "99%", 1)+" --dry-run", 0, "notice: the canary has 1 of 2 gateways and not 2")
	run.want(start+" --create", 5)
	run.want("config delete gateway/routes/none --canary 10%", 4)
	run.want("config set gateway/routes/x path=/x,cluster=none --canary 10%", 3, "no such cluster")
	run.want("config set gateway/policies/p limit=5 --canary 10%", 3, "only for routes, clusters and tenants")
	run.want("config set "+shopKey+" path=/shop,respond.body=new --canary 10", 1, `node "10": is not a live gateway; for a percentage, add %`)
	run.want("config set gateway/canary/record {}", 3, "is written by --canary")
	bodies("old old")

	run.want(start+" -m why", 0, "agent canary promote --id ")
	bodies("old new")
	run.want(start, 1, "there can only be one")
	run.want("config delete -r gateway/canary --yes", 3, "agent canary abort")
	run.want("config get "+shopKey, 0, "old")
	run.want("canary status", 0, shopKey, other.Config.Node, "unless it is promoted by hand")
	run.want("members", 0, "<- canary")
	run.want("status", 0, "this node serves the old values")
	run.want("routes explain /shop --node "+other.Config.Node, 0, "canary: this node serves the new values")
	run.want("canary abort --id other", 4, "is unknown")
	run.want("canary abort -m slow --wait all --node "+other.Config.Node, 0, "aborted")
	bodies("old old")
	run.want("canary status --await", 12, "canary aborted: slow")
	run.want("canary promote", 4, "the last one ended at")

	var before api.Status
	leader.MustCall("GET", "/v1/status", nil, &before)
	run.want(start, 0)
	run.want("config rollback "+before.Rev+" --prefix app --yes", 0, "no differences")
	run.want("config rollback "+before.Rev+" --yes --wait all", 0, "1 canary to abort", "this aborts the running canary of "+shopKey)
	bodies("old old")
	var history api.History
	leader.MustCall("GET", "/v1/history?prefix=gateway/canary&limit=2", nil, &history)
	run.want("config rollback "+history.Revisions[1].Rev+" --yes", 0, "no differences")

	run.want(start+" --canary-timeout 24h", 0)
	file := filepath.Join(t.TempDir(), "old.yaml")
	if err := os.WriteFile(file, []byte("routes: {shop: {path: /shop, respond: {body: old}}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	run.want("config apply -f "+file, 0, "no differences", "a canary with other values of "+shopKey+" is still running")
	run.want("config set "+shopKey+" --merge order=1 --dry-run", 0, "the running canary would be aborted")
	run.want("config delete "+shopKey+" --wait all", 0, ": 1 key deleted", "the running canary is aborted")

	run.want("config apply -f "+file+" --canary "+other.Config.Node+" --manual -o name", 0, shopKey+"\n")
	run.want("canary promote --wait all", 0, "promoted")
	bodies("old old")
	run.want("canary status --await", 0, "canary promoted: by hand")
	run.want("config history "+shopKey, 0, "canary promoted")

	const open = "the other nodes still serve the old, more open configuration"
	const dry = " --canary 10% --dry-run"
	run.want("config set "+shopKey+" --merge ipAllowList=10.0.0.0/8"+dry, 0, open)
	run.want("config set "+shopKey+" --merge enabled=false"+dry, 0, open)
	run.want("config set gateway/routes/admin path=/shop,order=-1,respond.body=a,ipAllowList=10.0.0.0/8"+dry, 0, open)
	if out := run.want("config set "+shopKey+" --merge respond.body=new"+dry, 0); strings.Contains(out, open) {
		t.Errorf("a change that restricts nothing: %s", out)
	}

	want := []events.Kind{events.CanaryAborted, events.CanaryAborted, events.CanaryAborted, events.CanaryPromoted}
	leader.Await("the events", func() bool {
		var list events.EventList
		leader.MustCall("GET", "/v1/events", nil, &list)
		return len(list.Open) == 0 && slices.EqualFunc(list.Events, want, func(e events.Event, kind events.Kind) bool { return e.Kind == kind })
	})
}

// The command waits for the decision, whoever gives it.
func TestCommandWaitsForTheDecision(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	run, leader, _ := startForCanaries(t)
	for action, exit := range map[string]int{"promote": 0, "abort": 12} {
		ended := make(chan error, 1)
		go func() {
			var status rolloutservice.RolloutStatus
			for status.Running == nil && t.Context().Err() == nil {
				leader.Call("GET", "/v1/canary", nil, &status)
			}
			_, err := leader.Call("POST", "/v1/canary/"+action, operation.Nothing{}, nil)
			ended <- err
		}()
		run.want("config set "+shopKey+" path=/shop,respond.body=new --canary 50% --wait all -o json", exit, `"result": "`+action, map[int]string{0: "applied by 2/2 nodes"}[exit])
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
	}
}

func TestRolloutsWithLimitedTokens(t *testing.T) {
	t.Parallel()
	run, leader, _ := startForCanaries(t)
	token := func(name, role string, prefixes ...string) string {
		var created api.NewAccess
		leader.MustCall("POST", "/v1/access", api.AccessRequest{Name: name, Role: role, Prefixes: prefixes}, &created)
		file := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(file, []byte(created.Secret), 0o600); err != nil {
			t.Fatal(err)
		}
		return " --api-token-file " + file
	}
	shop, blog, reader := token("shop", "write", shopKey), token("blog", "write", "gateway/routes/blog"), token("reader", "read")
	for start, end := range map[string]string{"--canary 10% --manual": "canary promote", "--confirm-within 1h": "config confirm"} {
		start = "config set " + shopKey + " path=/shop,respond.body=new " + start
		run.want(start+blog, 8)
		run.want(start+shop, 0)
		for read, exit := range map[string]int{"canary status": 8 * strings.Count(start, "--canary"), "status": 0} {
			if out := run.want(read+blog, exit); strings.Contains(out, shopKey) {
				t.Errorf("%s shows another team's key: %s", read, out)
			}
		}
		run.want(end+blog, 8)
		run.want(end+reader, 8)
		run.want(end+shop, 0)
	}
}

// The breaker of a canary node gives no hints, and closes when the canary ends.
func TestBreakerDuringACanary(t *testing.T) {
	t.Parallel()
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/r" {
			w.WriteHeader(http.StatusBadGateway)
		}
	}))
	defer backend.Close()
	run, leader, other := startForCanaries(t)
	for _, id := range []string{"c", "d"} {
		leader.Set("gateway/clusters/"+id, `{"destinations":{"a":"`+backend.URL+`"},"resilience":{"circuitBreaker":{"breakDuration":"1h","sampling":"1h"}}}`, "all")
	}
	leader.Set("gateway/routes/r", `{"path":"/r","cluster":"c"}`, "all")
	leader.Set("gateway/routes/broken", `{"path":"/broken","cluster":"d"}`, "all")
	open := func(path string) {
		other.Await("an open breaker", func() bool { _, body := other.Get(path); return strings.Contains(body, "circuit_open") })
	}
	awaitHints := func(want string) {
		leader.Await("the hints "+want, func() bool {
			var c, d upstream.LiveCluster
			leader.MustCall("GET", "/v1/clusters/c", nil, &c)
			leader.MustCall("GET", "/v1/clusters/d", nil, &d)
			if c.Breaker.OpenElsewhere > 0 {
				t.Fatal("the canary's failures have reached the other node")
			}
			return fmt.Sprint(d.Breaker.OpenElsewhere) == want
		})
	}
	open("/broken")
	awaitHints("1")
	run.want("config set gateway/routes/r --merge pathPrefix=/wrong --canary 10% --manual --wait all", 0)
	open("/r")
	awaitHints("0")
	run.want("canary abort --wait all", 0)
	awaitHints("1")
	if status, body := other.Get("/r"); status != http.StatusOK {
		t.Errorf("after the abort: %d %s", status, body)
	}
}
