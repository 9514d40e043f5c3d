package agenttest_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/agent/api"
	"grapevine/agent/problemlist"
	"grapevine/gateway/telemetry/tail"
	"grapevine/internal/testing/testutil"
)

// ask sends a request that must get a status, and decodes the response into out, which may be nil.
func (h tokenHolder) ask(request, body string, status int, out any) {
	h.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, _ := http.NewRequestWithContext(h.t.Context(), method, "http://"+h.node.Addresses()["admin"]+path, strings.NewReader(body))
	r.Header.Set("Authorization", "Bearer "+h.token)
	r.Header.Set("Content-Type", "application/json")
	response, err := agenttest.Client.Do(r)
	if err != nil {
		h.t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	if response.StatusCode != status {
		h.t.Errorf("%s: %d, want %d: %s", request, response.StatusCode, status, text)
	} else if out != nil && json.Unmarshal(text, out) != nil {
		h.t.Errorf("%s: %s", request, text)
	}
}

// The team calls the first node, and the second one serves the requests.
func TestTeamShowsAndChangesOnlyWhatItOwns(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	nodes := agenttest.Start(t, 2)
	first, second := nodes[0], nodes[1]
	var fetches atomic.Int64
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/failing") {
			w.WriteHeader(http.StatusInternalServerError)
		}
		w.Header().Set("Cache-Tag", "page")
		fmt.Fprint(w, fetches.Add(1))
	}))
	defer backend.Close()
	route := func(path string) string {
		return fmt.Sprintf(`{"path":"%s/{**rest}","backends":[%q],"cache":{"lifetime":"1h"}}`, path, backend.URL)
	}
	first.Set("gateway/routes/search-web", route("/search"), "all")
	first.Set("gateway/routes/pay", route("/pay"), "all")
	first.Set("gateway/clusters/search-shared", `{"destinations":{"a":"http://127.0.0.1:1"}}`, "all")
	holder := func(name, limits string) tokenHolder {
		var made api.NewAccess
		first.MustCall(http.MethodPost, "/v1/access", `{"name":"`+name+`","role":"write","prefixes":["gateway/routes/search-*"]`+limits+`}`, &made)
		return tokenHolder{t, first, made.Secret}
	}
	team, plain := holder("team", `,"paths":["/search/**"]`), holder("plain", "")

	for _, purge := range []string{`{"prefix":"/"}`, `{"tag":"page"}`, `{"route":"search-web"}`} {
		_, own := second.Get("/search/a")
		_, other := second.Get("/pay/a")
		team.ask("POST /v1/cache/purge?wait=all", purge, 200, nil)
		if _, now := second.Get("/search/a"); now == own {
			t.Errorf("%s keeps the team's response", purge)
		}
		if _, now := second.Get("/pay/a"); now != other {
			t.Errorf("%s removes another owner's response", purge)
		}
	}

	first.Await("the team's failures and traffic", func() bool {
		second.Get("/search/failing")
		second.Get("/pay/failing")
		var failures tail.Report
		var stats problemlist.Stats
		team.ask("GET /v1/failures", "", 200, &failures)
		team.ask("GET /v1/stats?routes=10", "", 200, &stats)
		if slices.ContainsFunc(failures.Requests, func(r *tail.Record) bool { return r.Route != "search-web" }) || len(stats.Routes) > 1 {
			t.Fatalf("the team sees %+v and %+v", failures.Requests, stats.Routes)
		}
		if len(stats.Routes) == 0 {
			return false
		}
		if ofNodes := stats.Nodes[0].RequestsPerSecond + stats.Nodes[1].RequestsPerSecond; stats.Traffic != stats.Routes[0].Traffic || ofNodes > stats.RequestsPerSecond {
			t.Fatalf("the totals are not those of the team's route: %+v", stats)
		}
		return len(failures.Requests) > 0
	})

	for _, request := range []string{
		"PUT /v1/maintenance", "PUT /v1/maintenance/pay", "PUT /v1/maintenance/pay?local=1", "PUT /v1/maintenance/search-shared",
		"PUT /v1/kv/gateway/maintenance/search-shared", "GET /v1/clusters/search-shared", "GET /v1/routes/explain?url=/pay/a",
	} {
		team.ask(request, `{"enabled":true}`, 403, nil)
	}
	team.ask("POST /v1/cache/purge", `{"route":"pay"}`, 403, nil)
	plain.ask("PUT /v1/maintenance/search-web", `{"enabled":true}`, 403, nil)
	plain.ask("PUT /v1/kv/gateway/maintenance/search-web", `{"enabled":true}`, 403, nil)
	plain.ask("GET /v1/failures", "", 403, nil)

	var listing api.Listing
	plain.ask("GET /v1/kv?keys=1&node=node-2&consistency=linearizable", "", 200, &listing)
	if !slices.Equal(listing.Keys, []string{"gateway/routes/search-web"}) {
		t.Errorf("a forwarded listing has %q", listing.Keys)
	}
	var before api.History
	team.ask("GET /v1/history", "", 200, &before)
	if len(before.Revisions) != 1 {
		t.Fatalf("the team's history: %+v", before.Revisions)
	}
	team.ask("PUT /v1/maintenance/search-web?wait=all", `{"enabled":true}`, 200, nil)
	if status, _ := second.Get("/search/b"); status != http.StatusServiceUnavailable {
		t.Errorf("under maintenance: %d", status)
	}
	var restored api.Restored
	team.ask("POST /v1/rollback?wait=all&to="+before.Revisions[0].Rev, "{}", 200, &restored)
	if len(restored.Changes) > 0 {
		t.Errorf("the rollback to a revision before the keys of others has changed %+v", restored.Changes)
	}

	team.ask("PUT /v1/maintenance/search-web?wait=all", `{"enabled":true}`, 200, nil)
	team.ask("DELETE /v1/kv/gateway/routes/search-web?wait=all", "", 200, nil)
	team.ask("DELETE /v1/maintenance/search-web", "", 200, nil)
}

func TestTeamIsToldThatItSeesAPartOfASplit(t *testing.T) {
	t.Parallel()
	n := agenttest.Start(t, 1)[0]
	n.Set("gateway/clusters/t-own", `{}`, "all")
	n.Set("gateway/clusters/other", `{}`, "all")
	n.Set("gateway/routes/t-mix", `{"path":"/mix","split":[{"cluster":"t-own","weight":1},{"cluster":"other","weight":1}]}`, "all")
	var made api.NewAccess
	n.MustCall(http.MethodPost, "/v1/access", `{"name":"team","role":"write","prefixes":["gateway/routes/t-*","gateway/clusters/t-*"],"paths":["/mix"]}`, &made)
	var ofTeam, ofAdmin problemlist.Stats
	n.Await("the requests to both clusters", func() bool {
		n.Get("/mix")
		tokenHolder{t, n, made.Secret}.ask("GET /v1/stats?route=t-mix", "", 200, &ofTeam)
		n.MustCall(http.MethodGet, "/v1/stats?route=t-mix", nil, &ofAdmin)
		return ofTeam.ByCluster.OtherOwners && len(ofAdmin.ByCluster.Uses) == 2
	})
	if !ofTeam.ByCluster.OwnRoutes || ofAdmin.ByCluster.OwnRoutes || ofAdmin.ByCluster.OtherOwners {
		t.Errorf("the team got %+v, and the admin %+v", ofTeam.ByCluster, ofAdmin.ByCluster)
	}
}
