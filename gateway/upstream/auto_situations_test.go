package upstream

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/testing/testseed"
)

// situation is a fault that lasts 40 seconds.
type situation struct {
	name string
	// instances, workers and busy replace the random size of the service, unless they are 0.
	instances, workers int
	busy               float64
	// losesRequests means that lost requests are compared, and not the p99 too: a fast error would count as a good time.
	losesRequests bool
	fault         func(instance int, j *job, since time.Duration)
}

func hangs(j *job) { j.waits = time.Hour }

func failsAtOnce(j *job) { j.status, j.work = 500, 0 }

func failsSometimes(j *job) {
	if j.luck < 0.3 {
		j.status, j.work = 503, 0
	}
}

func isFiveTimesSlower(j *job) { j.work *= 5 }

func atFirst(fault func(*job)) func(int, *job, time.Duration) {
	return func(instance int, j *job, _ time.Duration) {
		if instance == 0 {
			fault(j)
		}
	}
}

var situations = []situation{
	{name: "all healthy", fault: func(int, *job, time.Duration) {}},
	{name: "one is slow", fault: atFirst(isFiveTimesSlower)},
	{name: "one warms up", fault: func(instance int, j *job, since time.Duration) {
		if instance == 0 {
			j.work = time.Duration(float64(j.work) * max(10-9*since.Seconds()/20, 1))
		}
	}},
	{name: "each pauses", fault: func(instance int, j *job, since time.Duration) {
		j.waits = time.Second - (since+time.Duration(instance)*2900*time.Millisecond)%(12*time.Second)
	}},
	{name: "single workers", instances: 12, workers: 1, busy: 0.67, fault: func(int, *job, time.Duration) {}},
	{name: "some requests are long", fault: func(_ int, j *job, _ time.Duration) {
		if j.luck < 0.05 {
			j.work *= 30
		}
	}},
	{name: "one hangs", losesRequests: true, fault: atFirst(hangs)},
	{name: "one hangs for some requests", losesRequests: true, fault: atFirst(func(j *job) {
		if j.luck < 0.3 {
			hangs(j)
		}
	})},
	{name: "one answers 500", losesRequests: true, fault: atFirst(failsAtOnce)},
	{name: "one answers some with 503", losesRequests: true, fault: atFirst(failsSometimes)},
	{name: "busy, and a tenth fails", busy: 0.85, fault: func(_ int, j *job, _ time.Duration) {
		if j.luck < 0.1 {
			j.status = 500
		}
	}},
	{name: "one recovers", losesRequests: true, fault: func(instance int, j *job, since time.Duration) {
		if instance == 0 && since < 10*time.Second {
			hangs(j)
		}
	}},
	{name: "two of five are sick", instances: 5, losesRequests: true, fault: func(instance int, j *job, _ time.Duration) {
		switch instance {
		case 0:
			hangs(j)
		case 1:
			failsSometimes(j)
		}
	}},
	{name: "the other can't replace a slow one", instances: 2, busy: 0.6, fault: atFirst(func(j *job) { j.work *= 2 })},
	{name: "the other can't replace a failing one", instances: 2, busy: 0.7, losesRequests: true, fault: atFirst(failsSometimes)},
	{name: "all stall", fault: func(_ int, j *job, since time.Duration) { j.waits = 8*time.Second - since }},
}

func (s situation) shape(seed uint64) siteShape {
	r := rand.New(rand.NewPCG(seed, 0))
	shape := usualShape
	shape.gateways = oneOf(r, 1, 2, 3, 3, 5)
	shape.instances = oneOf(r, 3, 4, 4, 6, 10)
	shape.rate = oneOf(r, 30.0, 60, 100, 150)
	shape.work = oneOf[time.Duration](r, 20, 50, 100, 200) * time.Millisecond
	shape.sigma = oneOf(r, 0.3, 0.5, 0.5, 1)
	shape.timeout = oneOf[time.Duration](r, 5, 30) * time.Second
	if s.instances > 0 {
		shape.instances = s.instances
	}
	perInstance := shape.rate / float64(shape.instances)
	shape.workers = max(int(math.Ceil(3*perInstance*shape.work.Seconds())), 4)
	if s.workers > 0 {
		shape.workers = s.workers
	}
	if s.busy > 0 {
		shape.work = time.Duration(s.busy * float64(shape.workers) / perInstance * float64(time.Second))
	}
	return shape
}

func (s situation) play(t *testing.T, seed uint64, shape siteShape, settings string) (results *clientResults) {
	synctest.Test(t, func(t *testing.T) {
		site := newBalancedSite(t, seed, shape, settings)
		site.run(6 * time.Second)
		began := time.Now()
		site.setFault(func(instance int, j *job) { s.fault(instance, j, time.Since(began)) })
		results = site.run(40 * time.Second)
		site.clients.Wait()
	})
	return results
}

// score has the mean of the lost requests, and the geometric mean of the p99 in milliseconds.
type score struct{ lost, p99 float64 }

func (s situation) score(t *testing.T, balancer string) (mean score) {
	const seeds = 12
	count := float64(testseed.Count(t, seeds))
	for seed := range testseed.Each(t, seeds) {
		results := s.play(t, seed, s.shape(seed), fmt.Sprintf(`"loadBalancing":%q`, balancer))
		mean.lost += float64(results.lost) / count
		mean.p99 += math.Log(1000*results.p99().Seconds()) / count
	}
	mean.p99 = math.Exp(mean.p99)
	return mean
}

// TestAutoIsAsGoodAsTheBetterBalancer compares auto with leastRequest and latency in fake time, in situations with random sizes:
//
//	GRAPEVINE_LONG=1 go test -v -run AsGoodAs ./gateway/upstream
//
// The other balancers choose by chance, which no seed can repeat. So this comparison is not among the ordinary tests.
func TestAutoIsAsGoodAsTheBetterBalancer(t *testing.T) {
	if os.Getenv("GRAPEVINE_LONG") == "" {
		t.Skip("takes a minute; runs with make long")
	}
	for _, s := range situations {
		auto := s.score(t, "auto")
		least, latency := s.score(t, "leastRequest"), s.score(t, "latency")
		t.Logf("%-38s auto %5.0f, leastRequest %5.0f, latency %5.0f", s.name, auto, least, latency)
		if best := min(least.lost, latency.lost); auto.lost > max(1.15*best, best+10) {
			t.Errorf("%s: auto has lost %.0f requests, and the better balancer %.0f", s.name, auto.lost, best)
		}
		if best := min(least.p99, latency.p99); !s.losesRequests && auto.p99 > 1.15*best {
			t.Errorf("%s: auto has a p99 of %.0f ms, and the better balancer of %.0f", s.name, auto.p99, best)
		}
	}
}

func TestAutoLosesFewRequests(t *testing.T) {
	limits := map[string]int{"one hangs": 16, "one answers 500": 75, "one answers some with 503": 100} // of about 4,000
	for _, s := range situations {
		limit, has := limits[s.name]
		if !has {
			continue
		}
		for _, timeout := range []time.Duration{5 * time.Second, 30 * time.Second} {
			shape := usualShape
			shape.timeout = timeout
			lost := s.play(t, testseed.First(t), shape, onlyAuto).lost
			t.Logf("%s, timeout %s: %d lost", s.name, timeout, lost)
			if lost > limit {
				t.Errorf("want at most %d", limit)
			}
		}
	}
}
