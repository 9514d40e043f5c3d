package cli

import (
	"net/http"
	"strings"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

func TestTailShowsAllNodes(t *testing.T) {
	t.Parallel()
	nodes := agenttest.Start(t, 2)
	address, backend := nodes[0].Addresses()["admin"], "http://"+porttest.Reserve(t)
	nodes[0].Set("gateway/routes/shop", `{"path":"/shop","backends":["`+backend+`"],"cache":"on"}`, "all")
	w := startWatch(t, address, "tail --status 5xx -o jsonl")
	w.said(w.stderr, "watching 2 nodes")
	nodes[1].Get("/other")
	if status, _ := nodes[1].Get("/shop?key=hunter2"); status != http.StatusServiceUnavailable {
		t.Fatalf("got %d", status)
	}
	line, _ := w.stdout.ReadString('\n')
	testutil.Contains(t, line, `"node":"node-2"`, `"path":"/shop?key=***"`, `"code":"no_healthy_destination"`)
	w.interrupt()
	w.ends(130)

	r := call("", "tail", "--recent", "--route", "shop", "--client", "127.0.0.0/8", "--addr", address)
	testutil.Contains(t, r.stdout, "node-2", backend, "refused", "  miss  ")
	if failures := strings.Count(r.stdout, "\n  id "); failures != 1 || r.exit != 0 {
		t.Errorf("exit %d\n%s%s", r.exit, r.stdout, r.stderr)
	}
	testutil.Contains(t, call("", "tail", "--since", "1h", "--addr", address).stdout, backend)
	testutil.Contains(t, call("", "tail", "--since", "1ns", "--addr", address).stderr, "no recent failures match")
	testutil.Contains(t, call("", "tail", "--recent", "--consumer", "ann", "--addr", address).stderr, "no recent failures match")
	testutil.Contains(t, call("", "tail", "--since", "today").stderr, `--since "today"`, "10m")
	testutil.Contains(t, call("", "tail", "--status", "bad").stderr, `--status "bad"`, "5xx")
}
