package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"grapevine/agent/membership"
	"grapevine/agent/nodeauth"
	"grapevine/agent/secrets"
	"grapevine/internal/base/clock"
	"grapevine/internal/base/peer"
	"grapevine/internal/base/sleep"
	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/consensus"
	"grapevine/kv/ephemeral"
	"grapevine/kv/gossip"
)

// simulation is a small cluster in memory and in fake time, whose network has no delay. Once it has formed, the background
// tasks of its members are stopped, so that a test takes each step itself. Raft, gossip and the servers keep running.
type simulation struct {
	t          *testing.T
	network    *memnet.Network
	nodes      []*testNode
	a, b, c, d *testNode // the first nodes, by name; a leads
}

// simulate runs a test on nodes with the given roles, such as "voter voter voter edge". The other roles are readonly and
// announcing. Of two voters, the second is a learner, and so is the fourth of four.
func simulate(t *testing.T, roles string, test func(*testing.T, *simulation)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &simulation{t: t, network: memnet.New(1)}
		t.Cleanup(s.close)
		capable := 0
		for role := range strings.FieldsSeq(roles) {
			s.add(role)
			if role == "voter" {
				capable++
				s.await("the voters", func() bool {
					return len(s.a.raft.Peers()) == capable && s.a.voterCount() == consensus.WantedVoters(capable)
				})
			}
		}
		s.await("a formed cluster", func() bool { return !slices.ContainsFunc(s.nodes, s.isForming) })
		for _, n := range s.nodes {
			n.pause()
		}
		for i, field := range []**testNode{&s.b, &s.c, &s.d}[:min(3, len(s.nodes)-1)] {
			*field = s.nodes[i+1]
		}
		test(t, s)
	})
}

func (s *simulation) isForming(n *testNode) bool {
	for _, other := range s.nodes {
		seen, _ := n.find(other.node)
		facts := n.n.facts().of[other.node]
		if !alive(seen) || seen.Role != other.role() || facts.Role != other.role().String() {
			return true
		}
	}
	return !n.n.CaughtUp() || !n.n.KnowsTime() || !n.lead.hasLeader() || n.rev() != s.a.rev()
}

// add starts a node, whose background tasks run until pause.
func (s *simulation) add(role string) *testNode {
	s.t.Helper()
	i := len(s.nodes)
	n := &testNode{s: s, name: string(rune('a' + i)), ip: fmt.Sprintf("10.0.0.%d", i+1)}
	o := n.options(testID(i + 1))
	if i > 0 {
		wish := membership.TokenWish{Role: role}
		if role == "readonly" || role == "announcing" {
			wish = membership.TokenWish{Role: "edge", ReadOnly: true, AllowAnnounce: role == "announcing"}
		}
		secret, _, err := s.a.n.CreateToken(s.t.Context(), wish)
		must(s.t, err)
		o.Join = &Join{}
		o.Join.Token, err = nodeauth.ParseToken(secret)
		must(s.t, err)
	}
	node, err := New(o)
	must(s.t, err)
	if i > 0 {
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
		defer cancel()
		must(s.t, node.join(ctx, o.Join))
	}
	n.member = node.member.Load()
	s.nodes = append(s.nodes, n)
	s.a = s.nodes[0]
	n.interceptCalls()
	node.router.Complete.Store(true)
	n.startTasks()
	ctx := n.ctx
	n.tasks.Go(func() {
		_ = sleep.Until(ctx, o.Store.Changed, func() bool {
			node.Served(n.rev(), "same")
			return false
		})
	})
	return n
}

func (s *simulation) close() {
	for _, n := range s.nodes {
		n.crash()
	}
	time.Sleep(time.Minute) // for memberlist's last probes
	for _, n := range s.nodes {
		must(s.t, n.store.Close())
	}
}

// await fails the test unless holds returns true within a minute.
func (s *simulation) await(what string, holds func() bool) {
	s.t.Helper()
	synctest.Wait()
	for began := time.Now(); !holds(); pass(50 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			s.t.Fatalf("%s: not within a minute; the log of a:\n%s", what, &s.a.log)
		}
	}
}

