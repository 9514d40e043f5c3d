package cli

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/cli/internal/command"
	"grapevine/internal/testing/testutil"
)

// The command goes to another node than the one at which the instances are announced.
func TestInstanceWeightAppliesOnAllNodes(t *testing.T) {
	t.Parallel()
	nodes := agenttest.Start(t, 2)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for _, id := range []string{"a", "b"} {
		backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, id) }))
		defer backend.Close()
		body := `{"routeId":"w","instanceId":"` + id + `","path":"/w","address":"` + backend.URL + `"}`
		r, _ := http.NewRequestWithContext(ctx, "POST", "http://"+strings.TrimPrefix(nodes[0].Addresses()["admin"], "http://")+"/v1/announce", strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		response, err := agenttest.Client.Do(r)
		if err != nil || response.StatusCode != http.StatusOK {
			t.Fatal(response, err)
		}
		defer response.Body.Close()
	}
	address := nodes[1].Addresses()["admin"]
	await := func(want string) {
		t.Helper()
		for _, n := range nodes {
			testutil.Eventually(t, "responses from "+want, func() bool {
				var got string
				for range 4 {
					_, body := n.Get("/w")
					got += body
				}
				return strings.Trim(got, want) == "" && strings.Contains(got, want[:1]) && strings.Contains(got, "b")
			})
		}
	}
	await("ab")
	call("", "instances", "weight", "w/a", "0", "--addr", address).check(t, "weight 0", 0, "", "w/a has the weight 0\n")
	await("b")
	testutil.Contains(t, call("", "instances", "list", "--addr", address).stdout, "WEIGHT", "0 (operator)")
	call("", "instances", "weight", "w/a", "reset", "--addr", address).check(t, "reset", 0, "", "w/a has the weight that it announces\n")
	await("ab")
	if r := call("", "instances", "weight", "w/a", "half", "--addr", address); r.exit != command.ExitUsage {
		t.Errorf("%+v", r)
	}
}

// The command also goes to a node that has sent the instance no request.
func TestInstanceThatFailsIsListedAsFailing(t *testing.T) {
	t.Parallel()
	nodes := agenttest.Start(t, 2)
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) }))
	defer backend.Close()
	admin := "http://" + strings.TrimPrefix(nodes[0].Addresses()["admin"], "http://")
	response, err := http.Post(admin+"/v1/announce", "application/json", strings.NewReader(`{"routeId":"w","instanceId":"a","path":"/w","address":"`+backend.URL+`"}`))
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatal(response, err)
	}
	defer response.Body.Close()
	for _, n := range nodes {
		address := n.Addresses()["admin"]
		testutil.Eventually(t, "the list says failing", func() bool {
			nodes[0].Get("/w")
			return strings.Contains(call("", "instances", "list", "--addr", address).stdout, "failing")
		})
		testutil.Contains(t, call("", "instances", "list", "-o", "json", "--addr", address).stdout, `"state": "healthy"`, `"condition": "failing"`)
	}
	figures, err := http.Get(admin + "/v1/stats?cluster=w")
	if err != nil {
		t.Fatal(err)
	}
	defer figures.Body.Close()
	text, _ := io.ReadAll(figures.Body)
	testutil.Contains(t, strings.ReplaceAll(string(text), " ", ""), `"condition":"failing"`)
}
