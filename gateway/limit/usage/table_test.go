package usage

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// newPlan returns a table on one of two nodes. Small keys are all in its first shard.
func newPlan(limit int, window time.Duration) *Table {
	t := NewSet().Open("plan", limit, window)
	t.origin = 1
	t.spread = 1
	t.set.nodes.Store(2)
	return t
}

func (t *Table) at(ms int64) time.Time { return t.set.began.Add(time.Duration(ms) * time.Millisecond) }

// state returns the requests in the window of a caller at a time, and the window's end.
func (t *Table) state(key uint64, ms int64) string {
	ok, left, reset := t.Take(key, t.at(ms), true)
	if ok {
		left++
	}
	return fmt.Sprint(t.rule.Load().limit-int64(left), " until ", ms+reset.Milliseconds())
}

func (s *Set) reports() (parts [][]byte) {
	s.takeDue(func(data []byte) { parts = append(parts, data) })
	return parts
}

func isWoken(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestWindowBeginsWithTheFirstRequest(t *testing.T) {
	table := newPlan(2, time.Second)
	equal(t, "at first", table.state(1, 0), "0 until 1000")
	equal(t, "to be saved after a look", table.set.unsaved.Load(), false)
	for _, step := range []struct {
		at   int64
		want string
	}{{500, "true 1 1s"}, {499, "true 0 1s"}, {1499, "false 0 1ms"}, {1500, "true 1 1s"}} {
		equal(t, fmt.Sprint("at ", step.at), fmt.Sprint(table.Take(1, table.at(step.at), false)), step.want)
	}
	equal(t, "to be saved", table.set.unsaved.Load(), true)
	equal(t, "memory", table.shards[0].bytes, entryBytes)
}

// This node has one request in a window from 100,000 to 110,000, and another node reports three.
func TestWindowsMergeUnlessTheyHardlyOverlap(t *testing.T) {
	for _, tt := range []struct {
		start, now int64
		want       string
	}{
		{100_500, 101_000, "4 until 110000"},
		{99_500, 101_000, "4 until 109500"},
		{200_000, 101_000, "4 until 110000"},
		{108_999, 109_000, "4 until 110000"},
		{109_000, 109_000, "3 until 119000"},
		{91_001, 100_000, "4 until 101001"},
		{91_000, 100_000, "1 until 110000"},
		{105_000, 109_999, "4 until 110000"},
		{105_000, 110_000, "3 until 115000"},
		{95_001, 105_000, "4 until 105001"},
		{95_000, 105_000, "1 until 110000"},
	} {
		table := newPlan(10, 10*time.Second)
		table.Take(1, table.at(100_000), false)
		table.merge(1, tt.start, []count{{7, 3}}, tt.now)
		equal(t, fmt.Sprint(tt.start, " at ", tt.now), table.state(1, tt.now), tt.want)
	}
}

func TestCountsOfAWindowMergeByTheirMaximum(t *testing.T) {
	table := newPlan(10_000, time.Second)
	for _, step := range []struct {
		c    count
		want int
		grew bool
	}{{count{7, 3}, 3, true}, {count{7, 3}, 3, false}, {count{7, 2}, 3, false}, {count{7, 5}, 5, true}, {count{8, 1}, 6, true}, {count{1, 9}, 6, false}} {
		table.merge(1, 100, []count{step.c}, 200)
		equal(t, fmt.Sprint("after ", step.c), table.state(1, 200), fmt.Sprint(step.want, " until 1100"))
		equal(t, fmt.Sprint("to be saved after ", step.c), table.set.unsaved.Swap(false), step.grew)
		e := table.shards[0].entries[1]
		equal(t, "memory", table.shards[0].bytes, e.size())
	}
}

func TestWindowHasALimitOfOrigins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, other := newPlan(10_000, time.Second), newPlan(10_000, time.Second)
		for origin := range uint32(mostOrigins + 1) {
			table.merge(1, 0, []count{{origin + 2, 1}}, 0)
			equal(t, "to be saved", table.set.unsaved.Swap(false), origin < mostOrigins)
		}
		other.origin = 10_000 // the sender's count is 0, and takes no place
		page, _ := table.set.Page(Query{Table: table.id})
		must(t, other.set.merge(page.Counts))
		equal(t, "here", table.state(1, 0), "2048 until 1000")
		equal(t, "on another node", other.state(1, 0), "2048 until 1000")
	})
}

// After the first request, ten on each of two nodes are 2 % of the remaining 1,000.
func TestOnlySignificantChangesAreReported(t *testing.T) {
	for nodes, want := range map[int64]string{1: "[]", 2: "[1 11 21]"} {
		table := newPlan(1011, time.Hour)
		table.set.nodes.Store(nodes)
		var reported []int
		for i := 1; i <= 25; i++ {
			table.Take(1, table.at(0), false)
			if isWoken(table.set.due) && len(table.set.reports()) == 1 {
				reported = append(reported, i)
			}
			equal(t, "further reports", len(table.set.reports()), 0)
		}
		equal(t, "reported requests", fmt.Sprint(reported), want)
	}
}

