package backends_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// clusterOf returns the value of a cluster's key. Destinations that weights doesn't contain get no weight field.
func clusterOf(policy string, weights map[string]int, addresses map[string]string) string {
	destinations := map[string]any{}
	for name, address := range addresses {
		if weight, given := weights[name]; given {
			destinations[name] = map[string]any{"address": address, "weight": weight}
		} else {
			destinations[name] = address
		}
	}
	cluster := map[string]any{"destinations": destinations}
	balancing, hashOn, _ := strings.Cut(policy, " ")
	if balancing != "" {
		cluster["loadBalancing"] = balancing
	}
	if hashOn != "" {
		cluster["hashOn"] = hashOn
	}
	value, err := json.Marshal(cluster)
	if err != nil {
		panic(err)
	}
	return string(value)
}

// all policies, as clusterOf reads them.
var policies = []string{"", "roundRobin", "random", "leastRequest", "powerOfTwo", "latency", "hash", "hash path", "hash header:X-Key"}

// count sends n requests in sequence and returns how many each backend answered.
func count(f *gatewaytest.Fixture, n int, target string) map[string]int {
	f.T.Helper()
	counts := map[string]int{}
	for range n {
		counts[f.Get(target).Outcome(f.T)]++
		idle(f, target)
	}
	return counts
}

// inFlight returns the number of active requests at each destination of the route's cluster, by address.
func inFlight(f *gatewaytest.Fixture, target string) map[string]int64 {
	f.T.Helper()
	loads := map[string]int64{}
	for _, d := range f.Explain(target).Forward.Destinations {
		loads[d.Address] += d.InFlight
	}
	return loads
}

// idle waits until the route's cluster has no active requests.
func idle(f *gatewaytest.Fixture, target string) {
	f.T.Helper()
	deadline := time.After(gatewaytest.WaitTimeout)
	for {
		loads, busy := inFlight(f, target), int64(0)
		for _, n := range loads {
			busy += max(n, -n)
		}
		if busy == 0 {
			return
		}
		select {
		case <-deadline:
			f.T.Fatalf("requests are still active: %v", loads)
		case <-time.After(time.Millisecond):
		}
	}
}

// holdingBackends is a set of backends. Each of them holds requests with the header X-Hold until the test
// releases them.
type holdingBackends struct {
	addresses map[string]string
	arrived   chan string              // receives the name of a backend when it holds a request
	release   map[string]chan struct{} // by backend name
}

func newHoldingBackends(t *testing.T, names ...string) *holdingBackends {
	n := &holdingBackends{map[string]string{}, make(chan string), map[string]chan struct{}{}}
	for _, name := range names {
		n.release[name] = make(chan struct{})
		n.addresses[name] = gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("X-Hold") != "" {
				n.arrived <- name
				select {
				case <-n.release[name]:
				case <-r.Context().Done(): // the test has failed
				}
			}
			json.NewEncoder(w).Encode(gatewaytest.Seen{Backend: name, Target: r.RequestURI})
		})
	}
	return n
}

// hold sends a request that a backend holds, and returns the name of that backend. release releases the request
// and checks the response.
func (n *holdingBackends) hold(f *gatewaytest.Fixture, target string) (by string, release func()) {
	f.T.Helper()
	f.Put("gateway/config/timeouts", `{"timeout":"1h"}`) // the test may take long on a busy machine
	end := f.Begin(target, "X-Hold: 1")
	select {
	case by = <-n.arrived:
	case <-time.After(gatewaytest.WaitTimeout):
		f.T.Fatal("the request did not reach a backend")
	}
	return by, func() {
		f.T.Helper()
		n.release[by] <- struct{}{}
		if got := end().Outcome(f.T); got != by {
			f.T.Errorf("%s held the request, but %s responded", by, got)
		}
	}
}

