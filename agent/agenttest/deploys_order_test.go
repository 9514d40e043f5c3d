package agenttest_test

import (
	"sync/atomic"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/memnet"
)

// A gateway that is busy builds one table for several changes, and so can't tell which came first.
func TestNodesAgreeAfterMissingTheOrderOfChanges(t *testing.T) {
	const fileRoute = "shop: {hosts: [a.test], path: '/shop/{**r}', respond: {body: file}}"
	for _, row := range []struct {
		name, file string
		play       func(d *pausedDeploys)
		host, want string
	}{
		{"a file takes over before the maintenance", fileRoute, func(d *pausedDeploys) {
			i := d.announce("1.0.0", "a.test")
			d.without(d.follower, func() {
				d.settled(i, "drain")
				d.maintain("gateway/maintenance/shop")
			})
		}, "a.test", "file"},
		{"a file takes over after a crash", fileRoute, func(d *pausedDeploys) {
			i := d.announce("1.0.0", "a.test")
			d.without(d.follower, func() {
				d.settled(i, "end")
				d.maintain("gateway/maintenance/shop")
			})
		}, "a.test", "file"},
		{"the leader misses an instance during the maintenance", fileRoute, func(d *pausedDeploys) {
			d.maintain("gateway/maintenance/shop")
			d.interval = 500 * time.Millisecond // shorter than the others wait before they write
			d.without(d.leader, func() { d.settled(d.announce("1.0.0", "a.test"), "end") })
		}, "a.test", "maintenance"},
		{"a standby is elected before the maintenance", "", func(d *pausedDeploys) {
			d.announce("1.0.0", "a.test")
			i := d.announce("2.0.0", "a.test", "v2.test")
			d.without(d.follower, func() {
				d.settled(i, "drain")
				d.maintain("gateway/maintenance/shop")
			})
		}, "v2.test", "site"},
		{"the leader doesn't know the stopped service", "", func(d *pausedDeploys) {
			d.interval = 500 * time.Millisecond
			d.without(d.leader, func() { d.settled(d.announce("1.0.0", "a.test"), "drain", "end") })
			d.maintain("gateway/maintenance/shop")
		}, "a.test", "maintenance"},
		{"the route expires before the maintenance of the gateway", "", func(d *pausedDeploys) {
			i := d.announce("1.0.0", "a.test")
			d.without(d.follower, func() {
				d.settled(i, "drain", "end")
				d.maintain("gateway/maintenance")
			})
		}, "a.test", "maintenance"},
		{"a file takes over before the maintenance of the gateway", fileRoute, func(d *pausedDeploys) {
			i := d.announce("1.0.0", "a.test")
			d.without(d.follower, func() {
				d.settled(i, "drain", "end")
				d.maintain("gateway/maintenance")
			})
		}, "a.test", "maintenance"},
	} {
		t.Run(row.name, func(t *testing.T) {
			inFakeTime(t, func(t *testing.T) {
				d := newPausedDeploys(t, row.file)
				row.play(d)
				time.Sleep(settleTime)
				d.AwaitEqual(time.Second)
				for _, n := range d.Nodes {
					if got := d.ask(shopRequest{n, row.host, "/shop/x"}); got != row.want {
						t.Errorf("%s answers %q, want %q", n.Name, got, row.want)
					}
				}
				agreed := d.leader.Store.View().Rev()
				time.Sleep(settleTime)
				if now := d.leader.Store.View().Rev(); now != agreed {
					t.Errorf("the nodes keep writing: revision %s, was %s", now, agreed)
				}
			})
		})
	}
}

// settleTime is the fake time after which a change has reached all nodes, and a route without instances has expired.
const settleTime = 5 * shopLinger

// pausedDeploys is a cluster in which a test can keep a gateway from building tables.
type pausedDeploys struct {
	*deploys
	leader, follower *agenttest.Simulated
	// interval is the time after each change of an instance.
	interval time.Duration
	// pauses has an element for each node. Its gateway stops after the next table, until the channel is closed.
	pauses map[*agenttest.Simulated]*atomic.Pointer[chan struct{}]
}

func newPausedDeploys(t *testing.T, routes string) *pausedDeploys {
	file, err := spec.ParseFiles(spec.Input{Name: "gateway.yaml", Data: []byte("routes: {" + routes + "}")})
	if err != nil {
		t.Fatal(err)
	}
	d := &pausedDeploys{
		deploys:  &deploys{Simulation: agenttest.NewSimulation(t, memnet.New(1), "10.0.0"), t: t},
		interval: settleTime,
		pauses:   map[*agenttest.Simulated]*atomic.Pointer[chan struct{}]{},
	}
	d.serveInstances()
	for i := range 3 {
		pause := new(atomic.Pointer[chan struct{}])
		d.options = gateway.Options{Static: file, Tunnels: d, OnSwap: func(*gateway.Table) {
			if resumed := pause.Swap(nil); resumed != nil {
				<-*resumed
			}
		}}
		d.join("voter")
		d.pauses[d.Nodes[i]] = pause
	}
	d.AwaitVoters(3)
	d.leader = d.AwaitLeader(time.Minute)
	d.follower = d.Nodes[2]
	if d.follower == d.leader {
		d.follower = d.Nodes[1]
	}
	d.leader.MustSet("gateway/config/announce", `{"linger":"`+shopLinger.String()+`"}`)
	return d
}

// without makes changes while the gateway of n builds no table. Nothing may be written while the leader pauses, because it
// checks writes with its gateway.
func (d *pausedDeploys) without(n *agenttest.Simulated, changes func()) {
	time.Sleep(settleTime)
	resumed := make(chan struct{})
	d.pauses[n].Store(&resumed)
	d.leader.MustSet("gateway/routes/site", respond("/{**r}", "site"))
	n.Await("the gateway pauses", time.Minute, func() bool { return d.pauses[n].Load() == nil })
	changes()
	close(resumed)
	time.Sleep(settleTime)
}

func (d *pausedDeploys) announce(version string, hosts ...string) *shopInstance {
	v := &shopVersion{Version: version, Hosts: hosts, Path: "/shop/{**r}"}
	i := &shopInstance{shopVersion: v, Tunnel: true, Weight: 1, id: "shop/" + version, node: d.Nodes[0]}
	d.publish(i)
	time.Sleep(d.interval)
	return i
}

// settled changes an instance, and lets each change reach all nodes.
func (d *pausedDeploys) settled(i *shopInstance, actions ...string) {
	for _, action := range actions {
		d.change(i, action)
		time.Sleep(d.interval)
	}
}

func (d *pausedDeploys) maintain(key string) {
	d.leader.MustSet(key, `{"enabled":true}`)
	time.Sleep(settleTime)
}
