//go:build !portable

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/testing/consultest"
	"grapevine/internal/testing/dnsmasqtest"
	"grapevine/internal/testing/kubetest"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/released"
	"grapevine/internal/testing/testutil"
)

const discoveringRoute = `{"path":"/warehouse/{**rest}","cluster":"warehouse"}`

// startPod starts a backend that responds with its name, and returns its port.
func startPod(t *testing.T, name, address string) (port int, stop func()) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, name) })}}
	server.Start()
	t.Cleanup(server.Close)
	return listener.Addr().(*net.TCPAddr).Port, server.Close
}

type discoveredInstance struct{ Instance, Owner, Use string }

func (p *process) discovered() []discoveredInstance {
	var list struct{ Instances []discoveredInstance }
	if err := json.Unmarshal([]byte(p.must("GET", "/v1/instances", "")), &list); err != nil {
		p.t.Fatal(err)
	}
	return list.Instances
}

// awaitUsed waits until exactly these instances get requests, each listed once.
func (p *process) awaitUsed(want ...string) {
	p.t.Helper()
	testutil.Eventually(p.t, fmt.Sprint("the instances ", want), func() bool {
		var used []string
		for _, i := range p.discovered() {
			if i.Use == "yes" {
				used = append(used, i.Instance)
			}
		}
		return slices.Equal(used, want)
	})
}

func (p *process) wantServed(prefix string) {
	p.t.Helper()
	if body, err := askOnce(p.proxy, "/warehouse/x"); err != nil || !strings.HasPrefix(body, prefix) {
		p.t.Errorf("got %q and %v, want a response of %s", body, err, prefix)
	}
}

// deployment plays the controllers and the kubelet for the service warehouse.
type deployment struct {
	t       *testing.T
	server  *kubetest.Server
	pods    []kubetest.Endpoint
	stops   []func()
	started int
}

const podPort = 8080

func (d *deployment) add() {
	d.started++
	pod := kubetest.Endpoint{Pod: fmt.Sprintf("pod-%03d", d.started), Address: fmt.Sprint("192.0.2.", d.started)}
	_, stop := startPod(d.t, pod.Pod, fmt.Sprint(pod.Address, ":", podPort))
	d.pods, d.stops = append(d.pods, pod), append(d.stops, stop)
}

// publish writes the slice, and waits until the nodes use exactly the ready pods.
func (d *deployment) publish(nodes []*clusterNode) {
	d.t.Helper()
	d.server.SetEndpointSlice(kubetest.EndpointSlice{Service: "warehouse", Ports: []kubetest.Port{{Name: "http", Port: podPort}}, Endpoints: d.pods})
	var ready []string
	for _, pod := range d.pods {
		if !pod.Terminating {
			ready = append(ready, pod.Pod)
		}
	}
	for _, n := range nodes {
		n.awaitUsed(ready...)
	}
}

// replace replaces the oldest pod. It ends when the nodes have sent it their last request, as with a preStop hook.
func (d *deployment) replace(nodes []*clusterNode, load *traffic) {
	d.t.Helper()
	d.add()
	d.pods[0].Terminating = true
	d.publish(nodes)
	sent := load.sent.Load()
	testutil.Eventually(d.t, "more requests", func() bool { return load.sent.Load() >= sent+workers })
	d.stops[0]()
	d.pods, d.stops = d.pods[1:], d.stops[1:]
	d.publish(nodes)
}

// The first node is the leader, and has no credentials.
// GRAPEVINE_LONG raises the request rate.
func TestDiscoveryInKubernetes(t *testing.T) {
	testutil.Slow(t)
	t.Setenv("GRAPEVINE_PROGRAMS", binaries(t)) // the namespace has no network to build them with
	if !kubetest.InNamespace(t) {
		return
	}
	d := &deployment{t: t, server: kubetest.Start(t)}
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	start := func(i int, dir string, flags ...string) *clusterNode {
		t.Setenv("KUBECONFIG", []string{"", d.server.Kubeconfig, d.server.Kubeconfig}[i])
		return startNode(t, fmt.Sprint("node-", i+1), dir, append(flags, "--gossip", fmt.Sprint("127.0.0.1:", 7001+i))...)
	}
	nodes := []*clusterNode{start(0, t.TempDir())}
	for i := 1; i < 3; i++ {
		nodes = append(nodes, start(i, t.TempDir(), "--join", nodes[0].token("voter")))
	}
	nodes[0].await("all voters", func(s clusterStatus) bool { return s.Voters == 3 })
	nodes[0].must("PUT", "/v1/kv/gateway/clusters/warehouse", `{"discover":{"kubernetes":{"service":"warehouse","port":"http"}}}`)
	nodes[0].must("PUT", "/v1/kv/gateway/routes/warehouse?wait=all", discoveringRoute)
	for range 3 {
		d.add()
	}
	d.publish(nodes)

	load := startTraffic(t, nodes)
	for range 50 {
		d.replace(nodes, load)
	}

	t.Log("the API server restarts")
	d.server.Stop()
	nodes[0].awaitText("/v1/status", "cluster warehouse can't discover its instances", "the last list is served")
	nodes[0].awaitText("/v1/events", "discovery.failed")
	d.server.Restart()
	d.replace(nodes, load)

	t.Log("the watching node dies")
	nodes[0].awaitText("/v1/instances", `"owner":"node-2"`)
	load.leave(1)
	nodes[1].kill()
	living := without(nodes, nodes[1])
	d.replace(living, load)
	nodes[0].awaitText("/v1/instances", `"owner":"node-3"`)
	load.end()

	t.Log("all nodes restart while the API server is down")
	d.server.Stop()
	for _, n := range living {
		n.stop()
	}
	for _, i := range []int{0, 2, 1} { // the last one has an old list on its disk
		nodes[i] = start(i, nodes[i].dir)
		nodes[i].awaitUsed(d.pods[0].Pod, d.pods[1].Pod, d.pods[2].Pod)
		nodes[i].wantServed("pod-")
	}
	nodes[0].awaitText("/v1/status", "the last list is served", "connection refused")
}