func TestWeights(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	addresses := map[string]string{"a": gatewaytest.Backend(t, "a"), "b": gatewaytest.Backend(t, "b"), "c": gatewaytest.Backend(t, "c"), "none": gatewaytest.Backend(t, "none")}
	f.Put("gateway/routes/r", `{"path":"/{**r}","cluster":"c"}`)
	for _, policy := range []string{"", "roundRobin", "hash header:X-Key"} { // all of these take turns
		f.Put("gateway/clusters/c", clusterOf(policy, map[string]int{"a": 3, "b": 2, "none": 0}, addresses))
		for range 2 {
			if got, want := count(f, 6, "/"), (map[string]int{"a": 3, "b": 2, "c": 1}); !maps.Equal(got, want) {
				t.Errorf("%q: %v; want %v in any six in a row", policy, got, want)
			}
		}
	}
	// Random choice: the bounds fail less than once in 10^15 runs.
	for _, policy := range []string{"random", "powerOfTwo", "leastRequest"} {
		f.Put("gateway/clusters/c", clusterOf(policy, map[string]int{"a": 8, "none": 0}, map[string]string{"a": addresses["a"], "b": addresses["b"], "none": addresses["none"]}))
		got := count(f, 300, "/")
		if got["none"] > 0 || got["a"] < 200 || got["b"] < 1 || got["a"]+got["b"] != 300 {
			t.Errorf("%s: %v; want about 267 at a and 33 at b", policy, got)
		}
	}
}

func TestLeastRequestAvoidsBusyDestinations(t *testing.T) {
	f := gatewaytest.Start(t, "")
	n := newHoldingBackends(t, "a", "b", "c")
	f.Put("gateway/routes/r", `{"path":"/{**r}","cluster":"c"}`)
	for _, policy := range []string{"leastRequest", "powerOfTwo"} {
		f.Put("gateway/clusters/c", clusterOf(policy, nil, n.addresses))
		first, release1 := n.hold(f, "/")
		for range 12 {
			if got := f.Get("/").Outcome(t); got == first {
				t.Errorf("%s: %s got another request while it was busy", policy, got)
			}
			awaitHolding(f, t, n, first)
		}
		second, release2 := n.hold(f, "/")
		if second == first {
			t.Errorf("%s: %s got the second request", policy, second)
		}
		if policy == "leastRequest" { // powerOfTwo may compare the two busy ones
			awaitHolding(f, t, n, first, second)
			for range 6 {
				if got := f.Get("/").Outcome(t); got == first || got == second {
					t.Errorf("%s: %s got another request while it was busy", policy, got)
				}
				awaitHolding(f, t, n, first, second)
			}
		}
		release1()
		release2()
		idle(f, "/")
		if got := count(f, 60, "/"); len(got) != 3 {
			t.Errorf("%s: got %v when all were idle; want all three", policy, got)
		}
	}
}

// awaitHolding waits until the named backends hold a request, and no other backend does.
func awaitHolding(f *gatewaytest.Fixture, t *testing.T, n *holdingBackends, names ...string) {
	t.Helper()
	want := map[string]int64{}
	for name, address := range n.addresses {
		want[address] = 0
		if slices.Contains(names, name) {
			want[address] = 1
		}
	}
	deadline := time.After(gatewaytest.WaitTimeout)
	for {
		got := inFlight(f, "/")
		if maps.Equal(got, want) {
			return
		}
		select {
		case <-deadline:
			t.Fatalf("loads %v; want %v", got, want)
		case <-time.After(time.Millisecond):
		}
	}
}

