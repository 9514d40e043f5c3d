package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"time"

	"github.com/hashicorp/raft"

	"grapevine/kv/codec"
)

// recordVersion is the first byte of every record of the log.
const recordVersion = 1

// unknownTime is the encoding of the zero time.
const unknownTime = math.MinInt64

// recordHead is the size of the fields before the extensions.
const recordHead = 1 + 8 + 1 + 8 + 4

var errChecksum = errors.New("does not match its checksum")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// encodeRecord encodes a log entry. The index is the record's key and not stored in it, but the checksum
// includes it, so that a valid record under a wrong key is detected. Numbers are big-endian.
//
//	version     1 byte
//	term        8 bytes
//	type        1 byte
//	appended    8 bytes, nanoseconds since 1970 (signed); the minimum means unknown
//	extensions  4 bytes length, then the content
//	data        the remaining bytes
//	crc         4 bytes, CRC-32C over the index (8 bytes) and everything before
func encodeRecord(entry *raft.Log) []byte {
	e := codec.Encoder{Buf: make([]byte, 0, recordHead+len(entry.Extensions)+len(entry.Data)+4)}
	e.U8(recordVersion)
	e.U64(entry.Term)
	e.U8(byte(entry.Type))
	appended := int64(unknownTime)
	if !entry.AppendedAt.IsZero() {
		appended = entry.AppendedAt.UnixNano()
	}
	e.U64(uint64(appended))
	e.Bytes(entry.Extensions)
	e.Raw(entry.Data)
	e.U32(recordSum(entry.Index, e.Buf))
	return e.Buf
}

// decodeRecord decodes a record into entry, which shares no memory with it.
func decodeRecord(index uint64, record []byte, entry *raft.Log) error {
	if len(record) < recordHead+4 {
		return fmt.Errorf("log entry %d is cut short", index)
	}
	body, sum := record[:len(record)-4], record[len(record)-4:]
	if binary.BigEndian.Uint32(sum) != recordSum(index, body) {
		return fmt.Errorf("log entry %d %w", index, errChecksum)
	}
	if body[0] != recordVersion {
		return fmt.Errorf("log entry %d is of version %d, this program knows %d", index, body[0], recordVersion)
	}
	extensions := uint64(binary.BigEndian.Uint32(body[18:]))
	rest := body[recordHead:]
	if extensions > uint64(len(rest)) {
		return fmt.Errorf("log entry %d: its extensions are cut short", index)
	}
	*entry = raft.Log{
		Index: index, Term: binary.BigEndian.Uint64(body[1:]), Type: raft.LogType(body[9]),
		Extensions: clone(rest[:extensions]), Data: clone(rest[extensions:]),
	}
	if appended := int64(binary.BigEndian.Uint64(body[10:])); appended != unknownTime {
		entry.AppendedAt = time.Unix(0, appended)
	}
	return nil
}

func recordSum(index uint64, body []byte) uint32 {
	var key [8]byte
	binary.BigEndian.PutUint64(key[:], index)
	return crc32.Update(crc32.Checksum(key[:], castagnoli), castagnoli, body)
}

// clone copies b. It returns nil for an empty slice, as raft does.
func clone(b []byte) []byte { return append([]byte(nil), b...) }
