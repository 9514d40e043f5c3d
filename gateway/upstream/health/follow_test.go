package health

import (
	"log/slog"
	"testing"
)

func TestAChangeUpdatesOnlyItsMembers(t *testing.T) {
	m := NewMonitor(slog.New(slog.DiscardHandler), nil)
	defer m.Close()
	for _, cluster := range []string{"a", "b", "c"} {
		m.share(&Member{sharedCheck: &sharedCheck{subject: Subject{Cluster: cluster}}})
	}
	var peers peerState
	look := Outlook{Self: "one", Nodes: []string{"one", "two"}}
	want := func(after string, n int) {
		t.Helper()
		if got := len(m.takePending(look.Received, peers.add(look))); got != n {
			t.Errorf("after %s, %d members are updated, want %d", after, got, n)
		}
	}
	want("the start", 3)
	want("a full outlook", 3)
	look.Partial = true
	look.Nodes = []string{"two", "one"}
	want("an unrelated change", 0)
	m.schedule(Subject{Cluster: "a"})
	want("a verdict of this node", 1)
	look.Received = map[Subject][]PeerResult{{Cluster: "b"}: {{Node: "two"}}}
	want("a verdict of another node", 1)
	look.Nodes = []string{"one"}
	want("the death of a node", 3)
	m.Rest()
	want("Rest", 3)
}
