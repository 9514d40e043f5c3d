package consensus

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	bolt "go.etcd.io/bbolt"

	"grapevine/internal/base/diskwatch"
	"grapevine/kv"
)

func TestMachineStates(t *testing.T) {
	withRig(t, "an unwritable store stops it at the first entry", func(t *testing.T, _ *rig) {
		store := storeAt(t, 1)
		var reason error
		m := newMachine(store, false, new(diskwatch.Watchdog), func(err error) { reason = err })
		c, _, err := store.View().Resolve(txnOf("", "1"))
		must(t, err)
		waited := make(chan error)
		go func() { waited <- m.wait(t.Context(), 99) }()
		elapse(0)
		store.Close()
		answer := m.Apply(&raft.Log{Index: 5, Data: encodeEntry(c)})
		wantText(t, reason, "stopped at entry 5")
		same(t, "answers", []any{answer, m.Apply(&raft.Log{Index: 6}), <-waited, errOf(m.Snapshot())}, []any{reason, reason, reason, reason})
		b := &batch{machine: m, entries: []*raft.Log{{Index: 7}}, answers: []any{nil}, run: []kv.Commit{c}, runAt: []int{0}}
		b.mergeEach()
		wantText(t, reason, "stopped at entry 7")
		same(t, "answers one by one", b.answers, []any{reason})
	})
	withRig(t, "an unreadable entry stops it after the earlier ones", func(t *testing.T, _ *rig) {
		store := storeAt(t, 1)
		m := newMachine(store, false, new(diskwatch.Watchdog), func(error) {})
		c, _, err := store.View().Resolve(txnOf("", "1"))
		must(t, err)
		answers := m.ApplyBatch([]*raft.Log{{Index: 5, Data: encodeEntry(c)}, {Index: 6}})
		same(t, "answers and index", append(answers, store.View().Head().Index), []any{nil, m.isStopped(), uint64(5)})
		wantText(t, m.isStopped(), "entry 6: it is empty")
	})
	withRig(t, "a restore may take a minute longer than a write", func(t *testing.T, _ *rig) {
		m := newMachine(storeAt(t, 1), false, new(diskwatch.Watchdog), nil)
		from, to := io.Pipe()
		go func() { wantIs(t, "restore", m.Restore(from), io.EOF) }()
		for _, step := range []time.Duration{63 * time.Second, 1} {
			elapse(step)
			same(t, "hangs", m.watch.Hangs(), step == 1)
		}
		to.Close()
		elapse(0)
		same(t, "hangs afterwards", m.watch.Hangs(), false)
	})
	withRig(t, "it never goes back", func(t *testing.T, _ *rig) {
		m := newMachine(storeAt(t, 1), true, new(diskwatch.Watchdog), nil)
		two := toConfiguration([]Server{voterAt("a"), voterAt("b")})
		for index, alone := range []bool{true, false} {
			m.Apply(&raft.Log{Index: uint64(index) + 5, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration([]raft.Configuration{someServers, two}[index])})
			same(t, "alone", m.alone(), alone)
		}
		m.Apply(&raft.Log{Index: 4, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(someServers)})
		got, index := m.configuration()
		same(t, "configuration", []any{got, index}, []any{two, uint64(6)})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		time.AfterFunc(time.Millisecond, func() { m.advance(7) })
		same(t, "waits", []error{m.wait(ctx, 6), m.wait(ctx, 7), m.wait(ctx, 8)}, []error{nil, nil, context.DeadlineExceeded})
	})
	for err, want := range map[error]bool{kv.ErrDamaged: true, &kv.KeyError{}: true, &kv.LimitError{}: true, kv.ErrDiskFull: false} {
		same(t, fmt.Sprintf("%T is the commit's fault", err), isUnsound(err), want)
	}
	store, empty := storeAt(t, 1), memoryStore(t)
	defer empty.Close()
	head := store.View().Head()
	must(t, checkOurs(store, head))
	head.EpochID[0]++
	must(t, checkOurs(empty, head))
	wantIs(t, "another cluster", checkOurs(store, head), errForeign)
	same(t, "ahead of another cluster", isAhead(store, head), false)
	head.Rev.Epoch++
	must(t, checkOurs(store, head))
}

