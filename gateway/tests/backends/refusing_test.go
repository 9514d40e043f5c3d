package backends_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

// If most destinations of a large cluster refuse connections, requests soon go only to the destinations that
// accept them.
func TestMostDestinationsRefuse(t *testing.T) {
	testutil.NeedsLoopbackNetwork(t)
	const size, well = 100, 2
	f := gatewaytest.Start(t, "")
	_, port, _ := strings.Cut(strings.TrimPrefix(testutil.RefusingURL(), "http://"), ":")
	destinations := map[string]string{}
	for i := range size - well {
		destinations[fmt.Sprintf("dead%d", i)] = fmt.Sprintf("http://127.0.1.%d:%s", i+1, port)
	}
	for i := range well {
		destinations[fmt.Sprintf("well%d", i)] = gatewaytest.NewCheckedBackend(t, "well").URL
	}
	value, err := json.Marshal(map[string]any{"destinations": destinations})
	if err != nil {
		t.Fatal(err)
	}
	f.Put("gateway/clusters/c", string(value))
	f.Put("gateway/routes/r", gatewaytest.OnCluster("/r", "c"))
	attempts := func() float64 { return f.MetricValue(t, `grapevine_upstream_attempts_total{cluster="c"}`) }
	ask := func(times int) {
		t.Helper()
		for range times {
			if got := f.Get("/r"); got.Body != "well" {
				t.Fatalf("answered %d %q", got.StatusCode, got.Body)
			}
		}
	}
	for before := -1.0; attempts()-before > size; { // until no request of a round tries a dead destination
		before = attempts()
		ask(size)
	}
	if most := float64(5*size + 10*size); attempts() > most {
		t.Errorf("%v attempts, want at most %v", attempts(), most)
	}
}

// If all destinations refuse connections, a request tries only a few of them.
func TestAllDestinationsRefuse(t *testing.T) {
	testutil.NeedsLoopbackNetwork(t)
	f := gatewaytest.Start(t, "")
	_, port, _ := strings.Cut(strings.TrimPrefix(testutil.RefusingURL(), "http://"), ":")
	var backends []string
	for i := range 20 {
		backends = append(backends, fmt.Sprintf("http://127.0.1.%d:%s", i+1, port))
	}
	f.Put("gateway/routes/r", gatewaytest.Route("/r", backends...))
	attempts := func() float64 { return f.MetricValue(t, `grapevine_upstream_attempts_total{cluster="r"}`) }
	before := 0.0
	for tried := 20.0; tried != 3; { // each destination is tried by five requests first
		if before > 20*20 {
			t.Fatalf("a request still tries %v destinations", tried)
		}
		f.Get("/r").WantProblem(t, 503, "no_healthy_destination")
		tried, before = attempts()-before, attempts()
	}
}
