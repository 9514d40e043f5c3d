package consensus

import (
	"bytes"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// memoryLog holds raft's log and votes on a node without a folder.
type memoryLog struct{ *raft.InmemStore }

func newMemoryLog() memoryLog { return memoryLog{raft.NewInmemStore()} }

func (memoryLog) checkPlace() error { return nil }

func (memoryLog) close() error { return nil }

func (m memoryLog) StoreLog(entry *raft.Log) error { return m.StoreLogs([]*raft.Log{entry}) }

func (m memoryLog) StoreLogs(entries []*raft.Log) error {
	last, _ := m.LastIndex() // never fails
	if err := checkFollows(last, entries); err != nil {
		return err
	}
	return m.InmemStore.StoreLogs(entries)
}

// DeleteRange ignores the part of the range that is outside the log. Raft also shortens a log that is empty, and
// InmemStore would then set its last index to the largest number.
func (m memoryLog) DeleteRange(low, high uint64) error {
	first, _ := m.FirstIndex() // neither fails
	last, _ := m.LastIndex()
	low, high = max(low, first), min(high, last)
	if first == 0 || low > high {
		return nil
	}
	return m.InmemStore.DeleteRange(low, high)
}

func (m memoryLog) Get(name []byte) ([]byte, error) {
	value, err := m.InmemStore.Get(name)
	if err != nil {
		return nil, errNotFound
	}
	return value, nil
}

// memorySnapshots holds the newest snapshot on a node without a folder.
type memorySnapshots struct {
	mu      sync.Mutex // guards meta and content
	meta    *raft.SnapshotMeta
	content []byte
}

func (m *memorySnapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return &memorySink{store: m, meta: newMeta(version, index, term, configuration, configurationIndex)}, nil
}

func (m *memorySnapshots) List() ([]*raft.SnapshotMeta, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.meta == nil {
		return nil, nil
	}
	meta := *m.meta
	return []*raft.SnapshotMeta{&meta}, nil
}

func (m *memorySnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.meta == nil || m.meta.ID != id {
		return nil, nil, noSnapshot(id)
	}
	meta := *m.meta
	return &meta, io.NopCloser(bytes.NewReader(m.content)), nil
}

// memorySink becomes the newest snapshot when it is closed.
type memorySink struct {
	store *memorySnapshots
	meta  *raft.SnapshotMeta
	buf   bytes.Buffer
	done  bool
}

func (s *memorySink) ID() string { return s.meta.ID }

func (s *memorySink) Write(b []byte) (int, error) { return s.buf.Write(b) }

func (s *memorySink) Close() error {
	if s.done {
		return nil
	}
	s.done = true
	s.meta.Size = int64(s.buf.Len())
	s.store.mu.Lock()
	defer s.store.mu.Unlock()
	if s.store.meta == nil || s.meta.Index >= s.store.meta.Index {
		s.store.meta, s.store.content = s.meta, s.buf.Bytes()
	}
	return nil
}

func (s *memorySink) Cancel() error {
	s.done = true
	return nil
}
