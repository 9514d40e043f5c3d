package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	mathrand "math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/announce"
	"grapevine/internal/base/sleep"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
)

const (
	chaosVoters = 3
	// chaosValues is the number of values that are written before the first fault. Each has chaosValueBytes, 100 MB in all.
	chaosValues, chaosValueBytes = 400, 250_000
	chaosPutsAtOnce              = 15 // as many as fit in a transaction
	// chaosDisk is the size of each node's disk, which holds the keys, raft's log and two snapshots.
	chaosDisk = 1500 << 20
	// chaosCalm limits how long the cluster may take after a fault until it can lose a node again.
	chaosCalm = 2 * time.Minute
	// chaosSamples is the number of times that memory is measured while there are faults.
	chaosSamples = 6
)

// TestClusterChaos runs with make chaos. GRAPEVINE_CHAOS is its duration.
// The test causes one fault of voters after another, see chaosFaults. The next fault waits until the cluster
// reports that it can lose a node. Meanwhile edges start and stop. No acknowledged write may be missing, and no request to
// a node may fail from the moment that it is ready. One voter and one edge never restart, and the test reports their memory.
func TestClusterChaos(t *testing.T) {
	length, err := time.ParseDuration(os.Getenv("GRAPEVINE_CHAOS"))
	if err != nil {
		t.Skip("takes minutes; run make chaos")
	}
	agentBinary(t) // before the clock starts, because this may build it
	c := newChaos(t, testseed.First(t))
	c.load()
	traffic, stopTraffic := context.WithCancel(t.Context())
	var clients, others sync.WaitGroup
	defer clients.Wait()
	defer stopTraffic()
	began := time.Now()
	for i := range 4 {
		clients.Go(func() { c.write(traffic, i) })
		clients.Go(func() { c.request(traffic) })
	}
	c.calm()
	faults, stopFaults := context.WithTimeout(traffic, length)
	defer others.Wait()
	defer stopFaults()
	others.Go(func() { c.scaleEdges(faults) })
	others.Go(func() { c.watchMemory(faults, length/chaosSamples) })
	for faults.Err() == nil && !t.Failed() {
		c.fault()
		c.calm()
	}
	stopFaults()
	others.Wait()
	c.measureMemory()
	stopTraffic()
	clients.Wait()
	defer c.report()
	c.checkLimit(time.Since(began))
	c.check()
}

// clusterChaos is a cluster in which the test causes faults.
type clusterChaos struct {
	t                  *testing.T
	began              time.Time
	steady, steadyEdge *chaosNode   // they never restart
	serial             atomic.Int64 // number of the node that was started last
	client             *http.Client // for the proxies
	service            http.Handler // behind all routes
	token              string       // with which the service announces its tunnels

	// Only the goroutine that causes faults uses these fields.
	random *mathrand.Rand
	voters []*chaosNode
	next   []int // indexes of the next faults; each kind comes once before any is repeated

	living sync.RWMutex // guards live; read-locked during each request to a proxy
	live   []*chaosNode // the ready nodes

	requests, failed, notFound atomic.Int64
	admitted, limited          atomic.Int64 // requests for chaosLimited
	acknowledged, refused      atomic.Int64 // writes

	mu         sync.Mutex // guards the fields below
	forClients *mathrand.Rand
	written    map[string]string // hash of each acknowledged value, by key
	last       time.Time         // time of the last acknowledged write
	longest    time.Duration     // longest time without an acknowledged write
	faults     map[string]int    // by kind
	memory     []string          // lines of the report
}

// chaosNode is a node with its own disk.
type chaosNode struct {
	*clusterNode
	https  string // host:port
	disk   string
	small  bool                // the disk is small enough to be filled
	tunnel *announce.Announcer // of the service's instance at this node; nil on an edge
}

func newChaos(t *testing.T, seed uint64) *clusterChaos {
	c := &clusterChaos{
		t: t, random: mathrand.New(mathrand.NewPCG(seed, 0)), began: time.Now(), written: map[string]string{}, faults: map[string]int{},
		forClients: mathrand.New(mathrand.NewPCG(seed, 1)),
		service:    http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "served") }),
	}
	for i := range chaosFaults {
		c.next = append(c.next, i)
	}
	backend := httptest.NewServer(c.service)
	t.Cleanup(backend.Close)
	c.say("seed %d", seed)
	c.steady = c.newDisk()
	c.startNew(c.steady, "node")
	c.configure(backend.URL)
	c.openTunnel(c.steady)
	<-c.steady.tunnel.Ready()
	c.voters = append(c.voters, c.steady)
	c.add(c.steady)
	return c
}

func (c *clusterChaos) say(text string, args ...any) {
	c.t.Logf("%6.1fs %s", time.Since(c.began).Seconds(), fmt.Sprintf(text, args...))
}