func TestDiscoveryInConsul(t *testing.T) {
	testutil.Slow(t)
	consul := consultest.Start(t, consultest.Options{})
	t.Setenv("CONSUL_HTTP_ADDR", consul.Address)
	port, _ := startPod(t, "one", "127.0.0.1:0")
	dir := t.TempDir()
	run := exec.Command(agentBinary(t), "run", "--dev", "--http", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--socket", filepath.Join(dir, "agent.sock"), "--listener", "inner=http://127.0.0.1:0")
	run.Env = append(os.Environ(), "AGENT_GOSSIP=")
	p := startCommand(t, dir, run)
	var s struct{ Listeners struct{ Inner string } }
	if err := json.Unmarshal([]byte(p.must("GET", "/v1/status", "")), &s); err != nil {
		t.Fatal(err)
	}
	inner, err := net.ResolveTCPAddr("tcp", s.Listeners.Inner)
	if err != nil {
		t.Fatal(err)
	}
	consul.Register(consultest.Service{Name: "warehouse", ID: "one", Address: "127.0.0.1", Port: port})
	consul.Register(consultest.Service{Name: "warehouse", ID: "listener", Address: "127.0.0.1", Port: inner.Port})
	p.must("PUT", "/v1/kv/gateway/clusters/warehouse", `{"discover":{"consul":{"service":"warehouse"}}}`)
	p.must("PUT", "/v1/kv/gateway/routes/warehouse", discoveringRoute)
	p.awaitText("/v1/instances", `"use":"yes"`, "it has the address of a named listener")
	p.wantServed("one")

	follower := porttest.Reserve(t)
	own := exec.Command(programs.Path(t, "gateway"), "-listen", follower)
	own.Env, own.Dir = append(os.Environ(), "AGENT_ADDR=unix://"+p.socket), t.TempDir()
	testutil.Start(t, own).Await(t, "a gateway that follows the agent serves the instance", func() bool {
		body, _ := askOnce(follower, "/warehouse/x")
		return body == "one"
	})

	_, listed, _ := p.cli("instances", "list")
	testutil.Contains(t, listed, "SOURCE", "consul warehouse")
	_, _, refusal := p.cli("instances", "drain", "warehouse/"+p.discovered()[1].Instance)
	testutil.Contains(t, refusal, "use consul maint")

	consul.Deregister("one")
	p.awaitUsed()
	_, explained, _ := p.cli("routes", "explain", "/warehouse/x")
	testutil.Contains(t, explained, "consul warehouse lists no instance that can get requests")
}

// The previous release forwards the keys of a list in several parts, and stays a member.
func TestDiscoveryInDNSBesideARelease(t *testing.T) {
	program := released.Previous().Agent(t)
	const name = "_http._tcp.warehouse.test"
	records := func(pod string) []string {
		port, _ := startPod(t, pod, "127.0.0.1:0")
		lines := []string{dnsmasqtest.Host("pod.test", "127.0.0.1"), dnsmasqtest.SRV(name, "pod.test", port, 1, 1), dnsmasqtest.Host("backup.test", "127.0.0.2")}
		for i := range 100 { // never used
			lines = append(lines, dnsmasqtest.SRV(name, "backup.test", 1+i, 2, 1))
		}
		return lines
	}
	dns := dnsmasqtest.Start(t, records("first")...)
	file := filepath.Join(t.TempDir(), "config.yaml")
	config := `{routes: {warehouse: ` + discoveringRoute + `}, clusters: {warehouse: {discover: {dns: ` + name + `}}}}`
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	old := startNodeOf(t, program, "old", t.TempDir(), "--gossip", "127.0.0.1:0")
	var nodes []*clusterNode
	for i, server := range []string{"off", dns.Address} {
		nodes = append(nodes, startNode(t, fmt.Sprint("new-", i), t.TempDir(), "--gossip", "127.0.0.1:0", "--join", old.token("voter"), "--config", file, "--discovery-dns", server))
	}
	awaitPod := func(pod string) {
		for _, n := range nodes {
			testutil.Eventually(t, n.name+" serves "+pod, func() bool {
				body, _ := askOnce(n.proxy, "/warehouse/x")
				return body == pod
			})
		}
	}
	awaitPod("first")
	dns.Set(records("second")...)
	awaitPod("second")
	dns.Stop()
	nodes[0].awaitText("/v1/status", "the last list is served")
	nodes[0].wantServed("second")
	testutil.Eventually(t, "the release has the second part", func() bool {
		_, keys, _ := old.cli("config", "list", "gateway/nodes/discovered/")
		return strings.Contains(keys, "/0001")
	})
	old.must("PUT", "/v1/kv/gateway/routes/other?wait=all", `{"path":"/other","respond":{"status":200}}`)
}