// One request on each of two nodes is a quarter of the remaining 8.
func TestBusyCallerNearItsLimitIsUrgent(t *testing.T) {
	for _, tt := range []struct {
		limit  int
		gap    int64
		urgent bool
	}{{10, 1000, true}, {11, 1000, false}, {10, 1001, false}} {
		for _, elsewhere := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				table, q := newPlan(tt.limit, time.Hour), reporting(NewQuotas())
				table.Take(2, time.Now(), false)
				advance(5 * time.Second)
				for range 2 { // a repeated report is no new request
					if elsewhere {
						table.merge(1, 5000, []count{{7, 1}}, table.set.now())
						mustMerge(t, q, block(testMonth, "ann", 7, 1))
					}
					if !elsewhere && q.used("ann") == 0 {
						table.Take(1, time.Now(), false)
						q.take("ann", 1, int64(tt.limit))
					}
					advance(time.Until(table.at(5000 + tt.gap)))
				}
				table.set.reports()
				q.reported(t)
				table.Take(1, time.Now(), false)
				q.take("ann", 1, int64(tt.limit))
				equal(t, fmt.Sprint("rate limit ", tt, elsewhere), isWoken(table.set.urgent), tt.urgent)
				equal(t, fmt.Sprint("quota ", tt, elsewhere), isWoken(q.urgent), tt.urgent)
			})
		}
	}
}

func TestFirstRequestIsNotUrgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, q := newPlan(1, time.Hour), reporting(NewQuotas())
		table.Take(1, time.Now(), false)
		q.take("ann", 1, 1)
		equal(t, "urgent", isWoken(table.set.urgent) || isWoken(q.urgent), false)
	})
}

func TestCallersWaitForAReportOnceAndWithinALimit(t *testing.T) {
	table := newPlan(2, time.Hour)
	for key := range uint64(mostDue + 1) {
		table.Take(key, table.at(0), false)
		table.Take(key, table.at(0), false)
		if len(table.shards[0].due) != min(int(key)+1, mostDue) {
			t.Fatalf("%d of %d callers wait", len(table.shards[0].due), key+1)
		}
	}
	table.set.reports()
	equal(t, "waiting after a report", len(table.shards[0].due), 0)
	equal(t, "callers, without those that were forgotten", len(table.shards[0].entries), shardBytes/entryBytes)
}

func (s *shard) keys() string { return fmt.Sprint(slices.Sorted(maps.Keys(s.entries))) }

func TestEndedWindowsAreRemovedEveryTenSeconds(t *testing.T) {
	table := newPlan(5, time.Second)
	s := &table.shards[0]
	for key := range uint64(8) {
		table.Take(key, table.at(9000), false)
	}
	for _, step := range []struct {
		key  uint64
		at   int64
		want string
	}{{8, 9001, "[0 1 2 3 4 5 6 7 8]"}, {9, 10_000, "[8 9]"}, {10, 19_999, "[8 9 10]"}, {11, 20_000, "[10 11]"}} {
		table.Take(step.key, table.at(step.at), false)
		equal(t, "callers", s.keys(), step.want)
		equal(t, "memory", s.bytes, len(s.entries)*entryBytes)
	}
}

func TestFullShardForgetsEndedWindowsAndThenTheFewestRequests(t *testing.T) {
	r := &rule{limit: 10, window: 1000}
	s := &shard{bytes: shardBytes - entryBytes, entries: map[uint64]entry{
		1: {start: 0, total: 9}, 2: {start: 1, total: 1}, 3: {start: 1, total: 2}, 4: {start: 1, total: 3}, 5: {start: 1, total: 4},
	}}
	for _, want := range []string{"[1 2 3 4 5]", "[2 3 4 5]", "[3 4 5]", "[4 5]", "[5]", "[]", "[]"} {
		s.makeRoom(entryBytes, 1000, r)
		equal(t, "callers", s.keys(), want)
	}
	equal(t, "memory", s.bytes, shardBytes+entryBytes)
}

// Keys are a format: a name of more than 151 bytes is replaced by its hash, with the kind inverted.
func TestKeysOfLongNames(t *testing.T) {
	table := newPlan(1, time.Hour)
	key := func(kind byte, name []byte) uint64 {
		sum := sha256.Sum256(slices.Concat(binary.BigEndian.AppendUint64(nil, table.id), []byte{kind}, name))
		return binary.BigEndian.Uint64(sum[:])
	}
	name := bytes.Repeat([]byte("a"), 152)
	sum := sha256.Sum256(name)
	equal(t, "151 bytes", table.Key('t', name[:151]), key('t', name[:151]))
	equal(t, "152 bytes", table.Key('t', name), key(^byte('t'), sum[:]))
}

