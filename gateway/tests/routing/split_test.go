package routing_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// startSplit starts a gateway with a route that is split between the clusters stable and canary. Each cluster
// has one backend.
func startSplit(t *testing.T) *gatewaytest.Fixture {
	f := gatewaytest.Start(t, "")
	for _, id := range []string{"stable", "canary"} {
		f.Put("gateway/clusters/"+id, `{"destinations":{"a":"`+gatewaytest.NewCheckedBackend(t, id).URL+`"}}`)
	}
	return f
}

func setWeights(f *gatewaytest.Fixture, stable, canary int, more string) {
	f.Put("gateway/routes/r", fmt.Sprintf(`{"path":"/r","split":[{"cluster":"stable","weight":%d},{"cluster":"canary","weight":%d%s`, stable, canary, more))
}

func TestSplitByWeight(t *testing.T) {
	f := startSplit(t)
	for _, row := range []struct{ stable, canary int }{{95, 5}, {1, 1}, {0, 7}, {1, 0}} {
		setWeights(f, row.stable, row.canary, "}]}")
		canary, n := 0, row.stable+row.canary
		for range n {
			if f.Get("/r").Body == "canary" {
				canary++
			}
		}
		if canary != row.canary {
			t.Errorf("%d to %d: the canary got %d of %d", row.stable, row.canary, canary, n)
		}
	}
}

// A change of the route doesn't restart the turns of its split, and Explain does not advance them.
func TestSplitTakesTurns(t *testing.T) {
	f := startSplit(t)
	came := ""
	for i := range 6 {
		setWeights(f, 1, 1, fmt.Sprintf(`}],"description":"version %d"}`, i))
		foretold := "stable"
		for range 3 {
			if foretold = "stable"; f.ExplainRequest("GET /r").Split[1].Chosen {
				foretold = "canary"
			}
		}
		body := f.Get("/r").Body
		if foretold != body {
			t.Errorf("the request went to %s; Explain said %s", body, foretold)
		}
		came += body[:1]
	}
	if came != "scscsc" && came != "cscscs" {
		t.Errorf("the requests went to %s", came)
	}
}

func TestSplitChangesHeadersOfOneCluster(t *testing.T) {
	f := gatewaytest.Start(t, "")
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header.Get("X-Part")) }))
	defer backend.Close()
	for _, id := range []string{"stable", "canary"} {
		f.Put("gateway/clusters/"+id, `{"destinations":{"a":"`+backend.URL+`"}}`)
	}
	const changes = `,"request":{"set":{"X-Part":"canary"}},"response":{"set":{"X-From":"canary"}}}],"transforms":{"request":{"set":{"X-Part":"all"}}}}`
	for canary, want := range []string{"all ", "canary canary"} {
		setWeights(f, 1-canary, canary, changes)
		if a := f.Get("/r"); a.Body+" "+a.Header.Get("X-From") != want {
			t.Errorf("got %q and %v, want %q", a.Body, a.Header, want)
		}
	}
	for rest, want := range map[string]string{
		`"request":{"set":{"A":"secret:api"}}}]`:      "can't contain secret:NAME",
		`"request":{"remove":["Via"]}}]`:              "detect loops",
		`"response":{"fromRequest":{"A":"{host}"}}}]`: "not for a split",
		`"request":{"remove":["A"]}}],"cache":{}`:     "can't be combined",
	} {
		route := `{"path":"/r","split":[{"cluster":"stable","weight":1,` + rest + `}`
		testutil.ErrorContains(t, f.Check(kv.Put("gateway/routes/r", []byte(route))), want)
	}
}

