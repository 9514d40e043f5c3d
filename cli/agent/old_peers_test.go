package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/released"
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

// An embedded gateway and the commands of the previous release work with today's cluster.
func TestOldFollowersAndCommands(t *testing.T) {
	t.Parallel() // it spends its time waiting for starts
	release := released.Previous()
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

	for _, args := range readingCommands {
		if out, err := edge.command(old, strings.Fields(args)...).CombinedOutput(); err != nil {
			t.Errorf("%s: %v: %s", args, err, out)
		}
	}
}

// readingCommands change nothing.
var readingCommands = []string{
	"status", "members", "reachability", "raft list-peers", "alarms list", "tls cert", "token list", "config list", "config history",
	"routes list", "routes explain /shop/x", "clusters list", "clusters show shop", "instances list", "maintenance status", "certs list",
}

// Today's commands work with a node of the previous release.
func TestCommandsWithAnOldNode(t *testing.T) {
	t.Parallel() // it spends its time waiting for starts
	n := startNodeOf(t, released.Previous().Agent(t), "old", t.TempDir(), "--gossip", "127.0.0.1:0")
	n.announceShop(agentBinary(t))
	writing := []string{"config set gateway/routes/a path=/a,respond.body=a", "config delete gateway/routes/a", "maintenance on shop", "maintenance off shop"}
	for _, args := range slices.Concat(writing, readingCommands) {
		if exit, _, said := n.cli(strings.Fields(args)...); exit != 0 {
			t.Errorf("%s: exit code %d: %s", args, exit, said)
		}
	}
}