func TestTableKeepsItsCountsUntilItIsClosed(t *testing.T) {
	table := newPlan(5, time.Second)
	s := table.set
	table.Take(1, table.at(0), false)
	equal(t, "with a new rule", s.Open("plan", 7, time.Minute).state(1, 0), "1 until 60000")
	s.unsaved.Store(false)
	table.Close()
	equal(t, "to be saved", s.unsaved.Load(), true)
	next := s.Open("plan", 7, time.Minute)
	equal(t, "opened again", next.state(1, 0), "0 until 60000")
	table.Close()
	(*Table)(nil).Close()
	equal(t, "the new table outlasts the old one", s.Open("plan", 7, time.Minute) == next, true)
}

func TestPageHasCurrentWindows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := newPlan(10, time.Second)
		table.Take(1, table.at(0), false)
		table.Take(2, table.at(1), false)
		table.merge(2, 1, []count{{7, 3}}, 1)
		table.merge(3, 1, []count{{7, 4}}, 1)
		time.Sleep(time.Second)
		for onlyOwn, want := range map[bool]string{false: "[2 3] 4 until 1", true: "[2] 1 until 1"} {
			other := newPlan(10, time.Hour) // it would accept the window that has ended
			other.origin = 2
			page, err := table.set.Page(Query{Table: table.id, OnlyOwn: onlyOwn})
			must(t, err)
			must(t, other.set.merge(page.Counts))
			other.SetRule(10, time.Second)
			equal(t, "the other node", other.shards[0].keys()+" "+other.state(2, 0), want)
		}
		for _, query := range []Query{{Table: table.id, From: shards - 1}, {Table: table.id + 1}} {
			page, err := table.set.Page(query)
			must(t, err)
			equal(t, "an empty page", len(page.Data)+page.Next, 0)
		}
	})
}

func TestManyWindowsAreSplitIntoMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := newPlan(1, time.Hour)
		for i := range uint64(30_000) {
			table.Take(i<<56|i, time.Now(), false)
		}
		first, _ := table.set.Page(Query{Table: table.id})
		second, _ := table.set.Page(Query{Table: table.id, From: first.Next})
		equal(t, "the page after the second", second.Next, 0)
		for _, parts := range [][][]byte{table.set.reports(), {first.Data, second.Data}} {
			equal(t, "parts", len(parts), 2)
			equal(t, "KiB of the first part, roughly", len(parts[0])>>12<<2, 256)
			equal(t, "kB in all, roughly", len(slices.Concat(parts...))/10_000*10, 330)
		}
	})
}

func TestDamagedWindowIsNotMerged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from := newPlan(10, time.Hour)
		from.origin = 2
		data := append(appendWindow(from.beginBlock(nil), 1, &entry{own: 2}, []count{{7, 3}}), 0)
		for size := 1; size < len(data)-1; size++ {
			table := newPlan(10, time.Hour)
			equal(t, fmt.Sprint(size, " bytes"), table.set.merge(Counts{Data: data[:size]}), errDamaged)
			equal(t, "callers", table.shards[0].keys(), "[]")
		}
		equal(t, "an unknown table", NewSet().merge(Counts{Data: data}), nil)
	})
	equal(t, "the largest message", NewSet().merge(Counts{Data: bytes.Repeat([]byte{255}, maxMessage)}), errDamaged)
	equal(t, "a larger one", fmt.Sprint(NewSet().merge(Counts{Data: make([]byte, maxMessage+1)})), "the counts have 1015809 bytes; the limit is 1015808")
}

func TestReaderRefusesMissingAndLargeValues(t *testing.T) {
	for i, tt := range []struct {
		data string
		read func(r *reader) any
		want string // the value, and whether the reader has failed
	}{
		{"\x05", func(r *reader) any { return r.number(5) }, "5 false"},
		{"\x06", func(r *reader) any { return r.number(5) }, "0 true"},
		{"", func(r *reader) any { return r.number(math.MaxUint64) }, "0 true"},
		{"\x03", func(r *reader) any { return r.signed() }, "-2 false"},
		{"", func(r *reader) any { return r.signed() }, "0 true"},
		{"\x01\x02", func(r *reader) any { return r.fixed(2) }, "258 false"},
		{"\x01", func(r *reader) any { return r.fixed(2) }, "0 true"},
		{"\x02ab", func(r *reader) any { return r.text(2) }, "[97 98] false"},
		{"\x02a", func(r *reader) any { return r.text(2) }, "[] true"},
	} {
		r := &reader{data: []byte(tt.data)}
		value := tt.read(r)
		equal(t, fmt.Sprint("row ", i), fmt.Sprint(value, r.failed), tt.want)
	}
}
