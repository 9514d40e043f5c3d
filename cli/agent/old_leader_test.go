package main

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cli/released"
)

// An old leader can't know that a value is new, so the upgraded node that receives the write rejects it.
func TestOldLeaderGetsNoNewerValues(t *testing.T) {
	t.Parallel() // it spends its time waiting for starts
	released.Each(t, testOldLeader)
}

func testOldLeader(t *testing.T, release released.Release) {
	const (
		cached = `{"path":"/a","backends":["http://127.0.0.1:1"],"cache":{}}`
		secret = `{"path":"/a","backends":["http://127.0.0.1:1"],"transforms":{"request":{"set":{"X-Key":"secret:k"}}}}`
		plain  = `{"path":"/a","respond":{"body":"a"}}`
	)
	gossip := []string{"--gossip", "127.0.0.1:0"}
	leader := startNodeOf(t, release.Agent(t), "old", t.TempDir(), gossip...)
	edge := startNode(t, "edge", t.TempDir(), append(gossip, "--join", leader.token("edge"))...)
	learner := startNode(t, "learner", t.TempDir(), append(gossip, "--join", leader.token("voter"))...)
	if release.Level >= 2 { // it can read all values
		edge.must("PUT", "/v1/kv/gateway/routes/a", cached)
		return
	}
	snapshot := filepath.Join(t.TempDir(), "backup")
	other := startNode(t, "other", t.TempDir(), gossip...)
	other.must("PUT", "/v1/kv/gateway/routes/a", cached)
	if exit, _, said := other.cli("snapshot", "save", snapshot); exit != 0 {
		t.Fatal(said)
	}
	file := filepath.Join(t.TempDir(), "routes.json")
	if err := os.WriteFile(file, []byte(`{"routes":{"a":`+cached+`}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, n := range []*clusterNode{learner, edge} {
		for _, r := range [][3]string{
			{"PUT", "/v1/kv/gateway/routes/a", secret},
			{"PUT", "/v1/kv/gateway/routes/a", cached},
			{"PUT", "/v1/kv/gateway/routes/a?dryRun=1", cached},
			{"POST", "/v1/txn", `{"then":[{"put":{"key":"gateway/routes/a","value":` + cached + `}}]}`},
		} {
			code, body, err := n.api(r[0], r[1], r[2])
			if err != nil || code != http.StatusConflict || !strings.Contains(body, `"needs_upgrade"`) || !strings.Contains(body, "node old (") {
				t.Errorf("%s: %s: got %d %s %v, want needs_upgrade", n.name, r, code, body, err)
			}
		}
		for _, args := range [][]string{
			{"config", "apply", "-f", file},
			{"snapshot", "restore", "--yes", snapshot},
			{"config", "set", "gateway/routes/a", plain, "--canary", "50%"},
			{"config", "set", "gateway/routes/a", plain, "--confirm-within", "1m"},
		} {
			if exit, out, said := n.cli(args...); exit == 0 || !strings.Contains(strings.Join(strings.Fields(out+said), " "), "needs feature level 2") {
				t.Errorf("%s: %s: exit code %d, %s%s", n.name, args, exit, out, said)
			}
		}
		n.must("PUT", "/v1/kv/gateway/routes/b", strings.Replace(plain, "/a", "/b", 1))
	}
}
