package purge_test

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/httpcache/purge"
	"grapevine/internal/base/clock"
	"grapevine/kv"
)

// storedNode is a node whose disk outlives its process.
type storedNode struct {
	disk    *kv.Store
	log     *purge.Log
	applied []string // tags, or "" for everything
}

func newStoredNode(t *testing.T) *storedNode {
	disk, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { disk.Close() })
	n := &storedNode{disk: disk}
	n.restart()
	return n
}

func (n *storedNode) restart() {
	n.applied, n.log = nil, purge.NewLog(func(p purge.Purge) { n.applied = append(n.applied, p.Tag) })
	n.log.Keep(n.disk, slog.New(slog.DiscardHandler))
}

func (n *storedNode) purge(tag string) {
	purge.NewSpreader(n.log, "a", link{}).Purge(context.Background(), purge.Purge{Tag: tag}, func(purge.Receipt) bool { return true })
}

func (n *storedNode) fetch(from *storedNode) {
	n.log.Answer(from.log.Answer(n.log.Answer(purge.Message{})))
}

func TestHeadsSurviveRestarts(t *testing.T) {
	origin, current, away := newStoredNode(t), newStoredNode(t), newStoredNode(t)
	want := func(when string, n *storedNode, tags ...string) {
		t.Helper()
		if !slices.Equal(n.applied, tags) {
			t.Errorf("%s: applied %q, want %q", when, n.applied, tags)
		}
	}
	origin.purge("first")
	away.fetch(origin)
	origin.purge("second")
	current.fetch(origin)
	origin.restart()
	current.fetch(origin)
	want("another node has restarted", current, "first", "second")
	want("after its own restart", origin)

	current.restart()
	away.fetch(current)
	away.fetch(origin)
	want("all nodes with the purge have restarted", away, "first", "")
}

func TestInvalidHeadsAreNotStored(t *testing.T) {
	n := newStoredNode(t)
	if err := n.disk.SetLocal("purges/damaged", []byte("{")); err != nil {
		t.Fatal(err)
	}
	n.restart()
	head := purge.Head{Seq: 1, At: time.Now()}
	n.log.Answer(purge.Message{Complete: true, Heads: map[string]purge.Head{strings.Repeat("x", 1<<20): head, "valid": head}})
	var names []string
	for name := range n.disk.LocalUnder("purges") {
		names = append(names, name)
	}
	if !slices.Equal(names, []string{"purges/valid"}) {
		t.Errorf("stored %.40q, want only the valid head", names)
	}
}

func TestPurgeWithWrongDateSpreadsAfterTheCorrection(t *testing.T) {
	origin, other, c := newStoredNode(t), newStoredNode(t), clock.New(nil)
	origin.log.UseClock(c)
	c.Set(time.Now().Add(-100 * 24 * time.Hour))
	origin.purge("first")
	if other.fetch(origin); other.applied != nil {
		t.Fatalf("applied %q, want none while the purge seems to be 100 days old", other.applied)
	}
	c.Reset()
	origin.fetch(other)
	if other.fetch(origin); !slices.Equal(other.applied, []string{"first"}) {
		t.Errorf("applied %q, want the purge", other.applied)
	}
}
