package stats

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/upstream"
	"grapevine/gateway/upstream/health"
)

// testNode has routes that each get 100 requests per second, of which 10 fail.
type testNode struct {
	*Collector
	routes       int
	bucket       int // the duration of all requests
	since        time.Time
	health       string
	failures     []health.Failure
	fail         func(context.Context) error // nil: the node answers
	reads, calls atomic.Int64
}

func (n *testNode) AllRequestCounts(yield func(string, gateway.RequestCounts) bool) {
	n.reads.Add(1)
	ms := uint64(time.Since(n.since).Milliseconds())
	c := gateway.RequestCounts{Errors: ms / 100}
	c.ByDuration[n.bucket] = ms / 10
	for i := range n.routes {
		if !yield(fmt.Sprint("route-", i), c) {
			return
		}
	}
}

func (*testNode) ClusterCounts(func(gateway.ClusterUse, gateway.RequestCounts) bool) {}

func (n *testNode) Cluster(id string) (upstream.LiveCluster, bool) {
	for _, c := range n.Clusters() {
		if c.ID == id {
			return c, true
		}
	}
	return upstream.LiveCluster{}, false
}

func (n *testNode) Clusters() []upstream.LiveCluster {
	d := upstream.ForwardDestination{Address: "http://a", Health: n.health, Why: "status 500"}
	return []upstream.LiveCluster{{ID: "shop", Breaker: &upstream.ForwardBreaker{State: "closed"}, Destinations: []upstream.ForwardDestination{d, d}}}
}

// newCluster returns the nodes, and a function that collects the report of all of them on the first node.
func newCluster(size int) (nodes []*testNode, collect func(Query) Report) {
	byID, ids := map[string]*testNode{}, []string{}
	for i := range size {
		id, n := fmt.Sprint("n", i), &testNode{routes: 1, since: time.Now().Add(-time.Hour), health: "healthy"}
		n.Collector = New(Options{
			ID: id, Name: id, State: func() NodeReport { return NodeReport{} }, Table: func() Table { return n },
			Failures: func() []health.Failure { return n.failures },
			Ask: func(ctx context.Context, node string, r Request) (Report, error) {
				n.calls.Add(1)
				if fail := byID[node].fail; fail != nil {
					return Report{}, fail(ctx)
				}
				return byID[node].Answer(ctx, r), nil
			},
		})
		byID[id], nodes, ids = n, append(nodes, n), append(ids, id)
	}
	return nodes, func(q Query) Report { return nodes[0].Collect(q, ids[1:]) }
}

func TestThousandNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, collect := newCluster(1000)
		for _, n := range nodes[:20] {
			n.bucket = 6 // from 50 to 100 ms
		}
		r := collect(Query{Routes: true, Cluster: "shop"})
		want := Traffic{RequestsPerSecond: 100_000, ErrorsPerSecond: 10_000, P50Ms: 0.51, P99Ms: 75}
		if got := r.Total.Traffic(); got != want || r.Busiest()[0].Traffic != want || len(r.Nodes) != 1000 {
			t.Errorf("got %+v and %+v from %d nodes, want %+v", got, r.Busiest(), len(r.Nodes), want)
		}
		if h := r.Health[1]; h.Count != 1000 || len(h.Nodes) != maxNames {
			t.Errorf("health: got %+v", h)
		}
		for i, n := range nodes {
			if n.calls.Load() > fanOut {
				t.Errorf("node %d made %d calls", i, n.calls.Load())
			}
		}
	})
}

func TestFailedNodeDoesNotHideItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, collect := newCluster(1000)
		hang := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
		nodes[1].fail, nodes[202].fail, nodes[999].fail = hang, hang, hang // one on each level of the tree
		nodes[101].fail = func(context.Context) error { return errors.New("refused") }
		r := collect(Query{})
		if got := r.Total.Traffic().RequestsPerSecond; got != 99_600 {
			t.Errorf("got %v requests per second, want those of 996 nodes", got)
		}
		if r.Nodes["n1"].Problem != "the node did not answer in time" || r.Nodes["n101"].Problem != "refused" {
			t.Errorf("got %+v and %+v", r.Nodes["n1"], r.Nodes["n101"])
		}
	})
}

