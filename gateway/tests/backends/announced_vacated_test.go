package backends_test

import (
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

type isolatablePeers struct{ cutOff atomic.Bool }

func (*isolatablePeers) Gateways() (string, []string, <-chan struct{}) {
	return gatewaytest.OwnNode, []string{gatewaytest.OwnNode}, nil
}
func (*isolatablePeers) Put(kv.Key, []byte) error { return nil }
func (*isolatablePeers) Withdraw(...kv.Key) error { return nil }
func (p *isolatablePeers) CutOff() bool           { return p.cutOff.Load() }

// reusedAddress is the address of the instance r/1 of node2. At first, nothing listens on it.
type reusedAddress struct {
	*gatewaytest.Announcer
	peers       isolatablePeers
	address     string
	entry       kv.Entry
	connections atomic.Int32
	received    atomic.Bool // a connection has carried data
}

func announceClosedPort(t *testing.T, cluster string) *reusedAddress {
	testutil.NeedsLoopbackNetwork(t)
	// The listener on 127.0.0.1 keeps the port from tests that run at the same time.
	r := &reusedAddress{address: strings.Replace(gatewaytest.Backend(t, "unused"), "127.0.0.1", "127.0.3.1", 1)}
	r.Announcer = gatewaytest.AnnounceTo(t, gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Peers: &r.peers}))
	r.putValid("gateway/clusters/r", cluster)
	value := gatewaytest.Values("/r", r.address, "openapi", `"/doc"`)
	other(r.Announcer, "node2", 1, ephemeral.Op{Key: gatewaytest.InstanceKey("r/1"), Value: []byte(value)})
	return r
}

func (r *reusedAddress) putValid(key, value string) {
	gatewaytest.MustSucceed(r.T, r.Check(kv.Put(kv.Key(key), []byte(value))))
	r.Put(key, value)
}

func (r *reusedAddress) setNode(state ephemeral.State) {
	r.Store.SetOwner("node2", state)
	settle(r.Announcer)
	r.entry, _ = r.Store.View().Get(gatewaytest.InstanceKey("r/1"))
}

func (r *reusedAddress) listen() {
	listener, err := net.Listen("tcp", strings.TrimPrefix(r.address, "http://"))
	gatewaytest.MustSucceed(r.T, err)
	server := &http.Server{
		Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}),
		ConnState: func(_ net.Conn, state http.ConnState) {
			if state == http.StateNew {
				r.connections.Add(1)
			}
			if state == http.StateActive {
				r.received.Store(true)
			}
		},
	}
	go server.Serve(listener)
	r.T.Cleanup(func() { server.Close() })
}

// changeOwner lets the node die and a request fail, and then listens.
func (r *reusedAddress) changeOwner() {
	r.setNode(ephemeral.Orphaned)
	r.WantStatus("/r", 503)
	r.listen()
}

func TestNothingReachesTheNextOwnerOfAnAddress(t *testing.T) {
	t.Parallel()
	for name, cluster := range map[string]string{
		"default":     `{}`,
		"checks":      `{"health":{"active":{"path":"/up","interval":"100ms"}}}`,
		"trials":      `{"health":{"passive":{"consecutiveFailures":1,"ejectFor":"100ms","maxEjectedPercent":100}}}`,
		"no ejection": `{"health":{"passive":{"enabled":false}}}`,
		"queue":       `{"maxConnections":1,"queue":{"timeout":"10ms"}}`,
		"http2":       `{"http2":"on"}`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := announceClosedPort(t, cluster)
			backends := `"backends":["` + gatewaytest.Backend(t, "b") + `"]`
			r.putValid("gateway/config/openapi", `{}`)
			r.putValid("gateway/routes/held", `{"path":"/held","cluster":"r","hold":"30ms"}`)
			r.putValid("gateway/routes/mirror", `{"path":"/mirror",`+backends+`,"mirror":{"cluster":"r","percent":100}}`)
			r.putValid("gateway/routes/auth", `{"path":"/auth",`+backends+`,"forwardAuth":{"cluster":"r"}}`)
			r.changeOwner()
			var dialing int32
			if name == "checks" { // a check that was already dialing may connect, and must then send nothing
				dialing = 1
			}
			tryAll := func(when string) {
				for _, path := range []string{"/mirror", "/auth", "/openapi.json", "/held"} {
					if r.Get(path).StatusCode == 404 {
						t.Errorf("%s has no route", path)
					}
				}
				r.Get("/r").WantProblem(t, 503, "no_healthy_destination")
				if answers := r.Gateway.IsReachable(r.entry); answers || r.received.Load() || r.connections.Load() > dialing {
					t.Fatalf("%s: the next owner got %d connections (with data: %t), and Answers returns %t", when, r.connections.Load(), r.received.Load(), answers)
				}
			}
			<-time.After(250 * time.Millisecond) // for health checks, and the end of the ejection
			tryAll("at first")
			if s := instance(r.Announcer, "r/1"); s.Use != "no" || !strings.Contains(s.Why, "new announcement") {
				t.Errorf("got %+v; want an unused instance, with the reason", s)
			}
			r.putValid("gateway/clusters/r", `{"http2":"off"}`)
			tryAll("with another pool")
			r.Store.SilenceOwned("node2", r.entry.Key)
			settle(r.Announcer)
			if r.Gateway.IsReachable(r.entry) {
				t.Error("the hidden instance counts as reachable")
			}
			r.Store.UnsilenceOwned("node2", r.entry.Key)
			settle(r.Announcer)
			tryAll("after it was hidden")
		})
	}
}

func TestWhenAnOrphansAddressIsUsed(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		want int
		run  func(r *reusedAddress)
	}{
		"only the probe has failed": {503, func(r *reusedAddress) {
			r.setNode(ephemeral.Orphaned)
			r.Gateway.IsReachable(r.entry)
			r.listen()
		}},
		"it failed before the death was noticed": {503, func(r *reusedAddress) {
			r.WantStatus("/r", 503)
			r.setNode(ephemeral.Orphaned)
			r.listen()
		}},
		"an operator's route has a connection to it": {503, func(r *reusedAddress) {
			r.changeOwner()
			r.putValid("gateway/routes/own", gatewaytest.Route("/own", r.address))
			r.WantStatus("/own", 200)
		}},
		"it got its new owner before the death was noticed": {503, func(r *reusedAddress) {
			r.WantStatus("/r", 503)
			r.listen()
			r.WantStatus("/r", 200)
			r.setNode(ephemeral.Orphaned)
		}},
		"its node is back": {200, func(r *reusedAddress) {
			r.changeOwner()
			r.setNode(ephemeral.Active)
		}},
		"its node was back": {200, func(r *reusedAddress) {
			r.changeOwner()
			r.setNode(ephemeral.Active)
			r.setNode(ephemeral.Orphaned)
		}},
		"it is announced again": {200, func(r *reusedAddress) {
			r.changeOwner()
			r.Announce("r/2", "/r", r.address)
		}},
		"this node is cut off": {200, func(r *reusedAddress) {
			r.peers.cutOff.Store(true)
			r.changeOwner()
		}},
		"this node learns that it is cut off": {200, func(r *reusedAddress) {
			r.changeOwner()
			r.peers.cutOff.Store(true)
			r.Gateway.IsReachable(r.entry)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := announceClosedPort(t, `{}`)
			row.run(r)
			r.WantStatus("/r", row.want)
		})
	}
}
