package main

import (
	"context"
	"encoding/json"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"
)

// workers is the number of clients. Each sends one request at a time.
const workers = 20

// wantedRate returns how many requests per second the workers try to send together.
func wantedRate() time.Duration {
	if long {
		return 500
	}
	return 100
}

// traffic sends requests to all nodes in turn, on keep-alive connections, without retries.
type traffic struct {
	t       *testing.T
	nodes   []*clusterNode
	stopped atomic.Int32   // the node that gets no more requests; -1: none
	asking  []atomic.Int32 // number of workers that use each node
	sent    atomic.Int64
	failed  atomic.Int64
	began   time.Time
	cancel  context.CancelFunc
	tasks   sync.WaitGroup
}

func startTraffic(t *testing.T, nodes []*clusterNode) *traffic {
	tr := &traffic{t: t, nodes: nodes, asking: make([]atomic.Int32, len(nodes)), began: time.Now()}
	tr.stopped.Store(-1)
	var ctx context.Context
	ctx, tr.cancel = context.WithCancel(t.Context())
	for i := range workers {
		tr.tasks.Go(func() { tr.work(ctx, i) })
	}
	return tr
}

func (tr *traffic) work(ctx context.Context, first int) {
	conns := make([]net.Conn, len(tr.nodes))
	tick := time.NewTicker(workers * time.Second / wantedRate())
	defer tick.Stop()
	defer func() {
		for _, conn := range conns {
			if conn != nil {
				conn.Close()
			}
		}
	}()
	for i := first; ; i++ {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		node := i % len(tr.nodes)
		tr.asking[node].Add(1)
		if int32(node) != tr.stopped.Load() {
			tr.askOnce(node, &conns[node])
		}
		tr.asking[node].Add(-1)
	}
}

func (tr *traffic) askOnce(node int, conn *net.Conn) {
	tr.sent.Add(1)
	if err := tr.ask(node, conn); err != nil {
		if tr.failed.Add(1) < 10 {
			tr.t.Errorf("%s: %v", tr.nodes[node].name, err)
		}
		*conn = nil
	}
}

// leave stops the requests to a node, and returns when none is in progress. Otherwise, a request could be sent
// while the server closes the idle connection, which no server can prevent.
func (tr *traffic) leave(node int) {
	tr.stopped.Store(int32(node))
	testutil.Eventually(tr.t, "nobody asks "+tr.nodes[node].name, func() bool { return tr.asking[node].Load() == 0 })
}

func (tr *traffic) ask(node int, conn *net.Conn) (err error) {
	if *conn == nil {
		if *conn, err = net.DialTimeout("tcp", tr.nodes[node].proxy, waitTimeout); err != nil {
			return err
		}
	}
	_, err = askOn(*conn, "/warehouse/x")
	return err
}

// end stops the traffic and logs a summary.
func (tr *traffic) end() {
	took := time.Since(tr.began)
	tr.cancel()
	tr.tasks.Wait()
	tr.t.Logf("%d requests in %v, %.0f a second, %d failed", tr.sent.Load(), took.Round(time.Millisecond), float64(tr.sent.Load())/took.Seconds(), tr.failed.Load())
	if tr.failed.Load() > 0 {
		tr.t.Errorf("%d of %d requests failed", tr.failed.Load(), tr.sent.Load())
	}
}

// serving returns the number of instances to which a node's gateway sends requests.
func (n *clusterNode) serving() (count int) {
	var list struct {
		Instances []struct{ Serves, Draining bool }
	}
	if json.Unmarshal([]byte(n.must("GET", "/v1/instances", "")), &list) != nil {
		return -1
	}
	for _, i := range list.Instances {
		if i.Serves && !i.Draining {
			count++
		}
	}
	return count
}

func awaitServing(t *testing.T, nodes []*clusterNode, count int) {
	t.Helper()
	for _, n := range nodes {
		testutil.Eventually(t, n.name+" has so many instances", func() bool { return n.serving() == count })
	}
}

