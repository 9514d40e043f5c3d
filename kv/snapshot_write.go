package kv

import (
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"io"
)

// WriteTo writes the snapshot in the format of ReadSnapshot. It returns the number of bytes written and the
// writer's error, or a *LimitError if the snapshot has more than MaxSnapshotBytes.
func (s *Snapshot) WriteTo(w io.Writer) (int64, error) {
	out := snapshotWriter{to: w, sum: sha256.New()}
	prefix := snapshotPrefix{head: s.view.head, entries: uint64(s.view.Len()), requests: uint32(len(s.requests.ordered))}
	out.encoder.Raw(prefix.encode())
	for entry := range s.view.Under("") {
		out.record(func(e *encoder) {
			e.Str(string(entry.Key))
			e.entry(entry)
		})
	}
	for _, r := range s.requests.ordered {
		out.record(func(e *encoder) {
			e.rev(r.result.Rev)
			e.request(r)
		})
	}
	return out.end()
}

// flushBytes is the number of bytes that a snapshotWriter buffers.
const flushBytes = 64 << 10

// snapshotWriter writes a snapshot and computes its checksum. After the first error it does nothing.
type snapshotWriter struct {
	to      io.Writer
	sum     hash.Hash
	encoder encoder // buffers the bytes that are not written yet
	written int64
	err     error
}

// record writes the bytes that encode appends, preceded by their size.
func (w *snapshotWriter) record(encode func(*encoder)) {
	if w.err != nil {
		return
	}
	start := len(w.encoder.Buf)
	w.encoder.U32(0)
	encode(&w.encoder)
	record := w.encoder.Buf[start:]
	binary.BigEndian.PutUint32(record, uint32(len(record)-4))
	if len(w.encoder.Buf) >= flushBytes {
		w.flush()
	}
}

func (w *snapshotWriter) flush() {
	if size := w.written + int64(len(w.encoder.Buf)); w.err == nil && size > MaxSnapshotBytes-snapshotSumBytes {
		w.err = &LimitError{What: "the snapshot's size in bytes", Got: int(size), Max: MaxSnapshotBytes}
	}
	w.sum.Write(w.encoder.Buf)
	w.write(w.encoder.Buf)
	w.encoder.Buf = w.encoder.Buf[:0]
}

func (w *snapshotWriter) write(b []byte) {
	if w.err != nil {
		return
	}
	n, err := w.to.Write(b)
	w.written += int64(n)
	w.err = err
}

// end writes the buffered bytes and the checksum. It returns the total number of bytes written, and the first error.
func (w *snapshotWriter) end() (int64, error) {
	w.flush()
	w.write(w.sum.Sum(nil))
	return w.written, w.err
}
