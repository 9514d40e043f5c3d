package consensus_test

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/testing/testutil"
	"grapevine/kv/consensus"
)

// withLogs runs f with a cluster of three nodes and the lines that each logs at level INFO and above.
func withLogs(t *testing.T, f func(c *cluster, of map[*node]*testutil.Log)) {
	synctest.Test(t, func(t *testing.T) {
		c, logs := newCluster(t, 1, 3), map[*node]*testutil.Log{}
		for _, n := range c.nodes {
			logs[n] = new(testutil.Log)
		}
		c.change = func(n *node, o *consensus.Options) { o.Logger = slog.New(slog.NewTextHandler(logs[n], nil)) }
		defer c.stop()
		c.begin()
		c.leader().mustPut("a", "1")
		<-time.After(10 * time.Second)
		f(c, logs)
	})
}

// If a voter can't be reached for minutes, the leader logs one line, and another one when the voter is back.
func TestOutageLogging(t *testing.T) {
	withLogs(t, func(c *cluster, of map[*node]*testutil.Log) {
		leader := c.leader()
		dead := c.others(leader)[0]
		before := len(of[leader].Lines())
		dead.kill()
		<-time.After(5 * time.Minute)
		leader.mustPut("b", "2")
		if lines := of[leader].Lines()[before:]; len(lines) != 1 || !strings.Contains(lines[0], "does not respond to raft") || !strings.Contains(lines[0], "server="+dead.server) {
			t.Errorf("lines during five minutes without %s:\n%s", dead.server, strings.Join(lines, ""))
		}
		before = len(of[leader].Lines())
		dead.start()
		c.agree()
		<-time.After(10 * time.Second)
		if lines := of[leader].Lines()[before:]; len(lines) != 1 || !strings.Contains(lines[0], "responds to raft again") {
			t.Errorf("lines after its return:\n%s", strings.Join(lines, ""))
		}
	})
}

// If a leader's disk hangs for minutes, the number of log lines does not depend on the number of calls.
func TestHangingDiskLogging(t *testing.T) {
	withLogs(t, func(c *cluster, of map[*node]*testutil.Log) {
		leader := c.leader()
		before := len(of[leader].Lines())
		back := make(chan struct{})
		leader.storage.SetFault(func(string) error { <-back; return nil })
		go func() { _, _ = leader.put("b", "2") }() // so that the leader uses its disk
		<-time.After(5 * time.Minute)
		close(back)
		leader.storage.SetFault(nil)
		c.agree()
		<-time.After(10 * time.Second)
		lines := of[leader].Lines()[before:]
		if len(lines) < 2 || len(lines) > 6 {
			t.Errorf("%d lines:\n%s", len(lines), strings.Join(lines, ""))
		}
	})
}
