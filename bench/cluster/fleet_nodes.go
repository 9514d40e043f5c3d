//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"time"

	"grapevine/agent/api"
	"grapevine/announce"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/xslices"
	"grapevine/internal/peer"
)

const (
	maxFleet         = 1000
	fleetServices    = 200
	instancesPerNode = 7
	// requestEvery is the average pause between two requests to a node.
	requestEvery = time.Second
	// Each node has its own loopback address, so it gets the same ports again after a crash.
	fleetHTTP, fleetGossip = ":18080", ":17946"
)

// fleet is a cluster of agent processes. The instances that are announced at them run in this process.
type fleet struct {
	o          options
	nodes      []*fleetNode
	invitation struct{ Token string }
	leader     *fleetNode // at the last agreement
}

type fleetNode struct {
	*process           // nil while it doesn't run
	index              int
	name, host, socket string
	instances          [instancesPerNode]*fleetInstance
	isVoter            bool // at the last agreement
}

type fleetInstance struct {
	*announce.Announcer
	server *httptest.Server
}

func newFleet(ctx context.Context, o options) (f *fleet, err error) {
	if o.agent, err = agentBinary(ctx, o); err != nil {
		return nil, err
	}
	f = &fleet{o: o}
	for i := range o.fleet {
		name := fmt.Sprint("node-", i+1)
		host := fmt.Sprintf("127.77.%d.%d", i/250, i%250+1)
		f.nodes = append(f.nodes, &fleetNode{index: i, name: name, host: host, socket: filepath.Join(o.dirOf(name), "agent.sock")})
	}
	return f, nil
}

func (f *fleet) running() []*fleetNode {
	return xslices.Without(f.nodes, func(n *fleetNode) bool { return n.process == nil })
}

func (f *fleet) close() {
	peer.Each(f.running(), maxFleet, func(_ int, n *fleetNode) { n.crash() })
}

func (n *fleetNode) start(o options, flags ...string) (err error) {
	args := []string{
		"-n", "19", o.agent, "run", "--data-dir", o.dirOf(n.name), "--node", n.name,
		"--http", n.host + fleetHTTP, "--gossip", n.host + fleetGossip, "--admin", "127.0.0.1:0",
	}
	if n.process, err = launch(o, n.name, "nice", append(args, flags...)...); err != nil {
		return err
	}
	n.client = socketClient(n.socket)
	return nil
}

// crash is the failure of a host, and so of its instances too.
func (n *fleetNode) crash() {
	n.kill()
	n.process = nil
	for _, i := range n.instances {
		if i != nil {
			i.kill()
		}
	}
	clear(n.instances[:])
}

func (i *fleetInstance) kill() {
	_ = i.Close() // only a drain can fail, and there is none
	i.server.Close()
}

func serviceName(i int) string { return fmt.Sprint("service-", i%fleetServices) }

// announce starts a new instance. It doesn't stop the one that was in the slot.
func (n *fleetNode) announce(slot int) error {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	service := serviceName(n.index*instancesPerNode + slot)
	announcer, err := announce.Start(context.Background(), announce.Config{
		Agent: "unix://" + n.socket, Route: service, Path: "/" + service + "/{**rest}", Address: server.URL,
		Drain: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		server.Close()
		return err
	}
	n.instances[slot] = &fleetInstance{announcer, server}
	return nil
}

// announceAll starts the instances of each node as soon as that responds.
func (f *fleet) announceAll(ctx context.Context) error {
	return errors.Join(peer.Map(f.nodes, maxFleet, func(n *fleetNode) error {
		err := retry(ctx, func(ctx context.Context) error { return n.call(ctx, http.MethodGet, "/v1/status", "", nil) })
		for slot := 0; slot < instancesPerNode && err == nil; slot++ {
			err = n.announce(slot)
		}
		return err
	})...)
}

// sendRequests uses the quota and the shared limit until ctx is done. Failures are expected while nodes are down.
func (n *fleetNode) sendRequests(ctx context.Context) {
	transport := new(http.Transport)
	defer transport.CloseIdleConnections()
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.host+fleetHTTP+"/limited", nil) // the URL is valid
	for sleep.For(ctx, rand.N(2*requestEvery)) {
		if response, err := transport.RoundTrip(request); err == nil {
			_, _ = io.Copy(io.Discard, response.Body)
			response.Body.Close()
		}
	}
}

// agreement is what all nodes must see alike.
type agreement struct {
	ready            bool
	alive, instances int
	leader, table    string
}

// disagreement returns nil if the running nodes know of exactly those nodes and their instances, and have the same leader and
// table.
func (f *fleet) disagreement(ctx context.Context) error {
	running := f.running()
	want := agreement{ready: true, alive: len(running), instances: len(running) * instancesPerNode}
	f.leader = nil
	for i, n := range running {
		s := api.Status{Cluster: new(api.ClusterStatus)}
		if err := n.call(ctx, http.MethodGet, "/v1/status", "", &s); err != nil {
			return err
		}
		got := agreement{ready: s.Ready, alive: s.Cluster.Alive, instances: s.Instances.All, leader: s.Cluster.Leader, table: s.Table.Hash}
		if i == 0 {
			want.leader, want.table = got.leader, got.table
		}
		if got != want {
			return fmt.Errorf("%s has %+v, want %+v", n.name, got, want)
		}
		n.isVoter = s.Cluster.Role == "voter"
		if n.name == got.leader {
			f.leader = n
		}
	}
	if f.leader == nil {
		return errors.New("no running node leads")
	}
	return nil
}