func TestClosedLogReportsErrors(t *testing.T) {
	withRig(t, "to raft", func(t *testing.T, _ *rig) {
		log, err := openLogStore(testDir(t))
		must(t, err)
		must(t, log.StoreLogs([]*raft.Log{entryAt(1, 1), entryAt(2, 1), entryAt(3, 1)}))
		size := int64(len(encodeRecord(entryAt(1, 1))))
		for limit, want := range map[int64]uint64{2*size - 1: 1, 2 * size: 2, 9 * size: 3} {
			entries, _ := log.within(limit)
			same(t, "entries within a size", entries, want)
		}
		must(t, log.Set([]byte("short"), []byte("1")))
		wantText(t, errOf(log.GetUint64([]byte("short"))), "a number has 8")
		wantText(t, log.DeleteRange(2, 2), "would leave a gap")
		must(t, errors.Join(log.DeleteRange(4, 9), log.StoreLogs(nil)))
		must(t, log.close())
		reports := make(chan error, 20)
		s := &watchedStore{backend: log, watch: new(diskwatch.Watchdog), failed: func(err error) { reports <- err }, ending: make(chan struct{})}
		fatal := []func() error{func() error { return s.SetUint64([]byte(termName), 1) }, func() error { return s.GetLog(1, &raft.Log{}) }}
		for _, call := range fatal {
			wantText(t, call(), "not open")
		}
		same(t, "reports before the start", len(reports), 0)
		s.running.Store(true)
		for _, err := range []error{s.StoreLog(entryAt(4, 1)), s.DeleteRange(1, 1), s.DeleteRange(3, 3), s.DeleteRange(1, 3), s.SetUint64([]byte("vote"), 1)} {
			wantText(t, err, "not open")
			same(t, "report", <-reports, err)
		}
		same(t, "bounds", []uint64{log.first, log.last}, []uint64{1, 3})
		for _, call := range fatal {
			go func() { t.Errorf("raft would panic with %v", call()) }()
			wantText(t, <-reports, "not open")
		}
		close(s.ending)
	})
}

func TestFaultOfAMappedFileIsAnError(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "empty"))
	must(t, err)
	defer file.Close()
	page, err := syscall.Mmap(int(file.Fd()), 0, os.Getpagesize(), syscall.PROT_READ, syscall.MAP_SHARED)
	must(t, err)
	defer syscall.Munmap(page)
	wantText(t, catchFaults(func() error { return fmt.Errorf("read %d", page[0]) }), "bbolt: ")
}

func TestOpeningDamagedLogs(t *testing.T) {
	putRecord := func(record []byte) func(*bolt.Tx) error {
		return func(tx *bolt.Tx) error { return tx.Bucket(bucketLog).Put(indexKey(2), record) }
	}
	for name, row := range map[string]struct {
		damage func(*bolt.Tx) error
		want   error
	}{
		"no entries":                   {func(tx *bolt.Tx) error { return tx.DeleteBucket(bucketLog) }, ErrRejoin},
		"no votes":                     {func(tx *bolt.Tx) error { return tx.DeleteBucket(bucketStable) }, ErrRejoin},
		"a gap":                        {func(tx *bolt.Tx) error { return tx.Bucket(bucketLog).Delete(indexKey(2)) }, ErrRejoin},
		"a damaged version":            {putRecord(append([]byte{9}, encodeRecord(entryAt(2, 1))[1:]...)), nil},
		"a damaged length":             {putRecord(append([]byte{1, 20: 9}, 0, 0, 0, 0, 0)), nil},
		"a short record":               {putRecord([]byte{9}), nil},
		"other data than in a command": {putRecord(encodeRecord(&raft.Log{Index: 2, Type: raft.LogNoop, Data: []byte{9}})), nil},
	} {
		dir := testDir(t)
		must(t, os.WriteFile(filepath.Join(dir, logFile+".new"), []byte("left by a crash"), 0o600))
		log, err := openLogStore(dir)
		must(t, err)
		must(t, log.StoreLogs([]*raft.Log{entryAt(1, 1), entryAt(2, 1), entryAt(3, 1)}))
		must(t, errors.Join(log.db.Update(row.damage), log.close()))
		for range 2 { // the first attempt leaves no lock
			h, err := openStorage(dir)
			wantIs(t, name, err, row.want)
			if err == nil {
				must(t, h.backend.close())
			}
		}
	}
	dir := testDir(t)
	same(t, "server without a log", ServerIn(dir), "")
	wantIs(t, "no log is created", errOf(os.Stat(filepath.Join(dir, logFile))), fs.ErrNotExist)
	must(t, os.WriteFile(filepath.Join(dir, snapshotsFolder), nil, 0o600))
	for range 2 {
		wantText(t, errOf(openStorage(dir)), "raft snapshots")
	}
	wantIs(t, "archive below a file", errOf(Archive(filepath.Join(dir, snapshotsFolder, "raft"))), syscall.ENOTDIR)
}

