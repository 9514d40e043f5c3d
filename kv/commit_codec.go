package kv

import (
	"slices"

	"grapevine/kv/codec"
)

// commitVersion is the first byte of an encoded commit. A later format gets the next number.
const commitVersion = 1

// AppendCommit appends the encoded commit to buf: 1 byte version, then the commit. Equal commits have equal
// bytes. Fields that effects share with their commit, such as the author, are taken from the commit.
func AppendCommit(buf []byte, c Commit) []byte {
	e := newEncoder(append(buf, commitVersion))
	e.commit(c)
	return e.Buf
}

// DecodeCommit reverses AppendCommit. The memory that it uses is proportional to the input. It does not check
// the hash; Merge does.
func DecodeCommit(b []byte) (Commit, error) {
	if len(b) > 0 && b[0] > commitVersion {
		return Commit{}, &NewerError{What: "the commit", Format: int(b[0]), Known: commitVersion}
	}
	d := newDecoder(b)
	if version := d.U8(); version != commitVersion {
		d.Fail("has no version")
	}
	c := d.commit()
	return codec.Result(c, "commit:", d.End())
}

// CommitRev returns the revision of a commit that AppendCommit has encoded, without decoding or checking its effects.
// ok is false if the revision is unreadable.
func CommitRev(b []byte) (rev Rev, ok bool) {
	d := newDecoder(b)
	version := d.U8()
	_, _, _, _, _, _ = d.U64(), d.signature(), d.Flag(), d.hash(), d.hash(), d.Str() // skip the fields before the revision
	rev = d.rev()
	return rev, version == commitVersion && d.Problem == ""
}

// encodeChange encodes the data that a commit's hash covers: the output of encoder.change, followed by a 1 only if Else was executed.
// So hashes from before the field Else existed remain valid.
func encodeChange(c Commit) []byte {
	size := 0
	for i := range c.Effects {
		size += putEffectBytes + len(c.Effects[i].Entry.Key) + len(c.Effects[i].Entry.Value)
	}
	e := newEncoder(make([]byte, 0, changeBytes+size))
	e.change(c)
	if c.Else {
		e.Flag(true)
	}
	return e.Buf
}

// change writes the changes of a commit. Fields that all effects share are written once.
//
//	string ID, rev, string By, string Message, time At
//	u32 number of effects, each:
//	    flag deleted, string key; for a put also: rev created, u64 version, bytes value
func (e *encoder) change(c Commit) {
	e.Str(c.ID)
	e.rev(c.Rev)
	e.Str(c.By)
	e.Str(c.Message)
	e.Time(c.At)
	e.U32(uint32(len(c.Effects)))
	for _, effect := range c.Effects {
		e.effect(effect)
	}
}

func (e *encoder) effect(effect Effect) {
	e.Flag(effect.Deleted)
	e.Str(string(effect.Entry.Key))
	if effect.Deleted {
		return
	}
	e.rev(effect.Entry.CreateRev)
	e.U64(effect.Entry.Version)
	e.Bytes(effect.Entry.Value)
}

// Estimated sizes of a change without its effects, and of an effect without its key and value.
const changeBytes, putEffectBytes = 256, 40

// minEffectBytes is the size of the smallest effect: a flag and an empty key.
const minEffectBytes = 1 + 4

func (d *decoder) change() Commit {
	c := Commit{ID: d.Str(), Rev: d.rev(), By: d.Str(), Message: d.Str(), At: d.Time()}
	count := d.Count(minEffectBytes)
	c.Effects = slices.Grow(c.Effects, count)
	for range count {
		effect := d.effect()
		if !effect.Deleted {
			effect.Entry = c.entry(effect)
		}
		c.Effects = append(c.Effects, effect)
	}
	return c
}

func (d *decoder) effect() Effect {
	effect := Effect{Deleted: d.Flag(), Entry: Entry{Key: Key(d.Str())}}
	if !effect.Deleted {
		effect.Entry.CreateRev = d.rev()
		effect.Entry.Version = d.U64()
		effect.Entry.Value = d.Bytes()
	}
	return effect
}

// commit writes a whole commit: u64 index, 64 bytes signature, flag Else, hash before, hash after, change.
func (e *encoder) commit(c Commit) {
	e.U64(c.Index)
	e.Raw(c.Signature[:])
	e.Flag(c.Else)
	e.Raw(c.Prev[:])
	e.Raw(c.Hash[:])
	e.change(c)
}

func (d *decoder) commit() Commit {
	index, signature, otherwise := d.U64(), d.signature(), d.Flag()
	prev, hash := d.hash(), d.hash()
	c := d.change()
	c.Index, c.Signature, c.Else, c.Prev, c.Hash = index, signature, otherwise, prev, hash
	return c
}

// commitV1 reads a commit from a step of version 1, which has neither signature nor Else: u64 index, hash
// before, hash after, change.
func (d *decoder) commitV1() Commit {
	index, prev, hash := d.U64(), d.hash(), d.hash()
	c := d.change()
	c.Index, c.Prev, c.Hash = index, prev, hash
	return c
}
