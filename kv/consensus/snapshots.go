package consensus

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"grapevine/internal/base/diskwatch"
	"grapevine/kv"
	"grapevine/kv/codec"
)

const (
	snapshotsFolder = "snapshots"
	snapshotSuffix  = ".snap"
	draftSuffix     = ".draft"
	// keptSnapshots is the number of snapshots kept: the newest one, and the previous one, which a leader may
	// still be sending.
	keptSnapshots = 2

	// maxConfigurationBytes is the maximum size of an encoded configuration. That is enough for a few hundred
	// servers; clusters have at most about ten.
	maxConfigurationBytes = 64 << 10
)

// snapshotMagic is the beginning of a snapshot file. The last byte is the version.
var snapshotMagic = [8]byte{'g', 'v', 's', 'n', 'a', 'p', 0, 1}

// fixedHead is the size of a header without the configuration.
const fixedHead = 8 + 8 + 8 + 8 + 8 + 4 + 4

// fileSnapshots stores raft's snapshots as files. A snapshot gets its name after it is complete and synced.
// Numbers are big-endian:
//
//	magic                8 bytes
//	index                8 bytes
//	term                 8 bytes
//	configuration index  8 bytes
//	size of the content  8 bytes
//	crc of the content   4 bytes, CRC-32C
//	configuration        4 bytes length, then raft's encoding of it
//	crc of the header    4 bytes, CRC-32C over everything before
//	content              written by kv.Snapshot
type fileSnapshots struct{ dir string }

// openSnapshots opens the snapshots in a node's folder and removes incomplete ones.
func openSnapshots(dir string) (*fileSnapshots, error) {
	s := &fileSnapshots{dir: filepath.Join(dir, snapshotsFolder)}
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return nil, fmt.Errorf("raft snapshots: %w", err)
	}
	drafts, err := filepath.Glob(filepath.Join(s.dir, "*"+draftSuffix))
	if err != nil {
		return nil, fmt.Errorf("raft snapshots: %w", err)
	}
	for _, draft := range drafts {
		if err := os.Remove(draft); err != nil {
			return nil, fmt.Errorf("raft snapshots: %w", err)
		}
	}
	return s, nil
}

func newMeta(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64) *raft.SnapshotMeta {
	return &raft.SnapshotMeta{
		Version: version, ID: fmt.Sprintf("%020d-%020d", index, term), Index: index, Term: term,
		Configuration: configuration, ConfigurationIndex: configurationIndex,
	}
}

func noSnapshot(id string) error { return fmt.Errorf("raft snapshot %s: %w", id, fs.ErrNotExist) }

// Create starts a snapshot. It becomes visible when the sink is closed.
func (s *fileSnapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration, configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	meta := newMeta(version, index, term, configuration, configurationIndex)
	file, err := os.CreateTemp(s.dir, meta.ID+"-*"+draftSuffix)
	if err != nil {
		return nil, fmt.Errorf("raft snapshot %s: %w", meta.ID, err)
	}
	sink := &fileSink{store: s, meta: meta, file: file, out: bufio.NewWriterSize(file, 256<<10), sum: crc32.New(castagnoli)}
	if _, err := sink.out.Write(encodeHead(meta, 0)); err != nil { // placeholder, overwritten at the end
		return nil, errors.Join(err, sink.Cancel())
	}
	return sink, nil
}

// List returns the snapshots, newest first. It omits files that are no snapshots or have damaged headers.
func (s *fileSnapshots) List() ([]*raft.SnapshotMeta, error) {
	names, err := filepath.Glob(filepath.Join(s.dir, "*"+snapshotSuffix))
	if err != nil {
		return nil, fmt.Errorf("raft snapshots: %w", err)
	}
	var metas []*raft.SnapshotMeta
	for _, name := range names {
		meta, file, _, err := openHead(name)
		if err != nil {
			continue
		}
		file.Close()
		metas = append(metas, meta)
	}
	slices.SortFunc(metas, func(a, b *raft.SnapshotMeta) int {
		return cmp.Or(cmp.Compare(b.Index, a.Index), cmp.Compare(b.Term, a.Term))
	})
	return metas, nil
}

