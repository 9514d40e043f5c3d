package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/agent/membership"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

// smallDisk has 1600 bytes, of which 400 must stay free. The reserve has 100.
func smallDisk(c *capacity, dir string) (free *atomic.Uint64) {
	free = new(atomic.Uint64)
	c.dir = dir
	c.disk = func(string) (size, left uint64, err error) { return 1600, free.Load(), nil }
	return free
}

func TestReserveIsGivenUpForTheLastBytes(t *testing.T) {
	c := new(capacity)
	must(t, errors.Join(c.checkRoom(1), c.reserve())) // without a data directory
	path := filepath.Join(t.TempDir(), reserveFile)
	must(t, os.WriteFile(path, nil, 0o600))
	free := smallDisk(c, filepath.Dir(path))
	c.disk = func(string) (size, left uint64, err error) {
		if exists(path) {
			return 1600, free.Load(), nil
		}
		return 1600, free.Load() + 100, nil
	}
	free.Store(100)
	must(t, c.checkRoom(50))
	testutil.ErrorContains(t, c.checkRoom(51), "has 100 bytes free, but Raft needs 101 bytes")
	free.Store(99)
	must(t, c.checkRoom(149))
	expect(t, giveUpReserve(c.dir, 1600, 0), false)
	c.disk = func(string) (size, left uint64, err error) { return 0, 0, os.ErrPermission }
	c.refreshDisk()
	expect(t, c.full(), true)
	testutil.ErrorContains(t, errorOf2(diskOf(path)), "no such file")
}

func TestLowestStoreLimitOfTheLiveNodesApplies(t *testing.T) {
	simulate(t, "voter edge edge", func(t *testing.T, s *simulation) {
		a := s.a
		limit := func(bytes int64, node string) {
			t.Helper()
			got, name := a.n.StoreLimit()
			expect(t, []any{got, name, a.n.Room()}, []any{bytes, node, Room{StoreLimit: bytes}})
		}
		addOwner(t, a.store, kv.OwnerID(testID(9)), kv.Key(nodePrefix+testID(9)), `{"maxStoreSize":1}`)
		limit(0, "a")
		expect(t, sentences(a.capacity.alarms), nil)
		s.b.claim(NodeFacts{MaxStoreSize: 30_000})
		s.c.claim(NodeFacts{MaxStoreSize: 20_000})
		limit(20_000, "c")
		a.capacity.maxSize = 20_000
		limit(20_000, "a")
		a.capacity.maxSize = 40_000
		s.c.stop()
		limit(30_000, "b")

		small := a.store.View()
		large := applied(t, small, kv.Put("cluster/x", []byte("1")))
		a.capacity.maxSize = large.Size()
		must(t, a.check(small, large))
		a.capacity.maxSize--
		expect(t, a.check(small, large), error(&membership.StoreFullError{Size: small.Size(), Limit: large.Size() - 1, Node: "a"}))
		a.capacity.maxSize = small.Size()
		expect(t, sentences(a.capacity.alarms), nil)
		a.capacity.maxSize--
		testutil.Contains(t, sentences(a.capacity.alarms)[0], "but the limit of node a is")
		must(t, errors.Join(a.check(large, large), a.check(large, small)))

		smallDisk(a.capacity, t.TempDir())
		must(t, a.check(large, small))
		testutil.ErrorContains(t, a.check(large, large), "has 0 bytes free, less than 400 bytes: only deletes")
		testutil.Contains(t, sentences(a.capacity.alarms)[0], "disk is full")
		expect(t, a.n.Room().DiskFull, true)
	})
}

