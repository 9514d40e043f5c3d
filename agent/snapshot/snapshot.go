// Package snapshot reads and writes the files of agent snapshot save. It also reads the data that a node has put aside.
//
// A file is a gzip stream of JSON lines: a Header, one line for each key in ascending order, and a line with the SHA-256 of
// all lines before it. The format doesn't depend on the store's own files, and zcat and jq can read it.
package snapshot

import (
	"bufio"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"
	"unicode/utf8"

	"grapevine/internal/base/userinput"
	"grapevine/kv"
)

const (
	format  = "grapevine-snapshot"
	version = 1
	maxLine = 8 * kv.MaxValueBytes // JSON needs up to six bytes for a byte of a value
)

// MaxBytes is the maximum size of a snapshot without compression.
const MaxBytes = 4 << 30

// Header describes a snapshot.
type Header struct {
	Rev     string    `json:"rev"`
	SavedAt time.Time `json:"savedAt,omitzero"`
	Node    string    `json:"node"`  // name of the node that made it
	Agent   string    `json:"agent"` // version of that node
	// SecretsKey identifies the operator's key that encrypts the secrets. It is empty if the cluster's key encrypts them.
	SecretsKey string `json:"secretsKey,omitempty"`
	// PutAside is true for a file lkg-EPOCH-REV.snap. Its header has only Rev, and it also contains the keys that describe
	// its cluster.
	PutAside bool `json:"putAside,omitempty"`
	// IncompleteCounts names the nodes whose counts of quotas may be missing.
	IncompleteCounts string `json:"incompleteCounts,omitempty"`
}

// Snapshot is the content of a file.
type Snapshot struct {
	Header
	Entries []kv.Entry // sorted by key; only Key and Value are set
	SHA256  string     // in hexadecimal digits
}

type firstLine struct {
	Format  string `json:"format"`
	Version int    `json:"version"`
	Header
}

// line contains either a key or the checksum.
type line struct {
	Key    string `json:"key,omitempty"`
	Value  string `json:"value,omitempty"`
	Base64 []byte `json:"base64,omitempty"` // replaces Value if the value is not UTF-8
	SHA256 string `json:"sha256,omitempty"`
}

// Write writes a snapshot of entries, which must be sorted by key.
func Write(w io.Writer, h Header, entries []kv.Entry) error {
	compressed, sum := gzip.NewWriter(w), sha256.New()
	lines := json.NewEncoder(io.MultiWriter(compressed, sum))
	lines.SetEscapeHTML(false)
	if err := lines.Encode(firstLine{format, version, h}); err != nil {
		return err
	}
	for _, e := range entries {
		l := line{Key: string(e.Key), Base64: e.Value}
		if utf8.Valid(e.Value) {
			l.Value, l.Base64 = string(e.Value), nil
		}
		if err := lines.Encode(l); err != nil {
			return err
		}
	}
	return errors.Join(lines.Encode(line{SHA256: hex.EncodeToString(sum.Sum(nil))}), compressed.Close())
}

var errNoSnapshot = errors.New("is not a file from agent snapshot save, nor a node's lkg-EPOCH-REV.snap")

// Scan reads a snapshot, verifies its checksum, and passes the entries to each without keeping them. They are only valid if
// Scan succeeds. An error of each ends the scan, and is returned unchanged. The text of other errors is meant to follow the
// name of the file.
func Scan(r io.Reader, each func(kv.Entry) error) (Snapshot, error) {
	input := bufio.NewReader(userinput.Reader(r, MaxBytes))
	magic, err := input.Peek(len(asideMagic))
	if string(magic) == asideMagic {
		return scanAside(input, each)
	}
	var plain io.Reader
	if err == nil {
		plain, err = gzip.NewReader(input)
	}
	if errors.As(err, new(*fs.PathError)) {
		return Snapshot{}, fmt.Errorf("can't be read: %w", err)
	}
	if err != nil {
		return Snapshot{}, errNoSnapshot
	}
	lines := bufio.NewScanner(userinput.Reader(plain, MaxBytes))
	lines.Buffer(nil, maxLine)
	s, err := readLines(lines, each)
	switch failed := lines.Err(); {
	case errors.As(failed, new(*userinput.TooLargeError)):
		return Snapshot{}, fmt.Errorf("is %w", failed)
	case errors.Is(failed, bufio.ErrTooLong):
		return Snapshot{}, fmt.Errorf("is damaged: a line is longer than the limit of %s", userinput.Size(maxLine))
	case failed != nil:
		return Snapshot{}, fmt.Errorf("is damaged or incomplete: %w", failed)
	}
	return s, err
}

func readLines(lines *bufio.Scanner, each func(kv.Entry) error) (Snapshot, error) {
	var first firstLine
	switch {
	case !lines.Scan() || json.Unmarshal(lines.Bytes(), &first) != nil || first.Format != format:
		return Snapshot{}, errNoSnapshot
	case first.Version != version:
		return Snapshot{}, fmt.Errorf("has format version %d, and this agent reads version %d: use agent %.80s or later", first.Version, version, first.Agent)
	}
	s, sum := Snapshot{Header: first.Header}, sha256.New()
	var e kv.Entry
	for number, size := 2, int64(0); ; number++ {
		sum.Write(lines.Bytes())
		sum.Write([]byte{'\n'})
		if !lines.Scan() {
			return Snapshot{}, errors.New("is incomplete: the checksum at its end is missing")
		}
		var err error
		if e, s.SHA256, err = parseLine(lines.Bytes(), e.Key); err != nil {
			return Snapshot{}, fmt.Errorf("is damaged: line %d: %w", number, err)
		}
		if s.SHA256 != "" {
			break
		}
		if size += Size(e); size > kv.MaxSnapshotBytes {
			return Snapshot{}, fmt.Errorf("has keys and values beyond the limit of %s, which no store can hold", userinput.Size(kv.MaxSnapshotBytes))
		}
		if err := each(e); err != nil {
			return Snapshot{}, err
		}
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != s.SHA256 {
		return Snapshot{}, fmt.Errorf("is damaged: its content has the SHA-256 %s, but was saved with %.64s", got, s.SHA256)
	}
	if lines.Scan() {
		return Snapshot{}, errors.New("is damaged: it has data after the checksum")
	}
	return s, nil
}

// Size returns how much an entry of a snapshot adds to kv.View.Size, at least.
func Size(e kv.Entry) int64 { return int64(kv.EntryOverhead + len(e.Key) + len(e.Value)) }

// parseLine returns the entry or the checksum in a line.
func parseLine(text []byte, previous kv.Key) (e kv.Entry, checksum string, err error) {
	var l line
	if err := json.Unmarshal(text, &l); err != nil || l.SHA256 != "" {
		return e, l.SHA256, err
	}
	key, err := kv.ParseKey(l.Key)
	if err != nil {
		return e, "", err
	}
	if previous >= key {
		return e, "", fmt.Errorf("key %q comes after %q", key, previous)
	}
	return kv.Entry{Key: key, Value: append(l.Base64, l.Value...)}, "", nil
}