// Requests with the same key go to the same backend, different keys spread over all backends, and requests
// without a key are balanced by round robin.
func TestHashOn(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "config: {headers: {trustedProxies: [loopback]}}")
	addresses := map[string]string{"a": gatewaytest.Backend(t, "a"), "b": gatewaytest.Backend(t, "b"), "c": gatewaytest.Backend(t, "c")}
	f.Put("gateway/routes/r", `{"path":"/{**r}","cluster":"c"}`)
	for _, tt := range []struct {
		policy  string
		with    func(key int) string // a request with the key
		same    func(key int) string // another request with the same key
		without string               // empty if every request has a key
	}{
		{"hash", func(k int) string { return fmt.Sprintf("GET /\nX-Forwarded-For: 10.0.0.%d", k) }, func(k int) string {
			return fmt.Sprintf("GET /x?y\nX-Forwarded-For: 6.6.6.6, ::ffff:10.0.0.%d", k)
		}, ""},
		{"hash ip", func(k int) string { return fmt.Sprintf("GET /\nX-Forwarded-For: 2001:db8::%d", k) }, func(k int) string {
			return fmt.Sprintf("POST /\nX-Forwarded-For: 2001:0db8:0::%d", k)
		}, ""},
		{"hash path", func(k int) string { return fmt.Sprintf("GET /p/%d", k) }, func(k int) string { return fmt.Sprintf("GET /p/%d?q=%d", k, k) }, ""},
		{"hash header:X-Key", func(k int) string { return fmt.Sprintf("GET /\nX-Key: %d", k) }, func(k int) string { return fmt.Sprintf("GET /x\nx-key: %d\nX-Other: 1", k) }, "GET /\nX_Key: 1\nX-Key:"},
		{"hash cookie:id", func(k int) string { return fmt.Sprintf("GET /\nCookie: id=%d", k) }, func(k int) string { return fmt.Sprintf("GET /\nCookie: a=1; xid=2; id=%d; id=7", k) }, "GET /\nCookie: ID=1; idx=2"},
		{"hash query:id", func(k int) string { return fmt.Sprintf("GET /?id=%d", k) }, func(k int) string { return fmt.Sprintf("GET /x?a&%%69d=%d&id=7", k) }, "GET /?ID=1&a=id"},
	} {
		f.Put("gateway/clusters/c", clusterOf(tt.policy, nil, addresses))
		keys := map[string]int{}
		for key := 1; key <= 60; key++ {
			got := f.Send(tt.with(key)).Outcome(t)
			if again := f.Send(tt.same(key)).Outcome(t); again != got {
				t.Errorf("%s: %q went to %s, %q to %s", tt.policy, tt.with(key), got, tt.same(key), again)
			}
			keys[got]++
		}
		if len(keys) != 3 {
			t.Errorf("%s: 60 keys went to %v; want all three", tt.policy, keys)
		}
		if tt.without == "" {
			continue
		}
		turns := map[string]int{}
		for range 6 {
			turns[f.Send(tt.without).Outcome(t)]++
		}
		if want := (map[string]int{"a": 2, "b": 2, "c": 2}); !maps.Equal(turns, want) {
			t.Errorf("%s: six requests without the key went to %v; want %v", tt.policy, turns, want)
		}
	}
}

// The hash is computed from the request as the backend receives it.
func TestHashAfterChanges(t *testing.T) {
	f := gatewaytest.Start(t, "")
	addresses := map[string]string{"a": gatewaytest.Backend(t, "a"), "b": gatewaytest.Backend(t, "b"), "c": gatewaytest.Backend(t, "c")}
	f.Put("gateway/clusters/c", clusterOf("hash header:X-Key", nil, addresses))
	f.Put("gateway/routes/r", `{"path":"/{**r}","cluster":"c","transforms":{"request":{"set":{"X-Key":"one"}}}}`)
	found := map[string]int{}
	for key := range 20 {
		found[f.Get("/", fmt.Sprint("X-Key: ", key)).Outcome(t)]++
	}
	if len(found) != 1 {
		t.Errorf("requests with one key went to %v", found)
	}
}

