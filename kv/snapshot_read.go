package kv

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"

	"grapevine/kv/keypath"
)

// ReadSnapshot reads a snapshot written by Snapshot.WriteTo, and validates sizes, counts, order, and the
// checksum at the end. The memory that it uses is proportional to the bytes received, at most MaxSnapshotBytes.
// It reads ahead, unless r is a *bufio.Reader, which keeps what follows the snapshot.
//
// The error wraps ErrBadSnapshot if the snapshot is invalid. Otherwise it is the reader's error, or
// io.ErrUnexpectedEOF if the snapshot is incomplete.
func ReadSnapshot(r io.Reader) (*Snapshot, error) { return newSnapshotReader(r, View{}).snapshot() }

// ReadSnapshot reads and validates a snapshot that will be restored into this store. To save memory, the snapshot shares the entries
// that the store already has. The errors are the same as for the function ReadSnapshot.
func (s *Store) ReadSnapshot(r io.Reader) (*Snapshot, error) {
	return newSnapshotReader(r, s.View()).snapshot()
}

func newSnapshotReader(r io.Reader, have View) *snapshotReader {
	return &snapshotReader{from: bufio.NewReader(r), sum: sha256.New(), left: MaxSnapshotBytes, have: have}
}

func (r *snapshotReader) snapshot() (*Snapshot, error) {
	prefix, err := r.prefix()
	if err != nil {
		return nil, err
	}
	s := &Snapshot{view: View{head: prefix.head}}
	if s.view.keys, err = r.entries(prefix); err != nil {
		return nil, err
	}
	if s.requests, err = r.requests(prefix); err != nil {
		return nil, err
	}
	if err := r.end(); err != nil {
		return nil, err
	}
	return s, nil
}

// snapshotReader reads a snapshot and computes its checksum.
type snapshotReader struct {
	from *bufio.Reader
	sum  hash.Hash
	left int64  // how many more bytes MaxSnapshotBytes allows
	buf  []byte // reused for each read
	have View   // a view whose entries are reused in place of equal entries of the snapshot
	kept bool   // the input is a file lkg-EPOCH-REV.snap, which ReadKept reads
}

// take reads the next n bytes. They are valid until the next call.
func (r *snapshotReader) take(n int) ([]byte, error) {
	if r.left -= int64(n); r.left < 0 {
		return nil, badSnapshot("it has more than %d bytes", int64(MaxSnapshotBytes))
	}
	if cap(r.buf) < n {
		r.buf = make([]byte, n)
	}
	b := r.buf[:n]
	if _, err := io.ReadFull(r.from, b); errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("snapshot: %w", io.ErrUnexpectedEOF)
	} else if err != nil {
		return nil, fmt.Errorf("snapshot: %w", err)
	}
	return b, nil
}

// summed reads the next n bytes, and adds them to the checksum. They are valid until the next read.
func (r *snapshotReader) summed(n int) ([]byte, error) {
	b, err := r.take(n)
	r.sum.Write(b)
	return b, err
}

func (r *snapshotReader) prefix() (snapshotPrefix, error) {
	b, err := r.summed(SnapshotPrefixBytes)
	if err != nil {
		return snapshotPrefix{}, err
	}
	return decodeSnapshotPrefix(b)
}

// record reads the next record. what and i identify it in errors.
func (r *snapshotReader) record(what string, i uint64) (*decoder, error) {
	if err := r.skipEphemeral(); err != nil {
		return nil, err
	}
	b, err := r.summed(4)
	if err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(b)
	if size > maxRecordBytes {
		return nil, badSnapshot("%s %d has %d bytes, at most %d are possible", what, i+1, size, maxRecordBytes)
	}
	if b, err = r.summed(int(size)); err != nil {
		return nil, err
	}
	return new(newDecoder(b)), nil
}

