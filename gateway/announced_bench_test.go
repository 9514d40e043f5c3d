package gateway

import (
	"fmt"
	"runtime"
	"syscall"
	"testing"

	"grapevine/gateway/plan"
	"grapevine/kv"
)

// BenchmarkInstanceChange builds the table after one of 10,000 instances changes its weight. The instances
// belong to one route, or to 1,000 routes with ten each. cpu-ns/op is the processor time, which other processes
// on the machine don't affect.
func BenchmarkInstanceChange(b *testing.B) {
	const instances = 10_000
	for _, routes := range []int{instances / 10, 1} {
		b.Run(fmt.Sprintf("routes=%d", routes), func(b *testing.B) {
			store, put := AnnounceMany(b, instances, routes)
			g := New(Options{Source: store, Keeper: store})
			if err := g.Load(); err != nil {
				b.Fatal(err)
			}
			defer g.Close()
			b.ReportAllocs()
			before, n := processorTime(b), 0
			for b.Loop() {
				put(n%instances, n%100+2)
				g.refresh()
				n++
			}
			b.ReportMetric(float64(processorTime(b)-before)/float64(n), "cpu-ns/op")
		})
	}
}

// processorTime returns the processor time that this process has used, in nanoseconds.
func processorTime(t testing.TB) int64 {
	t.Helper()
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		t.Fatal(err)
	}
	return used.Utime.Nano() + used.Stime.Nano()
}

// AnnounceMany returns a store with instances that are spread over the routes, and a function that changes the
// weight of an instance.
func AnnounceMany(t testing.TB, instances, routes int) (_ *kv.Store, put func(i, weight int)) {
	t.Helper()
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	own, err := store.Own("node1")
	if err != nil {
		t.Fatal(err)
	}
	put = func(i, weight int) {
		value := fmt.Appendf(nil, `{"path":"/r%d/{**rest}","address":"http://10.0.%d.%d:1","weight":%d}`, i%routes, i/250, i%250, weight)
		if err := own.Put(manyKey(i, routes), value); err != nil {
			t.Fatal(err)
		}
	}
	for i := range instances {
		put(i, 1)
	}
	return store, put
}

// manyKey returns the key of the i-th instance of AnnounceMany.
func manyKey(i, routes int) kv.Key {
	return kv.Key(fmt.Sprintf("%sr%d/%d", plan.InstancePrefix, i%routes, i))
}

// BenchmarkInstanceLoad builds the first table of 10,000 instances in 1,000 routes.
func BenchmarkInstanceLoad(b *testing.B) {
	const instances = 10_000
	store, _ := AnnounceMany(b, instances, instances/10)
	MeasureLoad(b, store, instances, "instance")
}

// MeasureLoad builds first tables, and reports the processor time and the remaining memory for each of n items.
func MeasureLoad(b *testing.B, store *kv.Store, n int, item string) {
	b.ReportAllocs()
	var used int64
	for b.Loop() {
		b.StopTimer()
		memory, began := Heap(), processorTime(b)
		b.StartTimer()
		g := New(Options{Source: store, Keeper: store})
		if err := g.Load(); err != nil {
			b.Fatal(err)
		}
		b.StopTimer()
		used += processorTime(b) - began
		b.ReportMetric(float64(Heap()-memory)/float64(n), "B/"+item)
		g.Close()
		b.StartTimer()
	}
	b.ReportMetric(float64(used)/float64(b.N*n), "cpu-ns/"+item)
}

// Heap returns the number of bytes that are in use.
func Heap() uint64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
