package upstream

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

// A poller keeps the breaker open, and all other requests are far apart.
func TestProfileServesRareRequestsBesideABrokenEndpoint(t *testing.T) {
	for defaults, served := range map[string]int{
		`{"profile":"resilient"}`: 5,
		`{"profile":"resilient","resilience":{"circuitBreaker":{"failureThreshold":0.9}}}`: 0,
		`{"profile":"resilient","resilience":{"circuitBreaker":{"breakDuration":"5s"}}}`:   5,
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newService(t, 1, "")
			s.put(spec.DefaultsKey, defaults)
			for range 5 {
				s.run(30, toEach(badEndpoint))
				s.send(toEach("/checkout"))
			}
			s.clients.Wait()
			s.wantBetween("served checkouts with "+defaults, &s.instances[0].served, served, served)
			s.wantBetween("rejected requests for the broken endpoint", &s.rejected, 900, 1500)
		})
	}
}

func TestProfileRelievesAServiceInAnOutage(t *testing.T) {
	const seconds, breaks = 20, 11
	for _, c := range []struct {
		mode, path string
		most       int
	}{
		{"503", "/shop", 2 * breaks},
		{"503", "/shop/ID", (maxTrialsInBreak + 1) * breaks},
		{"hang", "/shop/ID", maxTrialsAtOnce*seconds/5 + breaks},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newService(t, 1, "")
			s.put(spec.DefaultsKey, `{"profile":"resilient"}`)
			s.rate = 200
			requests := toEach(c.path)
			setMode(c.mode, s.instances...)
			s.run(10, requests)
			s.instances[0].received.Store(0)
			s.run(seconds, requests)
			s.wantBetween(fmt.Sprint("requests that pass with ", c), &s.instances[0].received, 1, c.most)
			setMode("200", s.instances...)
			s.run(3, requests)
			s.wantBreaker("after the outage", "closed")
		})
	}
}

func TestProfileOpensOnlyIfNothingSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t, 1, "")
		s.put(spec.DefaultsKey, `{"profile":"resilient"}`)
		s.rate = 500
		for range 4 {
			s.send(toEach("/checkout"))
			s.clients.Wait()
			s.cluster("c").breaker.SetHints(2)
			s.run(5, toEach("/pay/ID"+badEndpoint))
		}
		s.wantBetween("rejected requests", &s.rejected, 0, 0)
		testutil.Contains(t, s.cluster("c").breaker.explain().OpensWhen, "all of 20 or more calls")
	})
}

func TestSuccessesCloseTheProfilesBreaker(t *testing.T) {
	for _, needed := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			s := newService(t, 1, "")
			s.put(spec.DefaultsKey, fmt.Sprintf(`{"profile":"resilient","resilience":{"circuitBreaker":{"breakDuration":"1h","halfOpenRequests":%d}}}`, needed))
			healthy := toEach("/shop/ID")
			for range 2 {
				s.run(15, toEach(badEndpoint))
				for range needed {
					s.wantBreaker("before enough successes", "open")
					s.send(healthy)
					s.clients.Wait()
				}
				s.run(5, toEach(badEndpoint))
				s.wantBreaker("while the success is in its window", "closed")
			}
			if lines := s.log.Lines("was reset"); len(lines) > 0 {
				t.Errorf("the log blames an operator: %q", lines)
			}
		})
	}
}

// toEach sends requests to the paths in turn. Each request gets a new ID, which has a digit, and a new SLUG, which has none.
func toEach(paths ...string) func(*exchange.Exchange) {
	sent := 0
	return func(x *exchange.Exchange) {
		sent++
		id := fmt.Sprint(100 + sent)
		slug := strings.Map(func(digit rune) rune { return digit - '0' + 'a' }, id)
		x.Request.Target = []byte(strings.NewReplacer("ID", id, "SLUG", slug).Replace(paths[sent%len(paths)]))
	}
}

// The broken paths get the first 15 of each 16 requests, and so all trials.
func TestProfileServesHealthyPathsAmongBrokenOnes(t *testing.T) {
	for name, c := range map[string]struct {
		broken, healthy []string
		outage          string // the mode of a complete outage before
	}{
		"two endpoints":         {broken: []string{"/pay/bad", "/refund/bad"}, healthy: []string{"/shop", "/cart/ID"}},
		"slugs":                 {broken: []string{"/pay/SLUG/bad"}, healthy: []string{"/shop"}},
		"slugs on both sides":   {broken: []string{"/pay/SLUG/bad"}, healthy: []string{"/shop/SLUG"}},
		"a version of the API":  {broken: []string{"/v1/orders/ID"}, healthy: []string{"/v2/orders/ID"}},
		"two versions":          {broken: []string{"/v1/pay/bad", "/v2/pay/bad"}, healthy: []string{"/SLUG"}},
		"two versions of three": {broken: []string{"/v1/orders/ID", "/v1.1/orders/ID"}, healthy: []string{"/v2/orders/ID"}},
		"many versions":         {broken: []string{"/files/v1.2.ID/bad"}, healthy: []string{"/SLUG"}},
		"a few ids":             {broken: []string{"/items/7", "/items/8", "/items/9"}, healthy: []string{"/items/ID"}},
		"after errors":          {broken: []string{"/pay/ID/bad"}, healthy: []string{"/shop/ID"}, outage: "503"},
		"after a crash":         {broken: []string{"/pay/ID/bad"}, healthy: []string{"/shop/ID"}, outage: "refuse"},
		"one id, after errors":  {broken: []string{"/items/7"}, healthy: []string{"/items/1", "/items/2", "/items/3"}, outage: "503"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newService(t, 1, "")
				s.put(spec.DefaultsKey, `{"profile":"resilient"}`)
				s.rate = 15
				only := s.instances[0]
				only.brokenPaths = regexp.MustCompile(`^/v1[./]|^/items/[789]$`)
				broken, healthy := toEach(c.broken...), toEach(c.healthy...)
				play := func(rounds int) {
					s.resetCounts()
					for range rounds {
						s.run(1, broken)
						time.Sleep(30 * time.Millisecond)
						s.send(healthy)
					}
					s.clients.Wait()
				}
				s.run(5, healthy)
				if c.outage != "" {
					setMode(c.outage, only)
					play(40)
					setMode("200", only)
				}
				play(4)
				play(60)
				s.wantBetween("served requests", &only.served, 60, 60)
			})
		})
	}
}
