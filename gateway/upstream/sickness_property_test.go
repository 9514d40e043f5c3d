package upstream

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/breaker"
	"grapevine/internal/testing/exempt"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
)

var (
	sicknessExemptions exempt.Set

	exemptNoTimeToMoveOn = sicknessExemptions.Add("no time to move on", "leaving a vanished host takes a second, which the request lacks")
	exemptLatency        = sicknessExemptions.Add("latency", "this balancer has no fixed shares")
	exemptMovedOn        = sicknessExemptions.Add("moved on", "a request that has left a vanished host has half of its time, so its timeout ejects nothing")
	exemptHangingProbe   = sicknessExemptions.Add("hanging probe", "the breaker's probe may hang at an old instance")
)

// Each seed configures a service. Twice, a minority of its instances falls sick, and recovers or is replaced. Then one endpoint
// fails, all miss their deadlines, and all fall sick.
func TestSickInstancesCostFewRequests(t *testing.T) {
	sicknessExemptions.Report(t)
	seeds := uint64(40)
	if os.Getenv("GRAPEVINE_LONG") != "" {
		seeds = 600
	} else if testutil.Short() {
		seeds = 8
	}
	for seed := range testseed.Each(t, seeds) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSickness(t, rand.New(rand.NewPCG(seed, 0)), seed%4 == 0)
				for range 2 {
					s.cure(s.sickenMinority())
				}
				if strings.Contains(s.settings, withBreakerOn) {
					s.breakEndpoint()
				}
				if strings.Contains(s.settings, "circuitBreaker") {
					s.missAllDeadlines()
					s.sickenAll()
					s.relapse()
				}
			})
		})
	}
}

type sickness struct {
	*service
	random  *rand.Rand
	timeout int // seconds
	// deadline is that of the clients while a minority is sick, or 0.
	deadline time.Duration
	// peak is the rate during the first second of a sickness, and while an endpoint fails.
	peak int
}

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func newSickness(t *testing.T, r *rand.Rand, auto bool) *sickness {
	settings := `,"loadBalancing":` + oneOf(r, `"roundRobin"`, `"random"`, `"leastRequest"`, `"powerOfTwo"`, `"latency"`, `"hash","hashOn":"path"`)
	if auto {
		settings = `,"loadBalancing":"auto"`
	}
	settings += oneOf(r, "", withBreaker, withBreaker, withBreakerOn, withBreakerOn, withBreakerOn,
		`,"resilience":{"circuitBreaker":{"failureThreshold":15,"halfOpenRequests":3}}`,
		`,"resilience":{"circuitBreaker":{"sampling":"2m"}}`)
	deadline := oneOf(r, 0, 0, 0, 0, time.Second, 4*time.Second, 5*time.Second)
	active := oneOf(r, "", "", `,"active":{"path":"/","interval":"2s"}`, `,"active":{"path":"/blind"}`, `,"active":{}`)
	settings += fmt.Sprintf(`,"health":{"passive":{"countMissedDeadlines":%t}%s}`, deadline > 0, active)
	limits := oneOf(r, "", "", `,"maxConnections":20,"queue":{}`, `,"maxConcurrent":500,"queue":{}`, `,"maxConnections":50`)
	settings += limits
	settings += oneOf(r, "", "", `,"slowStart":"5s"`, `,"affinity":{"cookie":"a"}`, `,"versions":{}`)
	s := &sickness{service: newService(t, oneOf(r, 1, 2, 3, 3, 4, 5, 7, 7, 12), settings), random: r, timeout: oneOf(r, 1, 5), deadline: deadline}
	s.rate = oneOf(r, 5, 10, 10, 30, 100)
	s.peak = s.rate
	if limits == "" { // they would reject requests
		s.peak = oneOf(r, s.rate, 300, 1000)
	}
	retry := oneOf(r, "", "", `,"hold":"1s"`, `,"retry":{"attempts":1,"on":["reset","503"]}`, `,"retry":{"attempts":2,"on":["timeout"],"perTryTimeout":"300ms"}`)
	s.put("gateway/routes/r", fmt.Sprintf(`{"path":"/r","cluster":"c","timeout":"%ds"%s}`, s.timeout, retry))
	if b := s.cluster("c").breaker; b != nil {
		b.SetHints(oneOf(r, 0, 2))
	}
	t.Logf("%d instances, %d to %d requests a second, deadline %s, timeout %ds%s%s", len(s.instances), s.rate, s.peak, deadline, s.timeout, settings, retry)
	s.run(5)
	return s
}

func (s *sickness) someMode() string {
	return oneOf(s.random, "hang", "hang", "refuse", "reset", "503", "vanish", "vanish")
}

// sickenMinority returns the indexes of the sick instances.
func (s *sickness) sickenMinority() []int {
	const periods, period = 5, 9
	const trials = 2
	n := len(s.instances)
	sick := s.random.Perm(n)[:oneOf(s.random, n/2, (n-1)/2, min(1, n/2))]
	flaps := s.random.IntN(4) == 0
	modes, bound := map[*instance]string{}, 0
	for _, i := range sick {
		mode := s.someMode()
		modes[s.instances[i]] = mode
		s.t.Logf("instance %d: %s, flaps: %t", i, mode, flaps)
		// Moving on from a vanished host takes a second. Only a request's first attempt may connect for longer than its timeout.
		hasTime := s.deadline != time.Second && (s.timeout > 1 || len(sick) == 1)
		movesOn := mode == "refuse" || (mode == "vanish" && !exemptNoTimeToMoveOn.If(!hasTime))
		if !movesOn {
			bound += s.lostUntilEjection(mode, len(sick)) + trials
		}
	}
	someHang := slices.Contains(slices.Collect(maps.Values(modes)), "hang")
	for _, mode := range modes {
		if exemptMovedOn.If(someHang && mode == "vanish") {
			bound += spec.DefaultConsecutiveFailures
		}
	}
	if flaps {
		bound *= periods/2 + 1
	}
	var clients []func(*exchange.Exchange)
	if s.deadline > 0 {
		clients = append(clients, withDeadline(s.deadline, oneOf(s.random, true, false)))
	}
	s.resetCounts()
	for p := range periods {
		for i, mode := range modes {
			if flaps && p%2 == 1 {
				mode = "200"
			}
			setMode(mode, i)
		}
		if p == 0 {
			s.runAt(s.peak, 1, clients...)
		} else {
			s.run(1, clients...)
		}
		s.run(period-1, clients...)
	}
	s.clients.Wait()
	s.wantBetween("requests that the breaker has rejected", &s.rejected, 0, 0)
	s.wantBetween("lost requests", &s.lost, 0, bound)
	return sick
}

