package main

import (
	"strings"
	"testing"

	"grapevine/cli/released"
	"grapevine/internal/testing/testutil"
)

func TestCommandsExplainDefaults(t *testing.T) {
	t.Parallel()
	node := startNode(t, "node", t.TempDir(), "--gossip", "127.0.0.1:0")
	file := writeFile(t, "off.yaml", []byte("clusters:\n  shop: {resilience: {circuitBreaker: off}}\n"))
	const overridden = "add useDefaults: false"
	for _, step := range []struct{ command, want string }{
		{"config set gateway/routes/shop path=/shop,backends=http://127.0.0.1:1", ""},
		{"config set gateway/clusters/shop resilience.circuitBreaker=off", ""},
		{"config set gateway/clusters/declines useDefaults=false", ""},
		{"doctor", "gateway/config/defaults profile=resilient"},
		{"config set gateway/config/defaults profile=resilient", "changes these clusters: shop\n"},
		{"clusters show shop", "loadBalancing auto comes from profile resilient in gateway/config/defaults"},
		{"config set gateway/clusters/shop resilience.circuitBreaker=off", overridden},
		{"config set --merge gateway/clusters/shop resilience.circuitBreaker=off", overridden},
		{"config diff -f " + file, overridden},
		{"config set --merge gateway/clusters/declines resilience.circuitBreaker=off", ""},
	} {
		_, stdout, stderr := node.cli(strings.Fields(step.command)...)
		got := stdout + stderr
		if !strings.Contains(got, step.want) || strings.Contains(got, overridden) != (step.want == overridden) {
			t.Errorf("%s: got %q, want %q", step.command, got, step.want)
		}
	}
}

func TestDefaultsBesideAnOldReadOnlyEdge(t *testing.T) {
	t.Parallel()
	old := released.All()[7].Agent(t)
	leader := startNode(t, "leader", t.TempDir(), "--gossip", "127.0.0.1:0")
	_, token, _ := leader.cli("token", "join", "--role", "edge", "--read-only")
	edge := startNodeOf(t, old, "edge", t.TempDir(), "--gossip", "127.0.0.1:0", "--join", strings.TrimSpace(token))
	for _, value := range []string{"useDefaults=false", "loadBalancing=auto", "resilience.circuitBreaker.nextTrialAfter=1s"} {
		testutil.Eventually(t, value+" is refused", func() bool {
			exit, _, stderr := leader.cli("config", "set", "gateway/clusters/shop", value, "--dry-run")
			return exit != 0 && strings.Contains(stderr, "needs feature level 8")
		})
	}
	leader.must("PUT", "/v1/kv/gateway/config/defaults", `{"profile":"resilient"}`)
	leader.must("PUT", "/v1/kv/gateway/routes/later", `{"path":"/later","respond":{"body":"served"}}`)
	testutil.Eventually(t, "the edge serves a later route", func() bool { return connectOnce(edge.proxy, "/later")() == nil })
}
