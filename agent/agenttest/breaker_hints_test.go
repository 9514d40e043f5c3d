package agenttest_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/agent/api"
	"grapevine/gateway/upstream"
	"grapevine/internal/testing/testutil"
)

func TestBreakerHints(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
	defer backend.Close()
	nodes := agenttest.Start(t, 3)
	nodes[0].Set("gateway/clusters/c", `{"destinations":{"a":"`+backend.URL+`"},"resilience":{"circuitBreaker":{"breakDuration":"1h","sampling":"1h"}}}`, "all")
	nodes[0].Set("gateway/routes/r", `{"path":"/r","cluster":"c"}`, "all")
	client := &http.Client{}
	defer client.CloseIdleConnections()
	breakerOf := func(n *agenttest.Node) upstream.ForwardBreaker {
		var c upstream.LiveCluster
		n.MustCall("GET", "/v1/clusters/c", nil, &c)
		return *c.Breaker
	}
	wantOpenAfter := func(n *agenttest.Node, want int) {
		t.Helper()
		for failures := 0; failures <= want; failures++ {
			response, err := client.Get("http://" + n.Addresses()["http"] + "/r")
			if err != nil {
				t.Fatal(err)
			}
			io.Copy(io.Discard, response.Body)
			response.Body.Close()
			if open := response.StatusCode == http.StatusServiceUnavailable; open != (failures == want) {
				t.Fatalf("%s: status %d after %d failures; the breaker should open after %d", n.Config.Node, response.StatusCode, failures, want)
			}
		}
	}
	awaitHints := func(n *agenttest.Node, want int) {
		n.Await("hints", func() bool { return breakerOf(n).OpenElsewhere == want })
	}
	wantOpenAfter(nodes[0], 20)
	awaitHints(nodes[1], 1)
	wantOpenAfter(nodes[1], 20)
	awaitHints(nodes[2], 2)
	if b := breakerOf(nodes[2]); b.State != "closed" || !b.Hinted {
		t.Errorf("without failures: %+v", b)
	}
	wantOpenAfter(nodes[2], 3)
	if b := breakerOf(nodes[2]); !b.OpenedEarly {
		t.Errorf("after three failures: %+v", b)
	}
	nodes[0].MustCall("POST", "/v1/clusters/reset-breaker", api.BreakerReset{Cluster: "c"}, nil)
	awaitHints(nodes[2], 1)
	nodes[1].Stop()
	awaitHints(nodes[2], 0)
	awaitHints(nodes[0], 0) // the third node is still open
}
