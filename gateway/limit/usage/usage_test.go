package usage

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

var long = os.Getenv("GRAPEVINE_LONG") != ""

// A caller gets its whole limit and at most a tenth more, at one node or at all, slowly or fast.
func TestAccuracy(t *testing.T) {
	sizes, worst := []int{3}, 0.0
	if long {
		sizes = []int{2, 3, 10, 25}
	}
	for _, nodes := range sizes {
		for _, limit := range []int{10, 100, 1000} {
			// The caller would use up its limit in these times.
			for _, within := range []time.Duration{100 * time.Millisecond, time.Second, 10 * time.Second, 29 * time.Second} {
				for _, used := range []int{1, nodes} {
					synctest.Test(t, func(t *testing.T) {
						c := (&cluster{limit: limit, window: time.Minute}).start(t, nodes)
						for range 2 {
							began := time.Now()
							got := c.send(2*limit, within/time.Duration(limit), upTo(used)...)
							if worst = max(worst, float64(got)/float64(limit)); got < limit || got > limit*11/10 {
								t.Errorf("%d of %d nodes, the limit within %s: %d pass a limit of %d", used, nodes, within, got, limit)
							}
							time.Sleep(time.Until(began.Add(time.Minute + time.Second)))
						}
					})
				}
			}
		}
	}
	t.Logf("at most %.0f %% of the limit were admitted", 100*worst)
}

// Windows follow each other without a pause, and none inherits the counts of the previous one.
func TestSteadyCaller(t *testing.T) {
	for perMinute, want := range map[int][2]int{55: {550, 550}, 600: {600, 660}} {
		synctest.Test(t, func(t *testing.T) {
			c := (&cluster{limit: 60, window: time.Minute}).start(t, 3)
			if got := c.send(10*perMinute, time.Minute/time.Duration(perMinute), 0, 1, 2); got < want[0] || got > want[1] {
				t.Errorf("%d requests a minute: %d pass in ten minutes, want %v", perMinute, got, want)
			}
		})
	}
}

func TestBurstAtOneInstant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := (&cluster{limit: 40, window: time.Hour}).start(t, 3)
		if got := c.send(1000, 0, 0, 1, 2); got < 40 || got > 3*40 {
			t.Errorf("%d pass", got)
		}
		c.wantLeft("afterwards", 0, 0, 1, 2)
	})
}

func TestWindowEndsEverywhereAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := (&cluster{limit: 1000, window: time.Hour}).start(t, 2)
		c.send(1, 20*time.Minute, 0)
		c.send(999, 0, 1)
		time.Sleep(10 * time.Minute)
		for _, n := range c.nodes {
			ok, _, reset := n.table.Take(n.table.Key('t', []byte("partner")), time.Now(), false)
			if ok || (reset-30*time.Minute).Abs() > time.Second {
				t.Errorf("node %d: admitted: %v; the window ends in %s", n.index, ok, reset)
			}
		}
	})
}

func TestPartition(t *testing.T) {
	for _, unnoticed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := (&cluster{limit: 100, window: 24 * time.Hour}).start(t, 4)
			c.send(20, time.Second, 0, 1, 2, 3)
			c.partition(map[int]int{2: 1, 3: 1}, unnoticed)
			c.send(30, time.Second, 0, 1)
			c.send(10, time.Second, 2, 3)
			c.wantLeft("one side", 50, 0, 1)
			c.wantLeft("the other side", 70, 2, 3)
			for range 2 {
				c.partition(nil, unnoticed)
				c.wantLeft("healed", 40, 0, 1, 2, 3)
				c.partition(map[int]int{0: 1}, unnoticed)
			}
			if got := c.send(100, time.Second, 0); got != 40 {
				t.Errorf("a node that is alone admits %d, want 40", got)
			}
		})
	}
}

