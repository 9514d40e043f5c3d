package ephemeral

import (
	"fmt"

	"grapevine/internal/base/xslices"
	"grapevine/kv/codec"
)

// wireVersion is the version of encoded changes and vectors.
const wireVersion = 1

// The flags of an operation.
const (
	opDraining = 1 << iota
	opDeleted
)

// AppendChange appends the wire form of a change:
//
//	u8 version, string owner, u64 incarnation, u64 from, u64 seq, u64 held, u64 after, flag more,
//	u32 number of operations, each: u64 seq, string key, u8 flags, bytes value
func AppendChange(buf []byte, c Change) []byte {
	e := codec.Encoder{Buf: append(buf, wireVersion)}
	e.Str(string(c.Owner))
	for _, n := range [...]uint64{c.Incarnation, c.From, c.Seq, c.Held, c.After} {
		e.U64(n)
	}
	e.Flag(c.More)
	e.U32(uint32(len(c.Ops)))
	for _, op := range c.Ops {
		appendOp(&e, op)
	}
	return e.Buf
}

func appendOp(e *codec.Encoder, op Op) {
	e.U64(op.Seq)
	e.Str(string(op.Key))
	var flags byte
	if op.Draining {
		flags |= opDraining
	}
	if op.Deleted {
		flags |= opDeleted
	}
	e.U8(flags)
	e.Bytes(op.Value)
}

// opBytes is the minimum size of an operation.
const opBytes = 8 + 4 + 1 + 4

func readOp(d *codec.Decoder) Op {
	op := Op{Seq: d.U64(), Key: Key(d.Str())}
	flags := d.U8()
	if flags > opDraining|opDeleted || flags == opDraining|opDeleted {
		d.Fail("has an operation of an unknown kind")
	}
	op.Draining, op.Deleted, op.Value = flags&opDraining > 0, flags&opDeleted > 0, d.Bytes()
	if op.Deleted && len(op.Value) > 0 {
		d.Fail("has a delete with a value")
	}
	return op
}

// DecodeChange decodes and validates a change.
func DecodeChange(b []byte) (Change, error) {
	d := codec.Decoder{Rest: b}
	d.Version(wireVersion)
	c := Change{Owner: OwnerID(d.Str()), Incarnation: d.U64(), From: d.U64(), Seq: d.U64(), Held: d.U64(), After: d.U64(), More: d.Flag()}
	n := d.Count(opBytes)
	c.Ops = make([]Op, 0, n)
	for range n {
		c.Ops = append(c.Ops, readOp(&d))
	}
	if problem := d.End(); problem != "" {
		return Change{}, fmt.Errorf("change of an owner %s", problem)
	}
	return c, c.check()
}

// parts splits a change into parts with at most about max bytes of operations.
func (c Change) parts(max int) []Change {
	var parts []Change
	for ops := c.Ops; ; {
		n, size := 0, 0
		for n < len(ops) && (n == 0 || size+len(ops[n].Key)+len(ops[n].Value)+opBytes <= max) {
			size += len(ops[n].Key) + len(ops[n].Value) + opBytes
			n++
		}
		part := c
		part.Ops, ops = ops[:n:n], ops[n:]
		part.More = len(ops) > 0
		if len(parts) > 0 {
			before := parts[len(parts)-1].Ops
			part.After = before[len(before)-1].Seq
		}
		if parts = append(parts, part); !part.More {
			return parts
		}
	}
}

// vectorEntry is a node's position in the changes of one owner. floor means that the node has purged the owner's keys, and keeps
// only the mark. A vector has such an entry for each owner that the node knows.
type vectorEntry struct {
	mark  Mark
	floor bool
}

// encodeVector writes u8 version, u32 number of owners, each: string owner, u64 incarnation,
// u64 seq, flag floor; in the order of the owners.
func encodeVector(vector map[OwnerID]vectorEntry) []byte {
	e := codec.Encoder{Buf: []byte{wireVersion}}
	e.U32(uint32(len(vector)))
	for owner, position := range xslices.ByKey(vector) {
		e.Str(string(owner))
		e.U64(position.mark.Incarnation)
		e.U64(position.mark.Seq)
		e.Flag(position.floor)
	}
	return e.Buf
}

// decodeVector decodes and validates the result of encodeVector.
func decodeVector(b []byte) (map[OwnerID]vectorEntry, error) {
	const least = 4 + 1 + 8 + 8 + 1 // the minimum size of an entry
	d := codec.Decoder{Rest: b}
	d.Version(wireVersion)
	n, vector := d.Count(least), map[OwnerID]vectorEntry{}
	if n > MaxOwners+1 { // the limit does not apply to the sender itself
		d.Fail("has too many owners")
		n = 0
	}
	last := OwnerID("")
	for range n {
		owner := OwnerID(d.Str())
		vector[owner] = vectorEntry{Mark{d.U64(), d.U64()}, d.Flag()}
		if vector[owner].mark.Incarnation > maxIncarnation {
			d.Fail("has an impossible incarnation")
		}
		if err := owner.check(); err != nil && d.Problem == "" {
			return nil, fmt.Errorf("vector: %w", err)
		}
		if owner <= last {
			d.Fail("is out of order")
		}
		last = owner
	}
	return codec.Result(vector, "vector", d.End())
}
