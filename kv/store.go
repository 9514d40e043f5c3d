package kv

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	bolt "go.etcd.io/bbolt"

	"grapevine/internal/base/diskwatch"
	"grapevine/internal/base/notify"
	"grapevine/kv/ephemeral"
)

// ErrClosed is returned by operations on a closed store.
var ErrClosed = errors.New("store is closed")

// Options configure a Store.
type Options struct {
	// Path is the store's file; its folder must exist. If it is empty, the store is only in memory.
	Path string
	// HistoryRevs and HistoryBytes limit the history: when either is exceeded, the oldest revisions are removed.
	// 0 means DefaultHistoryRevs or DefaultHistoryBytes.
	HistoryRevs  int
	HistoryBytes int64
	// Archived selects the entries whose changes the Archive keeps. It must be the same each time that a file is opened.
	// If it is nil, the store has no archive.
	Archived func(Entry) bool

	// compactFrom overrides the constant compactFrom, unless it is 0. Only tests set it.
	compactFrom int64
}

// Store holds the newest View, the history that led to it, and the node's local values. All methods may be
// called concurrently. Readers never wait for other readers, writers or the disk.
type Store struct {
	revs  int   // the history's limit in revisions
	bytes int64 // the history's limit in bytes

	now    atomic.Pointer[state]
	local  atomic.Pointer[locals]
	closed chan struct{}

	// writing is held while the operators' keys change. Only Merge, Restore and NewEpoch hold it for as long as the disk takes.
	writing sync.Mutex
	disk    *disk // nil if the store is only in memory; guarded by pending.saving
	pending pendingChanges
	savers  sync.WaitGroup // goroutines that write pending changes to the file
	health  diskwatch.Disk
	overdue diskwatch.Watchdog // watches the goroutines that tryDisk starts

	restores restores

	// Keys stores the ephemeral keys. It calls publishOwned when they change.
	*ephemeral.Keys
	// swapping is held only while now is replaced.
	swapping sync.Mutex
}

// state is the store's content, as readers see it. It is replaced as a whole. Its view contains both the operators' keys, which
// commits change, and the ephemeral keys, which each belong to one node. The other fields concern only the operators' keys.
type state struct {
	view     View
	history  history // ends at view
	archive  archive // ends at view
	requests requests
	changed  chan struct{} // closed when this state is replaced
}

// Open opens the store at its path, or creates it. A new store is at revision 0 of epoch 1, with a random epoch
// id.
//
// Errors: ErrLocked if another process has the file open; a *CorruptError if the file is damaged; a *NewerError
// if a later version of this program wrote it; ErrDiskFull; otherwise the operating system's error for the path.
// A damaged or newer file is left unchanged.
func Open(o Options) (*Store, error) {
	s := &Store{
		restores: restores{turn: make(chan struct{}, 1)},
		revs:     cmp.Or(max(o.HistoryRevs, 0), DefaultHistoryRevs),
		bytes:    cmp.Or(max(o.HistoryBytes, 0), DefaultHistoryBytes),
		closed:   make(chan struct{}),
	}
	found := newContents()
	found.archive = archive{selects: o.Archived, base: found.view.Rev()}
	if o.Path != "" {
		var err error
		if s.disk, found, err = openDisk(o.Path, o.Archived); err != nil {
			return nil, err
		}
	}
	s.now.Store(&state{view: found.view, history: found.history, archive: found.archive, requests: found.requests, changed: make(chan struct{})})
	s.local.Store(found.local)
	if s.disk != nil {
		s.disk.saved, s.disk.local = s.now.Load(), found.local
		s.disk.commit = func(tx *bolt.Tx) error { return s.health.Commit(o.Path, tx) }
		s.disk.compact(s.now.Load(), found.local, cmp.Or(o.compactFrom, compactFrom))
	}
	var err error
	if s.Keys, err = ephemeral.Open(s, s.publishOwned); err != nil {
		return nil, errors.Join(explain(err, o.Path), s.Close())
	}
	return s, nil
}

// contents is what a store starts with: the data read from its file, or the empty data from newContents.
type contents struct {
	view     View
	history  history
	archive  archive
	requests requests
	local    *locals
}

func newContents() contents {
	var epochID [16]byte
	rand.Read(epochID[:]) // never returns an error: it ends the process instead
	start := genesis(1, epochID)
	return contents{
		view:    View{head: start},
		history: history{base: start},
		local:   new(locals),
	}
}

// Close closes the file. Views stay valid, watchers get ErrClosed, and writes are refused. Closing again does
// nothing.
func (s *Store) Close() error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.isClosed() {
		return nil
	}
	s.pending.mu.Lock() // so that startSaver starts no goroutine after the store is closed
	close(s.closed)
	s.pending.mu.Unlock()
	if s.disk == nil {
		return nil
	}
	return s.finish()
}

func (s *Store) isClosed() bool {
	return notify.IsClosed(s.closed)
}

// View returns the newest state.
func (s *Store) View() View { return s.now.Load().view }

// Changed returns a channel that is closed when the view is replaced. Call it before View, so that no change is
// missed. Several changes may close it only once.
func (s *Store) Changed() <-chan struct{} { return s.now.Load().changed }