// replace starts a new instance for each one that it stops, the oldest first, like a deployment.
func replace(t *testing.T, nodes []*clusterNode, fleet []*wrapped, times int) []*wrapped {
	t.Helper()
	for i := range times {
		next, _ := service(t, nodes[i%len(nodes)].process)
		awaitServing(t, nodes, len(fleet)+1)
		old := fleet[0]
		old.signal(syscall.SIGTERM)
		if code := old.code(); code != serviceExit {
			t.Fatalf("replacement %d: the old instance exited with %d", i, code)
		}
		fleet = append(fleet[1:], next)
		awaitServing(t, nodes, len(fleet))
	}
	return fleet
}

func startFleet(t *testing.T, nodes []*clusterNode, size int) (fleet []*wrapped) {
	t.Helper()
	for i := range size {
		w, _ := service(t, nodes[i%len(nodes)].process)
		fleet = append(fleet, w)
	}
	awaitServing(t, nodes, size)
	return fleet
}

// Deployments and crashes fail no request. The cases run one after another in the same cluster.
func TestDeployments(t *testing.T) {
	testutil.Slow(t)
	t.Parallel() // it spends its time waiting for services
	nodes := startCluster(t, 3)
	for _, tt := range []struct {
		name string
		test func(*testing.T, []*clusterNode)
	}{
		{"rolling replacements", replacements},
		{"a service is killed", killedService},
		{"an agent is killed", killedAgent},
		{"rolling replacements while a gateway stops", replacementsWhileAGatewayStops},
	} {
		if !t.Run(tt.name, func(t *testing.T) { tt.test(t, nodes) }) {
			return // services of this case may still run
		}
		awaitServing(t, nodes[:2], 0)
	}
}

// A service of three instances behind three nodes is replaced several times. No request fails or needs a retry.
func replacements(t *testing.T, nodes []*clusterNode) {
	times := 3
	if long {
		times = 50
	}
	fleet := startFleet(t, nodes, 3)
	tr := startTraffic(t, nodes)
	replace(t, nodes, fleet, times)
	tr.end()
	t.Logf("%d replacements", times)
	for _, n := range nodes {
		assertNoUpstreamFailures(t, n.process)
	}
}

// One gateway is stopped while it gets no requests.
func replacementsWhileAGatewayStops(t *testing.T, nodes []*clusterNode) {
	times := 2
	if long {
		times = 25
	}
	fleet := startFleet(t, nodes[:2], 3)
	tr := startTraffic(t, nodes)
	fleet = replace(t, nodes[:2], fleet, times)
	tr.leave(2)
	nodes[2].stop()
	replace(t, nodes[:2], fleet, times)
	tr.end()
	for _, n := range nodes[:2] {
		assertNoUpstreamFailures(t, n.process)
	}
}

// A killed service is removed from the instances of all nodes and gets no more requests.
func killedService(t *testing.T, nodes []*clusterNode) {
	fleet := startFleet(t, nodes, 3)
	fleet[0].signal(syscall.SIGKILL)
	awaitServing(t, nodes, 2)
	tr := startTraffic(t, nodes)
	testutil.Eventually(t, "each instance gets requests", func() bool { return tr.sent.Load() >= 100 })
	tr.end()
}

// An agent is killed while a service that it announced continues. The other gateways keep sending requests to
// the service, and none fails. The restarted agent has the instance again.
func killedAgent(t *testing.T, nodes []*clusterNode) {
	down := 3 * time.Second
	if long {
		down = 25 * time.Second // by then it is considered dead, and its instance orphaned
	}
	startFleet(t, nodes, 3)
	rest, gone := nodes[:2], nodes[2]
	gone.awaitInstancesOnDisk()
	tr := startTraffic(t, rest)
	gone.kill()
	for until := time.Now().Add(down); time.Now().Before(until); <-time.After(50 * time.Millisecond) {
		for _, n := range rest {
			if got := n.serving(); got != 3 {
				t.Fatalf("%s has %d instances while an agent is down", n.name, got)
			}
		}
	}
	*gone = *startNode(nodes[0].t, gone.name, gone.dir, "--gossip", gone.gossip) // with the t of the cluster, so that the node outlives this subtest
	testutil.Eventually(t, "the instance is announced again", func() bool { return leasesOf(gone.process) == 1 })
	awaitServing(t, nodes, 3)
	tr.end()
	for _, n := range rest {
		assertNoUpstreamFailures(t, n.process)
	}
}
