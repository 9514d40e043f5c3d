package upstream

import (
	"strings"
	"sync"
	"testing"

	"grapevine/gateway/upstream/health"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

// storePair contains the stores of two nodes.
type storePair struct {
	t      *testing.T
	stores map[string]*kv.Store
}

func newStorePair(t *testing.T) *storePair {
	p := &storePair{t, map[string]*kv.Store{}}
	for _, id := range []string{"one", "two"} {
		store, err := kv.Open(kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { store.Close() })
		p.stores[id] = store
		own, err := store.Own(kv.OwnerID(id))
		if err == nil {
			_, err = own.Begin(0)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	p.setState("one", "two", ephemeral.Active)
	p.setState("two", "one", ephemeral.Active)
	return p
}

func (p *storePair) setState(at, of string, state ephemeral.State) {
	p.stores[at].SetOwner(kv.OwnerID(of), state)
}

// exchange copies each node's keys to the other.
func (p *storePair) exchange() {
	p.t.Helper()
	for at, of := range map[string]string{"one": "two", "two": "one"} {
		changes, _, err := p.stores[of].OwnerDelta(p.stores[at].OwnerVector())
		if err != nil {
			p.t.Fatal(err)
		}
		var all [][]byte
		for change := range changes {
			all = append(all, change)
		}
		if _, _, err := p.stores[at].ApplyOwned(all); err != nil {
			p.t.Fatal(err)
		}
	}
}

// testPeers implements Peers for one node.
type testPeers struct {
	*kv.Own
	id string
}

func (testPeers) CutOff() bool { return true }

func (n testPeers) Gateways() (string, []string, <-chan struct{}) {
	return n.id, []string{"one", "two"}, nil
}

func (p *storePair) peersOf(id string) health.Peers {
	own, err := p.stores[id].Own(kv.OwnerID(id))
	if err != nil {
		p.t.Fatal(err)
	}
	return newPeerHealth(testPeers{own, id}, p.stores[id], nil)
}

var subject = health.Subject{Cluster: "c", Question: "00ff"}

func TestPeerHealth(t *testing.T) {
	p := newStorePair(t)
	one, two := p.peersOf("one"), p.peersOf("two")
	if look := one.Look(); look.Self != "one" || len(look.Nodes) != 2 || len(look.Received) != 0 {
		t.Errorf("at first: %+v", look)
	}
	two.Look()
	changed := one.Look().ReceivedChanged
	for _, f := range []health.Finding{
		{Subject: subject, Address: "http://h:1", Up: true, Count: 1},
		{Subject: health.Subject{Cluster: "d", Question: "01"}, Address: "http://h:2", Why: strings.Repeat("ä", 10_000), Count: 7},
	} {
		if err := two.Tell(f); err != nil {
			t.Fatal(err)
		}
	}
	p.exchange()
	select {
	case <-changed:
	default:
		t.Error("a change didn't close SaidChanged")
	}
	look := one.Look()
	if got := look.Received[subject]; len(got) != 1 || got[0] != (health.PeerResult{Node: "two", Up: true, Count: 1}) {
		t.Errorf("first subject: %+v", got)
	}
	if got := look.Received[health.Subject{Cluster: "d", Question: "01"}]; len(got) != 1 || got[0] != (health.PeerResult{Node: "two", Count: 7}) {
		t.Errorf("second subject: %+v", got)
	}
	if got := two.Look().Received; len(got) != 0 {
		t.Errorf("the node gets its own findings: %+v", got)
	}
	p.setState("one", "two", ephemeral.Orphaned)
	if got := one.Look().Received; len(got) != 2 || peerResults(got) != 0 {
		t.Errorf("findings of an unreachable node: %+v", got)
	}
	p.setState("one", "two", ephemeral.Active)
	two.Withdraw(subject)
	p.exchange()
	if got := one.Look().Received; peerResults(got) != 1 {
		t.Errorf("after one finding was withdrawn: %+v", got)
	}
	// After a restart, the node's old findings are ignored until it reports them again.
	p.peersOf("two").Look()
	p.exchange()
	if got := one.Look().Received; len(got) != 1 || peerResults(got) != 0 {
		t.Errorf("findings from before the restart: %+v", got)
	}
}

func peerResults(said map[health.Subject][]health.PeerResult) (n int) {
	for _, list := range said {
		n += len(list)
	}
	return n
}

func TestPeerHealthReadsOnlyChangedSubjects(t *testing.T) {
	p := newStorePair(t)
	one := p.peersOf("one")
	one.Look()
	own, err := p.stores["two"].Own("two")
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"health/c/01/two", "health/c/02/two", "instances/c/two", "shares/p/two", "nodes/two"} {
		if err := own.Put(kv.Key("gateway/"+key), []byte(`{"state":"healthy"}`)); err != nil {
			t.Fatal(err)
		}
		p.exchange()
		if look, want := one.Look(), strings.Count(key, "health"); !look.Partial || len(look.Received) != want {
			t.Errorf("after %s: %+v, want a partial outlook with %d subjects", key, look, want)
		}
	}
}

// Keys with another format, or written by another owner, are ignored.
func TestPeerHealthIgnoresInvalidKeys(t *testing.T) {
	p := newStorePair(t)
	one := p.peersOf("one")
	own, err := p.stores["two"].Own("two")
	if err != nil {
		t.Fatal(err)
	}
	good := []byte(`{"state":"healthy","count":1}`)
	for key, value := range map[string][]byte{
		"gateway/health/c/00ff/one": good, "gateway/health/c/two": good, "gateway/health/c/00ff/two/x": good,
		"gateway/health/c/01/two": []byte(`{"state":"fine"}`), "gateway/health/c/02/two": []byte(`healthy`), "gateway/health/c/03/two": nil,
		"gateway/nodes/two": good,
	} {
		if err := own.Put(kv.Key(key), value); err != nil {
			t.Fatal(err)
		}
	}
	p.exchange()
	if got := one.Look().Received; len(got) != 0 {
		t.Errorf("%+v", got)
	}
}

func FuzzPeerHealthValue(f *testing.F) {
	f.Add([]byte(`{"address":"http://h:1","state":"healthy","good":1,"bad":0,"count":3}`))
	f.Add([]byte(`{"state":"unhealthy","count":18446744073709551616}`))
	f.Fuzz(func(t *testing.T, value []byte) {
		s, err := readHealthReport(value)
		if err == nil && s.State != "healthy" && s.State != "unhealthy" {
			t.Errorf("state %q", s.State)
		}
	})
}

// Each node calls Look and Tell one after another, under the monitor's lock. The stores may change at the same
// time.
func TestPeerHealthConcurrently(t *testing.T) {
	p := newStorePair(t)
	one, two := p.peersOf("one"), p.peersOf("two")
	var all sync.WaitGroup
	for _, o := range []health.Peers{one, two} {
		all.Go(func() {
			for n := range uint64(200) {
				o.Look()
				if err := o.Tell(health.Finding{Subject: subject, Up: n%2 == 0, Count: n}); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Go(func() {
		for range 50 {
			p.exchange()
		}
	})
	all.Wait()
	if err := two.Tell(health.Finding{Subject: subject, Count: 200}); err != nil {
		t.Fatal(err)
	}
	p.exchange()
	if got := one.Look().Received[subject]; len(got) != 1 || got[0].Count != 200 {
		t.Errorf("%+v", got)
	}
}
