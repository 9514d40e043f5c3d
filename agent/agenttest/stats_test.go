package agenttest_test

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/agent/problemlist"
	"grapevine/internal/testing/testutil"
)

func TestStatsOfAllNodes(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	nodes := agenttest.Start(t, 3)
	nodes[0].Set("gateway/routes/good", `{"path":"/good","respond":{"body":"hello"}}`, "all")
	nodes[0].Set("gateway/routes/bad", `{"path":"/bad","respond":{"status":500}}`, "all")
	var s problemlist.Stats
	nodes[0].Await("the traffic of the other nodes", func() bool {
		nodes[1].Get("/good")
		nodes[2].Get("/bad")
		s = problemlist.Stats{}
		nodes[0].MustCall(http.MethodGet, "/v1/stats?routes=10", nil, &s)
		errors := map[string]float64{}
		for _, r := range s.Routes {
			errors[r.ID] = r.ErrorsPerSecond / r.RequestsPerSecond
		}
		return len(errors) == 2 && errors["good"] == 0 && errors["bad"] == 1 && s.Connections >= 2
	})
	if idle, good := s.Nodes[0], s.Nodes[1]; idle.RequestsPerSecond != 0 || good.P99Ms == 0 || good.CertificateExpires.IsZero() {
		t.Errorf("got %+v", s.Nodes)
	}
}

func TestProblemOfASplitNamesTheClusterAndTheChange(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	backend := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(backend.Close)
	nodes := agenttest.Start(t, 2)
	nodes[0].Set("gateway/clusters/stable", `{"destinations":{"a":"`+backend.URL+`"}}`, "all")
	nodes[0].Set("gateway/clusters/trial", `{}`, "all")
	nodes[0].Set("gateway/routes/shop", `{"path":"/shop","split":[{"cluster":"stable","weight":2},{"cluster":"trial","weight":1}]}`, "all")
	nodes[0].Set("gateway/clusters/unrelated", `{}`, "all")
	var s problemlist.Stats
	nodes[0].Await("the cause of the other node's failures", func() bool {
		nodes[1].Get("/shop")
		s = problemlist.Stats{}
		nodes[0].MustCall(http.MethodGet, "/v1/stats?attention=1&cluster=trial", nil, &s)
		return slices.ContainsFunc(s.Attention, func(a problemlist.Attention) bool {
			return a.Cluster == "trial" && a.Change != "" && strings.Contains(a.Cause, "(gateway/routes/shop)")
		})
	})
	if got := s.ByCluster; got.Total.FailedShare != 1 || got.Missing != nil {
		t.Errorf("got %+v", got)
	}
}
