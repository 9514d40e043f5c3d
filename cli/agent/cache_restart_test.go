package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"syscall"
	"testing"

	"grapevine/internal/testing/testutil"
)

// A node misses a purge, and the only node that has it is killed right after it has confirmed it.
func TestPurgeOutlivesItsNode(t *testing.T) {
	t.Parallel()
	var version atomic.Int64
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Cache-Control", "max-age=3600")
		fmt.Fprint(w, version.Load())
	}))
	defer backend.Close()
	voter := startNode(t, "voter", t.TempDir(), "--gossip", "127.0.0.1:0")
	edge, client := startNode(t, "edge", t.TempDir(), "--gossip", "127.0.0.1:0", "--join", voter.token("edge")), newLoadClient(t)
	voter.await("both nodes", func(s clusterStatus) bool { return s.Alive == 2 })
	voter.must("PUT", "/v1/kv/gateway/routes/site?wait=all", fmt.Sprintf(`{"path":"/page","backends":[%q],"cache":{}}`, backend.URL))
	serves := func(want string) bool {
		body, _, err := fetchCached(client, edge.process, "/page")
		return err == nil && body == want
	}
	testutil.Eventually(t, "the first version", func() bool { return serves("0") })
	version.Store(1)
	if !serves("0") {
		t.Fatal("the response is not cached")
	}

	edge.cmd.Process.Signal(syscall.SIGSTOP)
	defer edge.cmd.Process.Signal(syscall.SIGCONT)
	if exit, _, said := voter.cli("cache", "purge", "/page"); exit != 0 {
		t.Fatalf("exit code %d, %s", exit, said)
	}
	voter.kill()
	*voter = *startNode(t, voter.name, voter.dir, "--gossip", voter.gossip)
	edge.cmd.Process.Signal(syscall.SIGCONT)
	testutil.Eventually(t, "the second version", func() bool { return serves("1") })
}