func (r *snapshotReader) entries(p snapshotPrefix) (tree, error) {
	keys, last := tree{}.edit(), Key("")
	for i := range p.entries {
		d, err := r.record("entry", i)
		if err != nil {
			return tree{}, err
		}
		entry := d.entry(Key(d.Str()))
		problem := d.End()
		if problem == "" {
			problem = entry.problem(last, p.head.Rev)
		}
		if problem != "" {
			return tree{}, badSnapshot("entry %d, key %s, %s", i+1, keypath.Quote(string(entry.Key)), problem)
		}
		one := &entry
		if have := r.have.find(entry.Key); have != nil && have.same(one) {
			one = have
		}
		keys.set(one)
		last = entry.Key
	}
	return keys.done(), nil
}

// problem returns why an entry is invalid after the key last in a snapshot of revision head, or "".
func (e *Entry) problem(last Key, head Rev) string {
	if problem := keypath.Problem(string(e.Key)); problem != "" {
		return problem
	}
	switch {
	case len(e.Value) > MaxValueBytes:
		return fmt.Sprintf("has a value of %d bytes, at most %d are allowed", len(e.Value), MaxValueBytes)
	case len(e.By) > MaxAuthorBytes:
		return fmt.Sprintf("has an author of %d bytes, at most %d are allowed", len(e.By), MaxAuthorBytes)
	case len(e.Message) > MaxMessageBytes:
		return fmt.Sprintf("has a message of %d bytes, at most %d are allowed", len(e.Message), MaxMessageBytes)
	case e.Key <= last:
		return fmt.Sprintf("is out of order after key %s", keypath.Quote(string(last)))
	case e.Version == 0:
		return "has the version 0"
	case e.CreateRev.Compare(e.ModRev) > 0:
		return fmt.Sprintf("was created in %s, after it was modified in %s", e.CreateRev, e.ModRev)
	case e.ModRev.Compare(head) > 0:
		return fmt.Sprintf("was modified in %s, after the snapshot's revision %s", e.ModRev, head)
	}
	return ""
}

func (r *snapshotReader) requests(p snapshotPrefix) (requests, error) {
	all, last := make([]*request, 0, p.requests), Rev{}
	for i := range p.requests {
		d, err := r.record("request id", uint64(i))
		if err != nil {
			return requests{}, err
		}
		one := d.request(d.rev())
		problem := d.End()
		if problem == "" {
			problem = one.problem(last, p.head.Rev)
		}
		if problem != "" {
			return requests{}, badSnapshot("request id %d, %s, %s", i+1, keypath.Quote(one.id), problem)
		}
		all = append(all, one)
		last = one.result.Rev
	}
	return requests{}.with(all), nil
}

// problem returns why a request is invalid after revision last in a snapshot of revision head, or "".
func (r *request) problem(last, head Rev) string {
	switch {
	case r.id == "":
		return "is empty"
	case len(r.id) > MaxIDBytes:
		return fmt.Sprintf("has %d bytes, at most %d are allowed", len(r.id), MaxIDBytes)
	case r.result.Rev.Compare(last) <= 0:
		return fmt.Sprintf("has revision %s, but follows %s", r.result.Rev, last)
	case r.result.Rev.Compare(head) > 0:
		return fmt.Sprintf("has revision %s, after the snapshot's %s", r.result.Rev, head)
	}
	size := 0
	for _, key := range r.result.Changed {
		if problem := keypath.Problem(string(key)); problem != "" {
			return fmt.Sprintf("changed a key that %s", problem)
		}
		size += len(key)
	}
	if size > maxKeptChanged {
		return fmt.Sprintf("has %d bytes of changed keys, at most %d are kept", size, maxKeptChanged)
	}
	return ""
}

// end reads the checksum at the end of the snapshot, and verifies it.
func (r *snapshotReader) end() error {
	if err := r.skipEphemeral(); err != nil {
		return err
	}
	want := r.sum.Sum(nil)
	sum, err := r.take(len(want))
	if err != nil {
		return err
	}
	if string(sum) != string(want) {
		return badSnapshot("its content does not match its checksum")
	}
	return nil
}
