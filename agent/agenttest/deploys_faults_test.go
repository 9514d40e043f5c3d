package agenttest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"
	_ "unsafe" // for go:linkname

	"grapevine/agent/agenttest"
	"grapevine/agent/announcing"
	"grapevine/agent/api"
	"grapevine/agent/operation"
	goclient "grapevine/announce"
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/base/reach"
	"grapevine/internal/testing/memnet"
	"grapevine/kv"
)

var (
	exemptRemoved    = deployExemptions.Add("removed", "an instance that an administrator has removed stays away")
	exemptSuperseded = deployExemptions.Add("superseded", "a process whose instance id another one has taken stays away, or the two would take turns")
	exemptDrained    = deployExemptions.Add("drained", "an operator's drain outlasts a mistaken policy")
)

// startAnnouncer is announce.Start with a dialer. Fake time needs one, and the public package has no other use for it.
//
//go:linkname startAnnouncer grapevine/announce.start
func startAnnouncer(context.Context, goclient.Config, reach.Dial) (*goclient.Announcer, error)

// passingFaults has a service that the Go client announces at the first of three nodes. The rule: within a minute after
// its faults have ended, it gets the requests of all nodes again.
type passingFaults struct {
	*agenttest.Simulation
	t       *testing.T
	random  *rand.Rand
	address string

	announcer *goclient.Announcer
	leases    *announcing.Leases
	stopAPI   func()
	denies    bool
	granted   int64 // the token that the policy allows

	token                       atomic.Int64 // the one that the service has
	lease                       atomic.Value // the id in its last heartbeat
	resolverFails, serviceFails atomic.Bool
}

const serviceHost = "10.9.0.1"

func playPassingFaults(t *testing.T, seed uint64) {
	p := &passingFaults{random: rand.New(rand.NewPCG(seed, 1))}
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if p.serviceFails.Load() {
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("Connection", "close") // an idle real connection would stop the fake time
		io.WriteString(w, "shop")
	}))
	defer backend.Close()
	p.address = fmt.Sprint("http://shop.test:", backend.Listener.Addr().(*net.TCPAddr).Port)
	inFakeTime(t, func(t *testing.T) {
		p.t = t
		p.Simulation = agenttest.NewSimulation(t, memnet.New(seed), "10.0.0")
		nodes := deploys{Simulation: p.Simulation, options: gateway.Options{Resolver: p}}
		for range 3 {
			nodes.join("voter")
		}
		p.AwaitVoters(3)
		p.startAPI()
		defer func() { p.stopAPI() }()
		p.announcer = p.announce()
		defer p.announcer.Close()
		p.check("")
		kinds := []string{"policy", "token", "resolver", "link to the agent", "link between nodes", "node", "failures", "health"}
		for i := range uint64(2) {
			kind := kinds[(2*(seed-1)+i)%uint64(len(kinds))] // four seeds have all kinds
			p.play(kind, drawn(p.random, kind, drawn(p.random, kinds...)))
			p.check("")
		}
		p.playException(drawn(p.random, "removed", "superseded", "drained"))
	})
}

// Lookup implements names.Resolver.
func (p *passingFaults) Lookup(context.Context, string) ([]netip.Addr, time.Duration, error) {
	if p.resolverFails.Load() {
		return nil, 0, errors.New("the resolver is down")
	}
	return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, time.Second, nil
}

func (p *passingFaults) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *passingFaults) startAPI() {
	n := p.Nodes[0]
	leases, stop := startLeases(p.t, n)
	p.leases = leases
	p.setPolicy()
	handler := api.New(api.Options{
		Store: n.Store, Leases: leases, Logger: slog.New(slog.DiscardHandler), Node: func() api.Node { return api.Node{ID: n.ID, Name: n.Name} },
	}).Handler(operation.Socket)
	mux := http.NewServeMux()
	mux.Handle("/", handler)
	mux.HandleFunc("PATCH /v1/announce/{lease}", func(w http.ResponseWriter, r *http.Request) {
		p.lease.Store(r.PathValue("lease"))
		handler.ServeHTTP(w, r)
	})
	listener, err := p.Network.Host(n.IP).Listen(8500)
	p.must(err)
	server := &http.Server{Handler: mux}
	go server.Serve(listener)
	p.stopAPI = func() {
		stop()
		server.Close()
	}
}

func (p *passingFaults) setPolicy() {
	text := fmt.Sprintf(`{"default":"deny","grants":[{"token":%q,"routes":["shop"],"paths":["/shop/**"]}]}`, announcing.HashToken(fmt.Sprint(p.granted)))
	if p.denies {
		text = `{"default":"deny"}`
	}
	decoded, err := spec.Decode("gateway/config/announce", []byte(text), spec.FormJSON)
	p.must(err)
	p.leases.SetPolicy(decoded.Value.(*spec.Announce))
}

