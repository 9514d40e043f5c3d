package usage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// Counts are windows of callers, between nodes and on disk. Data is a sequence of blocks:
//
//	block:  table id (8 bytes), origin (4 bytes), windows, a zero byte
//	window: number of other origins + 1, caller (8 bytes), start, count of the block's origin, other origins
//	other:  origin (4 bytes), count
//
// Numbers without a size are varints, and only the start is signed.
type Counts struct {
	// Clock is the sender's time in milliseconds. The starts in Data refer to the same clock.
	Clock int64  `json:"clock"`
	Data  []byte `json:"data,omitempty"`
	// ReadOnly is set by the receiver if the counts are from a read-only edge.
	ReadOnly bool `json:"-"`
}

const (
	// fullMessage is the size of Data from which a message gets no further shard.
	fullMessage = 256 << 10
	// maxMessage is the largest Data that is accepted. A shard is smaller on the wire than in memory.
	maxMessage = 2 * (fullMessage + shardBytes)
)

func (t *Table) beginBlock(data []byte) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(data, t.id), t.origin)
}

// endBlock ends the block at data[from:], or removes it if it is empty.
func endBlock(data []byte, from int) []byte {
	if len(data) == from+8+4 {
		return data[:from]
	}
	return append(data, 0)
}

func appendWindow(data []byte, key uint64, e *entry, others []count) []byte {
	data = binary.BigEndian.AppendUint64(binary.AppendUvarint(data, uint64(len(others)+1)), key)
	data = binary.AppendUvarint(binary.AppendVarint(data, e.start), uint64(e.own))
	return appendCounts(data, others)
}

func appendCounts(data []byte, counts []count) []byte {
	for _, c := range counts {
		data = binary.AppendUvarint(binary.BigEndian.AppendUint32(data, c.origin), uint64(c.n))
	}
	return data
}

// appendDue appends the own counts that are to be reported. If data gets full, more is true.
func (t *Table) appendDue(data []byte) (_ []byte, more bool) {
	from := len(data)
	data = t.beginBlock(data)
	for i := 0; i < shards && !more; i++ {
		s := &t.shards[i]
		s.mu.Lock()
		for _, key := range s.due {
			if e := s.entries[key]; e.due {
				e.due = false
				e.reported = e.own
				s.entries[key] = e
				data = appendWindow(data, key, &e, nil)
			}
		}
		s.due = s.due[:0]
		s.mu.Unlock()
		more = len(data) >= fullMessage
	}
	return endBlock(data, from), more
}

func (s *Set) takeDue(send func([]byte)) {
	for _, t := range *s.tables.Load() {
		for more := true; more; {
			var data []byte
			data, more = t.appendDue(nil)
			if len(data) > 0 {
				send(data)
			}
		}
	}
}

// appendShard appends the current windows of a shard, with all their counts or only with this table's own.
func (t *Table) appendShard(data []byte, shard int, onlyOwn bool) []byte {
	from := len(data)
	s := &t.shards[shard]
	now := t.set.now()
	r := t.rule.Load()
	data = t.beginBlock(data)
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, e := range s.entries {
		switch {
		case now-e.start >= r.window:
		case !onlyOwn:
			data = appendWindow(data, key, &e, e.others)
		case e.own > 0:
			data = appendWindow(data, key, &e, nil)
		}
	}
	return endBlock(data, from)
}

var errDamaged = errors.New("the counts are damaged")

// merge merges the counts of another node.
func (s *Set) merge(c Counts) error {
	if len(c.Data) > maxMessage {
		return fmt.Errorf("the counts have %d bytes; the limit is %d", len(c.Data), maxMessage)
	}
	return s.mergeData(c)
}

// mergeData ignores the counts of unknown tables. After an error, the windows before it are merged.
func (s *Set) mergeData(c Counts) error {
	r := reader{data: c.Data}
	now := s.now()
	tables := *s.tables.Load()
	var counts []count
	for len(r.data) > 0 {
		t := tables[r.fixed(8)]
		origin := uint32(r.fixed(4))
		for n := r.number(mostOrigins + 1); n > 0; n = r.number(mostOrigins + 1) {
			key := r.fixed(8)
			start := r.signed()
			counts = counts[:0]
			for i := range n {
				from := origin
				if i > 0 {
					from = uint32(r.fixed(4))
				}
				if n := r.number(math.MaxUint32); n > 0 {
					counts = append(counts, count{from, uint32(n)})
				}
			}
			if t != nil && !r.failed {
				t.merge(key, start-c.Clock+now, counts, now)
			}
		}
	}
	if r.failed {
		return errDamaged
	}
	return nil
}

// reader returns zeros once it has failed.
type reader struct {
	data   []byte
	failed bool
}

func (r *reader) skip(n int, valid bool) bool {
	if !valid {
		r.data, r.failed = nil, true
		return false
	}
	r.data = r.data[n:]
	return true
}

func (r *reader) fixed(size int) (n uint64) {
	data := r.data
	if r.skip(size, len(data) >= size) {
		for _, b := range data[:size] {
			n = n<<8 | uint64(b)
		}
	}
	return n
}

func (r *reader) number(most uint64) uint64 {
	n, size := binary.Uvarint(r.data)
	if r.skip(size, size > 0 && n <= most) {
		return n
	}
	return 0
}

func (r *reader) signed() int64 {
	n, size := binary.Varint(r.data)
	r.skip(size, size > 0)
	return n
}

// text reads a length, and as many bytes.
func (r *reader) text(most uint64) []byte {
	size := int(r.number(most))
	data := r.data
	if r.skip(size, len(data) >= size) {
		return data[:size]
	}
	return nil
}
