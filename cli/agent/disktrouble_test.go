package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"
)

// batches is the number of batches that the test writes. Each has 1,000 keys of 1 KB.
const batches = 20

// A cluster with 20 MB of data detects trouble with its disks and recovers: one disk hangs, one store is lost, another is
// damaged, and a data directory is deleted while its node runs. The short forms of this test are in kv/consensus, agent and
// agent/agenttest.
func TestDiskTrouble(t *testing.T) {
	if !long {
		t.Skip("takes a minute; runs with GRAPEVINE_LONG")
	}
	nodes := startCluster(t, 3)
	nodes[0].must("POST", "/v1/txn", `{"then":[{"put":{"key":"gateway/routes/a","value":{"path":"/a","respond":{"status":200,"body":"a"}}}}]}`)
	value := strings.Repeat("x", 1000)
	for batch := range batches {
		var puts []string
		for i := range 1000 {
			puts = append(puts, fmt.Sprintf(`{"put":{"key":"app/%d/%d","value":%q}}`, batch, i, value))
		}
		nodes[0].must("POST", "/v1/txn?wait=none", `{"then":[`+strings.Join(puts, ",")+`]}`)
	}
	t.Run("hangs", func(t *testing.T) { hangs(t, nodes, awaitLeader(t, nodes)) })
	for _, harm := range []func(path string) error{os.Remove, func(path string) error { return os.Truncate(path, 100_000) }} {
		n := without(nodes, awaitLeader(t, nodes))[0]
		n.kill()
		if err := harm(filepath.Join(n.dir, "kv.db")); err != nil {
			t.Fatal(err)
		}
		n.process = startNode(t, n.name, n.dir, "--gossip", n.gossip).process // returns when the node is ready
		servesAll(t, n)
	}
	t.Run("is deleted", func(t *testing.T) { isDeleted(t, nodes, awaitLeader(t, nodes)) })
}

// servesAll checks that a node that reports that it is ready serves the route and has all keys.
func servesAll(t *testing.T, n *clusterNode) {
	t.Helper()
	response, err := http.Get("http://" + n.proxy + "/a")
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	var s struct{ Keys int }
	if err := json.Unmarshal([]byte(n.must("GET", "/v1/status", "")), &s); err != nil {
		t.Fatal(err)
	}
	if response.StatusCode != http.StatusOK || s.Keys < 1000*batches {
		t.Errorf("%s is ready, but the route returns %d and the store has %d keys", n.name, response.StatusCode, s.Keys)
	}
}

func hangs(t *testing.T, nodes []*clusterNode, leader *clusterNode) {
	_ = strace(t, leader.dir) // skips the test if strace can't be used
	hang := testutil.Start(t, exec.Command(testutil.Tool(t, "strace"), "-f", "-o", "/dev/null", "-p", fmt.Sprint(leader.cmd.Process.Pid),
		"-e", "trace=fdatasync,fsync", "-e", "inject=fdatasync,fsync:delay_enter=20000000"))
	defer hang.Wait()
	defer hang.Process.Signal(syscall.SIGINT)
	hang.Await(t, "strace blocks the node's disk", func() bool {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", leader.cmd.Process.Pid))
		return err == nil && !strings.Contains(string(status), "TracerPid:\t0\n")
	})
	other := without(nodes, leader)[0]
	testutil.Eventually(t, "the next leader accepts a write", func() bool {
		code, _, err := other.api("PUT", "/v1/kv/app/hangs?wait=none", "1")
		return err == nil && code < 300
	})
	testutil.Eventually(t, "the node reports that its disk hangs, and the leader", func() bool {
		s := leader.must("GET", "/v1/status", "")
		return strings.Contains(s, "the disk has not responded") && strings.Contains(s, "2 of 3 voters can be reached") &&
			leader.clusterStatus().Leader != leader.name && leader.clusterStatus().Leader != ""
	})
}

func isDeleted(t *testing.T, nodes []*clusterNode, n *clusterNode) {
	admin := n.awaitStatus().Listeners.Admin
	var token struct{ Token string }
	if err := json.Unmarshal([]byte(without(nodes, n)[0].must("POST", "/v1/tokens", `{"role":"voter"}`)), &token); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(n.dir); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	testutil.Eventually(t, "the node raises an alarm", func() bool {
		_, out, _ := runCLI(t, "", "--addr", "http://"+admin, "status")
		return strings.Contains(out, "was deleted or replaced")
	})
	t.Logf("the alarm was raised after %v", time.Since(began))
	awaitLeader(t, without(nodes, n))
	n.kill()
	if err := os.MkdirAll(n.dir, 0o700); err != nil {
		t.Fatal(err)
	}
	n.process = startNode(t, n.name, n.dir, "--gossip", n.gossip, "--join", token.Token).process
	servesAll(t, n)
}
