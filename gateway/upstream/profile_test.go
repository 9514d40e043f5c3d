package upstream

import (
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/testing/exempt"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
)

const (
	profileOnly = "profile=resilient"
	advised     = "profile=resilient,retry=on"
)

var (
	profileExemptions exempt.Set

	exemptOutageByChance = profileExemptions.Add("outage by chance", "of a few requests, all can happen to go to a broken endpoint")
)

// partialFault is a situation in which a protection can do more harm than good.
type partialFault struct {
	name  string
	shape func(*siteShape) // may be nil
	fault func(instance int, j *job, since time.Duration)
	// excuses leaves out the requests that nothing could have served. It may be nil.
	excuses func(j lostJob, sent time.Duration) bool
}

// brokenEndpoint answers a share of the requests with a status on all instances.
func brokenEndpoint(share float64, status int) partialFault {
	return partialFault{
		name: fmt.Sprintf("an endpoint with %.0f%% of the requests has the status %d", 100*share, status),
		fault: func(_ int, j *job, _ time.Duration) {
			if j.luck < share {
				j.status, j.work = status, 0
			}
		},
		excuses: func(j lostJob, _ time.Duration) bool { return j.luck < share || exemptOutageByChance.If(j.inOutage) },
	}
}

// firstAnswer makes the first instances of a service answer at once with a status.
func firstAnswer(sick, instances, status int) partialFault {
	return partialFault{
		name:  fmt.Sprintf("%d of %d instances answer %d", sick, instances, status),
		shape: func(s *siteShape) { s.instances = instances },
		fault: func(instance int, j *job, _ time.Duration) {
			if instance < sick {
				j.status, j.work = status, 0
			}
		},
	}
}

func (p partialFault) atRate(rate float64) partialFault {
	shape := p.shape
	p.name += fmt.Sprintf(", at %v requests a second", rate)
	p.shape = func(s *siteShape) {
		shape(s)
		s.rate = rate
	}
	return p
}

func overload(times float64) partialFault {
	return partialFault{
		name: fmt.Sprintf("the service sheds %v times its capacity", times),
		shape: func(s *siteShape) {
			s.workers = 2
			s.work = time.Duration(times * float64(s.workers*s.instances) / s.rate * float64(time.Second))
		},
		fault: func(_ int, j *job, _ time.Duration) { j.sheds = true },
	}
}

// failingDatabase fails a share of the attempts, and not of the requests. The same attempts fail whichever instance gets
// them, or the balancers would differ by chance.
func failingDatabase(share float64) partialFault {
	return partialFault{
		name: fmt.Sprintf("a shared database fails %.0f%% of the attempts", 100*share),
		fault: func(_ int, j *job, _ time.Duration) {
			if rand.New(rand.NewPCG(uint64(j.number), uint64(j.attempt))).Float64() < share {
				j.status = 503
			}
		},
	}
}

// outage fails all requests for a while. That time is excused, and one break of the profile after it.
func outage(instances, status int) partialFault {
	const length, oneBreak = 10 * time.Second, 2 * time.Second
	return partialFault{
		name:  fmt.Sprintf("all %d instances have recovered from the status %d", instances, status),
		shape: func(s *siteShape) { s.instances = instances },
		fault: func(_ int, j *job, since time.Duration) {
			if since < length {
				j.status, j.work = status, 0
			}
		},
		excuses: func(_ lostJob, sent time.Duration) bool { return sent < length+oneBreak },
	}
}

// mostlyBroken fails 19 of 20 requests, which complete tells apart from the others. At first, all fail for the time of an outage.
func mostlyBroken(name string, outage time.Duration, complete func(j *job, isBroken bool)) partialFault {
	const share, oneBreak = 0.95, 2 * time.Second
	return partialFault{
		name: name,
		shape: func(s *siteShape) {
			s.gets, s.rate = 0, 45
			s.complete = func(j *job) { complete(j, j.luck < share) }
		},
		fault: func(_ int, j *job, since time.Duration) {
			if j.luck < share || since < outage {
				j.status, j.work = 503, 0
			}
		},
		excuses: func(j lostJob, sent time.Duration) bool {
			return j.luck < share || (outage > 0 && sent < outage+oneBreak)
		},
	}
}

func tenBrokenPaths(j *job, isBroken bool) {
	letter := string(rune('a' + int(1000*j.luck)%10))
	j.path = "/shop-" + letter
	if isBroken {
		j.path = "/pay-" + letter
	}
}

func oneBrokenOperation(j *job, isBroken bool) {
	j.length = 20
	if isBroken {
		j.length = 30
	}
}

