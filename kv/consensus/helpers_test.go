package consensus

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

var errInjected = errors.New("injected")

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func same[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

func wantIs(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func wantText(t *testing.T, got error, part string) {
	t.Helper()
	if got == nil || !strings.Contains(got.Error(), part) {
		t.Errorf("got %v, want an error with %q", got, part)
	}
}

func errOf[T any](_ T, err error) error { return err }

// elapse lets fake time pass, and waits for everything that is due.
func elapse(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// rig opens the nodes a, b and c on a network in memory, and closes them at the end of the test.
type rig struct {
	*testing.T
	net  *memnet.Network
	log  testutil.Log
	full atomic.Bool // no node has disk space
}

// withRig runs a subtest in fake time.
func withRig(t *testing.T, name string, test func(t *testing.T, g *rig)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			g := &rig{T: t, net: memnet.New(1)}
			g.net.SetDelay(time.Millisecond, time.Millisecond)
			test(t, g)
		})
	})
}

// logger writes the lines of level INFO and above to g.log.
func (g *rig) logger() *slog.Logger { return slog.New(slog.NewTextHandler(&g.log, nil)) }

func ipOf(node string) string { return fmt.Sprintf("10.0.0.%d", node[0]-'a'+1) }

func voterAt(node string) Server { return Server{ID: node, Address: ipOf(node) + ":1", Voter: true} }

func (g *rig) options(node string) Options {
	host := g.net.Host(ipOf(node))
	listener, err := host.Listen(1)
	must(g.T, err)
	store := memoryStore(g)
	g.Cleanup(func() { store.Close() })
	room := func(int64) error {
		if g.full.Load() {
			return kv.ErrDiskFull
		}
		return nil
	}
	return Options{
		Node: node, Server: node, Address: voterAt(node).Address, Store: store,
		Listener: listener, Dial: host.Dial, Room: room, Logger: g.logger(),
	}
}

func (g *rig) useDisk(o *Options) { o.Dir = filepath.Join(testDir(g.T), "raft") }

// open returns a node that is not part of a cluster.
func (g *rig) open(node string, changes ...func(*Options)) *Raft {
	o := g.options(node)
	for _, change := range changes {
		change(&o)
	}
	r, err := Open(o)
	must(g.T, err)
	g.Cleanup(func() { must(g.T, r.Shutdown(g.Context())) })
	return r
}

// leader returns the node a as the only voter, after one write.
func (g *rig) leader(changes ...func(*Options)) *Raft {
	r := g.open("a", changes...)
	must(g.T, r.Bootstrap(voterAt("a")))
	g.put(r, "first")
	synctest.Wait()
	return r
}

// join adds a node as a learner, and then makes the other changes.
func (g *rig) join(leader *Raft, node string, kinds ...ChangeKind) *Raft {
	r := g.open(node)
	for _, kind := range append([]ChangeKind{AddLearner}, kinds...) {
		must(g.T, leader.Change(g.Context(), Change{Kind: kind, Server: node, Address: voterAt(node).Address}, 0))
		elapse(300 * time.Millisecond)
	}
	return r
}

// three returns three voters, of which a leads.
func (g *rig) three() (a, b, c *Raft) {
	a = g.leader()
	return a, g.join(a, "b", Promote), g.join(a, "c", Promote)
}

func txnOf(id, value string) kv.Txn { return kv.Txn{ID: id, Then: []kv.Op{kv.Put("k", []byte(value))}} }

func (g *rig) put(r *Raft, value string) {
	g.Helper()
	must(g.T, errOf(r.Propose(g.Context(), txnOf("", value))))
}
