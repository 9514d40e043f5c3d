package agenttest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/gateway/tunnel"
	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// Each seed plays deploys of the service shop on three nodes, beside maintenances with and without hold, other routes, restarts and joins.
// deploys_rules_test.go has what must hold after each step. deploys_faults_test.go plays faults that pass.
func TestDeploys(t *testing.T) {
	testutil.Extended(t)
	deployExemptions.Report(t)
	count := uint64(12)
	if os.Getenv("GRAPEVINE_LONG") != "" {
		count = 100
	} else if testutil.Short() {
		count = 1
	}
	for seed := range testseed.Each(t, count) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			inFakeTime(t, func(t *testing.T) {
				d := newDeploys(t, seed)
				for step := 0; step < 60 && !t.Failed(); step++ {
					d.step()
				}
			})
		})
		t.Run(fmt.Sprint("faults,seed=", seed), func(t *testing.T) { playPassingFaults(t, seed) })
	}
}

func TestRestartedNodeAgreesThatAFileHasTakenOver(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		d := newDeploys(t, 31)
		if d.options.Static.Routes["shop"] == nil || d.versions[0].RequireAuth {
			t.Fatal("choose a seed with a file's route and an open service")
		}
		d.versions = d.versions[:1]
		for _, action := range []string{"start", "drain", "maintenance", "wait", "restart"} {
			d.act(action)
			d.AwaitEqual(time.Minute)
		}
	})
}

// shopVersion is a definition of the service. The highest version wins the election.
type shopVersion struct {
	Version     string   `json:"version"`
	Hosts       []string `json:"hosts"`
	Path        string   `json:"path"`
	Remove      string   `json:"pathRemovePrefix,omitempty"`
	RequireAuth bool     `json:"requireAuth,omitempty"`
}

// shopInstance is the value of an instance's key. It has a tunnel, so that it can be reached in fake time.
type shopInstance struct {
	*shopVersion
	Tunnel  bool   `json:"tunnel"`
	Status  string `json:"status,omitempty"`
	Weight  int    `json:"weight"`
	Unready bool   `json:"unready,omitempty"`

	id      string
	node    *agenttest.Simulated
	refuses bool // connections, from its start
}

const shopLinger = 2 * time.Second

type deploys struct {
	*agenttest.Simulation
	t        *testing.T
	random   *rand.Rand
	options  gateway.Options
	versions []*shopVersion
	started  int
	refusing sync.Map // the names of instances

	instances  []*shopInstance
	maintained bool
	holds      bool // the maintenance is on, and has hold
	held       []*heldRequest
	kept       *shopVersion          // the definition that the maintenance must keep, if known
	beaten     map[*shopVersion]bool // those that have lost against it
	rival      string                // the instance of another service with the same path, or ""
}

func drawn[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func newDeploys(t *testing.T, seed uint64) *deploys {
	r := rand.New(rand.NewPCG(seed, 0))
	d := &deploys{Simulation: agenttest.NewSimulation(t, memnet.New(seed), "10.0.0"), t: t, random: r}
	for i := range 3 {
		v := &shopVersion{
			Version: fmt.Sprint(i+1, ".0.0"), Hosts: drawn(r, []string{"a.test"}, []string{"a.test", fmt.Sprintf("v%d.test", i+1)}),
			Path: drawn(r, "/shop/{**r}", "/shop/{**r}", "/shop/new/{**r}"), Remove: drawn(r, "", "", "", "/shop"), RequireAuth: r.IntN(3) == 0,
		}
		if !slices.ContainsFunc(d.versions, v.sameRoute) {
			d.versions = append(d.versions, v)
			t.Logf("%+v", *v)
		}
	}
	routes := drawn(r, "", "", "shop: {hosts: [a.test], path: '/shop/{**r}', respond: {body: file}}", "shop: {path: /shop/x, respond: {body: file}}")
	file, err := spec.ParseFiles(spec.Input{Name: "gateway.yaml", Data: []byte("routes: {" + routes + "}")})
	if err != nil {
		t.Fatal(err)
	}
	d.options = gateway.Options{Static: file, Tunnels: d}
	d.serveInstances()
	for range 3 {
		d.join("voter")
	}
	d.AwaitVoters(3)
	n := d.Nodes[0]
	n.MustSet("gateway/config/announce", fmt.Sprintf(`{"linger":%q}`, shopLinger))
	n.MustSet("gateway/config/auth", fmt.Sprintf(`{"providers":{"main":{"authority":%q,"audience":"a","requireHttpsMetadata":false}}}`, testutil.RefusingURL()))
	n.MustSet("gateway/routes/site", respond("/{**r}", "site"))
	t.Log("file: ", routes)
	return d
}

func (d *deploys) join(role string) {
	n := d.Add()
	n.UseGateway(d.options)
	if len(d.Nodes) > 1 {
		n.Joins(d.Nodes[0].Token(role))
	}
	n.Start()
	d.AwaitMembers(len(d.Nodes))
	d.AwaitLeader(time.Minute)
}

// serveInstances starts the server of all instances. It answers with the name that Dial has sent first.
func (d *deploys) serveInstances() {
	listener, err := d.Network.Host("10.9.0.1").Listen(80)
	if err != nil {
		d.t.Fatal(err)
	}
	type nameKey struct{}
	server := &http.Server{
		Protocols: new(http.Protocols),
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			var name string
			fmt.Fscanln(conn, &name)
			return context.WithValue(ctx, nameKey{}, name)
		},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Context().Value(nameKey{}).(string)) }),
	}
	server.Protocols.SetUnencryptedHTTP2(true)
	go server.Serve(listener)
	d.t.Cleanup(func() { server.Close() })
}