var slowBodies = partialFault{
	name: "instances with one slot send slow bodies",
	shape: func(s *siteShape) {
		s.gateways = 1
		body := time.Duration(0.7 * float64(s.instances) / s.rate * float64(time.Second))
		s.complete = func(j *job) {
			j.sheds = true
			j.work, j.streams = 0, body
		}
	},
	fault: func(int, *job, time.Duration) {},
}

var partialFaults = []partialFault{
	{name: "all are healthy", fault: func(int, *job, time.Duration) {}},
	brokenEndpoint(0.3, 500),
	brokenEndpoint(0.6, 503),
	brokenEndpoint(0.5, 502),
	brokenEndpoint(0.8, 0),
	mostlyBroken("one operation of GraphQL is broken", 0, oneBrokenOperation),
	mostlyBroken("ten paths stay broken after an outage", 15*time.Second, tenBrokenPaths),
	slowBodies,
	overload(1.2),
	overload(2.5),
	failingDatabase(0.6),
	outage(1, 503),
	outage(4, 0),
	firstAnswer(1, 4, 500),
	firstAnswer(3, 4, 500),
	firstAnswer(3, 4, 503),
	firstAnswer(5, 50, 500),
	firstAnswer(36, 40, 500),
	firstAnswer(1, 2, 500).atRate(2),
	firstAnswer(1, 3, 404),
	firstAnswer(1, 3, 429),
	{name: "one has errors in the trailers of gRPC", shape: func(s *siteShape) { s.gets = 0 }, fault: atFirst(func(j *job) { j.failsCall = true })},
}

func (p partialFault) shapeOf(seed uint64) siteShape {
	r := rand.New(rand.NewPCG(seed, 0))
	shape := usualShape
	shape.gets, shape.workers = 0.7, 32
	shape.gateways = oneOf(r, 1, 1, 3)
	shape.instances = oneOf(r, 2, 3, 4, 6)
	shape.rate = oneOf(r, 5.0, 10, 20, 45)
	if p.shape != nil {
		p.shape(&shape)
	}
	return shape
}

// lost returns the requests that are lost within 40 seconds, and are not excused.
func (p partialFault) lost(t *testing.T, seed uint64, shape siteShape, defaults string) (gets, all int) {
	synctest.Test(t, func(t *testing.T) {
		shape.defaults = defaults
		site := newBalancedSite(t, seed, shape, "")
		site.run(6 * time.Second)
		began := time.Now()
		site.setFault(func(instance int, j *job) { p.fault(instance, j, time.Since(began)) })
		results := site.run(40 * time.Second)
		site.clients.Wait()
		for _, j := range results.lostJobs {
			if p.excuses != nil && p.excuses(j, j.sentAt.Sub(began)) {
				continue
			}
			all++
			if j.isGet {
				gets++
			}
		}
	})
	return gets, all
}

func TestProfileLosesLittleMoreThanTheDefault(t *testing.T) {
	profileExemptions.Report(t)
	seeds := uint64(3)
	if testutil.Short() {
		seeds = 1
	}
	if os.Getenv("GRAPEVINE_LONG") != "" {
		seeds = 30
	}
	for _, p := range partialFaults {
		for seed := range testseed.Each(t, seeds) {
			shape := p.shapeOf(seed)
			_, plain := p.lost(t, seed, shape, "")
			_, profile := p.lost(t, seed, shape, profileOnly)
			_, retrying := p.lost(t, seed, shape, advised)
			report := t.Logf
			if max(profile, retrying) > plain+max(plain*15/100, 10) {
				report = t.Errorf
			}
			report("%s; seed %d, %d gateways, %d instances, %v a second: the default loses %d, the profile %d, and with retries %d",
				p.name, seed, shape.gateways, shape.instances, shape.rate, plain, profile, retrying)
		}
	}
}

func TestAdvisedSettingsLoseFewRequests(t *testing.T) {
	testutil.Slow(t)
	const seeds = 16 // one run can lose twice the mean
	for _, c := range []struct {
		partialFault
		gets, all int // the highest mean, of about 4,000; without defaults, a failing instance of four costs 1,000
	}{
		{firstAnswer(1, 4, 500), 1, 8},
		{firstAnswer(3, 4, 500), 4, 24},
		{firstAnswer(36, 40, 500), 200, 400},
		{firstAnswer(5, 50, 500), 13, 35},
	} {
		shape := usualShape
		shape.gets, shape.workers = 0.7, 32
		c.shape(&shape)
		gets, all := 0, 0
		for n := range uint64(seeds) {
			lostGets, lost := c.lost(t, testseed.First(t)+n, shape, advised)
			gets, all = gets+lostGets, all+lost
		}
		if gets > seeds*c.gets || all > seeds*c.all {
			t.Errorf("%s: %d runs lost %d GETs and %d requests in all, want at most %d and %d for each", c.name, seeds, gets, all, c.gets, c.all)
		}
	}
}