func TestOpenChecksTheLog(t *testing.T) {
	withRig(t, "a store that is ahead, and a log that raft can't read", func(t *testing.T, g *rig) {
		o := g.options("a")
		empty := o.Store
		o.Store = storeAt(t, 9)
		o.storage = &storage{backend: newMemoryLog(), snapshots: &memorySnapshots{}}
		take(t, o.storage.snapshots, 5, 1, string(bytesOf(t, o.Store)))
		wantIs(t, "ahead", errOf(Open(o)), ErrRejoin)
		o.Store = empty
		must(t, o.storage.backend.StoreLog(&raft.Log{Index: 6, Term: 1, Type: raft.LogConfiguration, Data: []byte("xyz")}))
		wantText(t, errOf(Open(o)), "raft: failed to decode configuration")
		same(t, "index after restoring the snapshot", o.Store.View().Head().Index, 9)
	})
}

func TestBootstrapNeedsAnUnusedNode(t *testing.T) {
	servers := []Server{voterAt("a")}
	h := storageWith(t, 0, 0, 0, 0, 0)
	must(t, h.bootstrap(storeAt(t, 0), servers))
	term, err := h.backend.GetUint64([]byte(termName))
	same(t, "first term", []any{term, err}, []any{uint64(1), nil})
	wantIs(t, "used store", storageWith(t, 0, 0, 0, 0, 0).bootstrap(storeAt(t, 1), servers), ErrHasState)
	wantIs(t, "used log", storageWith(t, 0, 0, 0, 5, 1).bootstrap(storeAt(t, 0), servers), ErrHasState)
	wantText(t, checkBootstrap("b", servers), "not among the voters")
	wantText(t, checkBootstrap("a", append(servers, Server{ID: "b"})), "must be voters")
}

func TestSnapshotSinksEndOnce(t *testing.T) {
	for name, s := range snapshotStores(t) {
		_, _, err := s.Open("none")
		wantIs(t, name, err, fs.ErrNotExist)
		take(t, s, 10, 1, "first")
		take(t, s, 10, 2, "later term")
		take(t, s, 9, 3, "older")
		canceled, err := s.Create(raft.SnapshotVersionMax, 20, 3, someServers, 1, nil)
		must(t, err)
		must(t, errors.Join(canceled.Cancel(), canceled.Cancel(), canceled.Close()))
		metas, _ := s.List()
		same(t, name, []uint64{metas[0].Index, metas[0].Term}, []uint64{10, 2})
		closed, err := s.Create(raft.SnapshotVersionMax, 30, 3, someServers, 1, nil)
		must(t, err)
		must(t, errors.Join(closed.Close(), closed.Close(), closed.Cancel()))
	}
	files, err := openSnapshots(testDir(t))
	must(t, err)
	take(t, files, 1, 1, "")
	take(t, files, 2, 1, "")
	for _, want := range []bool{true, false} {
		removed, err := files.reap(1)
		same(t, "removed", []any{removed, err}, []any{want, nil})
	}
	sink, err := files.Create(raft.SnapshotVersionMax, 3, 1, someServers, 1, nil)
	must(t, err)
	must(t, os.RemoveAll(files.dir))
	wantIs(t, "without its folder", sink.Close(), fs.ErrNotExist)
	head := encodeHead(newMeta(1, 1, 1, someServers, 1), 0)
	for last, want := range []string{"cut short", "at most 65536"} {
		copy(head[fixedHead-4:], []byte{0, 1, 0, byte(last)})
		_, _, err := readHead(bytes.NewReader(head))
		wantText(t, err, want)
	}
}