// newDisk returns a node that has a disk but is not started yet.
func (c *clusterChaos) newDisk() *chaosNode {
	n := &chaosNode{disk: c.t.TempDir()}
	if err := testutil.Mount(c.t, n.disk, fmt.Sprint("size=", chaosDisk)); err != nil {
		c.say("running without full disks: a small tmpfs can't be mounted: %v", err)
		return n
	}
	n.small = true
	return n
}

// start starts a node on the disk of n, and waits until it is ready.
func (c *clusterChaos) start(n *chaosNode, name, gossip string, flags ...string) {
	n.clusterNode = startNode(c.t, name, filepath.Join(n.disk, name), append(flags, "--gossip", gossip, "--https", "127.0.0.1:0")...)
	n.https = n.awaitStatus().Listeners.HTTPS
}

// startNew is like start, for a new node whose name begins with kind.
func (c *clusterChaos) startNew(n *chaosNode, kind string, flags ...string) {
	c.start(n, fmt.Sprintf("%s-%d", kind, c.serial.Add(1)), freeGossip, flags...)
}

// addVoter starts a new voter on the disk of n.
func (c *clusterChaos) addVoter(n *chaosNode) {
	c.startNew(n, "node", "--join", c.joinToken("voter"))
	c.add(n)
	c.openTunnel(n)
	c.voters = append(c.voters, n)
}

// addEdge starts a new edge.
func (c *clusterChaos) addEdge() *chaosNode {
	n := &chaosNode{disk: c.t.TempDir()}
	c.startNew(n, "edge", "--join", c.joinToken("edge"), "--leave-on-stop")
	c.add(n)
	return n
}

func (c *clusterChaos) joinToken(role string) string {
	var created struct{ Token string }
	c.decode(c.insist("POST", "/v1/tokens", fmt.Sprintf(`{"role":%q}`, role)), &created)
	return created.Token
}

// insist repeats a request to the API of the steady voter until it succeeds, and returns the body of the response.
func (c *clusterChaos) insist(method, path, body string) string {
	for deadline := time.Now().Add(chaosCalm); ; <-time.After(100 * time.Millisecond) {
		code, response, err := c.steady.api(method, path, body)
		if err == nil && done(code) {
			return response
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("%s %s: %d %s %v", method, path, code, response, err)
		}
	}
}

func (c *clusterChaos) decode(body string, into any) {
	if err := json.Unmarshal([]byte(body), into); err != nil {
		c.t.Fatal(err)
	}
}

// openTunnel announces an instance of the service at a node. It reconnects when the node restarts.
func (c *clusterChaos) openTunnel(n *chaosNode) {
	tunnel, err := announce.Start(c.t.Context(), announce.Config{
		Agent: n.socket, Token: c.token, Route: "tunnel", Path: chaosTunnel, Tunnel: c.service, Drain: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		c.t.Fatal(err)
	}
	n.tunnel = tunnel
}

// add includes a node that has just become ready in requests and writes. It requests each route at once.
func (c *clusterChaos) add(n *chaosNode) {
	if got := n.ask(c.t.Context(), "GET", "/ready", ""); got.status != http.StatusOK {
		c.t.Errorf("%s reports that it is ready, but /ready responds with %d %s %v", n.name, got.status, got.body, got.err)
	}
	for _, path := range chaosPaths {
		c.get(n, "http://"+n.proxy, path)
		c.get(n, "https://"+n.https, path)
	}
	c.living.Lock()
	defer c.living.Unlock()
	c.live = append(c.live, n)
}

// takeOut excludes a node from requests and writes. It returns when no request to its proxy is in progress.
func (c *clusterChaos) takeOut(n *chaosNode) {
	c.living.Lock()
	defer c.living.Unlock()
	c.live = slices.DeleteFunc(c.live, func(other *chaosNode) bool { return other == n })
}

// load writes the data before the other nodes join, so that they have to receive all of it.
func (c *clusterChaos) load() {
	for i := 0; i < chaosValues; i += chaosPutsAtOnce {
		var puts []string
		for j := i; j < min(i+chaosPutsAtOnce, chaosValues); j++ {
			key, value := fmt.Sprintf("data/%d", j), randomText(chaosValueBytes)
			puts = append(puts, fmt.Sprintf(`{"put":{"key":%q,"value":%s}}`, key, value))
			c.written[key] = digest(value)
		}
		c.steady.must("POST", "/v1/txn?wait=none&timeout=30s", `{"then":[`+strings.Join(puts, ",")+`]}`)
	}
	c.say("wrote %d MB", chaosValues*chaosValueBytes/1_000_000)
	var edge sync.WaitGroup
	edge.Go(func() { c.steadyEdge = c.addEdge() })
	for len(c.voters) < chaosVoters {
		c.addVoter(c.newDisk())
	}
	if edge.Wait(); c.t.Failed() {
		c.t.FailNow()
	}
	c.say("started %d voters and an edge", chaosVoters)
	c.last = time.Now()
}

// calm waits until all voters are ready and report that the cluster can lose one of them.
func (c *clusterChaos) calm() {
	began := time.Now()
	for _, n := range c.voters {
		var said struct {
			Ready   bool
			Cluster struct {
				Tolerance string
				Alarms    []string
			}
		}
		for !said.Ready || !strings.HasSuffix(said.Cluster.Tolerance, "continue after the loss of 1") {
			if time.Since(began) > chaosCalm {
				c.t.Fatalf("%s still reports %+v", n.name, said)
			}
			<-time.After(50 * time.Millisecond)
			if code, body, err := n.api("GET", "/v1/status", ""); err == nil && code == http.StatusOK {
				json.Unmarshal([]byte(body), &said)
			}
			select {
			case <-n.exited:
				c.t.Fatalf("%s ended", n.name)
			default:
			}
		}
	}
	c.say("after %v the cluster can lose a node again", time.Since(began).Round(time.Millisecond))
}

// watchMemory measures the memory now and after each interval, until ctx ends.
func (c *clusterChaos) watchMemory(ctx context.Context, interval time.Duration) {
	for ctx.Err() == nil {
		c.measureMemory()
		sleep.For(ctx, interval)
	}
}

var (
	heapBytes    = regexp.MustCompile(`(?m)^# HeapAlloc = (\d+)`)
	residentKiBs = regexp.MustCompile(`(?m)^VmRSS:\s+(\d+)`)
)

// measureMemory records the resident memory of the nodes that never restart, and their heap after a garbage collection.
func (c *clusterChaos) measureMemory() {
	number := func(pattern *regexp.Regexp, text string) int {
		match := pattern.FindStringSubmatch(text)
		if match == nil {
			c.t.Fatalf("no %v in %.200q", pattern, text)
		}
		n, _ := strconv.Atoi(match[1]) // only digits
		return n
	}
	line := fmt.Sprintf("memory at %4.0fs:", time.Since(c.began).Seconds())
	for _, n := range []*chaosNode{c.steady, c.steadyEdge} {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.cmd.Process.Pid))
		if err != nil {
			c.t.Fatal(err)
		}
		heap := number(heapBytes, n.must("GET", "/debug/pprof/heap?gc=1&debug=1", ""))
		line += fmt.Sprintf("  %s RSS %4d MiB, live heap %4d MiB;", n.name, number(residentKiBs, string(status))>>10, heap>>20)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.memory = append(c.memory, strings.TrimSuffix(line, ";"))
}