// Open verifies a snapshot's checksum and returns a reader of its content.
func (s *fileSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if strings.ContainsAny(id, `/\`) {
		return nil, nil, noSnapshot(id)
	}
	meta, file, sum, err := openHead(s.path(id))
	if err != nil {
		return nil, nil, err
	}
	start, err := file.Seek(0, io.SeekCurrent)
	if err == nil {
		err = checkContent(file, meta.Size, sum)
	}
	if err == nil {
		_, err = file.Seek(start, io.SeekStart)
	}
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("raft snapshot %s: %w", id, err), file.Close())
	}
	return meta, file, nil
}

func (s *fileSnapshots) path(id string) string { return filepath.Join(s.dir, id+snapshotSuffix) }

// reap removes all but the newest snapshots. It reports whether there were more than kept.
func (s *fileSnapshots) reap(kept int) (removed bool, err error) {
	metas, err := s.List()
	if err != nil || len(metas) <= kept {
		return false, err
	}
	for _, meta := range metas[kept:] {
		if err := os.Remove(s.path(meta.ID)); err != nil {
			return false, fmt.Errorf("raft snapshot %s: %w", meta.ID, err)
		}
	}
	return true, nil
}

func openHead(path string) (*raft.SnapshotMeta, *os.File, uint32, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, nil, 0, fmt.Errorf("raft snapshot: %w", err)
	}
	meta, sum, err := readHead(file)
	if err != nil {
		return nil, nil, 0, errors.Join(fmt.Errorf("raft snapshot %s: %w", path, err), file.Close())
	}
	return meta, file, sum, nil
}

func encodeHead(meta *raft.SnapshotMeta, sum uint32) []byte {
	var e codec.Encoder
	e.Raw(snapshotMagic[:])
	e.U64(meta.Index)
	e.U64(meta.Term)
	e.U64(meta.ConfigurationIndex)
	e.U64(uint64(meta.Size))
	e.U32(sum)
	e.Bytes(raft.EncodeConfiguration(meta.Configuration))
	e.U32(crc32.Checksum(e.Buf, castagnoli))
	return e.Buf
}

// readHead reads a header. The next read returns the content.
func readHead(r io.Reader) (*raft.SnapshotMeta, uint32, error) {
	head := make([]byte, fixedHead)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, 0, fmt.Errorf("its header is cut short: %w", err)
	}
	last := len(snapshotMagic) - 1
	if string(head[:last]) != string(snapshotMagic[:last]) {
		return nil, 0, errors.New("it is not a snapshot")
	}
	if head[last] > snapshotMagic[last] {
		return nil, 0, &kv.NewerError{What: "the snapshot", Format: int(head[last]), Known: int(snapshotMagic[last])}
	}
	n := binary.BigEndian.Uint32(head[fixedHead-4:])
	if n > maxConfigurationBytes {
		return nil, 0, fmt.Errorf("its configuration has %d bytes, at most %d are read", n, maxConfigurationBytes)
	}
	rest := make([]byte, n+4)
	if _, err := io.ReadFull(r, rest); err != nil {
		return nil, 0, fmt.Errorf("its header is cut short: %w", err)
	}
	head = append(head, rest[:n]...)
	if binary.BigEndian.Uint32(rest[n:]) != crc32.Checksum(head, castagnoli) {
		return nil, 0, errors.New("its header does not match its checksum")
	}
	number := func(at int) uint64 { return binary.BigEndian.Uint64(head[at:]) }
	meta := newMeta(raft.SnapshotVersionMax, number(8), number(16), raft.DecodeConfiguration(rest[:n]), number(24))
	meta.Size = int64(number(32))
	return meta, binary.BigEndian.Uint32(head[40:]), nil
}

func checkContent(r io.Reader, size int64, sum uint32) error {
	h := crc32.New(castagnoli)
	n, err := io.Copy(h, r)
	if err != nil {
		return err
	}
	if n != size || h.Sum32() != sum {
		return fmt.Errorf("its content %w (%d of %d bytes)", errChecksum, n, size)
	}
	return nil
}

type fileSink struct {
	store *fileSnapshots
	meta  *raft.SnapshotMeta
	file  *os.File
	out   *bufio.Writer
	sum   hash.Hash32
	done  bool
}

func (s *fileSink) ID() string { return s.meta.ID }

func (s *fileSink) Write(b []byte) (int, error) {
	n, err := s.out.Write(b)
	s.sum.Write(b[:n])
	s.meta.Size += int64(n)
	return n, err
}

// Close completes, syncs and names the snapshot. After an error nothing of it is left.
func (s *fileSink) Close() error {
	if s.done {
		return nil
	}
	if err := s.complete(); err != nil {
		return errors.Join(fmt.Errorf("raft snapshot %s: %w", s.meta.ID, err), s.Cancel())
	}
	s.done = true
	_, err := s.store.reap(keptSnapshots)
	return err
}

func (s *fileSink) complete() error {
	if err := s.out.Flush(); err != nil {
		return err
	}
	if _, err := s.file.WriteAt(encodeHead(s.meta, s.sum.Sum32()), 0); err != nil {
		return err
	}
	if err := s.file.Sync(); err != nil {
		return err
	}
	if err := os.Rename(s.file.Name(), s.store.path(s.meta.ID)); err != nil {
		return err
	}
	if err := diskwatch.SyncFolder(s.store.dir); err != nil {
		return err
	}
	return s.file.Close()
}

func (s *fileSink) Cancel() error {
	if s.done {
		return nil
	}
	s.done = true
	err := os.Remove(s.file.Name())
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return errors.Join(s.file.Close(), err)
}
