package consensus

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"grapevine/internal/base/diskwatch"
	"grapevine/internal/base/notify"
	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

// errSkipped is the result of an entry that does not follow the store's head, because another leader's write
// came first. Every node skips it.
var errSkipped = errors.New("another write came first")

// StoppedError means that a node no longer applies raft's log, beginning with the entry Index. It continues to
// serve its current state, and takes no part in elections until the cause in Err is resolved.
type StoppedError struct {
	Index uint64
	Err   error
}

func (e *StoppedError) Error() string {
	return fmt.Sprintf("raft log: stopped at entry %d: %v", e.Index, e.Err)
}

func (e *StoppedError) Unwrap() error { return e.Err }

// machine is raft's state machine. It merges the commits in the log's entries into the store. Its decisions
// depend only on the entry and the store's head, never on time or chance, so that all nodes reach the same
// state.
//
// An entry is merged if it follows the store's head by revision and hash. Otherwise it was merged before, or
// another leader's write came first: then every node skips it, whenever it reads the log. An unreadable entry or
// an unwritable store stops the machine, because skipping the entry would make the nodes diverge.
type machine struct {
	store *kv.Store
	watch *diskwatch.Watchdog
	// durable means that the entries are already on this node's disk, in raft's log, so merging them need not
	// wait for the store's file.
	durable bool
	// server is this node's server id, or "" if that is unknown.
	server string
	// failed is called with the reason when the machine stops.
	failed func(error)
	// checkSpace is Options.Room. If it is nil, there is always enough space.
	checkSpace func(bytes int64) error

	// replacing is a lock that is held while raft stores a snapshot of this node, or restores a snapshot. restores counts the
	// restores so far.
	replacing chan struct{}
	restores  atomic.Uint64

	mu      sync.Mutex    // guards all below
	stopped error         // why the machine has stopped, or nil
	applied uint64        // index of the last processed entry
	moved   notify.Signal // fires when applied grows, or the machine stops
	// config is the last committed configuration, and configIndex its index.
	config      raft.Configuration
	configIndex uint64
}

func newMachine(store *kv.Store, durable bool, watch *diskwatch.Watchdog, failed func(error)) *machine {
	return &machine{store: store, durable: durable, watch: watch, failed: failed, replacing: make(chan struct{}, 1)}
}

func (m *machine) Apply(entry *raft.Log) any { return m.ApplyBatch([]*raft.Log{entry})[0] }

// ApplyBatch processes entries in order, and merges consecutive ones together. Its results are errors, or nil
// for entries that are in the store.
func (m *machine) ApplyBatch(entries []*raft.Log) []any {
	defer m.watch.Enter()()
	b := &batch{machine: m, entries: entries, answers: make([]any, len(entries)), head: m.store.View().Head()}
	b.apply()
	m.advance(entries[len(entries)-1].Index)
	return b.answers
}

// batch holds the entries of one ApplyBatch.
type batch struct {
	*machine
	entries []*raft.Log
	answers []any // the result of each entry: nil or an error
	// run contains the consecutive commits that wait to be merged together, and runAt their positions in entries. head is
	// the head that the store will have after merging run.
	head  kv.Head
	run   []kv.Commit
	runAt []int
}

func (b *batch) apply() {
	for i, entry := range b.entries {
		if err := b.isStopped(); err != nil {
			b.answers[i] = err
			continue
		}
		if entry.Type == raft.LogConfiguration {
			b.noteConfiguration(entry)
			continue
		}
		if isOutdated(entry.Data, b.head) {
			b.answers[i] = errSkipped
			continue
		}
		commit, err := decodeEntry(entry.Data)
		if err != nil {
			b.merge()
			b.answers[i] = b.stop(entry.Index, err)
			continue
		}
		b.add(i, commit)
	}
	b.merge()
}

// add appends a commit to run if it follows the head.
func (b *batch) add(i int, c kv.Commit) {
	if !follows(b.head, c) {
		b.answers[i] = errSkipped
		return
	}
	c.Index = b.entries[i].Index
	b.head.Rev, b.head.Hash = c.Rev, c.Hash
	b.run, b.runAt = append(b.run, c), append(b.runAt, i)
}

// follows reports whether c is the next commit after head, by its revision and by the hash of its predecessor.
func follows(head kv.Head, c kv.Commit) bool {
	return c.Rev == head.Rev.Next() && c.Prev == head.Hash
}