// After a refused connection, the request goes to another destination, but never to one with weight 0.
func TestFailover(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	addresses := map[string]string{"a": testutil.RefusingURL(), "b": testutil.RefusingURL(), "c": testutil.RefusingURL(), "up": gatewaytest.Backend(t, "up"), "zero": gatewaytest.Backend(t, "zero")}
	f.Put("gateway/routes/r", `{"path":"/{**r}","cluster":"c"}`)
	for _, policy := range policies {
		f.Put("gateway/clusters/c", clusterOf(policy, map[string]int{"b": 5, "zero": 0}, addresses))
		for key := range 8 {
			got := f.Ask("POST", fmt.Sprint("/", key), fmt.Sprint("X-Key: ", key), "Content-Length: 5", "", "hello").Seen(t)
			if got.Backend != "up" || got.Body != "hello" {
				t.Errorf("%q: got %+v", policy, got)
			}
		}
		idle(f, "/")
	}
	delete(addresses, "up")
	for _, policy := range policies {
		f.Put("gateway/clusters/c", clusterOf(policy, map[string]int{"zero": 0}, addresses))
		f.Get("/", "X-Key: 1").WantProblem(t, 503, "no_healthy_destination")
		idle(f, "/")
	}
}

// If a destination is down, all requests with the same key go to the same other destination.
func TestFailoverOfHash(t *testing.T) {
	f := gatewaytest.Start(t, "")
	addresses := map[string]string{"down": testutil.RefusingURL()}
	for _, name := range []string{"a", "b", "c"} {
		addresses[name] = gatewaytest.Backend(t, name)
	}
	f.Put("gateway/routes/r", `{"path":"/{**r}","cluster":"c"}`)
	f.Put("gateway/clusters/c", clusterOf("hash header:X-Key", nil, addresses))
	first := map[string]string{}
	for key := range 40 {
		field := fmt.Sprint("X-Key: ", key)
		first[field] = f.Get("/", field).Outcome(t)
	}
	f.Put("gateway/clusters/c", clusterOf("hash header:X-Key", map[string]int{"down": 0}, addresses))
	for field, want := range first {
		if got := f.Get("/", field).Outcome(t); got != want {
			t.Errorf("%s went to %s, and to %s after the unreachable destination was removed", field, want, got)
		}
	}
}

func TestAllWeightsZero(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	addresses := map[string]string{"a": gatewaytest.Backend(t, "a"), "b": gatewaytest.Backend(t, "b")}
	f.Put("gateway/routes/r", `{"path":"/{**r}","cluster":"c"}`)
	for _, policy := range policies {
		f.Put("gateway/clusters/c", clusterOf(policy, map[string]int{"a": 0, "b": 0}, addresses))
		got := f.Get("/", "X-Key: 1")
		got.WantProblem(t, 503, "no_destination")
		if got.Header.Get("Retry-After") == "" {
			t.Error("503 without Retry-After")
		}
	}
	f.Put("gateway/clusters/c", clusterOf("", map[string]int{"a": 0}, addresses))
	if got := count(f, 3, "/"); got["b"] != 3 {
		t.Errorf("%v; want all at b", got)
	}
}

// unrelatedChanges returns changes that don't affect cluster c. After some of them the table is rebuilt
// completely, after others only in part.
func unrelatedChanges(t *testing.T, f *gatewaytest.Fixture) []func() {
	return []func(){
		func() { f.Put("gateway/routes/other", gatewaytest.Route("/other", "http://127.0.0.1:1")) },
		func() { f.Put("gateway/clusters/other", `{"destinations":{"a":"http://127.0.0.1:1"}}`) },
		func() { f.Put("gateway/config/timeouts", `{"timeout":"2h"}`) },
		func() {
			if err := f.Gateway.SetStatic(gatewaytest.Parse(t, "routes: {more: {path: /more, backends: ['http://127.0.0.1:1']}}")); err != nil {
				t.Fatal(err)
			}
		},
		func() { f.Delete("gateway/routes/other") },
		func() { f.Put("gateway/routes/broken", `{"path":"/broken","fromTheFuture":1}`) },
	}
}

