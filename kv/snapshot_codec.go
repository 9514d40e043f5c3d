package kv

import (
	"errors"
	"fmt"
	"hash/crc32"
)

// The format of a snapshot, in the encoding of package codec:
//
//	prefix, SnapshotPrefixBytes:
//	    magic      8 bytes
//	    version    1 byte
//	    head       132 bytes: rev, epoch id, u64 index, hash, signature
//	    entries    8 bytes, their number
//	    requests   4 bytes, their number
//	    crc        4 bytes, CRC-32C over everything before
//	entries, sorted by key, each: u32 size, string key, entry
//	requests, sorted by revision, each: u32 size, rev, request
//	sum            32 bytes, SHA-256 over everything before
const (
	// snapshotMagic contains a newline and a non-text byte, so that a transfer that converts either is detected.
	snapshotMagic   = "gvsnap\n\xff"
	snapshotVersion = 1

	headBytes = 4 + 8 + 16 + 8 + 32 + 64

	// SnapshotPrefixBytes is the number of bytes that DecodeSnapshotHead needs.
	SnapshotPrefixBytes = len(snapshotMagic) + 1 + headBytes + 8 + 4 + 4

	snapshotSumBytes = 32
)

// Limits of a snapshot.
const (
	MaxSnapshotBytes = 1 << 30

	// maxRecordBytes is more than the size of the largest entry or request.
	maxRecordBytes = MaxKeyBytes + MaxValueBytes + MaxAuthorBytes + MaxMessageBytes + 1<<10
)

// ErrBadSnapshot is returned for a damaged or invalid snapshot. The error describes the problem.
var ErrBadSnapshot = errors.New("bad snapshot")

func badSnapshot(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrBadSnapshot, fmt.Sprintf(format, args...))
}

// snapshotPrefix is the fixed-size header of a snapshot: its head, and the numbers of entries and requests that follow.
type snapshotPrefix struct {
	head     Head
	entries  uint64
	requests uint32
}

func (p snapshotPrefix) encode() []byte {
	e := newEncoder(append([]byte(snapshotMagic), snapshotVersion))
	e.head(p.head)
	e.U64(p.entries)
	e.U32(p.requests)
	e.U32(crc32.Checksum(e.Buf, castagnoli))
	return e.Buf
}

func decodeSnapshotPrefix(b []byte) (snapshotPrefix, error) {
	magic, rest := b[:len(snapshotMagic)], b[len(snapshotMagic):]
	if string(magic) != snapshotMagic {
		return snapshotPrefix{}, badSnapshot("it begins with %q", magic)
	}
	if rest[0] > snapshotVersion {
		return snapshotPrefix{}, fmt.Errorf("%w: %w", ErrBadSnapshot, &NewerError{What: "the snapshot", Format: int(rest[0]), Known: snapshotVersion})
	}
	if rest[0] == 0 {
		return snapshotPrefix{}, badSnapshot("it has no version")
	}
	d := newDecoder(rest[1:])
	p := snapshotPrefix{head: d.head(), entries: d.U64(), requests: d.U32()}
	if crc := d.U32(); crc != crc32.Checksum(b[:len(b)-4], castagnoli) {
		return snapshotPrefix{}, badSnapshot("its prefix does not match its checksum")
	}
	if p.requests > KeptRequests {
		return snapshotPrefix{}, badSnapshot("it has %d request ids, at most %d are kept", p.requests, KeptRequests)
	}
	return p, nil
}

// DecodeSnapshotHead reads the head from the first SnapshotPrefixBytes of a snapshot, so that callers can decide
// whether to read the rest. The error wraps ErrBadSnapshot if they are invalid.
func DecodeSnapshotHead(prefix []byte) (Head, error) {
	if len(prefix) < SnapshotPrefixBytes {
		return Head{}, badSnapshot("its prefix is cut short")
	}
	p, err := decodeSnapshotPrefix(prefix[:SnapshotPrefixBytes])
	return p.head, err
}