func TestRestarts(t *testing.T) {
	for name, tt := range map[string]struct {
		nodes            int
		disks, unnoticed bool
	}{
		"single node": {1, true, false}, "with disks": {3, true, false}, "without disks": {5, false, false}, "unnoticed": {3, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			c := &cluster{limit: 100, window: 24 * time.Hour, unnoticed: tt.unnoticed}
			if tt.disks {
				c.dir = t.TempDir()
			}
			synctest.Test(t, func(t *testing.T) {
				all, left := upTo(tt.nodes), 100
				c.start(t, tt.nodes)
				for i := range all {
					left -= c.send(15, time.Second, all...)
					c.nodes[i].stop()
					time.Sleep(time.Second)
					c.boot(i)
					c.wantLeft("after the restart of node "+strconv.Itoa(i), left, all...)
				}
				if !tt.disks {
					return
				}
				restartAll := func(pause time.Duration) {
					for _, n := range c.nodes {
						n.stop()
					}
					time.Sleep(pause)
					for i := range all {
						c.boot(i)
					}
				}
				left -= c.send(1, 0, 0)
				restartAll(23 * time.Hour)
				c.wantLeft("after all were stopped", left, all...)
				restartAll(time.Hour)
				c.wantLeft("on the next day", 100, all...)
			})
		})
	}
}

// A node that can't be reached for long is told to fetch the counts, in several pages.
func TestReportsThatDoNotFitAreFetched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := (&cluster{limit: 1, window: time.Hour}).start(t, 2)
		// Keys must be hashes. Some values of Table.spread put consecutive numbers into a few shards, which then overflow.
		keys := make([]uint64, 100_000)
		for caller := range keys {
			keys[caller] = c.nodes[0].table.Key('t', []byte(strconv.Itoa(caller)))
		}
		c.partition(map[int]int{1: 1}, true)
		for _, key := range keys {
			c.nodes[0].table.Take(key, time.Now(), false)
		}
		time.Sleep(5 * time.Second)
		c.partition(nil, true)
		for caller, key := range keys {
			if ok, _, _ := c.nodes[1].table.Take(key, time.Now(), true); ok {
				t.Fatalf("caller %d is unknown", caller)
			}
		}
	})
}

func TestIdleNodesSendNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := (&cluster{limit: 100, window: time.Hour}).start(t, 3)
		c.send(200, time.Second, 0, 1, 2)
		before := c.nodes[0].sent.Load()
		c.send(200, time.Second, 0, 1, 2) // rejected requests change nothing
		if sent := c.nodes[0].sent.Load() - before; sent != 0 {
			t.Errorf("sent %d bytes", sent)
		}
	})
}

// Callers send one request a minute each, to the next of 25 nodes each time, against 1,000 an hour. The long form has
// 100,000 callers, and lasts until each has used every node.
func TestManyCallers(t *testing.T) {
	const nodes = 25
	callers, minutes := 2000, 1
	if long {
		callers, minutes = 100_000, nodes+1
	}
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	var kept *Set
	synctest.Test(t, func(t *testing.T) {
		c := (&cluster{limit: 1000, window: time.Hour, deaf: true}).start(t, nodes)
		first, began := c.nodes[0], time.Now()
		for i := range callers * minutes {
			caller := i % callers
			table := c.nodes[(caller+i/callers)%nodes].table
			table.Take(table.Key('t', strconv.AppendInt(nil, int64(caller), 10)), time.Now(), false)
			if i%100 == 99 {
				time.Sleep(100 * time.Minute / time.Duration(callers))
			}
		}
		seconds := int64(time.Since(began).Seconds())
		sent, received := first.sent.Load()/seconds, first.received.Load()/seconds
		if t.Logf("a node sends %d and receives %d bytes a second", sent, received); sent+received > 200_000 {
			t.Error("that is more than 200 kB")
		}
		time.Sleep(time.Second)
		for caller := range callers {
			if _, left, _ := first.table.Take(first.table.Key('t', []byte(strconv.Itoa(caller))), time.Now(), true); left+1 > 1000-min(minutes, nodes) {
				t.Fatalf("caller %d has %d requests left", caller, left+1)
			}
		}
		kept = first.set
	})
	with := heap()
	kept.tables.Store(nil)
	used := with - heap()
	if t.Logf("a node uses %.1f MiB", float64(used)/(1<<20)); used > 64<<20 {
		t.Error("that is more than 64 MiB")
	}
}

