package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/cli/released"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

// background runs a program that connects to a node, until the test ends.
func (p *process) background(program string, args ...string) *testutil.Process {
	p.t.Helper()
	return testutil.Start(p.t, p.command(program, args...))
}

func (p *process) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), "AGENT_ADDR=unix://"+p.socket)
	return cmd
}

// announceShop announces the instance shop/p with a program's agent announce, and waits until it is served.
func (p *process) announceShop(program string) {
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "served") }))
	p.t.Cleanup(backend.Close)
	announcer := p.background(program, "announce", "--route", "shop", "--path", "/shop/{**rest}", "--address", backend.URL, "--instance", "p")
	announcer.Await(p.t, "the instance is served", func() bool { return connectOnce(p.proxy, "/shop/x")() == nil })
}

// An embedded gateway and the commands of an earlier release work with today's cluster.
func TestOldFollowersAndCommands(t *testing.T) {
	t.Parallel() // it spends its time waiting for starts
	released.Each(t, testOldFollowerAndCommands)
}

func testOldFollowerAndCommands(t *testing.T, release released.Release) {
	old := release.Agent(t)
	leader := startNode(t, "leader", t.TempDir(), "--gossip", "127.0.0.1:0")
	edge := startNode(t, "edge", t.TempDir(), "--gossip", "127.0.0.1:0", "--join", leader.token("edge"))
	edge.announceShop(old)
	embedded := porttest.Reserve(t)
	edge.background(release.Gateway(t), "-listen", embedded)
	testutil.Eventually(t, "the follower serves the instance", func() bool { return connectOnce(embedded, "/shop/x")() == nil })

	testutil.Eventually(t, "the weight is set", func() bool {
		exit, _, _ := edge.cli("instances", "weight", "shop/p", "9")
		return exit == 0
	})
	leader.must("PUT", "/v1/kv/gateway/config/defaults", `{"profile":"resilient"}`)
	leader.must("PUT", "/v1/kv/gateway/clusters/shop", `{"loadBalancing":"auto","useDefaults":false}`)
	// The follower applies changes in order, so it has the weight when it serves this route.
	if out, err := edge.command(old, "config", "set", "gateway/routes/later", "path=/later,respond.body=served").CombinedOutput(); err != nil {
		t.Fatalf("config set: %v: %s", err, out)
	}
	testutil.Eventually(t, "the follower serves a later route", func() bool { return connectOnce(embedded, "/later")() == nil })
	if err := connectOnce(embedded, "/shop/x")(); err != nil {
		t.Errorf("the follower has dropped the instance: %v", err)
	}

	leader.must("PUT", "/v1/maintenance/shop", `{"enabled":true,"hold":"1ms","endStreams":true,"maxHeld":5}`)
	testutil.Eventually(t, "the follower answers a held maintenance with 503", func() bool {
		return strings.Contains(fmt.Sprint(connectOnce(embedded, "/shop/x")()), "503")
	})
	leader.must("DELETE", "/v1/maintenance/shop", "")

	level := "unknown"
	if release.Level >= 4 {
		level = fmt.Sprint(release.Level)
	}
	testutil.Eventually(t, "a write through another node names the follower if it can't read the value", func() bool {
		answer := leader.must("PUT", "/v1/kv/gateway/config/defaults?dryRun=1", `{"profile":"resilient","retry":{"attempts":1}}`)
		return strings.Contains(answer, "on node edge (level "+level+")") == (release.Level < levelOfConfiguration)
	})

	for _, args := range readingCommands(release) {
		if out, err := edge.command(old, strings.Fields(args)...).CombinedOutput(); err != nil {
			t.Errorf("%s: %v: %s", args, err, out)
		}
	}
}

// readingCommands returns commands that a release has, and that change nothing.
func readingCommands(release released.Release) []string {
	commands := []string{
		"status", "members", "reachability", "raft list-peers", "alarms list", "tls cert", "token list", "config list",
		"routes list", "routes explain /shop/x", "clusters list", "clusters show shop", "instances list", "maintenance status",
	}
	if release.Level > 0 {
		commands = append(commands, "certs list", "config history")
	}
	return commands
}

// Today's commands print only what a node of an earlier release has sent, and doctor finds its rows of the upgrade page.
func TestCommandsWithOldNodes(t *testing.T) {
	t.Parallel() // it spends its time waiting for starts
	released.Each(t, testCommandsWithOldNode)
}

func testCommandsWithOldNode(t *testing.T, release released.Release) {
	old, flags := release.Agent(t), []string{"--gossip", "127.0.0.1:0"}
	if release.Level >= 2 {
		file := filepath.Join(t.TempDir(), "gateway.yaml")
		content := fmt.Sprintf("listeners: {public: {address: 'http://%s', trustedProxies: [private]}}\nconfig: {identity: {trustHeaders: true}}", porttest.Reserve(t))
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		flags = append(flags, "--config", file)
	}
	n := startNodeOf(t, old, "old", t.TempDir(), flags...)
	n.must("PUT", "/v1/kv/app/x", "1")
	n.announceShop(old)
	for _, args := range readingCommands(release) {
		words := append(strings.Fields(args), "-o", "json")
		exit, today, said := n.cli(words...)
		before, err := n.command(old, words...).Output()
		if exit != 0 || err != nil {
			t.Errorf("%s: exit code %d: %s; the release: %v", args, exit, said, err)
			continue
		}
		for _, field := range zeroFields(t, today) {
			if !strings.Contains(string(before), field) {
				t.Errorf("%s prints %s, which the node has not sent", args, field)
			}
		}
	}
	if release.Level < 2 {
		return
	}
	n.must("PUT", "/v1/kv/gateway/routes/site", `{"path":"/site","backends":["http://127.0.0.1:1"],"cache":{},"transforms":{"request":{"set":{"X-API-Key":"k"}}}}`)
	_, found, _ := n.cli("doctor")
	testutil.Contains(t, found, "in an upgrade from 6a819fd8, the program can't check")
	testutil.Contains(t, found, "gateway/routes/site: in an upgrade from ea05ba83", "gateway/routes/site: in an upgrade from 1518b88f", "gateway/listeners/public: in an upgrade from 1518b88f")
}

// zeroFields returns the quoted names of the fields of a JSON document that have the value of a missing field.
func zeroFields(t *testing.T, document string) (names []string) {
	t.Helper()
	var value any
	if err := json.Unmarshal([]byte(document), &value); err != nil {
		t.Fatalf("%v: %s", err, document)
	}
	var walk func(name string, value any)
	walk = func(name string, value any) {
		switch value := value.(type) {
		case map[string]any:
			for inner, field := range value {
				walk(inner, field)
			}
		case []any:
			for _, item := range value {
				walk(name, item)
			}
		default:
			if slices.Contains([]any{nil, false, 0.0, ""}, value) {
				names = append(names, `"`+name+`"`)
			}
		}
	}
	walk("", value)
	return names
}