func TestRoundRobinSurvivesTableChange(t *testing.T) {
	f := gatewaytest.Start(t, "")
	addresses := map[string]string{"a": gatewaytest.Backend(t, "a"), "b": gatewaytest.Backend(t, "b"), "c": gatewaytest.Backend(t, "c")}
	f.Put("gateway/clusters/c", clusterOf("", nil, addresses))
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	f.Put("gateway/routes/own", gatewaytest.Route("/own", addresses["a"], addresses["b"], addresses["c"]))
	named, own := "", ""
	for _, swap := range unrelatedChanges(t, f) {
		named += f.Get("/r").Outcome(t)
		own += f.Get("/own").Outcome(t)
		swap()
	}
	if rotations := []string{"abcabc", "bcabca", "cabcab"}; !slices.Contains(rotations, named) || !slices.Contains(rotations, own) {
		t.Errorf("turns %s and %s; want one of %v", named, own, rotations)
	}
}

// Otherwise all nodes would choose the same destination at the same moment under even traffic.
func TestRotationsStartAtRandom(t *testing.T) {
	f := gatewaytest.Start(t, "")
	a, b := gatewaytest.Backend(t, "a"), gatewaytest.Backend(t, "b")
	f.Put("gateway/clusters/a", clusterOf("", nil, map[string]string{"a": a}))
	f.Put("gateway/clusters/b", clusterOf("", nil, map[string]string{"b": b}))
	const routes = 40
	var ops []kv.Op
	for i := range routes {
		own, split := fmt.Sprint("own", i), fmt.Sprint("split", i)
		ops = append(ops, kv.Put(kv.Key("gateway/routes/"+own), []byte(gatewaytest.Route("/"+own, a, b))),
			kv.Put(kv.Key("gateway/routes/"+split), []byte(`{"path":"/`+split+`","split":[{"cluster":"a","weight":1},{"cluster":"b","weight":1}]}`)))
	}
	f.Txn(ops...)
	for _, path := range []string{"/own", "/split"} {
		first := ""
		for i := range routes {
			first += f.Get(fmt.Sprint(path, i)).Outcome(t)
		}
		if !strings.Contains(first, "a") || !strings.Contains(first, "b") {
			t.Errorf("the first requests of the routes %s* went to %s", path, first)
		}
	}
}

// Requests that began before a table change still count as load after it.
func TestLoadsSurviveTableChange(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	n := newHoldingBackends(t, "a", "b")
	f.Put("gateway/clusters/c", clusterOf("leastRequest", nil, n.addresses))
	f.Put("gateway/routes/r", `{"path":"/{**r}","cluster":"c"}`)
	busy, release := n.hold(f, "/")
	more := append(unrelatedChanges(t, f),
		func() { f.Put("gateway/routes/r", `{"path":"/{**rest}","cluster":"c","timeout":"3h"}`) },
		func() {
			f.Put("gateway/clusters/c", clusterOf("leastRequest", map[string]int{"a": 2, "b": 2}, n.addresses))
		},
	)
	for i, swap := range more {
		swap()
		awaitHolding(f, t, n, busy)
		for range 4 {
			if got := f.Get("/").Outcome(t); got == busy {
				t.Errorf("swap %d: %s got another request while it was busy", i, got)
			}
			awaitHolding(f, t, n, busy)
		}
	}
	release()
	idle(f, "/")
	if got := count(f, 64, "/"); len(got) != 2 { // the choice between idle backends is random
		t.Errorf("got %v when both were idle", got)
	}
}

// As above, for the cluster of a route's own backends.
func TestRouteBackendLoadsSurviveTableChange(t *testing.T) {
	f := gatewaytest.Start(t, "")
	n := newHoldingBackends(t, "a", "b")
	f.Put("gateway/clusters/r", `{"loadBalancing":"leastRequest"}`)
	f.Put("gateway/routes/r", gatewaytest.Route("/{**r}", n.addresses["a"], n.addresses["b"]))
	busy, release := n.hold(f, "/")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**rest}", n.addresses["b"], n.addresses["a"]))
	awaitHolding(f, t, n, busy)
	f.Put("gateway/clusters/r", `{"loadBalancing":"leastRequest","resilience":{"timeout":"2h"}}`)
	awaitHolding(f, t, n, busy)
	for range 4 {
		if got := f.Get("/").Outcome(t); got == busy {
			t.Errorf("%s got another request while it was busy", got)
		}
		awaitHolding(f, t, n, busy)
	}
	release()
	idle(f, "/")
}

