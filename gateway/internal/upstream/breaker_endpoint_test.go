package upstream

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/breaker"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// A cache can leave a backend with little else than its broken endpoint.
func TestProfileTellsABrokenEndpointFromAnOutage(t *testing.T) {
	to := func(path string) func(*exchange.Exchange) {
		return func(x *exchange.Exchange) { x.Request.Target = []byte(path) }
	}
	for name, test := range map[string]struct {
		defaults    string
		least, most int // served checkouts
	}{
		"the profile":   {`{"profile":"resilient"}`, 10, 10},
		"own threshold": {`{"profile":"resilient","resilience":{"circuitBreaker":{"failureThreshold":0.9,"breakDuration":"1h"}}}`, 0, 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newService(t, 1, "")
				s.put(spec.DefaultsKey, test.defaults)
				for range 10 {
					s.send(to("/checkout"))
					s.run(3, to(badEndpoint))
				}
				s.clients.Wait()
				s.wantBetween("served checkouts", &s.instances[0].served, test.least, test.most)
				s.wantBetween("rejected requests for the broken endpoint", &s.rejected, 100, 310)

				setMode("503", s.instances...)
				s.run(12)
				s.resetCounts()
				s.run(4)
				s.clients.Wait()
				s.wantBetween("rejected requests in an outage", &s.rejected, 35, 40)
			})
		})
	}
}

func TestProfileSparesTheOtherEndpoints(t *testing.T) {
	to := func(format string) func(*exchange.Exchange) {
		id := 0
		return func(x *exchange.Exchange) {
			id++
			x.Request.Target = []byte(strings.ReplaceAll(format, "ID", fmt.Sprint("a", id)))
		}
	}
	for _, c := range []struct{ name, broken, healthy, stray string }{
		{"the broken path has ids", "/users/ID/orders/ID" + badEndpoint, "/users/ID/cart", ""},
		{"another path fails now and then", badEndpoint, "/checkout", "/other" + badEndpoint},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newService(t, 1, "")
				s.put(spec.DefaultsKey, `{"profile":"resilient"}`)
				broken, healthy := to(c.broken), to(c.healthy)
				for round := range 10 {
					s.send(healthy)
					s.run(2, broken)
					if c.stray != "" && round > 3 {
						s.send(to(c.stray))
					}
					s.run(1, broken)
				}
				s.clients.Wait()
				s.wantBetween("served requests", &s.instances[0].served, 10, 10)
				s.wantBetween("rejected requests for the broken endpoint", &s.rejected, 100, 300)

				setMode("503", s.instances...)
				s.run(1, healthy)
				s.resetCounts()
				s.run(4, healthy)
				s.clients.Wait()
				s.wantBetween("rejected requests in an outage", &s.rejected, 35, 40)
			})
		})
	}
}

func TestOneBrokenIDLeavesTheOthersOpen(t *testing.T) {
	var l loneEndpoint
	get := func(path string) *exchange.Exchange {
		x := new(exchange.Exchange)
		x.Request.Method, x.Request.Target = "GET", []byte(path)
		return x
	}
	want := func(when string, spared bool) {
		t.Helper()
		if got := l.spares(&get("/items/3").Request); got != spared {
			t.Errorf("%s: a third id is spared: %t, want %t", when, got, spared)
		}
	}
	l.observe(get("/items/1"), breaker.Failure)
	want("after one id has failed", true)
	l.observe(get("/items/2"), breaker.Failure)
	l.observe(get("/cart"), breaker.Success)
	want("after two ids have failed", false)
	l.observe(get("/items/2"), breaker.Failure)
	want("while only the second id fails", true)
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

				setMode("503", only)
				play(10)
				play(10)
				s.wantBetween("requests that pass in an outage", &only.received, 4, 12)
			})
		})
	}
}
