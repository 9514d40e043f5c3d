package agenttest_test

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"grapevine/agent/announcing"
	"grapevine/agent/operation"
	"grapevine/agent/stats"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

// usage is the work of this process so far.
type usage struct {
	cpu            time.Duration
	objects, bytes uint64 // allocated
}

func used(t *testing.T) usage {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		t.Fatal(err)
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return usage{time.Duration(r.Utime.Nano() + r.Stime.Nano()), m.Mallocs, m.TotalAlloc}
}

func liveBytes() int {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse)
}

// measure logs the work of one of several steps, with that of the node's background tasks and of the stand-ins. most is
// the number of bytes that a step may allocate for each member, which stands for its work on any machine.
func (s *standIns) measure(what string, steps, most int, step func(i int)) {
	s.t.Helper()
	runtime.GC() // so that the steps don't pay for earlier garbage
	before, began := used(s.t), time.Now()
	for i := range steps {
		step(i)
	}
	after, n := used(s.t), time.Duration(steps)
	each := int(after.bytes-before.bytes) / steps / s.size
	s.t.Logf("%-46s %9.1f ms of CPU in %6v, %7d bytes for each member", what,
		(after.cpu-before.cpu).Seconds()*1000/float64(steps), (time.Since(began) / n).Round(time.Millisecond), each)
	if each > most {
		s.t.Errorf("%s: allocates %d bytes for each member, want at most %d", what, each, most)
	}
}

// TestLargeCluster measures the work and the memory of one real node among stand-ins. GRAPEVINE_NODES is the size of the
// cluster, with ten instances for each node. The test of the same name in kv/gossip measures how changes spread.
func TestLargeCluster(t *testing.T) {
	size, instances := 2000, 1
	if n, err := strconv.Atoi(os.Getenv("GRAPEVINE_NODES")); err == nil {
		size, instances = n, 10
	} else {
		testutil.Slow(t)
	}
	inFakeTime(t, func(t *testing.T) {
		s := newStandIns(t)
		n, empty := s.node, liveBytes()
		const late = 3
		s.join(size-1-late, instances)
		if n.Alive() != s.size+1 {
			t.Fatalf("%d members are alive, want %d", n.Alive(), s.size+1)
		}
		took := n.Await("a call to each member", time.Minute, func() bool { return s.called("/node/self") >= s.size })
		t.Logf("%d nodes: a new leader has found the nodes that may vote after %v", size, took)
		if most := 2*time.Second + time.Duration(size)*100*time.Microsecond; took > most {
			t.Errorf("want at most %v", most)
		}
		s.measure("a node joins, and a second passes", late, 9000, func(int) {
			s.join(1, instances)
			<-time.After(time.Second)
		})
		serving := 0
		for _, instance := range n.Gateway.Instances() {
			if instance.Serves {
				serving++
			}
		}
		if owners := n.Cluster.Owners(); n.Alive() != size || owners.Refused > 0 || serving != s.size*instances {
			t.Errorf("%d members, %+v, %d instances; want %d members and %d instances", n.Alive(), owners, serving, size, s.size*instances)
		}
		t.Logf("%d instances; %d MiB of heap and stacks", serving, (liveBytes()-empty)>>20)
		s.measureBackground()
		s.measureWrites()
		s.measureCalls()
		s.measureLimit()
	})
}

func (s *standIns) measureBackground() {
	const seconds = 5
	polls := s.called("/node/events")
	s.measure("an idle second, with the polls for events", seconds, 4200, func(int) { <-time.After(time.Second) })
	s.t.Logf("the reporter of events asks each node every %d s", s.size*seconds/(s.called("/node/events")-polls))
	s.measure("a second in which ten instances change", seconds, 6000, func(i int) {
		for j := range 10 {
			op := standInInstance(i*10+j, 0)
			op.Draining = true
			s.apply(s.change(i*10+j, op))
			<-time.After(100 * time.Millisecond)
		}
	})
}

func (s *standIns) measureWrites() {
	var rev kv.Rev
	s.measure("a write", 20, 600, func(i int) { rev = s.node.MustSet(fmt.Sprint("gateway/routes/r", i), respond(fmt.Sprint("/r", i), "")) })
	<-time.After(time.Second)
	s.measure("the receipts of a write with --wait all", 1, 30000, func(int) {
		var reporting sync.WaitGroup
		defer reporting.Wait()
		reporting.Go(s.report)
		ctx, cancel := context.WithTimeout(s.t.Context(), 10*time.Second)
		defer cancel()
		if r := s.node.Cluster.Await(ctx, rev, operation.Everybody); r.Nodes != s.size+1 || r.Of != r.Nodes {
			s.t.Errorf("%d of %d nodes serve the write, want %d", r.Nodes, r.Of, s.size+1)
		}
	})
}

func (s *standIns) measureCalls() {
	ask := func(ctx context.Context, node string, r stats.Request) (stats.Report, error) {
		return stats.AskNode(ctx, s.node.Cluster.Link(), s.node.Name, node, r)
	}
	collector := stats.New(stats.Options{ID: s.node.ID, Ask: ask, State: func() stats.NodeReport { return stats.NodeReport{} }})
	s.measure("a query for statistics", 1, 9000, func(int) {
		var others []string
		for _, m := range s.node.Cluster.Members() {
			if !m.Self {
				others = append(others, m.ID)
			}
		}
		if r := collector.Collect(stats.Query{}, others); len(r.Nodes) != s.size+1 || s.called("/node/stats") != 10 {
			s.t.Errorf("%d calls got the statistics of %d nodes, want 10 and %d", s.called("/node/stats"), len(r.Nodes), s.size+1)
		}
	})
	idle := runtime.NumGoroutine()
	leases, end := startLeases(s.t, s.node)
	defer end()
	if <-time.After(time.Second); runtime.NumGoroutine() > idle+s.size/2 {
		s.t.Errorf("a node without announcements has %d goroutines for them", runtime.NumGoroutine()-idle)
	}
	s.measure("an announcement, until all have confirmed it", 1, 60000, func(int) {
		for one := lease(s.t, leases, "one"); ; {
			event, err := one.Next(s.t.Context())
			if err != nil {
				s.t.Fatal(err)
			}
			if a, is := event.(announcing.Applied); is && a.Nodes == s.size+1 {
				return
			}
		}
	})
	s.t.Logf("it took %d calls", s.called("/node/applied"))
}

func (s *standIns) measureLimit() {
	s.node.MustSet("gateway/policies/shared", `{"limit":1000000,"window":"1s","by":"route","scope":"cluster"}`)
	s.node.MustSet("gateway/routes/limited", `{"path":"/limited","respond":{},"limits":{"rate":"shared"}}`)
	share := func(i, requests int) []byte {
		value := fmt.Appendf(nil, `{"callers":{"limited":{"requests":%d,"level":1}}}`, requests)
		return s.change(i, ephemeral.Op{Key: kv.Key("gateway/shares/shared/" + standInID(i)), Value: value})
	}
	for i := range s.size {
		s.apply(share(i, 50))
	}
	<-time.After(2 * time.Second)
	s.measure("a second in which 1 % of a limit's shares change", 3, 5000, func(second int) {
		changes := max(s.size/100, 1)
		for i := range changes {
			s.apply(share(i, 60+10*second))
			<-time.After(time.Second / time.Duration(changes))
		}
	})
}
