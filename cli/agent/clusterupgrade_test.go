package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/released"
	"grapevine/internal/testing/testutil"
)

// A cluster of the previous release is upgraded node by node. HAProxy and nginx forward requests to the cluster, with the
// configuration from docs/guides/behind-a-proxy.md. No request is lost.
func TestClusterUpgradeLosesNoRequest(t *testing.T) {
	t.Parallel() // most of the time, the test waits for nodes to start
	old := released.Previous().Agent(t)
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "served") }))
	defer backend.Close()

	var nodes []*clusterNode
	var flags []string
	for i := range 3 {
		nodes = append(nodes, startNodeOf(t, old, fmt.Sprint("node-", i+1), t.TempDir(),
			append(flags, "--http", porttest.Reserve(t), "--gossip", porttest.Reserve(t))...))
		flags = []string{"--join", nodes[0].token("voter")}
	}
	for _, n := range nodes {
		n.await("all voters", func(s clusterStatus) bool { return s.Voters == 3 && s.Alive == 3 && s.Leader != "" })
	}
	written := &clusterWriter{acknowledged: map[string]string{}}
	for i := range 100 {
		key, value := fmt.Sprint("app/", i), fmt.Sprint(i)
		nodes[i%3].must("PUT", "/v1/kv/"+key, value)
		written.acknowledged[key] = value
	}

	var balancers []*balancer
	for _, b := range []*balancer{
		{name: "haproxy", args: []string{"-db", "-f"}, rate: newConnections},
		{name: "nginx", args: []string{"-e", "stderr", "-c"}, rate: newConnections / 5},
	} {
		nodes[0].must("PUT", "/v1/kv/gateway/routes/"+b.name+"?wait=all", fmt.Sprintf(`{"path":"/%s","backends":[%q]}`, b.name, backend.URL))
		b.start(t, nodes)
		balancers = append(balancers, b)
	}

	upgrade := func(n *clusterNode, program string) {
		awaitAll(balancers, 100)
		n.stop()
		awaitAll(balancers, 100)
		*n = *startNodeOf(t, program, n.name, n.dir, "--http", n.proxy, "--gossip", n.gossip)
		n.await("all nodes", func(s clusterStatus) bool { return s.Voters == 3 && s.Alive == 3 && s.Leader != "" })
		for _, b := range balancers {
			testutil.Eventually(t, b.name+" uses "+n.name, func() bool { return n.requests(b.name) > 10 })
		}
	}
	leader := awaitLeader(t, nodes)
	order := append(without(nodes, leader), leader)
	for _, n := range order {
		upgrade(n, agentBinary(t))
	}
	if long {
		for _, program := range []string{old, agentBinary(t)} { // downgrade, and upgrade again
			for _, n := range order {
				upgrade(n, program)
			}
		}
	}
	for _, b := range balancers {
		b.load.end()
	}
	for _, n := range nodes {
		written.check(t, n)
	}
}

// balancer is a load balancer in front of the cluster. Each load balancer has its own route, which has the same
// name. So the metrics of this route count the requests that the load balancer has forwarded.
type balancer struct {
	name string
	args []string // arguments before the name of the configuration file
	rate int      // new connections per second
	load *visitors
}

func awaitAll(balancers []*balancer, responses int64) {
	for _, b := range balancers {
		b.load.await(responses)
	}
}

// The load balancer's configuration comes from docs/guides/behind-a-proxy.md. The test replaces the values that match
// these patterns.
var (
	nodeAddress = regexp.MustCompile(`10\.0\.0\.([123]):8080`)
	// On a busy machine, requests may take longer than the timeouts in the how-to.
	timeoutValue = regexp.MustCompile(`(timeout \w+|_timeout) \d+\w`)
)

// start starts the load balancer with the configuration from docs/guides/behind-a-proxy.md. Then it starts the clients.
func (b *balancer) start(t *testing.T, nodes []*clusterNode) {
	t.Helper()
	page, err := os.ReadFile("../../docs/guides/behind-a-proxy.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(page), "```"+b.name+"\n")
	config, _, found := strings.Cut(rest, "```")
	if !found {
		t.Fatalf("the how-to has no settings for %s", b.name)
	}
	config = nodeAddress.ReplaceAllStringFunc(config, func(shown string) string {
		i, _ := strconv.Atoi(nodeAddress.FindStringSubmatch(shown)[1])
		return nodes[i-1].proxy
	})
	config = timeoutValue.ReplaceAllString(config, "$1 5m")

	address := porttest.Reserve(t)
	config = strings.NewReplacer("bind :80\n", "bind "+address+"\n", "listen 80;", "listen "+address+";").Replace(config)
	dir := t.TempDir()
	if b.name == "nginx" {
		paths := ""
		for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
			paths += kind + "_temp_path " + dir + ";\n"
		}
		config = "daemon off; master_process off; pid " + dir + "/pid;\nevents {}\nhttp {\naccess_log off;\n" + paths + config + "}\n"
	}
	path := filepath.Join(dir, "config")
	if err := os.WriteFile(path, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}

	p := testutil.Start(t, exec.Command(testutil.Tool(t, b.name), append(b.args, path)...))
	ask := connectOnce(address, "/"+b.name)
	p.Await(t, b.name+" responds", func() bool { return ask() == nil })
	b.load = visit(t, b.name, b.rate, ask)
}

// requests returns the number of requests for a route that the node has answered since it started.
func (n *clusterNode) requests(route string) (count float64) {
	for line := range strings.Lines(n.must("GET", "/metrics", "")) {
		if strings.HasPrefix(line, "grapevine_requests_total{") && strings.Contains(line, fmt.Sprintf("route=%q", route)) {
			value, _ := strconv.ParseFloat(strings.Fields(line)[1], 64)
			count += value
		}
	}
	return count
}