// lostUntilEjection is the bound for one instance: consecutiveFailures, and its share of the requests that arrive while the last of
// these fails. It may also get the shares of the other sick instances.
func (s *sickness) lostUntilEjection(mode string, sick int) int {
	if mode != "hang" && mode != "vanish" {
		return spec.DefaultConsecutiveFailures + s.peak/50 + 1
	}
	all := s.peak + s.rate*(s.timeout-1)
	share := float64(all*sick) / float64(len(s.instances))
	if !strings.Contains(s.settings, "roundRobin") {
		share += 6 * math.Sqrt(share)
	}
	return spec.DefaultConsecutiveFailures + min(int(share), all) + 2
}

// cure lets instances recover or replaces them, and expects that all get their shares.
func (s *sickness) cure(sick []int) {
	for _, i := range sick {
		setMode("200", s.instances[i])
		if s.random.IntN(3) == 0 {
			s.instances[i] = s.newInstance()
			s.deploy()
		}
	}
	time.Sleep(3 * time.Minute)
	s.resetCounts()
	defer func(rate int) { s.rate = rate }(s.rate)
	s.rate = 6 * len(s.instances)
	s.run(15) // for the trials and a slow start
	s.wantBetween("requests lost after the recovery", &s.lost, 0, 0)
	s.resetCounts()
	s.run(10)
	least := 15
	switch {
	case strings.Contains(s.settings, "roundRobin"):
		least = 57
	case exemptLatency.If(strings.Contains(s.settings, "latency")):
		least = 0
	}
	for n, i := range s.instances {
		s.wantBetween(fmt.Sprintf("requests of instance %d, whose share is 60", n), &i.served, least, math.MaxInt)
	}
}

func (s *sickness) runAt(rate, seconds int, change ...func(*exchange.Exchange)) {
	defer func(rate int) { s.rate = rate }(s.rate)
	s.rate = rate
	s.run(seconds, change...)
}

// breakEndpoint fails every tenth request, and expects that all others are served.
func (s *sickness) breakEndpoint() {
	time.Sleep(time.Minute) // earlier successes leave the window
	s.resetCounts()
	bad := 0
	s.runAt(s.peak, min(12, 3000/s.peak), func(x *exchange.Exchange) {
		if s.sent.Load()%10 == 0 {
			x.Request.Target = append(x.Request.Target, badEndpoint...)
			bad++
		}
	})
	s.clients.Wait()
	s.wantBreaker("while one endpoint fails", "closed")
	s.wantBetween("requests lost while one endpoint fails", &s.lost, bad, bad)
}

// missAllDeadlines expects that the breaker counts no call that ends at its deadline.
func (s *sickness) missAllDeadlines() {
	if s.deadline == 0 {
		return
	}
	time.Sleep(3 * time.Minute)
	for _, i := range s.instances {
		setMode(oneOf(s.random, "hang", "vanish"), i)
	}
	s.put("gateway/routes/r", `{"path":"/r","cluster":"c","timeout":"5s"}`) // no limit of the gateway comes first
	s.runAt(10, 6, withDeadline(s.deadline, oneOf(s.random, true, false)))
	s.clients.Wait()
	s.wantBreaker("after missed deadlines", "closed")
	if _, failures := s.cluster("c").breaker.Counts(); failures > 0 {
		s.t.Errorf("the breaker has counted %d missed deadlines", failures)
	}
	s.cure(s.random.Perm(len(s.instances)))
}

// relapse expects that a breaker that has just closed has forgotten the dismissed failures, and opens again.
func (s *sickness) relapse() {
	b := s.cluster("c").breaker
	dismissed, _ := b.ledger.review()
	if _, failures := b.Counts(); dismissed > failures {
		s.t.Errorf("after the breaker has closed, %d of its %d failures are dismissed", dismissed, failures)
	}
	s.resetCounts()
	s.sickenAll()
}

// sickenAll expects that the breaker opens, and that a rollback ends its break.
func (s *sickness) sickenAll() {
	for n, i := range s.instances {
		setMode(s.someMode(), i)
		s.t.Logf("all are sick; instance %d: %s", n, i.mode.Load())
	}
	for second := 0; second < 40 && s.rejected.Load() == 0; second++ {
		s.run(1)
	}
	s.wantBetween("rejected requests while all are sick", &s.rejected, 1, math.MaxInt)
	for i := range s.instances {
		s.instances[i] = s.newInstance()
	}
	probing := s.cluster("c").breaker.State() == breaker.HalfOpen
	s.deploy()
	if exemptHangingProbe.If(probing) {
		s.clients.Wait()
	}
	s.run(2)
	s.wantBreaker("after all instances were replaced", "closed")
}
