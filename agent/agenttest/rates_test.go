package agenttest_test

import (
	"io"
	"net/http"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/agent/api"
	"grapevine/gateway/limit/rate"
	"grapevine/internal/testing/testutil"
)

// A rate limit applies to the cluster as a whole. If all requests arrive at one node, this node admits as many
// requests as the limit allows. The other nodes then don't admit the full limit again.
func TestLimitOfAllNodes(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	const limit = 30
	nodes := agenttest.Start(t, 3)
	nodes[0].Set("gateway/policies/shared", `{"limit":30,"window":"24h","burst":30,"by":"route","scope":"cluster"}`, "all")
	nodes[0].Set("gateway/routes/r", `{"path":"/r","respond":{},"limits":{"rate":"shared"}}`, "all")
	client := &http.Client{}
	defer client.CloseIdleConnections()
	admitted := func(n *agenttest.Node, requests int) (count int) {
		for range requests {
			response, err := client.Get("http://" + n.Addresses()["http"] + "/r")
			if err != nil {
				t.Fatal(err)
			}
			io.Copy(io.Discard, response.Body)
			response.Body.Close()
			if response.StatusCode == http.StatusOK {
				count++
			}
		}
		return count
	}
	total := 0
	nodes[0].Await("the whole limit", func() bool {
		total += admitted(nodes[0], 10)
		return total >= limit-2
	})
	if total > limit {
		t.Errorf("one node admitted %d requests; the limit is %d", total, limit)
	}
	const reported = (limit - 2) * 4 / 5 // a node reports again when its count has changed by a fifth
	for _, n := range nodes[1:] {
		n.Await("the report of the first node", func() bool { return usageOf(nodes[0], n).Level >= reported })
		// A node reads the reports of the others before it writes its own. So it has used the first node's count at
		// the latest for its second report.
		count := 0
		for range 2 {
			before := usageOf(n, n)
			count += admitted(n, 1)
			n.Await("its own report", func() bool { return usageOf(n, n) != before })
		}
		if count += admitted(n, 100); count > limit-reported {
			t.Errorf("one node admitted %d requests, and another one %d; the limit is %d", total, count, limit)
		}
	}
}

// usageOf returns what the node reader knows about the requests at the node owner. It is zero before the first report.
func usageOf(owner, reader *agenttest.Node) rate.Usage {
	var status api.Status
	owner.MustCall("GET", "/v1/status", nil, &status)
	var listing struct {
		Entries []struct{ Value struct{ Callers rate.Report } }
	}
	reader.MustCall("GET", "/v1/kv?prefix=gateway/shares/shared/"+status.ID, nil, &listing)
	for _, entry := range listing.Entries {
		for _, usage := range entry.Value.Callers {
			return usage
		}
	}
	return rate.Usage{}
}

// The requests of a caller at one node count at the others, for a policy and for gateway/config/edge.
func TestLimitOfACallerOnAllNodes(t *testing.T) {
	t.Parallel()
	nodes := agenttest.Start(t, 3)
	nodes[0].Set("gateway/policies/plan", `{"limit":3,"window":"24h","by":"header:X-API-Key","scope":"cluster"}`, "all")
	nodes[0].Set("gateway/routes/r", `{"path":"/r","respond":{},"limits":{"rate":"plan"}}`, "all")
	nodes[0].Set("gateway/routes/free", `{"path":"/free","respond":{}}`, "all")
	client := &http.Client{}
	defer client.CloseIdleConnections()
	get := func(n *agenttest.Node, path, key string) int {
		request, _ := http.NewRequest("GET", "http://"+n.Addresses()["http"]+path, nil)
		request.Header.Set("X-API-Key", key)
		response, err := client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		return response.StatusCode
	}
	useUp := func(path string) {
		for _, n := range nodes {
			if got := get(n, path, "one"); got != 200 {
				t.Fatalf("%s: a request within the limit got %d", path, got)
			}
		}
		for _, n := range nodes {
			n.Await("the counts of the other nodes", func() bool {
				var e struct{ Status int }
				n.MustCall("GET", "/v1/routes/explain?client=127.0.0.1&header=X-API-Key:one&url="+path, nil, &e)
				return e.Status == 429
			})
			if got := get(n, path, "one"); got != 429 {
				t.Errorf("%s: a request beyond the limit got %d", path, got)
			}
		}
	}
	useUp("/r")
	if got := get(nodes[1], "/r", "two"); got != 200 {
		t.Errorf("another caller got %d", got)
	}
	nodes[0].Set("gateway/config/edge", `{"permitLimit":3,"window":"24h","scope":"cluster"}`, "all")
	useUp("/free")
}

func TestLongWindowRemembersAStoppedNode(t *testing.T) {
	t.Parallel()
	nodes := agenttest.Start(t, 3)
	ways := []string{"route", "all"}
	for _, by := range ways {
		nodes[0].Set("gateway/policies/"+by, `{"limit":3,"window":"24h","by":"`+by+`","scope":"cluster"}`, "all")
		nodes[0].Set("gateway/routes/"+by, `{"path":"/`+by+`","respond":{},"limits":{"rate":"`+by+`"}}`, "all")
	}
	nodes[0].Set("gateway/routes/other", `{"path":"/other","respond":{},"limits":{"rate":"route"}}`, "all")
	for _, by := range ways {
		for i := range 3 {
			if got, _ := nodes[2].Get("/" + by); got != 200 {
				t.Fatalf("by %s: request %d got %d", by, i, got)
			}
		}
		nodes[1].Await("the counts of the other node", func() bool {
			var e struct{ Status int }
			nodes[1].MustCall("GET", "/v1/routes/explain?url=/"+by, nil, &e)
			return e.Status == 429
		})
	}
	nodes[2].Stop()
	nodes[1].Await("the stop", func() bool { return nodes[1].Alive() == 2 })
	for path, want := range map[string]int{"/route": 429, "/all": 429, "/other": 200} {
		if got, _ := nodes[1].Get(path); got != want {
			t.Errorf("%s: got %d, want %d", path, got, want)
		}
	}
}

func TestLimitOfACallerSurvivesARestart(t *testing.T) {
	t.Parallel()
	n := agenttest.Start(t, 1)[0]
	n.Set("gateway/policies/plan", `{"limit":2,"window":"24h","by":"caller","scope":"cluster"}`, "all")
	n.Set("gateway/routes/r", `{"path":"/r","respond":{},"limits":{"rate":"plan"}}`, "all")
	for i, want := range []int{200, 200, 429} {
		if i > 0 {
			n.Stop()
			n = n.Again()
		}
		if got, _ := n.Get("/r"); got != want {
			t.Errorf("after %d restarts: got %d, want %d", i, got, want)
		}
	}
}