// The load of a destination decreases when a request ends, whatever the reason.
func TestLoadsEnd(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	static := func(bytes string) string {
		return gatewaytest.TCP(t, func(conn net.Conn) {
			defer conn.Close()
			http.ReadRequest(bufio.NewReader(conn))
			io.WriteString(conn, bytes)
		})
	}
	held := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/held/body" {
			io.WriteString(w, "begun")
			w.(http.Flusher).Flush()
		}
		<-r.Context().Done()
	})
	values := map[string]string{}
	for id, to := range map[string]string{
		"up": gatewaytest.Backend(t, "up"), "garbage": static("no http\r\n\r\n"), "nothing": static(""), "short": static("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nabc"),
		"empty": static("HTTP/1.1 204 No Content\r\n\r\n"), "same": static("HTTP/1.1 304 Not Modified\r\n\r\n"), "down": testutil.RefusingURL(),
	} {
		values[id] = gatewaytest.Route("/"+id, to)
	}
	values["held"] = gatewaytest.Route("/held/{how}", held)
	values["late"] = gatewaytest.Forwarding(`"path":"/late","timeout":"10ms"`, held)
	values["changed"] = gatewaytest.Forwarding(`"path":"/changed","transforms":{"query":{"remove":["a"]}}`, held)
	f.Routes(values)
	for _, request := range []string{
		"GET /up", "POST /up", "HEAD /up", "GET /garbage", "GET /nothing", "GET /empty", "GET /same", "GET /down", "GET /late", "GET /changed?a;b",
	} {
		f.Send(request)
		path, _, _ := strings.Cut(strings.Fields(request)[1], "?")
		idle(f, path)
	}
	for _, target := range []string{"/short", "/held/head", "/held/body"} { // the last two requests run until the client leaves
		conn, err := net.Dial("tcp", f.Address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(gatewaytest.WaitTimeout))
		io.WriteString(conn, "GET "+target+" HTTP/1.1\r\nHost: x\r\n\r\n")
		switch target {
		case "/short":
			io.Copy(io.Discard, conn)
		case "/held/body":
			if _, err := bufio.NewReader(conn).ReadString('\n'); err != nil {
				t.Fatal(err)
			}
			fallthrough
		default:
			testutil.Eventually(t, target+" has the load 1", func() bool { return inFlight(f, target)[held] == 1 })
			conn.Close()
		}
		idle(f, target)
	}
}

// Explain describes a cluster's balancing with the terms of the configuration.
func TestExplainedBalancing(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", `{"path":"/{**r}","cluster":"c"}`)
	address := gatewaytest.Backend(t, "a")
	for policy, want := range map[string]string{
		"": "auto", "roundRobin": "roundRobin", "random": "random", "leastRequest": "leastRequest", "powerOfTwo": "powerOfTwo", "latency": "latency",
		"hash": "hash on ip", "hash path": "hash on path", "hash cookie:id": "hash on cookie:id",
	} {
		f.Put("gateway/clusters/c", clusterOf(policy, map[string]int{"a": 7}, map[string]string{"a": address}))
		got := f.Explain("/").Forward
		if got.Balancing != want || got.Cluster != "c" || !slices.Equal(got.Destinations, []upstream.ForwardDestination{{Address: address, Name: "a", Weight: 7, Health: "unknown", Use: "yes"}}) {
			t.Errorf("%q: %+v; want %s", policy, got, want)
		}
	}
	for _, policy := range policies { // each policy is valid configuration
		if _, err := spec.Decode("gateway/clusters/c", []byte(clusterOf(policy, nil, map[string]string{"a": address})), spec.FormJSON); err != nil {
			t.Error(err)
		}
	}
}
