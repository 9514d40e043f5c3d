package upstream

import (
	"context"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/sleep"
)

// job is what a request asks of a backend. It is drawn before the balancer chooses, so that all balancers get the same jobs.
type job struct {
	number int
	work   time.Duration
	luck   float64 // from 0 to 1
	status int     // 0: the backend aborts the connection
	isGet  bool
	sentAt time.Time
	// path follows /r, and length is that of the body.
	path   string
	length int64
	// attempt is set when the job reaches a backend.
	attempt int
	// sheds means that the backend answers 503 if no worker is free, or during the body of its last response. failsCall puts an error into the trailers of gRPC.
	sheds, failsCall bool
	// waits is time that needs no worker, as for a long poll or an upload. streams is the duration of the response's body.
	waits, streams time.Duration
}

var (
	jobOf      exchange.Slot[job]
	failedCall exchange.Slot[bool]
)

// workerPool is a backend with a limited number of workers, and an unlimited backlog.
type workerPool struct {
	site     *balancedSite
	index    int
	workers  chan struct{}
	received atomic.Int64
	freeAt   atomic.Int64 // the end of its last body, in Unix nanoseconds
}

func (p *workerPool) RoundTrip(x *exchange.Exchange, b bounds) error {
	p.received.Add(1)
	j := jobOf.Get(x)
	j.attempt = x.Attempts
	if fault := p.site.fault.Load(); fault != nil {
		(*fault)(p.index, &j)
	}
	isFull := len(p.workers) == cap(p.workers) || time.Now().UnixNano() < p.freeAt.Load()
	if j.sheds && isFull {
		j.status, j.work = 503, 0
	} else {
		p.freeAt.Store(time.Now().Add(j.streams).UnixNano())
	}
	ctx, cancel := context.WithTimeout(x.Context(), b.Timeout)
	defer cancel()
	switch done := p.do(ctx, j); {
	case done && j.status == 0:
		return &exchange.AttemptError{Phase: exchange.PhaseExchange, Err: io.ErrUnexpectedEOF}
	case done:
		x.Response.Status = j.status
		failedCall.Set(x, j.failsCall)
		return nil
	case x.Context().Err() != nil:
		return &exchange.AttemptError{Phase: exchange.PhaseClientGone, Err: x.Context().Err()}
	}
	return &exchange.AttemptError{Phase: exchange.PhaseTimeout, Err: exchange.ErrTimeout}
}

func (p *workerPool) do(ctx context.Context, j job) (done bool) {
	if j.waits > 0 && !sleep.For(ctx, j.waits) {
		return false
	}
	if j.work == 0 {
		return sleep.For(ctx, time.Millisecond)
	}
	select {
	case p.workers <- struct{}{}:
		defer func() { <-p.workers }()
		return sleep.For(ctx, j.work)
	case <-ctx.Done():
		return false
	}
}

// dial succeeds, because the kernel accepts connections even for a program that hangs.
func (p *workerPool) dial(context.Context) (net.Conn, error) {
	near, far := net.Pipe()
	return near, far.Close()
}

func (p *workerPool) Close() {}

func (p *workerPool) Drain(func(net.Addr) bool) int { return 0 }

// siteShape is the size of a balancedSite, and its traffic.
type siteShape struct {
	gateways, instances, workers int
	weights                      []int   // nil: none is written
	rate                         float64 // requests a second, at random times
	work                         time.Duration
	sigma                        float64 // of the logarithm of work
	timeout, waitLimit           time.Duration
	gets                         float64    // share of the requests; the others are POSTs
	defaults                     string     // gateway/config/defaults, or ""
	complete                     func(*job) // changes each job of run before it is sent; may be nil
}

// usualShape is that of make bench-faults.
var usualShape = siteShape{gateways: 3, instances: 4, workers: 8, rate: 100, work: 100 * time.Millisecond, sigma: 0.5, timeout: 5 * time.Second, waitLimit: 10 * time.Second}

// instanceFault changes what a job does at an instance.
type instanceFault func(instance int, j *job)

// balancedSite is several gateways in front of the same instances. It needs fake time.
type balancedSite struct {
	siteShape
	t       *testing.T
	random  *rand.Rand
	nodes   []*fixture
	pools   []*workerPool
	fault   atomic.Pointer[instanceFault]
	clients sync.WaitGroup
	sent    int
}

