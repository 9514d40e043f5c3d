package kv

// superblock is the record that verifies all others. Every transaction on disk rewrites it.
type superblock struct {
	head Head // the view's head
	base Head // the head before the kept history
	// entries, local and requests are checksums of the records in these buckets. The history needs none, because
	// its hashes chain it from base to head.
	entries, local, requests tally
}

var superblockName = []byte("ledger") // files of all releases have this name

// encodeSuperblock writes head, base (each: rev, epoch id, u64 index, hash, 64 bytes signature) and the tallies of
// entries, local and requests (each: u64 count, u64 sum).
func encodeSuperblock(sb superblock) []byte {
	var e encoder
	e.head(sb.head)
	e.head(sb.base)
	e.tally(sb.entries)
	e.tally(sb.local)
	e.tally(sb.requests)
	return seal(superblockVersion, superblockName, e.Buf)
}

func decodeSuperblock(record []byte) (sb superblock, problem string) {
	version, body, problem := unseal(superblockVersion, superblockName, record)
	if problem != "" {
		return superblock{}, problem
	}
	d := newDecoder(body)
	if version == 1 {
		sb = superblock{head: d.headV1(), base: d.headV1(), entries: d.tally(), local: d.tally()}
	} else {
		sb = superblock{head: d.head(), base: d.head(), entries: d.tally(), local: d.tally(), requests: d.tally()}
	}
	return sb, d.End()
}

func (e *encoder) head(h Head) {
	e.rev(h.Rev)
	e.Raw(h.EpochID[:])
	e.U64(h.Index)
	e.Raw(h.Hash[:])
	e.Raw(h.Signature[:])
}

func (d *decoder) head() Head {
	h := d.headV1()
	h.Signature = d.signature()
	return h
}

// headV1 reads a head without a signature.
func (d *decoder) headV1() Head {
	return Head{Rev: d.rev(), EpochID: [16]byte(d.Take(16)), Index: d.U64(), Hash: d.hash()}
}

func (e *encoder) tally(t tally) {
	e.U64(t.count)
	e.U64(t.sum)
}

func (d *decoder) tally() tally { return tally{count: d.U64(), sum: d.U64()} }