func TestFloodKeepsBusyCallers(t *testing.T) {
	table, now := NewSet().Open("plan", 5, time.Hour), time.Now()
	table.spread = 1 // all keys are in the first shard
	for range 5 {
		table.Take(0, now, false)
	}
	for key := range uint64(10 * shardBytes / entryBytes) {
		table.Take(key+1, now, false)
	}
	if ok, _, _ := table.Take(0, now, false); ok || len(table.shards[0].entries) != shardBytes/entryBytes {
		t.Errorf("admitted: %v; %d callers are remembered", ok, len(table.shards[0].entries))
	}
}

// Keys are a format: all nodes and all versions must compute the same.
func TestKeys(t *testing.T) {
	table := NewSet().Open("plan", 1, time.Hour)
	if got := table.Key('t', []byte("partner")); got != 0x74d386f334600f90 {
		t.Errorf("got %#x", got)
	}
	name := bytes.Repeat([]byte("a"), 500)
	if table.Key('t', name) == table.Key('t', append(name, 'b')) || table.Key('t', name[:4]) == table.Key('a', name[:4]) {
		t.Error("different callers have the same key")
	}
}

func TestInvalidInput(t *testing.T) {
	s, file := NewSet(), filepath.Join(t.TempDir(), "usage")
	s.Open("plan", 1, time.Hour).Take(1, time.Now(), false)
	if _, err := s.save(file); err != nil || s.Load(file) != nil {
		t.Fatal("an intact file is not read:", err)
	}
	data, _ := os.ReadFile(file)
	data[len(data)-6]++
	os.WriteFile(file, data, 0o600)
	_, before := s.Page(Query{From: -1})
	_, after := s.Page(Query{From: shards})
	for name, err := range map[string]error{
		"damaged file": s.Load(file), "negative position": before, "position after the end": after,
		"short report": s.Receive(Report{Counts: Counts{Data: []byte{1}}}),
		"large report": s.Receive(Report{Counts: Counts{Data: make([]byte, 13*maxMessage)}}),
	} {
		if err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

func FuzzReceive(f *testing.F) {
	sender := NewSet()
	table := sender.Open("plan", 5, time.Hour)
	table.Take(1, time.Now(), false)
	table.merge(1, 0, []count{{7, 3}}, 0)
	page, _ := sender.Page(Query{Table: table.id})
	f.Add(page.Clock, page.Data)
	f.Fuzz(func(t *testing.T, clock int64, data []byte) {
		s := NewSet()
		table := s.Open("plan", 5, time.Hour)
		_ = s.Receive(Report{Counts: Counts{Clock: clock, Data: data}})
		if _, left, reset := table.Take(1, time.Now(), false); left < 0 || left > 4 || reset <= 0 || reset > time.Hour {
			t.Errorf("%d left for %s", left, reset)
		}
	})
}

// BenchmarkTake measures a request of one of 100,000 callers, including its hash and its part of a report.
func BenchmarkTake(b *testing.B) {
	s := NewSet()
	s.nodes.Store(25)
	table, now := s.Open("plan", 1000, time.Hour), time.Now()
	name := []byte("consumer-000000")
	random := rand.New(rand.NewPCG(1, 2))
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		name = strconv.AppendInt(name[:9], random.Int64N(100_000), 10)
		table.Take(table.Key('t', name), now, false)
		if i%1000 == 0 {
			s.round()
		}
	}
}
