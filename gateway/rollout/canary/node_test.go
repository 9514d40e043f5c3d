package canary

import (
	"encoding/json"
	"iter"
	"log/slog"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/plan"
	"grapevine/gateway/rollout"
	"grapevine/gateway/upstream/health"
	"grapevine/kv"
)

type memoryDisk map[string][]byte

func (d memoryDisk) SetLocal(name string, value []byte) error {
	d[name] = value
	return nil
}

func (d memoryDisk) LocalUnder(string) iter.Seq2[string, []byte] { return maps.All(d) }

func (memoryDisk) AwaitLocals() error { return nil }

func newNode(disk memoryDisk, resumes *rollout.Handover) *Node {
	return &Node{ID: "me", Disk: disk, Logger: slog.New(slog.DiscardHandler), Now: time.Now, Resumes: resumes}
}

// viewWithCanary returns a view in which the canary "a" with a lead runs on the node "me" for an hour.
func viewWithCanary(t *testing.T) kv.View {
	t.Helper()
	record, _ := json.Marshal(rollout.Record{ID: "a", Lead: time.Minute, Timeout: time.Hour, Deadline: time.Now().Add(time.Hour), Nodes: []rollout.Node{{ID: "me"}}})
	change := kv.Effect{Entry: kv.Entry{Key: "gateway/routes/shop", Value: []byte("{}")}}
	var view kv.View
	commit, _, err := view.Resolve(kv.Txn{Then: []kv.Op{kv.Put(rollout.Canary.Key(), record), rollout.Canary.Stage(change)}})
	if err == nil {
		view, err = view.Apply(commit)
	}
	if err != nil {
		t.Fatal(err)
	}
	return view
}

func TestNewValuesAreALease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, view := newNode(memoryDisk{}, nil), viewWithCanary(t)
		wantServed := func(when string, want bool) {
			t.Helper()
			if got := n.View(view).Overlay() != nil; got != want {
				t.Fatalf("%s: serves the new values: %t, want %t", when, got, want)
			}
		}
		wantServed("in the lead", false)
		time.Sleep(2 * rollout.Lease)
		wantServed("in a lead without a leader", false)
		n.Apply("a")
		for range 3 {
			time.Sleep(rollout.Lease - time.Second)
			wantServed("within the lease", true)
			n.Renew("a")
		}
		time.Sleep(time.Second)
		n.Renew("other")
		time.Sleep(time.Until(n.Current().NextCheck()))
		wantServed("after the lease", false)
		n.Renew("a")
		n.Apply("a")
		wantServed("after a late renewal", false)
	})
}

func TestRestartKeepsTheBaseline(t *testing.T) {
	failing := func(address string) []health.Failure { return []health.Failure{{Cluster: "shop", Address: address}} }
	for _, waiting := range []bool{true, false} {
		disk, view := memoryDisk{}, viewWithCanary(t)
		old := newNode(disk, nil)
		old.View(view)
		oldMeter := NewMeter(old.Current(), new(plan.Plan), failing("old"))
		oldMeter.all.cached.Add(7)
		oldMeter.KeepBaseline(nil)

		n := newNode(disk, oldMeter.Handover(waiting))
		if served := n.View(view).Overlay() != nil; served == waiting || n.Current().Waiting != waiting {
			t.Fatalf("waiting=%t: got the part %+v", waiting, n.Current())
		}
		meter := NewMeter(n.Current(), new(plan.Plan), failing("new"))
		want := uint64(7)
		if meter.all.cached.Add(2); waiting {
			meter.KeepBaseline(nil)
			want += 2
		}
		if got := meter.Report(nil, nil).Before[rollout.AllRequests].Cached; got != want {
			t.Errorf("waiting=%t: got a baseline of %d requests, want %d", waiting, got, want)
		}
		if !meter.failedBefore[[2]string{"shop", "old"}] || meter.failedBefore[[2]string{"shop", "new"}] != waiting {
			t.Errorf("waiting=%t: got the old failures %v", waiting, meter.failedBefore)
		}

		crashed := newNode(disk, nil)
		crashed.View(view)
		if got := crashed.Current().Problem; got != "it was restarted" {
			t.Errorf("without a handover: got the problem %q", got)
		}
	}
}