// That is how the end of a hold looks: no destination has a history, and the healthy ones answer last.
func TestAutoAvoidsFastErrorsInTheFirstBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shape := usualShape
		shape.gateways, shape.instances = 1, 3
		shape.workers = 100
		site := newBalancedSite(t, testseed.First(t), shape, onlyAuto)
		site.setFault(func(instance int, j *job) { atFirst(failsAtOnce)(instance, j, 0) })
		results := new(clientResults)
		for range 150 {
			site.send(job{work: time.Second}, results)
			time.Sleep(2 * time.Millisecond)
		}
		site.clients.Wait()
		if results.lost > 25 {
			t.Errorf("lost %d of 150 requests, want at most half of the failing instance's share", results.lost)
		}
	})
}

func TestSlowFutileRetriesTakeLittleOfAWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const (
			requests = 200
			gap      = 7 * time.Second
			took     = time.Second
		)
		var debts retryDebts
		var busy time.Duration
		for range requests {
			if debts.allowsRetry(took) {
				debts.record(true, took)
				busy += took
			}
			if !debts.allowsRetry(time.Millisecond) {
				t.Fatal("slow retries have paused the fast ones")
			}
			time.Sleep(gap)
		}
		if share := 100 * busy / (requests * gap); share < 1 || share > 3 {
			t.Errorf("retries have taken %d %% of the time, want about 2 %%", share)
		}
	})
}

func TestFutileRetriesPauseAndEjectNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shape := usualShape
		shape.gateways, shape.instances = 1, 3
		shape.defaults = advised + ",health.passive.consecutiveFailures=2,loadBalancing=roundRobin"
		site := newBalancedSite(t, testseed.First(t), shape, "")
		site.setFault(func(_ int, j *job) { j.status = max(j.status, int(503*j.luck)) })
		send := func(requests int, luck float64) {
			for range requests {
				site.send(job{isGet: true, luck: luck}, new(clientResults))
				site.clients.Wait()
			}
		}
		const rounds = 100
		for range rounds { // each instance gets one request that fails everywhere, and then one that succeeds
			send(3, 1)
			if failures := site.nodes[0].registry.Failures(); len(failures) > 0 {
				t.Fatalf("got %+v, want no ejection", failures)
			}
			send(3, 0)
		}
		var attempts int64
		for _, p := range site.pools {
			attempts += p.received.Load()
		}
		if retries := attempts - 6*rounds; retries < 2 || retries > 5 {
			t.Errorf("got %d retries, want 2 to 5", retries)
		}

		time.Sleep(futileCost)
		site.setFault(func(instance int, j *job) { atFirst(failsAtOnce)(instance, j, 0) })
		site.gets, site.rate = 1, 5
		results := site.run(10 * time.Second)
		site.clients.Wait()
		if results.lost > 0 {
			t.Errorf("once retries help again, %d GETs are lost", results.lost)
		}
	})
}

func TestRetryLeavesAnInstanceThatAsksForAPause(t *testing.T) {
	const pauses = "503 for 30"
	for _, c := range []struct {
		modes    []string
		ownRetry string
		want     []int // attempts that each instance has received
	}{
		{[]string{pauses}, "", []int{1}},
		{[]string{"503"}, "", []int{3}},
		{[]string{pauses, pauses}, "", []int{1, 1}},
		{[]string{pauses, "503"}, "", []int{1, 2}},
		{[]string{pauses, "refuse"}, "", []int{1, 0}},
		{[]string{pauses, "200"}, "", []int{1, 1}},
		{[]string{pauses}, `,"retry":{"attempts":2,"on":["503"]}`, []int{1}},
		{[]string{pauses, "503"}, `,"retry":{"attempts":2,"on":["503"]}`, []int{1, 2}},
		{[]string{"503"}, `,"retry":{"attempts":2,"on":["503"]}`, []int{3}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newService(t, len(c.modes), "")
			s.setDefaults("retry=on")
			s.put("gateway/routes/r", `{"path":"/r","cluster":"c"`+c.ownRetry+`}`)
			for i, mode := range c.modes {
				setMode(mode, s.instances[i])
			}
			for s.instances[0].received.Load() == 0 { // until it is the first one's turn
				s.resetCounts()
				s.send()
				s.clients.Wait()
			}
			for i, want := range c.want {
				s.wantBetween(fmt.Sprint("attempts at instance ", i, " of ", c), &s.instances[i].received, want, want)
			}
		})
	}
}