// report prints the figures of the run. All other goroutines have ended.
func (c *clusterChaos) report() {
	c.say("requests: %d sent, %d failed, %d of these with 404", c.requests.Load(), c.failed.Load(), c.notFound.Load())
	c.say("limit of %d a second: %d admitted, %d refused with 429", chaosLimit, c.admitted.Load(), c.limited.Load())
	c.say("writes: %d acknowledged, %d not, longest time without one %v", c.acknowledged.Load(), c.refused.Load(), c.longest.Round(time.Millisecond))
	for _, f := range chaosFaults {
		c.faults[f.kind] += 0
	}
	for _, kind := range slices.Sorted(maps.Keys(c.faults)) {
		c.say("fault: %3d × %s", c.faults[kind], kind)
	}
	for _, line := range c.memory {
		c.say("%s", line)
	}
}

// check verifies that all nodes have every acknowledged write and the same table.
func (c *clusterChaos) check() {
	var checks sync.WaitGroup
	for _, n := range c.live {
		checks.Go(func() { c.checkKeys(n) })
	}
	checks.Wait()
	// Each node decides for itself how long it keeps the instances of a dead node.
	for deadline := time.Now().Add(chaosCalm); ; <-time.After(100 * time.Millisecond) {
		var tables []string
		for _, n := range c.live {
			var s struct{ Table struct{ Hash string } }
			c.decode(n.must("GET", "/v1/status", ""), &s)
			tables = append(tables, s.Table.Hash)
		}
		if len(slices.Compact(tables)) == 1 {
			c.say("all nodes have the table %s", tables[0])
			return
		}
		if time.Now().After(deadline) {
			c.t.Fatal("the nodes have different tables")
		}
	}
}

// checkKeys verifies that a node has every acknowledged write.
func (c *clusterChaos) checkKeys(n *chaosNode) {
	got := map[string]string{}
	for _, prefix := range []string{"app/", "data/"} {
		var listing struct {
			Entries []struct {
				Key   string
				Value json.RawMessage
			}
		}
		c.decode(n.must("GET", "/v1/kv?consistency=linearizable&prefix="+prefix, ""), &listing)
		for _, e := range listing.Entries {
			got[e.Key] = digest(e.Value)
		}
	}
	for key, hash := range c.written {
		if got[key] != hash {
			c.t.Errorf("%s: %s has the hash %q, the acknowledged value has %q", n.name, key, got[key], hash)
		}
	}
	c.say("%s has %d keys", n.name, len(got))
}