// write commits operations, and returns when all running nodes have them.
func (s *simulation) write(ops ...kv.Op) kv.Rev {
	s.t.Helper()
	result, err := s.a.n.Propose(s.t.Context(), kv.Txn{Then: ops})
	must(s.t, err)
	s.spread()
	return result.Rev
}

// spread waits until all running nodes have the revision of a.
func (s *simulation) spread() {
	s.t.Helper()
	s.await("equal revisions", func() bool {
		return !slices.ContainsFunc(s.nodes, func(n *testNode) bool { return !n.stopped && n.rev() != s.a.rev() })
	})
}

// testNode is a node of a simulation.
type testNode struct {
	*member
	s        *simulation
	name, ip string
	store    *kv.Store
	log      testutil.Log
	gateway  fakeGateway
	ahead    atomic.Int64 // of the wall clock, as a time.Duration
	stopped  bool
	fakes    sync.Map     // path -> http.HandlerFunc
	called   testutil.Log // the path of each call, as a line
}

func testID(number int) string { return fmt.Sprintf("01h%023d", number) }

// options returns those of a node that founds a cluster.
func (n *testNode) options(id string) Options {
	t, host := n.s.t, n.s.network.Host(n.ip)
	listener, err := host.Listen(7946)
	must(t, err)
	packets, err := host.ListenPacket(7946)
	must(t, err)
	box, err := secrets.NewBox()
	must(t, err)
	n.store, err = kv.Open(kv.Options{})
	must(t, err)
	return Options{
		ID: id, Name: n.name, Version: "1", Store: n.store, Gateway: &n.gateway, Secrets: box,
		Port:   Port{Listener: listener, Packets: packets, Dial: host.Dial, Local: noAddresses},
		Logger: slog.New(slog.NewTextHandler(&n.log, nil)),
		Clock:  clock.New(func() time.Time { return time.Now().Add(time.Duration(n.ahead.Load())) }),
	}
}

func (n *testNode) interceptCalls() {
	server := n.servers[1]
	own := server.Handler
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(&n.called, r.URL.Path)
		if fake, there := n.fakes.Load(r.URL.Path); there {
			fake.(http.HandlerFunc)(w, r)
			return
		}
		own.ServeHTTP(w, r)
	})
}

// anyCall is a peer.Call of any type.
type anyCall interface{ Path() string }

// fake replaces the node's handler of a call until restore.
func (n *testNode) fake(call anyCall, handler http.HandlerFunc) { n.fakes.Store(call.Path(), handler) }

func (n *testNode) restore(call anyCall) { n.fakes.Delete(call.Path()) }

// respond makes the node respond to a call with a fixed value, which may be an error.
func (n *testNode) respond(call anyCall, response any) {
	n.fake(call, func(w http.ResponseWriter, _ *http.Request) {
		if err, failed := response.(error); failed {
			writeFailure(w, err)
			return
		}
		_ = json.NewEncoder(w).Encode(response)
	})
}

