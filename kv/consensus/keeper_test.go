package consensus

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"grapevine/kv"
)

func TestRestartsOfRaft(t *testing.T) {
	withRig(t, "the pause grows until raft has run for 5 s", func(t *testing.T, g *rig) {
		r := g.leader()
		restart := func(notBefore, latest time.Duration) {
			t.Helper()
			r.instance().restart(errInjected)
			elapse(notBefore)
			same(t, "role during the pause", r.Role(), RoleNone)
			same(t, "in raft, has all, log", []any{r.InRaft(), r.HasAll(), r.LogEnd()}, []any{false, false, uint64(0)})
			elapse(latest - notBefore)
			same(t, "role after the pause", r.Role(), RoleVoter)
			wantIs(t, "problem", r.Problem(), errInjected)
		}
		restart(600*time.Millisecond, time.Second)
		restart(1300*time.Millisecond, 2*time.Second)
		same(t, "lines", g.log.Count("raft has stopped"), 1)
		elapse(5 * time.Second)
		must(t, r.Problem())
		old := r.instance()
		old.restart(errSnapshotTaken)
		elapse(0)
		same(t, "replaced at once after a snapshot", r.instance() != nil && r.instance() != old, true)
		same(t, "a late report counts", r.renew(broken{old, errInjected}), nil)
		must(t, r.Problem())
		restart(600*time.Millisecond, time.Second)
		g.put(r, "again")
	})
	for why, returns := range map[error]bool{
		&StoppedError{Err: errInjected}: false, &kv.LostError{}: false, &StoppedError{Err: kv.ErrDiskFull}: true,
		&StoppedError{Err: kv.ErrReadOnly}: true,
	} {
		withRig(t, "only some problems can end", func(t *testing.T, g *rig) {
			r := g.leader()
			r.instance().restart(why)
			elapse(20 * time.Second)
			same(t, why.Error(), []bool{r.instance() != nil, r.Problem() == nil}, []bool{returns, returns})
		})
	}
	withRig(t, "space is freed while the disk is full", func(t *testing.T, g *rig) {
		r := g.leader(g.useDisk)
		must(t, r.TakeSnapshot())
		g.full.Store(true)
		r.instance().restart(errInjected)
		elapse(time.Second)
		wantText(t, r.Problem(), "injected (after a retry: "+kv.ErrDiskFull.Error())
		files, _ := r.storage.snapshots.List()
		same(t, "entries and snapshots", []int{int(r.storage.Last()), len(files)}, []int{0, 1})
		g.full.Store(false)
		g.put(r, "again")
	})
	withRig(t, "the store may get changes from other nodes meanwhile", func(t *testing.T, g *rig) {
		r := g.leader(g.useDisk)
		c, _, err := r.LocalView().Resolve(txnOf("", "pulled"))
		must(t, err)
		c.Index = r.LogEnd() + 100
		r.instance().restart(errInjected)
		elapse(0)
		must(t, r.o.Store.Merge(c))
		defer r.watch.EnterFor(-time.Minute)()
		wantIs(t, "the first problem, although the disk hangs", r.Problem(), errInjected)
		elapse(time.Second)
		same(t, "role and lines", []any{r.Role(), g.log.Count("closing raft's log")}, []any{RoleVoter, 0})
		_, here, _ := r.leader()
		same(t, "the only voter tries itself", here, true)
	})
	withRig(t, "the files are read again", func(t *testing.T, g *rig) {
		r := g.leader(g.useDisk)
		r.instance().restart(errInjected)
		elapse(0)
		must(t, os.Remove(filepath.Join(r.o.Dir, logFile)))
		elapse(time.Second)
		wantIs(t, "problem", r.Problem(), ErrRejoin)
		wantIs(t, "bootstrap", r.Bootstrap(voterAt("a")), ErrRejoin)
		must(t, os.RemoveAll(r.o.Dir))
		wantIs(t, "catch up", r.Recover(Recovery{Server: "a.2", CatchUp: func() error { return errInjected }}), errInjected)
		must(t, r.Recover(Recovery{Server: "a.2", EpochID: [16]byte{1}, Renamed: func() error { return nil }}))
		must(t, r.Problem())
		g.put(r, "again")
	})
	withRig(t, "a stopped node names the other voters in turn", func(t *testing.T, g *rig) {
		r := g.open("a")
		must(t, r.Bootstrap(voterAt("a"), voterAt("b"), voterAt("c")))
		guesses := func() (all []string) {
			for range 4 {
				to, _, _ := r.leader()
				all = append(all, to.Address)
			}
			to, here, _ := r.Leader()
			same(t, "Leader", []any{to.Address, here}, []any{"", false})
			return all
		}
		same(t, "running", guesses(), []string{"", "", "", ""})
		inTurn := []string{"10.0.0.2:1", "10.0.0.3:1", "10.0.0.2:1", "10.0.0.3:1"}
		leave := r.watch.Enter()
		elapse(5 * time.Second)
		same(t, "hanging", guesses(), inTurn)
		same[error](t, "problem", r.Problem(), &HangError{For: 5 * time.Second})
		same(t, "lines", []int{g.log.Count("disk does not respond"), g.log.Count("disk responds again")}, []int{1, 0})
		leave()
		_, _, changed := r.Leader()
		elapse(2 * time.Second)
		<-changed
		same(t, "lines", []int{g.log.Count("disk does not respond"), g.log.Count("disk responds again")}, []int{1, 1})
		must(t, r.Shutdown(t.Context()))
		same(t, "stopped", guesses(), inTurn)
		same(t, "in raft", r.InRaft(), true)
	})
}