// Dial implements tunneled.Dialer.
func (d *deploys) Dial(ctx context.Context, name string, _ tunnel.Protocol) (net.Conn, context.Context, error) {
	if _, refuses := d.refusing.Load(name); refuses {
		return nil, nil, syscall.ECONNREFUSED
	}
	conn, err := d.Network.Host("10.9.0.2").Dial(ctx, "10.9.0.1:80")
	if err == nil {
		_, err = fmt.Fprintln(conn, name)
	}
	return conn, context.Background(), err
}

func (d *deploys) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *deploys) publish(i *shopInstance) {
	value, err := json.Marshal(i)
	d.must(err)
	d.must(ownKeys(d.t, i.node).Put(kv.Key("gateway/instances/"+i.id), value))
}

func (d *deploys) step() {
	before, elected := d.answers(), d.elected()
	action := drawn(d.random, "start", "start", "start", "drain", "drain", "drain", "end", "end", "end", "end", "sicken", "cure", "maintenance", "maintenance", "wait", "rival", "restart", "join")
	d.act(action)
	d.AwaitEqual(time.Minute)
	time.Sleep(200 * time.Millisecond)
	d.checkHeld()
	d.check(action, before, elected)
	d.holdRequests()
}

func (d *deploys) act(action string) {
	r := d.random
	d.t.Log(action)
	switch action {
	case "start":
		d.started++
		i := &shopInstance{shopVersion: drawn(r, d.versions...), Tunnel: true, Weight: 1, id: fmt.Sprint("shop/", d.started), node: d.Nodes[r.IntN(2)], refuses: r.IntN(4) == 0}
		if i.refuses {
			d.refusing.Store(i.id, nil)
		}
		d.instances = append(d.instances, i)
		d.publish(i)
	case "maintenance":
		d.switchMaintenance()
	case "wait":
		time.Sleep(shopLinger)
	case "rival":
		d.switchRival()
	case "restart": // the first two nodes have the instances
		n := drawn(r, d.Nodes[2:]...)
		n.Stop()
		n.Start()
		d.AwaitMembers(len(d.Nodes))
		d.AwaitLeader(time.Minute)
	case "join":
		if len(d.Nodes) == 3 && d.maintained {
			d.join("edge")
		}
	default:
		if len(d.instances) > 0 {
			d.change(drawn(r, d.instances...), action)
		}
	}
}

func (d *deploys) change(i *shopInstance, action string) {
	switch {
	case action == "end": // a crash, unless it has drained
		d.instances = slices.DeleteFunc(d.instances, func(other *shopInstance) bool { return other == i })
		d.must(ownKeys(d.t, i.node).Withdraw(kv.Key("gateway/instances/" + i.id)))
		return
	case i.Status == "draining":
	case action == "drain":
		i.Status = "draining"
	case action == "cure":
		i.Status, i.Weight = "", 1
		i.Unready = false
	default:
		drawn(d.random, func() { i.Status = "unhealthy" }, func() { i.Weight = 0 }, func() { i.Unready = true })()
	}
	d.publish(i)
}

func (d *deploys) switchMaintenance() {
	d.maintained, d.kept = !d.maintained, nil
	d.holds = d.maintained && d.random.IntN(2) == 0
	window := fmt.Sprintf(`{"enabled":%t}`, d.maintained)
	if d.holds {
		window = fmt.Sprintf(`{"enabled":true,"hold":%q}`, shopHold)
	}
	d.t.Log(window)
	d.Nodes[0].MustSet("gateway/maintenance/shop", window)
}

// switchRival announces or withdraws an open service with the same path. Its id comes before or after shop.
func (d *deploys) switchRival() {
	own := ownKeys(d.t, d.Nodes[0])
	if d.rival != "" {
		// With another path, its route doesn't linger beside the service.
		d.must(own.Put(kv.Key("gateway/instances/"+d.rival), []byte(`{"path":"/elsewhere","tunnel":true}`)))
		d.rival = ""
		return
	}
	d.rival = drawn(d.random, "able/1", "zone/1", "zone/1")
	d.must(own.Put(kv.Key("gateway/instances/"+d.rival), []byte(`{"hosts":["a.test"],"path":"/shop/{**r}","tunnel":true}`)))
}

func (d *deploys) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "maintenance %t, rival %q", d.maintained, d.rival)
	for _, i := range d.instances {
		fmt.Fprintf(&text, "\n%s: version %s, status %q, weight %d, unready %t, refuses %t", i.id, i.Version, i.Status, i.Weight, i.Unready, i.refuses)
	}
	return text.String()
}