func TestSplitByHeaderAndCookie(t *testing.T) {
	t.Parallel()
	f := startSplit(t)
	for _, row := range []struct{ conditions, request, want string }{
		{`"headers":[{"name":"X-Canary","value":"yes"}]`, "X-Canary: yes", "canary"},
		{`"headers":[{"name":"X-Canary","value":"yes"}]`, "x-canary: no", "stable"},
		{`"headers":[{"name":"X-Canary","value":"yes"}]`, "X-Canary: yes\nX_Canary: no", "stable"},
		{`"headers":[{"name":"X-Canary","value":"yes"}]`, "X-Canary: yes\nX_Canary: yes", "stable"}, // the combined value is "yes, yes"
		{`"headers":[{"name":"X-Canary","present":true}]`, "A: b", "stable"},
		{`"cookies":[{"name":"canary","value":"1"}]`, "Cookie: a=b; canary=1", "canary"},
		{`"cookies":[{"name":"canary","value":"1"}]`, "Cookie: canary=2; canary=1", "stable"},
		{`"cookies":[{"name":"canary","present":true}]`, "Cookie: canary=", "canary"},
		{`"cookies":[{"name":"canary","present":true}]`, "Cookie: Canary=1", "stable"},
		{`"cookies":[{"name":"team","regex":"qa-.*"}]`, "Cookie: team=qa-7", "canary"},
		{`"cookies":[{"name":"canary","value":"1"}],"headers":[{"name":"X-Canary","value":"yes"}]`, "Cookie: canary=1", "stable"},
		{`"cookies":[{"name":"canary","value":"1"}],"headers":[{"name":"X-Canary","value":"yes"}]`, "Cookie: canary=1\nX-Canary: yes", "canary"},
	} {
		setWeights(f, 1, 0, ","+row.conditions+"}]}")
		for range 2 {
			if got := f.Get("/r", row.request).Body; got != row.want {
				t.Errorf("%s: %q came to %s", row.conditions, row.request, got)
			}
		}
	}
}

// A client stays on its part while the weights are unchanged. If the canary's weight rises, clients only move to
// the canary.
func TestSplitKeepsClients(t *testing.T) {
	t.Parallel()
	f := startSplit(t)
	at := func() map[int]string {
		came := map[int]string{}
		for i := range 200 {
			came[i] = f.Get("/r", fmt.Sprintf("Cookie: sid=%d", i)).Body
		}
		return came
	}
	setWeights(f, 90, 10, `}],"splitOn":"cookie:sid"}`)
	first := at()
	f.Get("/r") // a request without a key advances the turns, which affects later requests
	again := at()
	setWeights(f, 70, 30, `}],"splitOn":"cookie:sid"}`)
	later := at()
	canary := map[string]int{}
	for i := range first {
		if first[i] != again[i] {
			t.Errorf("client %d went to %s and then to %s", i, first[i], again[i])
		}
		if first[i] == "canary" && later[i] != "canary" {
			t.Errorf("client %d left the canary", i)
		}
		canary["first "+first[i]]++
		canary["later "+later[i]]++
	}
	if n := canary["first canary"]; n < 5 || n > 40 {
		t.Errorf("%d of 200 are on the canary with 10 %%", n)
	}
	if n := canary["later canary"]; n < 35 || n > 90 {
		t.Errorf("%d of 200 are on the canary with 30 %%", n)
	}
}

// If a cluster has no valid version, its part of the split gets no requests. If a cluster's destinations fail,
// its requests don't move to the other part. A split with an unknown cluster is refused.
func TestSplitWithFailingCluster(t *testing.T) {
	f := startSplit(t)
	setWeights(f, 1, 1, `,"headers":[{"name":"X-Canary","value":"yes"}]}]}`)
	f.Put("gateway/clusters/canary", `{"destinations":{}}`)
	codes := map[int]int{}
	for range 10 {
		codes[f.Get("/r").StatusCode]++
	}
	if codes[200] != 5 || codes[503] != 5 {
		t.Errorf("answers %v", codes)
	}
	f.Txn(kv.Delete("gateway/routes/r"), kv.Delete("gateway/clusters/canary"))
	f.Put("gateway/clusters/canary", `{"fromTheFuture":1}`)
	setWeights(f, 1, 1, `,"headers":[{"name":"X-Canary","value":"yes"}]}]}`)
	for range 4 {
		if got := f.Get("/r", "X-Canary: yes"); got.Body != "stable" {
			t.Errorf("with a broken cluster: %d %s", got.StatusCode, got.Body)
		}
	}
	f.Put("gateway/clusters/stable", `{"fromTheFuture":1,"tls":{"serverName":"h"}}`)
	f.Delete("gateway/clusters/stable")
	if err := f.Check(kv.Put("gateway/routes/q", []byte(`{"path":"/q","split":[{"cluster":"canary","weight":1},{"cluster":"nowhere","weight":1}]}`))); err == nil {
		t.Error("a split with an unknown cluster was accepted")
	} else if want := "split[1].cluster \"nowhere\": no such cluster"; !strings.Contains(err.Error(), want) {
		t.Errorf("got %v; want %s", err, want)
	}
}
