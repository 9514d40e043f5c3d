package upstream

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/spec"
)

// Each seed configures a service. Twice, a minority of its instances falls sick, and recovers or is replaced. Then all fall sick.
// GRAPEVINE_SEED is the first seed.
func TestSickInstancesCostFewRequests(t *testing.T) {
	seeds := uint64(40)
	if os.Getenv("GRAPEVINE_LONG") != "" {
		seeds = 600
	}
	first, _ := strconv.ParseUint(os.Getenv("GRAPEVINE_SEED"), 10, 64)
	for seed := first; seed < first+seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSickness(t, rand.New(rand.NewPCG(seed, 0)))
				for range 2 {
					s.cure(s.sickenMinority())
				}
				if strings.Contains(s.settings, "circuitBreaker") {
					s.sickenAll()
				}
			})
		})
	}
}

type sickness struct {
	*service
	random  *rand.Rand
	timeout int // seconds
}

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func newSickness(t *testing.T, r *rand.Rand) *sickness {
	settings := `,"loadBalancing":` + oneOf(r, `"roundRobin"`, `"random"`, `"leastRequest"`, `"powerOfTwo"`, `"latency"`, `"hash","hashOn":"path"`)
	settings += oneOf(r, "", withBreaker, withBreaker, withBreaker,
		`,"resilience":{"circuitBreaker":{"failureThreshold":0.5}}`,
		`,"resilience":{"circuitBreaker":{"failureThreshold":15,"halfOpenRequests":3}}`,
		`,"resilience":{"circuitBreaker":{"sampling":"2m"}}`)
	settings += oneOf(r, "", "", `,"health":{"active":{"path":"/","interval":"2s"}}`, `,"health":{"active":{"path":"/blind"}}`, `,"health":{"active":{}}`)
	settings += oneOf(r, "", "", `,"maxConnections":20,"queue":{}`, `,"maxConcurrent":500,"queue":{}`, `,"maxConnections":50`)
	settings += oneOf(r, "", "", `,"slowStart":"5s"`, `,"affinity":{"cookie":"a"}`, `,"versions":{}`)
	s := &sickness{newService(t, oneOf(r, 1, 2, 3, 3, 4, 5, 7, 7, 12), settings), r, oneOf(r, 1, 5)}
	s.rate = oneOf(r, 5, 10, 10, 30, 100)
	retry := oneOf(r, "", "", `,"hold":"1s"`, `,"retry":{"attempts":1,"on":["reset","503"]}`, `,"retry":{"attempts":2,"on":["timeout"],"perTryTimeout":"300ms"}`)
	s.put("gateway/routes/r", fmt.Sprintf(`{"path":"/r","cluster":"c","timeout":"%ds"%s}`, s.timeout, retry))
	if b := s.cluster("c").breaker; b != nil {
		b.SetHints(oneOf(r, 0, 2))
	}
	t.Logf("%d instances, %d requests a second, timeout %ds%s%s", len(s.instances), s.rate, s.timeout, settings, retry)
	s.run(5)
	return s
}

func (s *sickness) someMode() string {
	return oneOf(s.random, "hang", "hang", "refuse", "reset", "503")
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
		if mode != "refuse" {
			bound += s.lostUntilEjection(mode, len(sick)) + trials
		}
	}
	if flaps {
		bound *= periods/2 + 1
	}
	s.resetCounts()
	for p := range periods {
		for i, mode := range modes {
			if flaps && p%2 == 1 {
				mode = "200"
			}
			setMode(mode, i)
		}
		s.run(period)
	}
	s.clients.Wait()
	s.wantBetween("requests that the breaker has rejected", &s.rejected, 0, 0)
	s.wantBetween("lost requests", &s.lost, 0, bound)
	return sick
}

// lostUntilEjection is the bound for one instance: consecutiveFailures, and its share of the requests that arrive while the last of
// these fails. It may also get the shares of the other sick instances.
func (s *sickness) lostUntilEjection(mode string, sick int) int {
	if mode != "hang" {
		return spec.DefaultConsecutiveFailures + s.rate/50 + 1
	}
	all := s.rate * s.timeout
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
	case strings.Contains(s.settings, "latency"): // it has no fixed shares
		least = 0
	}
	for n, i := range s.instances {
		s.wantBetween(fmt.Sprintf("requests of instance %d, whose share is 60", n), &i.served, least, math.MaxInt)
	}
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
	s.deploy()
	s.run(2)
	s.wantBreaker("after all instances were replaced", "closed")
}
