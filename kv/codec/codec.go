// Package codec encodes the values in records and messages. Each value has a unique encoding, so that a hash of
// the bytes is a hash of the value. Numbers are big-endian.
//
//	u8, u32, u64   1, 4, 8 bytes
//	flag           1 byte, 0 or 1
//	bytes, string  4 bytes length, then the content
//	time           8 bytes seconds since 1970 (signed), 4 bytes nanoseconds, UTC
package codec

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"time"
)

// Encoder appends values to Buf. The zero value is ready to use.
type Encoder struct{ Buf []byte }

func (e *Encoder) U8(n uint8)   { e.Buf = append(e.Buf, n) }
func (e *Encoder) U32(n uint32) { e.Buf = binary.BigEndian.AppendUint32(e.Buf, n) }
func (e *Encoder) U64(n uint64) { e.Buf = binary.BigEndian.AppendUint64(e.Buf, n) }

// Raw appends b without its length.
func (e *Encoder) Raw(b []byte) { e.Buf = append(e.Buf, b...) }

func (e *Encoder) Flag(set bool) {
	if set {
		e.U8(1)
		return
	}
	e.U8(0)
}

func (e *Encoder) Bytes(b []byte) {
	e.U32(uint32(len(b)))
	e.Raw(b)
}

func (e *Encoder) Str(s string) {
	e.U32(uint32(len(s)))
	e.Buf = append(e.Buf, s...)
}

func (e *Encoder) Time(t time.Time) {
	e.U64(uint64(t.Unix()))
	e.U32(uint32(t.Nanosecond()))
}

// Decoder reads values from the front of Rest. After the first problem it returns only zero values, so callers
// check Problem once, at the end.
type Decoder struct {
	Rest    []byte
	Problem string // such as "is cut short"; callers put the name of the message before it
}

// Fail records a problem, unless there is one already.
func (d *Decoder) Fail(problem string) {
	d.Problem = cmp.Or(d.Problem, problem)
	d.Rest = nil
}

// Take returns the next n bytes, or n zero bytes if fewer are left. The caller must limit n, because memory for
// n bytes is allocated even if Rest is too short.
func (d *Decoder) Take(n int) []byte {
	if len(d.Rest) < n {
		d.Fail("is cut short")
		return make([]byte, n)
	}
	b := d.Rest[:n:n]
	d.Rest = d.Rest[n:]
	return b
}

func (d *Decoder) U8() uint8   { return d.Take(1)[0] }
func (d *Decoder) U32() uint32 { return binary.BigEndian.Uint32(d.Take(4)) }
func (d *Decoder) U64() uint64 { return binary.BigEndian.Uint64(d.Take(8)) }

func (d *Decoder) Flag() bool {
	b := d.U8()
	if b > 1 {
		d.Fail("has a flag that is neither 0 nor 1")
	}
	return b == 1
}

// Slice reads bytes without a copy: they share the memory of Rest.
func (d *Decoder) Slice() []byte { return d.Take(d.Count(1)) }

// Bytes reads bytes and returns a copy, so that the decoded value does not keep the whole record in memory. It
// is never nil.
func (d *Decoder) Bytes() []byte { return append([]byte{}, d.Slice()...) }

func (d *Decoder) Str() string { return string(d.Slice()) }

func (d *Decoder) Time() time.Time {
	seconds, nanoseconds := int64(d.U64()), d.U32()
	if nanoseconds > 999_999_999 {
		d.Fail("has a time with too many nanoseconds")
		return time.Time{}
	}
	return time.Unix(seconds, int64(nanoseconds)).UTC()
}

// Count reads the number of items that follow, each of at least size bytes. An impossible count is rejected
// before memory is allocated for it.
func (d *Decoder) Count(size int) int {
	n := d.U32()
	if uint64(n) > uint64(len(d.Rest)/size) {
		d.Fail("is cut short")
		return 0
	}
	return int(n)
}

// End returns the first problem, including bytes left over, or "".
func (d *Decoder) End() string {
	if d.Problem == "" && len(d.Rest) > 0 {
		d.Fail("has bytes after its end")
	}
	return d.Problem
}

// Version reads one byte, and fails unless it is want.
func (d *Decoder) Version(want uint8) {
	if version := d.U8(); version != want {
		d.Fail(fmt.Sprintf("has version %d, want %d", version, want))
	}
}

// Result returns the decoded value if problem, which comes from End, is empty. Otherwise it returns
// the zero value, and an error that begins with what.
func Result[T any](value T, what, problem string) (T, error) {
	if problem != "" {
		var none T
		return none, errors.New(what + " " + problem)
	}
	return value, nil
}