func TestEachChangeOfTheSpaceIsLoggedOnce(t *testing.T) {
	simulate(t, "voter edge", func(t *testing.T, s *simulation) {
		b := s.b
		logged := func(want ...int) {
			t.Helper()
			pass(3 * time.Second)
			var got []int
			for _, text := range []string{"can't reserve", `"the disk is full"`, "free space again", "too large", "within its limit", "can't free", "can't be written"} {
				got = append(got, b.log.Count(text))
			}
			expect(t, got, append(want, 0, 0))
		}
		free := smallDisk(b.capacity, filepath.Join(t.TempDir(), "missing"))
		free.Store(599)
		b.resume(b.watchCapacity)
		logged(0, 0, 0, 0, 0)
		free.Store(600)
		logged(1, 0, 0, 0, 0)
		free.Store(399)
		pass(time.Second)
		expect(t, b.n.facts().of[b.node].DiskFull, true)
		logged(1, 1, 0, 0, 0)
		expect(t, s.a.n.facts().of[b.node].DiskFull, true)
		s.a.claim(NodeFacts{MaxStoreSize: 1})
		free.Store(400)
		logged(1, 1, 1, 1, 0)
		expect(t, s.a.n.facts().of[b.node].DiskFull, false)
		s.a.claim(NodeFacts{})
		logged(1, 1, 1, 1, 1)
	})
}

func TestLeaderWithAFullDiskHandsOverToAVoterWithSpace(t *testing.T) {
	simulate(t, "voter voter voter voter", func(t *testing.T, s *simulation) {
		a := s.a
		free := smallDisk(a.capacity, t.TempDir())
		free.Store(400)
		a.resume(a.watchCapacity)
		s.b.claim(NodeFacts{Level: FeatureLevel, DiskFull: true})
		s.c.claim(NodeFacts{Level: FeatureLevel, DiskFull: true})
		free.Store(0)
		pass(2 * time.Second)
		expect(t, []any{a.lead.leads(), a.log.Count("transferred")}, []any{true, 0})
		s.c.claim(NodeFacts{Level: FeatureLevel})
		pass(3 * time.Second)
		expect(t, []any{s.c.lead.leads(), a.log.Count("transferred"), a.log.Count(`was transferred" leader=c`)}, []any{true, 1, 1})
	})
}

func TestTooFewVotersRaiseAnAlarmAfterTwoMinutes(t *testing.T) {
	simulate(t, "voter", func(t *testing.T, s *simulation) {
		a, term := s.a, s.a.lead.response()
		capable := consensus.Member{Alive: true, Votes: true}
		members := []consensus.Member{capable, capable, {Alive: true}, {Votes: true}, {Alive: true, Votes: true, Demoted: true}}
		three := append([]consensus.Member{capable}, members...)
		a.noteShortage(leaderResponse{}, three)
		pass(2 * time.Minute)
		expect(t, sentence(a.shortageAlarm), "")
		a.noteShortage(term, three)
		pass(2*time.Minute - 1)
		a.noteShortage(term, three)
		expect(t, sentence(a.shortageAlarm), "")
		pass(1)
		testutil.Contains(t, sentence(a.shortageAlarm), "it has 1 and needs 3, because 3 live nodes")
		a.lead.changed(false)
		expect(t, sentence(a.shortageAlarm), "")
		a.lead.changed(true)
		a.noteShortage(term, members)
		expect(t, sentence(a.shortageAlarm), "")
	})
}

func TestLostFileIsLoggedOnceAndRaisesAnAlarm(t *testing.T) {
	simulate(t, "voter", func(t *testing.T, s *simulation) {
		a := s.a
		expect(t, sentence(a.lostFileAlarm), "")
		a.watchFiles(within(t, 3*time.Second))
		expect(t, sentence(a.lostFileAlarm), "")
		a.n.o.Dir = t.TempDir()
		path := a.n.file("identity")
		for losses := range 2 {
			a.watchFiles(within(t, 5*time.Second))
			testutil.Contains(t, sentence(a.lostFileAlarm), path+" was deleted")
			must(t, os.WriteFile(path, nil, 0o600))
			a.watchFiles(within(t, 3*time.Second))
			expect(t, []any{sentence(a.lostFileAlarm), a.log.Count("was deleted")}, []any{"", losses + 1})
			must(t, os.Remove(path))
		}
	})
}
