package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	bolt "go.etcd.io/bbolt"

	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// Files that a newer version wrote are rejected before any of them is used, moved aside or
// deleted. A node that treated them as damaged would give up its votes.

// checkEntries returns a *kv.NewerError if the log has an entry in a newer format than this
// program can read or apply. It also sets s.damaged to the index of the last damaged entry.
func (s *logStore) checkEntries() error {
	return s.db.View(func(tx *bolt.Tx) error {
		defer s.mapped.Forget(tx)
		logs := tx.Bucket(bucketLog)
		if logs == nil { // readBounds reports it
			return nil
		}
		return logs.ForEach(func(key, record []byte) error {
			s.mapped.Used(tx, len(record))
			if !isSound(key, record) {
				s.damaged = binary.BigEndian.Uint64(key)
			} else if newer := newerRecord(record); newer != nil {
				newer.What = fmt.Sprintf("%s %d", newer.What, binary.BigEndian.Uint64(key))
				return newer
			}
			return nil
		})
	})
}

// isSound reports whether a log record is complete and has the right checksum. key is the entry's index in big-endian form.
func isSound(key, record []byte) bool {
	if len(record) < recordHead+4 {
		return false
	}
	content := record[:len(record)-4]
	return binary.BigEndian.Uint32(record[len(content):]) == recordSum(binary.BigEndian.Uint64(key), content)
}

// newerRecord returns an error if a version in the record is newer than this program
// supports, else nil. It does not verify the record's checksum.
func newerRecord(record []byte) *kv.NewerError {
	if len(record) < recordHead+4 {
		return nil
	}
	if record[0] > recordVersion {
		return &kv.NewerError{What: "the log's entry", Format: int(record[0]), Known: recordVersion}
	}
	extensions, rest := uint64(binary.BigEndian.Uint32(record[18:])), record[recordHead:len(record)-4]
	if raft.LogType(record[9]) != raft.LogCommand || extensions > uint64(len(rest)) {
		return nil
	}
	data := rest[extensions:]
	_, err := decodeEntry(xslices.First(data, 2)) // the first two bytes are the versions; decoding the rest is slow
	if newer, ok := errors.AsType[*kv.NewerError](err); ok {
		newer.What = "the log's entry"
		return newer
	}
	return nil
}

// checkSnapshots returns a *kv.NewerError if dir has a snapshot in a newer format than this program can read.
func checkSnapshots(dir string) error {
	paths, err := filepath.Glob(filepath.Join(dir, snapshotsFolder, "*"+snapshotSuffix))
	if err != nil {
		return fmt.Errorf("raft snapshots: %w", err)
	}
	for _, path := range paths {
		var newer *kv.NewerError
		if err := checkSnapshot(path); errors.As(err, &newer) {
			newer.Path = path
			return newer
		}
	}
	return nil
}

// checkSnapshot reads the headers of a snapshot file, and returns the error of decoding them.
func checkSnapshot(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	if _, _, err := readHead(file); err != nil {
		return err
	}
	prefix := make([]byte, kv.SnapshotPrefixBytes)
	if _, err := io.ReadFull(file, prefix); err != nil {
		return err
	}
	_, err = kv.DecodeSnapshotHead(prefix)
	return err
}
