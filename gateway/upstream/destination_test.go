package upstream

import (
	"context"
	"io"
	"net"
	"os"
	"syscall"
	"testing"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// A destination object is reused while its configuration and its cluster's are unchanged. Its load is kept while
// its address is unchanged.
func TestDestinationReuse(t *testing.T) {
	f := newFixture(t)
	destinations := func(cluster string) []*Destination {
		t.Helper()
		file, err := spec.ParseFiles(spec.Input{Name: "gateway.yaml", Data: []byte("clusters: {c: {" + cluster + "}}")})
		if err != nil {
			t.Fatal(err)
		}
		f.put(plan.ClusterPrefix+"c", string(spec.Encode(file.Clusters["c"])))
		c := f.cluster("c")
		c.start()
		return c.destinations
	}
	const a, b = "a: {address: 'http://a.test:1'}", "b: {address: 'http://b.test:1', weight: 2}"
	for _, c := range []struct {
		what, cluster string
		same, load    bool // of the last destination, b
	}{
		{what: "nothing changed", cluster: "destinations: {" + a + ", " + b + "}", same: true, load: true},
		{what: "address of a", cluster: "destinations: {a: {address: 'http://a.test:2'}, " + b + "}", same: true, load: true},
		{what: "a removed, so that nothing is measured", cluster: "destinations: {" + b + "}", load: true},
		{what: "a renamed", cluster: "destinations: {aa: {address: 'http://a.test:1'}, " + b + "}", same: true, load: true},
		{what: "aa added before b", cluster: "destinations: {" + a + ", aa: {address: 'http://aa.test:1'}, " + b + "}", same: true, load: true},
		{what: "weight of b", cluster: "destinations: {" + a + ", b: {address: 'http://b.test:1', weight: 3}}", load: true},
		{what: "status of b", cluster: "destinations: {" + a + ", b: {address: 'http://b.test:1', weight: 2, status: degraded}}", load: true},
		{what: "region of b", cluster: "destinations: {" + a + ", b: {address: 'http://b.test:1', weight: 2, region: eu}}", load: true},
		{what: "address of b", cluster: "destinations: {" + a + ", b: {address: 'http://b.test:2', weight: 2}}"},
		{what: "id of b", cluster: "destinations: {" + a + ", z: {address: 'http://b.test:1', weight: 2}}", load: true},
		{what: "load balancing", cluster: "loadBalancing: latency, destinations: {" + a + ", " + b + "}", load: true},
		{what: "ejection policy", cluster: "health: {passive: {consecutiveFailures: 3}}, destinations: {" + a + ", " + b + "}", load: true},
	} {
		was := destinations("destinations: {" + a + ", " + b + "}")[1]
		list := destinations(c.cluster)
		now := list[len(list)-1]
		if same, load := was == now, was.load == now.load; same != c.same || load != c.load {
			t.Errorf("%s: destination reused: %t, load kept: %t; want %t, %t", c.what, same, load, c.same, c.load)
		}
		planned := f.cluster("c").Planned.Destinations[len(list)-1]
		if now.weight != planned.Weight || now.status.Value() != planned.Status || now.region.Value() != planned.Region || now.address != string(planned.Address) {
			t.Errorf("%s: %+v doesn't match its plan %+v", c.what, now, planned)
		}
	}
}

// Errors for which this node or the client is responsible don't count as failures of the destination.
func TestIsDestinationFailure(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	for _, tt := range []struct {
		phase exchange.Phase
		err   error
		its   bool
	}{
		{exchange.PhaseConnect, refused, true},
		{exchange.PhaseExchange, io.ErrUnexpectedEOF, true},
		{exchange.PhaseTimeout, exchange.ErrTimeout, true},
		{exchange.PhaseConnect, &net.OpError{Op: "dial", Err: os.NewSyscallError("socket", syscall.EMFILE)}, false},
		{exchange.PhaseConnect, &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.EADDRNOTAVAIL)}, false},
		{exchange.PhaseExchange, syscall.EMFILE, true}, // the destination's error, not the node's
		{exchange.PhaseClientGone, context.Canceled, false},
		{exchange.PhaseAborted, context.Canceled, false},
		{exchange.PhaseRequestBody, io.ErrUnexpectedEOF, false},
	} {
		if its := isDestinationFailure(&exchange.AttemptError{Phase: tt.phase, Err: tt.err}); its != tt.its {
			t.Errorf("%s, %v: %v", tt.phase, tt.err, its)
		}
	}
}