// merge merges run in one transaction. If one of its commits is invalid, or the store has changed in the
// meantime, it merges the commits one by one.
func (b *batch) merge() {
	if len(b.run) == 0 {
		return
	}
	err := b.mergeInto(b.run...)
	// A node also stores the changes that other nodes send, until it knows that it is in raft and while raft stalls.
	overtaken := err != nil && !follows(b.store.View().Head(), b.run[0])
	switch {
	case err == nil:
	case overtaken:
		b.mergeEach()
	case !isUnsound(err):
		err = b.stop(b.entries[b.runAt[0]].Index, err)
		b.answer(b.runAt, err)
	case len(b.run) == 1:
		b.answer(b.runAt, err)
	default:
		b.mergeEach()
	}
	b.run, b.runAt = nil, nil
	b.head = b.store.View().Head()
}

// mergeInto merges commits into the store. If the log is durable, it does not wait for the store's file, because
// raft applies the commits again after a crash. If writing the file fails later, the machine stops. The only
// voter of a cluster does wait for the file: after a crash, it serves reads from the file before it has read the
// log, and no other node has the writes that it acknowledged.
func (m *machine) mergeInto(commits ...kv.Commit) error {
	if !m.durable || m.alone() {
		return m.store.Merge(commits...)
	}
	first := commits[0].Index
	return m.store.MergeSoon(kv.Soon{Failed: func(err error) { _ = m.stop(first, err) }}, commits...)
}

// alone reports whether this node knows no voter other than itself.
func (m *machine) alone() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	voters := voterIDs(m.config.Servers)
	isLearner := len(voters) == 1 && m.server != "" && voters[0] != m.server
	return len(voters) < 2 && !isLearner
}

// mergeEach merges the commits of run one by one, so that each entry gets its own result.
func (b *batch) mergeEach() {
	for i, c := range b.run {
		at := b.runAt[i]
		if !follows(b.store.View().Head(), c) {
			b.answers[at] = errSkipped
			continue
		}
		err := b.mergeInto(c)
		if err != nil && !follows(b.store.View().Head(), c) {
			b.answers[at] = errSkipped // another node has sent the commit in the meantime
			continue
		}
		if err != nil && !isUnsound(err) {
			b.answer(b.runAt[i:], b.stop(b.entries[at].Index, err))
			return
		}
		if err != nil {
			b.answers[at] = err
		}
	}
}

// answer makes err the result of the entries at the given positions.
func (b *batch) answer(at []int, err error) {
	for _, i := range at {
		b.answers[i] = err
	}
}

// isUnsound reports whether an error is caused by the commit, and so occurs on every node, rather than by this
// node's disk.
func isUnsound(err error) bool {
	return errors.Is(err, kv.ErrDamaged) || errors.As(err, new(*kv.KeyError)) || errors.As(err, new(*kv.LimitError))
}

func (m *machine) isStopped() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.stopped
}

// stop stops the machine and returns the reason as a *StoppedError.
func (m *machine) stop(index uint64, err error) error {
	err = &StoppedError{Index: index, Err: err}
	m.mu.Lock()
	m.stopped = err
	m.moved.Notify()
	m.mu.Unlock()
	m.failed(err)
	return err
}

func (m *machine) noteConfiguration(entry *raft.Log) {
	m.setConfiguration(raft.DecodeConfiguration(entry.Data), entry.Index)
}

func (m *machine) setConfiguration(c raft.Configuration, index uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if index >= m.configIndex {
		m.config, m.configIndex = c, index
	}
}

// configuration returns the last committed configuration that this node knows, and its index.
func (m *machine) configuration() (raft.Configuration, uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.config.Clone(), m.configIndex
}

// advance records that entries up to index have been processed.
func (m *machine) advance(index uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if index > m.applied {
		m.applied = index
		m.moved.Notify()
	}
}

// wait waits until the entries up to index have been processed.
func (m *machine) wait(ctx context.Context, index uint64) error {
	for {
		m.mu.Lock()
		applied, moved, stopped := m.applied, m.moved.Next(), m.stopped
		m.mu.Unlock()
		if stopped != nil || applied >= index {
			return stopped
		}
		if !sleep.On(ctx, moved) {
			return ctx.Err()
		}
	}
}

