package kv

import (
	"bufio"
	"encoding/binary"
	"io"
)

// ReadKept is like ReadSnapshot, for a file lkg-EPOCH-REV.snap, which must end after the snapshot. It also reads the
// files of earlier releases. These contain the ephemeral keys too, which their prefix doesn't count.
func ReadKept(r io.Reader) (*Snapshot, error) {
	in := newSnapshotReader(bufio.NewReaderSize(r, 4+maxRecordBytes), View{})
	in.kept = true
	s, err := in.snapshot()
	if err != nil {
		return nil, err
	}
	switch _, err := in.from.ReadByte(); err {
	case io.EOF:
		return s, nil
	case nil:
		return nil, badSnapshot("it has data after the checksum")
	default:
		return nil, err
	}
}

// skipEphemeral skips the records that follow as long as they are ephemeral entries, whose revisions are in epoch 0.
func (r *snapshotReader) skipEphemeral() error {
	for r.kept {
		b, _ := r.from.Peek(4) // the next read reports the errors of Peek
		if len(b) < 4 {
			return nil
		}
		b, _ = r.from.Peek(4 + int(min(binary.BigEndian.Uint32(b), maxRecordBytes)))
		d := newDecoder(b[4:])
		if entry := d.entry(Key(d.Str())); d.End() != "" || entry.ModRev.Epoch != 0 {
			return nil
		}
		if _, err := r.summed(len(b)); err != nil {
			return err
		}
	}
	return nil
}
