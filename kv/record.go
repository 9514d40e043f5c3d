package kv

import (
	"encoding/binary"
	"hash/crc32"
)

// This file encodes records, the values in the store's bbolt file. A record is "sealed": it has a version and a checksum around its
// body. Its bbolt key is called its name. Decoders report a problem as a phrase, such as "is cut short", or "" if there is none.

// Each kind of record has its own version, which is the record's first byte. A later format gets the next
// number, and earlier ones remain readable.
//
// Version 1 of steps and superblocks had no signatures, the steps had no Else, and the superblock had no requests. The
// version of entries is still 1, because their format is unchanged, and because the superblock depends on the
// checksums with which their records were written.
const (
	entryVersion      = 1
	stepVersion       = 2
	superblockVersion = 2
	requestVersion    = 1
	localVersion      = 1
	archiveVersion    = 1
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// seal returns a record with a body:
//
//	version  1 byte
//	body     in its own encoding
//	crc      4 bytes, CRC-32C over name, version and body
//
// The checksum includes the name under which the record is stored. So a record that is stored under a wrong name
// is detected.
func seal(version byte, name, body []byte) []byte {
	record := make([]byte, 0, 1+len(body)+4)
	record = append(record, version)
	record = append(record, body...)
	return binary.BigEndian.AppendUint32(record, checksum(name, record))
}

// unseal returns the version and the body of a record, or the problem with it. newest is the latest version that
// the caller can read.
func unseal(newest byte, name, record []byte) (version byte, body []byte, problem string) {
	if len(record) < 1+4 {
		return 0, nil, "is cut short"
	}
	content, crc := record[:len(record)-4], record[len(record)-4:]
	if binary.BigEndian.Uint32(crc) != checksum(name, content) {
		return 0, nil, "does not match its checksum"
	}
	switch version = content[0]; {
	case version == 0:
		return 0, nil, "has no version"
	case version > newest:
		return 0, nil, isNewer
	}
	return version, content[1:], ""
}

func checksum(name, content []byte) uint32 {
	return crc32.Update(crc32.Checksum(name, castagnoli), castagnoli, content)
}

// tally is a checksum of a set of records that can be updated cheaply: their number and the sum of their
// checksums. It reveals missing, duplicate and outdated records, which their own checksums can't.
type tally struct{ count, sum uint64 }

func (t *tally) add(record []byte) {
	t.count++
	t.sum += crcOf(record)
}

func (t *tally) remove(record []byte) {
	t.count--
	t.sum -= crcOf(record)
}

// crcOf returns the checksum that is stored at the end of a sealed record.
func crcOf(record []byte) uint64 {
	return uint64(binary.BigEndian.Uint32(record[len(record)-4:]))
}

// entry writes an entry without its key:
//
//	rev created, rev modified, u64 version, string By, string Message, time At, bytes value
func (e *encoder) entry(entry Entry) {
	e.rev(entry.CreateRev)
	e.rev(entry.ModRev)
	e.U64(entry.Version)
	e.Str(entry.By)
	e.Str(entry.Message)
	e.Time(entry.At)
	e.Bytes(entry.Value)
}

func (d *decoder) entry(key Key) Entry {
	return Entry{
		Key: key, CreateRev: d.rev(), ModRev: d.rev(), Version: d.U64(),
		By: d.Str(), Message: d.Str(), At: d.Time(), Value: d.Bytes(),
	}
}

func encodeEntry(entry Entry) []byte {
	var e encoder
	e.entry(entry)
	return seal(entryVersion, []byte(entry.Key), e.Buf)
}

func decodeEntry(key Key, record []byte) (entry Entry, problem string) {
	_, body, problem := unseal(entryVersion, []byte(key), record)
	if problem != "" {
		return Entry{}, problem
	}
	d := newDecoder(body)
	entry = d.entry(key)
	return entry, d.End()
}

// encodeStep writes a commit, then for each effect a flag, and the previous entry if the flag is set.
func encodeStep(s *step) []byte {
	var e encoder
	e.commit(s.commit)
	for _, entry := range s.before {
		e.Flag(entry != nil)
		if entry != nil {
			e.entry(*entry)
		}
	}
	return seal(stepVersion, revName(s.commit.Rev), e.Buf)
}

func decodeStep(name, record []byte) (s *step, problem string) {
	version, body, problem := unseal(stepVersion, name, record)
	if problem != "" {
		return nil, problem
	}
	d := newDecoder(body)
	s = &step{}
	if version == 1 {
		s.commit = d.commitV1()
	} else {
		s.commit = d.commit()
	}
	for _, effect := range s.commit.Effects {
		var before *Entry
		if d.Flag() {
			entry := d.entry(effect.Entry.Key)
			before = &entry
		}
		s.before = append(s.before, before)
	}
	return s, d.End()
}

// revName returns the name of a step's record: 4 bytes epoch, 8 bytes revision. Names sort like revisions.
func revName(rev Rev) []byte {
	var e encoder
	e.rev(rev)
	return e.Buf
}