// hangUp makes the node close the connection of a call without a response.
func (n *testNode) hangUp(call anyCall) {
	n.fake(call, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
}

// calls returns how often the node has received a call, including while the cluster formed.
func (n *testNode) calls(call anyCall) int { return n.called.Count(call.Path() + "\n") }

// pause stops the node's background tasks.
func (n *testNode) pause() {
	n.cancel()
	synctest.Wait()
	n.ctx, n.cancel = context.WithCancel(n.n.ctx)
}

// resume runs one background task until pause.
func (n *testNode) resume(task func(context.Context)) {
	ctx := n.ctx
	n.tasks.Go(func() { task(ctx) })
	synctest.Wait()
}

// stop ends the node as SIGTERM does, and returns when the others count it as dead.
func (n *testNode) stop() {
	n.s.t.Helper()
	n.stopped = true
	must(n.s.t, n.n.Close(n.s.t.Context()))
	n.s.await("the death of "+n.name, func() bool {
		return !slices.ContainsFunc(n.s.nodes, func(other *testNode) bool { return !other.stopped && alive(other.view(n)) })
	})
}

// crash ends the node as a power cut does.
func (n *testNode) crash() {
	n.stopped = true
	n.s.network.Host(n.ip).PowerOff()
	_ = n.n.Close(canceled()) // its connections are closed already
}

// view returns another node as this one sees it.
func (n *testNode) view(other *testNode) gossip.Member {
	seen, _ := n.find(other.node)
	return seen
}

func (n *testNode) rev() kv.Rev { return n.store.View().Rev() }

func (n *testNode) address() string { return n.ip + ":7946" }

// claim replaces the node's facts on all nodes.
func (n *testNode) claim(facts NodeFacts) {
	n.s.t.Helper()
	facts.Name = n.name
	must(n.s.t, n.own.Put(kv.Key(nodePrefix+n.node), encoded(facts)))
	n.s.await("the facts of "+n.name, func() bool {
		return !slices.ContainsFunc(n.s.nodes, func(other *testNode) bool {
			mark, _ := other.store.OwnerMark(kv.OwnerID(n.node))
			return !other.stopped && mark != n.own.Mark()
		})
	})
}

// fakeGateway serves every change at once, unless it has an error.
type fakeGateway struct {
	err   atomic.Pointer[error] // context.DeadlineExceeded: it waits for the deadline
	asked testutil.Log
}

func (g *fakeGateway) fail(err error) { g.err.Store(&err) }

func (g *fakeGateway) WaitOwned(ctx context.Context, _ kv.OwnerID, _ kv.OwnerMark) error {
	err := g.err.Load()
	if err == nil {
		return nil
	}
	if *err == context.DeadlineExceeded {
		<-ctx.Done()
	}
	return *err
}

func (g *fakeGateway) Drained(ctx context.Context, instance kv.Key, owner kv.OwnerID, mark kv.OwnerMark) error {
	fmt.Fprintln(&g.asked, instance)
	return g.WaitOwned(ctx, owner, mark)
}

// addOwner gives a store an ephemeral key of a node that is no member, and returns that node's mark.
func addOwner(t *testing.T, store *kv.Store, owner kv.OwnerID, key kv.Key, value string) kv.OwnerMark {
	t.Helper()
	const incarnation = 1 << 20
	before, _ := store.OwnerMark(owner)
	seq := before.Seq + 1
	change := ephemeral.Change{Owner: owner, Incarnation: incarnation, From: before.Seq, Seq: seq, Ops: []ephemeral.Op{{Seq: seq, Key: key, Value: []byte(value)}}}
	_, _, err := store.ApplyOwned([][]byte{ephemeral.AppendChange(nil, change)})
	must(t, err)
	return kv.OwnerMark{Incarnation: incarnation, Seq: seq}
}

// applied returns a view after operations, without writing them.
func applied(t *testing.T, view kv.View, ops ...kv.Op) kv.View {
	t.Helper()
	commit, _, err := view.Resolve(kv.Txn{Then: ops})
	must(t, err)
	view, err = view.Apply(commit)
	must(t, err)
	return view
}

// ask makes a call from one node to another.
func ask[Out any](from, to *testNode, call peer.Call[peer.None, Out]) (Out, error) {
	return askAny(from.s.t.Context(), from.roster, call, to.node, peer.None{})
}

// pass lets time pass, and returns when all that was due in it has happened.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// timed returns how much fake time do takes.
func timed(do func()) time.Duration {
	began := time.Now()
	do()
	return time.Since(began)
}

// within returns a context with a time limit.
func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func encoded(value any) []byte {
	data, _ := json.Marshal(value)
	return data
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// expect compares two values, in which nil and empty slices and maps are equal.
func expect[T any](t *testing.T, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty(), cmp.Exporter(allTypes)); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func allTypes(reflect.Type) bool { return true }

func noAddresses() ([]netip.Addr, error) { return nil, nil }

// errorOf returns the error of a call with two results.
func errorOf[T any](_ T, err error) error { return err }

// errorOf2 is errorOf for three results.
func errorOf2[A, B any](_ A, _ B, err error) error { return err }