func (p *passingFaults) announce() *goclient.Announcer {
	config := goclient.Config{
		Agent: "unix:///agent.sock", Route: "shop", Instance: "one", Path: "/shop/{**r}", Address: p.address, Drain: -1,
		Retry: true, FindToken: func() string { return fmt.Sprint(p.token.Load()) }, Logger: slog.New(slog.NewTextHandler(p.t.Output(), nil)),
	}
	time.Sleep(time.Nanosecond) // a start time of whole seconds identifies no process
	a, err := startAnnouncer(p.t.Context(), config, func(ctx context.Context, _ reach.Address) (net.Conn, error) {
		return p.Network.Host(serviceHost).Dial(ctx, p.Nodes[0].IP+":8500")
	})
	p.must(err)
	return a
}

// play lets two faults overlap, or plays one if they are equal. Clients keep asking meanwhile.
func (p *passingFaults) play(first, second string) {
	ends := []func(){p.begin(first)}
	if second != first {
		ends = append(ends, p.begin(second))
	}
	for _, i := range p.random.Perm(len(ends)) {
		lasts := drawn(p.random, time.Second, 20*time.Second, 90*time.Second)
		for range 10 {
			time.Sleep(lasts / 10)
			p.unserved()
		}
		ends[i]()
	}
}

func (p *passingFaults) begin(kind string) (end func()) {
	p.t.Log("fault: ", kind)
	switch kind {
	case "policy":
		p.denies = true
		p.setPolicy()
		return func() {
			p.denies = false
			p.setPolicy()
		}
	case "token": // the service gets the next one too late
		p.granted++
		p.setPolicy()
		return func() { p.token.Store(p.granted) }
	case "resolver":
		p.resolverFails.Store(true)
		return func() { p.resolverFails.Store(false) }
	case "link to the agent":
		p.Network.Block(p.Nodes[0].IP, serviceHost)
		return func() { p.Network.Unblock(p.Nodes[0].IP, serviceHost) }
	case "link between nodes":
		p.Partition(drawn(p.random, p.Nodes...))
		return p.Network.Heal
	case "node":
		return p.crash(drawn(p.random, p.Nodes[:2]...))
	case "failures":
		p.serviceFails.Store(true)
		return func() { p.serviceFails.Store(false) }
	}
	p.must(p.announcer.SetStatus(goclient.Unhealthy))
	return func() { p.must(p.announcer.SetStatus(goclient.Healthy)) }
}

func (p *passingFaults) crash(n *agenttest.Simulated) (restart func()) {
	if n == p.Nodes[0] {
		p.stopAPI()
	}
	n.Crash()
	return func() {
		n.Start()
		if n == p.Nodes[0] {
			p.startAPI()
		}
	}
}

func (p *passingFaults) playException(name string) {
	switch name {
	case "removed":
		p.must(p.announcer.SetUnready(p.t.Context(), false)) // shows the lease's id
		lease, err := p.leases.Lease(p.lease.Load().(string))
		p.must(err)
		lease.Withdraw()
	case "superseded":
		p.must(p.announce().Close())
	case "drained":
		_, err := p.leases.Drain(p.t.Context(), kv.Key(p.announcer.Status().Key), "")
		p.must(err)
	}
	repair := p.begin("policy")
	time.Sleep(time.Second)
	repair()
	p.check(name)
}

// unserved returns the answers of the running nodes that don't come from the service.
func (p *passingFaults) unserved() (answers []string) {
	for _, n := range p.Nodes {
		if !n.Up() {
			continue
		}
		if got := (shopRequest{n, "a.test", "/shop/x"}).ask(p.t.Context()); got != "shop" {
			answers = append(answers, n.Name+": "+got)
		}
	}
	return answers
}

func (p *passingFaults) check(exception string) {
	for range 12 {
		time.Sleep(5 * time.Second)
		isBack := p.announcer.Status().State == goclient.Announced && len(p.unserved()) == 0
		if isBack {
			break
		}
	}
	want := 0
	if exemptRemoved.If(exception == "removed") || exemptSuperseded.If(exception == "superseded") || exemptDrained.If(exception == "drained") {
		want = len(p.Nodes)
	}
	if got := p.unserved(); len(got) != want {
		p.t.Fatalf("a minute after the faults (exception %q), the service is missing on %q, want %d nodes; its announcer's error: %v", exception, got, want, p.announcer.Err())
	}
}