// Merge applies commits in order, all or none. It is the only way to change shared keys, except for Restore and
// NewEpoch. When it returns, the commits are synced to disk, and only then readers see them. Commits that the
// store already has are skipped.
//
// Errors: ErrGap if an earlier commit is missing; ErrDiverged if a commit belongs to another history, even if
// its revision is old; a *CompactedError if it is too old to compare; ErrOldEpoch and ErrNewEpoch if it belongs
// to another epoch; ErrDamaged if its hash does not match its content; a *KeyError or *LimitError if it is
// invalid; ErrDiskFull, after which a later Merge may succeed; ErrReadOnly until Repair, after a write or its
// sync has failed. After any error the view is unchanged.
func (s *Store) Merge(commits ...Commit) error { return s.merge(commits, s.save) }

// merge implements Merge and MergeSoon. Before readers see the new state, it calls save, which writes or queues the change to the
// file.
func (s *Store) merge(commits []Commit, save func(fileChange) error) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	next, change, err := s.prepare(commits)
	if err != nil || next == nil {
		return err
	}
	if s.disk != nil {
		if err := save(change); err != nil {
			return err
		}
	}
	s.publish(next)
	return nil
}

// prepare returns the state after the commits, or nil if the store has them all, and the changes for the file.
// The caller holds writing.
func (s *Store) prepare(commits []Commit) (next *state, change fileChange, err error) {
	if s.isClosed() {
		return nil, fileChange{}, ErrClosed
	}
	now := s.now.Load()
	view, history, err := follow(now.view, now.history, commits)
	if err != nil || view.Rev() == now.view.Rev() {
		return nil, fileChange{}, err
	}
	added := history.steps[len(now.history.steps):]
	history, dropped := history.trim(s.revs, s.bytes)
	next = &state{view: view, history: history, archive: now.archive.extend(added), requests: now.requests.extend(added), changed: make(chan struct{})}
	return next, fileChange{added: added, dropped: dropped, old: now, next: next}, nil
}

// publish makes next the state that readers see, but keeps the current ephemeral keys.
func (s *Store) publish(next *state) {
	s.swap(func(now *state) *state {
		both := *next // the goroutine that saves next reads it concurrently
		both.view.own = now.view.own
		return &both
	})
}

// swap replaces the state and then signals the change, so that waiters see the new state. Writers of operators'
// keys and writers of ephemeral keys synchronize only here.
func (s *Store) swap(replace func(now *state) *state) {
	s.swapping.Lock()
	defer s.swapping.Unlock()
	now := s.now.Load()
	s.now.Store(replace(now))
	close(now.changed)
}

// follow returns the view and the history after the commits. It skips the commits that h already has.
func follow(view View, h history, commits []Commit) (View, history, error) {
	for _, commit := range commits {
		have, err := h.has(commit)
		if err != nil {
			return View{}, history{}, err
		}
		if have {
			continue
		}
		next, err := view.Apply(commit)
		if err != nil {
			return View{}, history{}, err
		}
		h = h.extend(newStep(view, commit))
		view = next
	}
	return view, h, nil
}

// has reports whether a commit is already in the history. If the history has another hash at that revision, it
// returns ErrDiverged.
func (h history) has(c Commit) (bool, error) {
	head := h.head()
	if c.Rev.Epoch != head.Rev.Epoch || c.Rev.Rev > head.Rev.Rev {
		return false, nil
	}
	if c.Rev.Rev < h.base.Rev.Rev {
		return false, &CompactedError{Asked: c.Rev, Oldest: h.base.Rev}
	}
	if have := h.headAt(int(c.Rev.Rev - h.base.Rev.Rev)).Hash; have != c.Hash {
		return false, fmt.Errorf("revision %s: %w: it has hash %x, but this store has %x", c.Rev, ErrDiverged, c.Hash[:8], have[:8])
	}
	return true, nil
}

// At returns the view at a past revision. Errors: a *CompactedError if it is no longer kept, ErrFuture if it has
// not been reached.
func (s *Store) At(rev Rev) (View, error) {
	now := s.now.Load()
	return now.history.rewind(now.view, rev)
}

// History returns the commits after since that changed a key under prefix, oldest first, with all their effects.
// It returns at most limit commits, or all if limit is 0. The zero Rev means the oldest kept revision. Errors
// are the same as for At.
func (s *Store) History(prefix string, since Rev, limit int) ([]Commit, error) {
	return s.now.Load().commits(prefix, since, limit)
}

// commits implements Store.History for this state.
func (s *state) commits(prefix string, since Rev, limit int) ([]Commit, error) {
	if since.IsZero() {
		since = s.history.base.Rev
	}
	err := s.view.checkReached(since)
	if err != nil {
		return nil, err
	}
	steps, err := s.history.after(since)
	if err != nil {
		return nil, err
	}
	var commits []Commit
	for _, s := range steps {
		if limit > 0 && len(commits) == limit {
			break
		}
		if s.touches(prefix) {
			commits = append(commits, s.commit)
		}
	}
	return commits, nil
}