func TestWorkOnlyOnDemand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, collect := newCluster(2)
		var viewers sync.WaitGroup
		for range 50 {
			viewers.Go(func() { collect(Query{}) })
		}
		viewers.Wait()
		collect(Query{Routes: true})
		time.Sleep(time.Hour)
		synctest.Wait()
		if calls, reads := nodes[0].calls.Load(), nodes[1].reads.Load(); calls != 2 || reads != 2 {
			t.Errorf("got %d calls and %d reads, want a call for each query and one pair of reads", calls, reads)
		}
		if len(nodes[0].recent) > 0 || len(nodes[1].meter.samples) > 0 || nodes[1].meter.latest.routes != nil {
			t.Error("idle nodes still keep results")
		}
	})
}

func TestCountersThatRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, collect := newCluster(1)
		collect(Query{})
		nodes[0].since = time.Now()
		time.Sleep(2 * time.Second)
		if got := collect(Query{}).Total.Traffic().RequestsPerSecond; got != 80 {
			t.Errorf("got %v requests per second, want 200 requests in 2.5 seconds", got)
		}
	})
}

func TestHealthByNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, collect := newCluster(3)
		nodes[1].health = "ejected"
		ejected := HealthState{"shop", "http://a", "ejected", "status 500", 1, []string{"n1"}, 0, 0, false, false, ""}
		for q, want := range map[Query][]HealthState{
			{}:             nil,
			{Health: true}: {ejected},
			{Cluster: "shop"}: {
				{"shop", "", "closed", "", 3, []string{"n0", "n1", "n2"}, 0, 0, false, false, ""},
				ejected,
				{"shop", "http://a", "healthy", "", 2, []string{"n0", "n2"}, 0, 0, false, false, ""},
			},
		} {
			if got := collect(q).Health; !reflect.DeepEqual(got, want) {
				t.Errorf("%+v: got %+v, want %+v", q, got, want)
			}
		}
	})
}

func TestHealthIncludesFailedRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, collect := newCluster(3)
		nodes[0].health, nodes[1].health = "ejected", "unknown"
		for i, cluster := range []string{"shop", "shop", "other"} {
			nodes[i].failures = []health.Failure{{Cluster: cluster, Address: "http://a", Reason: "refused"}}
		}
		want := []HealthState{
			{"shop", "http://a", "ejected", "refused", 1, []string{"n0"}, 0, 0, false, false, ""},
			{"shop", "http://a", "unhealthy", "refused", 1, []string{"n1"}, 0, 0, false, false, ""},
		}
		if got := collect(Query{Health: true}).Health; !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestTooManyRoutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, collect := newCluster(2)
		nodes[1].routes = 11_000
		r := collect(Query{Routes: true})
		if total := r.Total.Traffic().RequestsPerSecond; !r.Truncated || len(r.Routes) != maxRoutes+1 || total != 1_100_100 {
			t.Errorf("got %d routes, truncated %v, total %v", len(r.Routes), r.Truncated, total)
		}
	})
}

// BenchmarkMerge measures the work of an inner node of the tree, if all 10,000 routes have requests on all nodes.
func BenchmarkMerge(b *testing.B) {
	nodes, collect := newCluster(1)
	nodes[0].routes, nodes[0].bucket = maxRoutes, 6
	data, _ := json.Marshal(collect(Query{Routes: true}))
	for b.Loop() {
		reports := make([]Report, fanOut)
		for i := range reports {
			if err := json.Unmarshal(data, &reports[i]); err != nil {
				b.Fatal(err)
			}
		}
		merge(reports...)
	}
	b.ReportMetric(float64(len(data)), "B/report")
}