// newBalancedSite takes the further fields of the cluster.
func newBalancedSite(t *testing.T, seed uint64, shape siteShape, settings string) *balancedSite {
	s := &balancedSite{siteShape: shape, t: t, random: rand.New(rand.NewPCG(seed, 1))}
	for range shape.gateways {
		s.nodes = append(s.nodes, newFixture(t))
	}
	var destinations []string
	for i := range shape.instances {
		p := &workerPool{site: s, index: i, workers: make(chan struct{}, shape.workers)}
		s.pools = append(s.pools, p)
		address := spec.Address(fmt.Sprint("http://10.0.0.", i+1))
		destination := fmt.Sprintf("%q", address)
		if shape.weights != nil {
			destination = fmt.Sprintf(`{"address":%q,"weight":%d}`, address, shape.weights[i])
		}
		destinations = append(destinations, fmt.Sprintf(`"d%02d":%s`, i, destination))
		for _, node := range s.nodes {
			node.registry.pool(address, nil, "", socketConfined).created.Store(&poolClient{upstream: p, dial: p.dial})
		}
	}
	cluster := fmt.Sprintf(`{%s}`, strings.TrimSuffix(`"destinations":{`+strings.Join(destinations, ",")+"},"+settings, ","))
	for _, node := range s.nodes {
		if shape.defaults != "" {
			node.setDefaults(shape.defaults)
		}
		node.put("gateway/clusters/c", cluster)
		node.put("gateway/routes/r", fmt.Sprintf(`{"path":"/r","cluster":"c","timeout":"%s"}`, spec.Duration(shape.timeout)))
		node.cluster("c").start()
		node.cluster("c").state.turn.First().Store(uint64(s.random.Int64())) // all choices of auto follow from it
	}
	t.Cleanup(s.clients.Wait)
	return s
}

func (s *balancedSite) weight(i int) int {
	if s.weights == nil {
		return 1
	}
	return s.weights[i]
}

func (s *balancedSite) setFault(fault instanceFault) { s.fault.Store(&fault) }

// clientResults is what clients have seen.
type clientResults struct {
	mu       sync.Mutex
	lost     int
	lostJobs []lostJob
	took     []time.Duration
}

type lostJob struct {
	job
	inOutage bool // a breaker has refused it, after all requests had failed
}

func isRefusedInOutage(c *Cluster, x *exchange.Exchange) bool {
	if x.Reason != errcode.CircuitOpen.Name {
		return false
	}
	successes, _ := c.breaker.OpenedBy()
	return successes == 0
}

func (r *clientResults) p99() time.Duration {
	slices.Sort(r.took)
	return r.took[len(r.took)*99/100]
}

// run sends requests for a while. The results are complete after s.clients.Wait.
func (s *balancedSite) run(period time.Duration) *clientResults {
	for _, p := range s.pools {
		p.received.Store(0)
	}
	results := new(clientResults)
	for end := time.Now().Add(period); time.Now().Before(end); {
		time.Sleep(time.Duration(s.random.ExpFloat64() / s.rate * float64(time.Second)))
		work := float64(s.work) * math.Exp(s.sigma*s.random.NormFloat64()-s.sigma*s.sigma/2)
		j := job{work: time.Duration(work), luck: s.random.Float64()}
		j.isGet = s.gets > 0 && s.random.Float64() < s.gets
		if s.complete != nil {
			s.complete(&j)
		}
		s.send(j, results)
	}
	return results
}

func (s *balancedSite) send(j job, results *clientResults) {
	s.sent++
	j.number, j.status = s.sent, 200
	j.sentAt = time.Now()
	node := oneOf(s.random, s.nodes...)
	route := node.plan.Results.Get(plan.RoutePrefix + "r").Route
	c, policy := node.clusters[node.plan.Resolve(route.Cluster)], NewPolicy(node.plan.Settings, route, route.Cluster.Policy)
	s.clients.Go(func() {
		ctx, cancel := context.WithTimeout(s.t.Context(), s.waitLimit)
		defer cancel()
		x := new(exchange.Exchange)
		x.Reset(ctx)
		x.Started = time.Now()
		x.Request.Method, x.Request.Target = "POST", []byte("/r"+j.path)
		x.Request.ContentLength = j.length
		if j.isGet {
			x.Request.Method = "GET"
		}
		jobOf.Set(x, j)
		c.Forward(x, &policy)
		if failedCall.Get(x) {
			x.Response.RecordGRPCStatus() // the head has none
			x.Response.Trailers = exchange.Fields{{Name: []byte("grpc-status"), Value: []byte("14")}}
		}
		results.mu.Lock()
		results.took = append(results.took, time.Since(x.Started))
		if x.Response.Status != 200 || failedCall.Get(x) {
			results.lost++
			results.lostJobs = append(results.lostJobs, lostJob{j, isRefusedInOutage(c, x)})
		}
		results.mu.Unlock()
		if x.Response.Status == 200 {
			time.Sleep(j.streams)
		}
		x.Finish(nil)
	})
}

// sendAndPause sends one job of evenly spaced traffic. Its call of the fault happens before the return, so the fault needs no lock.
func (s *balancedSite) sendAndPause(j job) {
	s.send(j, new(clientResults))
	synctest.Wait()
	time.Sleep(time.Second)
}

// wantShares checks that each instance has got its weight's share of the last run, within a fifth.
func (s *balancedSite) wantShares(when string) {
	s.t.Helper()
	var requests, weights float64
	for i, p := range s.pools {
		requests += float64(p.received.Load())
		weights += float64(s.weight(i))
	}
	var parts []float64
	for i, p := range s.pools {
		parts = append(parts, float64(p.received.Load())/(requests*float64(s.weight(i))/weights))
	}
	s.t.Logf("%s, the instances got %.2f of their shares", when, parts)
	if slices.Min(parts) < 0.8 || slices.Max(parts) > 1.2 {
		s.t.Error("want 0.8 to 1.2")
	}
}

func (s *balancedSite) destinations() []ForwardDestination {
	return s.nodes[0].cluster("c").Status("").Destinations
}
