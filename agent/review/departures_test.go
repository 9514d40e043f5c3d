package review

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/kv"
	"grapevine/kv/keyscope"
)

func TestFilesCountForAWhileAfterTheirKeyHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, err := kv.Open(kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		o := Others{ID: "self", Departed: new(Departures), Gateways: func() map[kv.OwnerID]string { return nil }}
		go o.Departed.Run(t.Context(), store)
		edge, err := store.Own("edge")
		if err != nil {
			t.Fatal(err)
		}
		_, err = edge.Begin(0)
		if err = errors.Join(err, edge.Put("gateway/nodes/edge", []byte(`{"name":"edge-1"}`)), edge.Put(FilesPrefix+"edge", []byte(`"1"`))); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if err := edge.WithdrawAll(); err != nil {
			t.Fatal(err)
		}
		review := func() []Report {
			return o.Review(t.Context(), store.View(), []kv.Op{kv.Delete("gateway/routes/r")}, keyscope.Scope{})
		}
		time.Sleep(keepDeparted - time.Second)
		if reports := review(); len(reports) != 1 || reports[0].Nodes != "edge-1" || !errors.Is(reports[0].Err, errStopped) {
			t.Errorf("shortly after the stop: %+v", reports)
		}
		o.Removed = func(_ context.Context, id string) bool { return id == "edge" }
		if reports := review(); len(reports) != 0 {
			t.Errorf("after force-leave: %+v", reports)
		}
		o.Removed = nil
		time.Sleep(2 * time.Second)
		if reports := review(); len(reports) != 0 {
			t.Errorf("later: %+v", reports)
		}
	})
}

func TestStoppedNodesAreOneGroup(t *testing.T) {
	groups := joinStopped(map[string][]member{"1": {{stopped: true}}, "2": {{stopped: true}}, "3": {{stopped: true}, {}}})
	if len(groups) != 2 || len(groups["3"]) != 2 {
		t.Errorf("got %+v", groups)
	}
}