func TestReplacingTheLog(t *testing.T) {
	withRig(t, "give way", func(t *testing.T, g *rig) {
		r := g.leader(g.useDisk)
		renamed := func() error { return nil }
		for _, server := range []string{"a", "b.2"} {
			wantText(t, r.Recover(Recovery{Server: server, Renamed: renamed}), "want a new id of node")
		}
		wantIs(t, "error", r.GiveWay("a.2", func() error { return errInjected }), errInjected)
		wantIs(t, "problem", r.Problem(), ErrRejoin)
		must(t, r.GiveWay("a.3", renamed))
		same(t, "in raft", r.InRaft(), false)
		must(t, r.Shutdown(t.Context()))
		wantIs(t, "after Shutdown", r.GiveWay("a.4", renamed), ErrClosed)
		wantIs(t, "bootstrap", r.Bootstrap(Server{ID: "a.3", Voter: true}), ErrClosed)
		must(t, r.Problem())
		same(t, "servers", []string{ServerIn(r.o.Dir), ServerIn(r.o.Dir + ".old-1"), ServerIn(r.o.Dir + ".old-2")}, []string{"a.3", "a", ""})
		same(t, "lines", g.log.Count("moved aside"), 1)
	})
	for _, readable := range []bool{true, false} {
		withRig(t, "recovery applies the whole log, or nothing changes", func(t *testing.T, g *rig) {
			r := g.leader()
			c, _, err := r.LocalView().Resolve(txnOf("", "last"))
			must(t, err)
			entry := &raft.Log{Term: r.Term(), Data: []byte{0}}
			if readable {
				entry.Data = encodeEntry(c)
			}
			err = r.Recover(Recovery{Server: "a.2", EpochID: [16]byte{1}, Renamed: func() error { return nil }, CatchUp: func() error {
				same(t, "in raft", r.InRaft(), false)
				entry.Index = r.storage.Last() + 1
				return r.storage.backend.StoreLog(entry)
			}})
			value, _ := r.LocalView().Get("k")
			got := []bool{err == nil, !errors.As(err, new(*StoppedError)), string(value.Value) == "last", r.server() == "a.2"}
			same(t, "recovered", got, []bool{readable, readable, readable, readable})
		})
	}
}

// scriptedLog has a given size, and needs a number of calls to return its unused space.
type scriptedLog struct {
	backend
	unused       int64
	bytes, calls atomic.Int64
	shortened    atomic.Bool
}

func (l *scriptedLog) size() int64             { return l.bytes.Load() }
func (l *scriptedLog) giveBack() (bool, error) { return l.calls.Add(1) < l.unused, nil }

func (l *scriptedLog) within(int64) (uint64, error) {
	l.shortened.Store(true)
	return 1, nil
}

func TestTrimming(t *testing.T) {
	withRig(t, "half of the limit is kept", func(t *testing.T, g *rig) {
		r := g.leader(g.useDisk, func(o *Options) { o.Timing.LogBytes = 1 << 20 })
		entries := func() uint64 { return r.storage.Last() - r.storage.First() + 1 }
		for n := range 12 {
			g.put(r, strings.Repeat(fmt.Sprint(n%10), 100<<10))
			if n == 7 {
				before := entries()
				elapse(10 * time.Second)
				same(t, "entries below the limit", entries(), before)
			}
		}
		elapse(9 * time.Second)
		same(t, "shortened before the next check", entries() < 12, false)
		elapse(time.Second)
		same(t, "entries", entries(), 5)
		same(t, "trailing entries", r.instance().raft.ReloadableConfig().TrailingLogs, DefaultTrailingEntries)
		g.full.Store(true)
		for range 2 {
			elapse(10 * time.Second)
			must(t, r.NoRoom())
		}
	})
	withRig(t, "space is returned in steps of a second", func(t *testing.T, g *rig) {
		log := &scriptedLog{backend: newMemoryLog(), unused: 3}
		r := g.leader(func(o *Options) { o.storage = &storage{backend: log, snapshots: &memorySnapshots{}} })
		log.bytes.Store(DefaultLogBytes)
		for _, step := range [][2]int{{10, 1}, {2, 3}, {9, 3}, {1, 4}} {
			elapse(time.Duration(step[0]) * time.Second)
			same(t, "calls", int(log.calls.Load()), step[1])
		}
		same(t, "shortened at the limit", log.shortened.Load(), false)
		log.bytes.Add(1)
		elapse(10 * time.Second)
		same(t, "shortened beyond the limit", log.shortened.Load(), true)
		g.full.Store(true)
		for _, want := range []error{nil, kv.ErrDiskFull} {
			elapse(10 * time.Second)
			wantIs(t, "no room, once nothing more can be freed", r.NoRoom(), want)
		}
		same(t, "warnings", g.log.Count("WARN"), 0)
	})
	for _, row := range []struct {
		first, snapshot, store, want uint64
	}{{3, 0, 9, 3}, {3, 6, 9, 7}, {3, 6, 4, 5}, {6, 6, 9, 7}, {7, 6, 9, 7}, {0, 6, 9, 0}} {
		r := &Raft{storage: storageWith(t, row.first, 9, 1, row.snapshot, 1), o: Options{Store: storeAt(t, row.store)}}
		freed, err := r.reclaimSpace()
		must(t, err)
		same(t, fmt.Sprint("only entries in both snapshot and store are deleted: ", row), []any{r.storage.First(), freed}, []any{row.want, row.want != row.first})
	}
}