// Snapshot returns a snapshot of the store. A stopped machine returns an error, because raft would label the
// snapshot with an entry that the store lacks.
func (m *machine) Snapshot() (raft.FSMSnapshot, error) {
	if err := m.isStopped(); err != nil {
		return nil, err
	}
	s := m.store.Snapshot()
	if m.checkSpace != nil {
		if err := m.checkSpace(s.View().Size()); err != nil {
			return nil, err
		}
	}
	return &ownSnapshot{machine: m, content: s, restores: m.restores.Load()}, nil
}

// errOvertaken cancels a snapshot of this node that is older than one from the leader.
var errOvertaken = errors.New("a snapshot from the leader was installed in the meantime")

// ownSnapshot is a snapshot that this node takes of its store. Raft may install a snapshot from the leader at the same time, and
// regards whichever ends last as the newest. So the two exclude each other, and this node's snapshot is cancelled if the leader's
// was installed after its content was taken.
type ownSnapshot struct {
	machine  *machine
	content  *kv.Snapshot
	restores uint64 // the value of machine.restores when content was taken
	locked   bool   // whether Persist has locked machine.replacing
}

func (s *ownSnapshot) Persist(sink raft.SnapshotSink) error {
	s.machine.replacing <- struct{}{}
	s.locked = true
	if s.machine.restores.Load() != s.restores {
		return errors.Join(errOvertaken, sink.Cancel())
	}
	return persist(s.content, sink)
}

// Release is called after raft has recorded the snapshot and shortened its log.
func (s *ownSnapshot) Release() {
	if s.locked {
		<-s.machine.replacing
	}
}

// persist writes a snapshot to sink, and closes the sink. If writing fails, it cancels the sink.
func persist(s *kv.Snapshot, sink raft.SnapshotSink) error {
	if _, err := s.WriteTo(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// Restore replaces the store's state with a snapshot. If other nodes have already sent the
// store that state or a later one, Restore does not read the snapshot's entries.
func (m *machine) Restore(from io.ReadCloser) error {
	defer m.watch.EnterFor(diskwatch.WholeFile)()
	m.replacing <- struct{}{}
	defer func() { <-m.replacing }()
	m.restores.Add(1)
	return m.store.RestoreLocal(func() error {
		content := bufio.NewReader(from)
		prefix, err := content.Peek(kv.SnapshotPrefixBytes)
		if err != nil {
			return err
		}
		head, err := kv.DecodeSnapshotHead(prefix)
		if err != nil || isAhead(m.store, head) {
			return err
		}
		s, err := m.store.ReadSnapshot(content)
		if err != nil {
			return err
		}
		return restore(m.store, s)
	})
}

// errForeign rejects the state of another cluster.
var errForeign = errors.New("it is the state of another cluster, or of an older epoch")

// checkOurs returns an error if head can't come from a leader of this store's cluster, because it belongs to another epoch that is
// not later than the store's. A store that was never written accepts every head.
func checkOurs(store *kv.Store, head kv.Head) error {
	have := store.View().Head()
	if have.Rev.Rev == 0 || have.EpochID == head.EpochID || head.Rev.Epoch > have.Rev.Epoch {
		return nil
	}
	return fmt.Errorf("revision %s of epoch %x, the store is at %s of %x: %w",
		head.Rev, head.EpochID[:4], have.Rev, have.EpochID[:4], errForeign)
}

// restore replaces the store's state with a snapshot, unless the store is ahead of it in the same history. That
// happens on a node that pulled changes before it joined raft.
//
// If the store changes in the meantime, restore checks again, so that it does not write a state that other nodes
// have already sent.
func restore(store *kv.Store, s *kv.Snapshot) error {
	for {
		have := store.View().Head()
		if isAhead(store, s.Head()) {
			return nil
		}
		if err := checkOurs(store, s.Head()); err != nil {
			return err
		}
		if err := store.RestoreOver(have, s); !errors.Is(err, kv.ErrMoved) {
			return err
		}
	}
}

// isAhead reports whether the store already has the state at head, or a later state in the same history. If that part of the history
// is compacted, it assumes so.
func isAhead(store *kv.Store, head kv.Head) bool {
	have := store.View().Head()
	if have.EpochID != head.EpochID || have.Rev.Compare(head.Rev) < 0 {
		return false
	}
	past, err := store.At(head.Rev)
	if err != nil {
		return errors.Is(err, kv.ErrCompacted)
	}
	return past.Head().Hash == head.Hash
}
