package agent_test

import (
	"context"
	"net"
	"net/http"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/agent/api"
	"grapevine/internal/base/reach"
	"grapevine/internal/testing/testutil"
)

// statusVia returns the status of a request that needs the role read.
func statusVia(t *testing.T, address string, dial func() (net.Conn, error)) int {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(context.Context, string, string) (net.Conn, error) { return dial() },
	}}
	response, err := client.Get("http://" + address + "/v1/status")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	return response.StatusCode
}

// The node has no socket of its own. Where the system names no users, only clients of package reach need no token.
func TestOwnUserAtTheLoopbackPort(t *testing.T) {
	c := config(t)
	c.Dev, c.DataDir, c.Gossip = true, "", ""
	address := start(t, c).Addresses()["admin"]
	place, err := reach.Locate("address", address)
	if err != nil {
		t.Fatal(err)
	}
	if got := statusVia(t, address, func() (net.Conn, error) { return reach.DialAddress(t.Context(), place) }); got != 200 {
		t.Errorf("a command: got %d, want 200", got)
	}
	want := 200
	if testutil.Portable {
		want = 401
	}
	if got := statusVia(t, address, func() (net.Conn, error) { return net.Dial("tcp", address) }); got != want {
		t.Errorf("a browser: got %d, want %d", got, want)
	}
}

func TestRelayedRequestsNeedAToken(t *testing.T) {
	n := agenttest.Start(t, 1)[0]
	var token api.NewAccess
	n.MustCall(http.MethodPost, "/v1/access", api.AccessRequest{Name: "reader", Role: "read"}, &token)
	for _, header := range []string{"Forwarded", "X-Forwarded-For", "Via"} {
		for _, row := range []struct {
			path, authorization string
			want                int
		}{
			{"/v1/status", "", 401},
			{"/v1/status", "Bearer " + token.Secret, 200},
			{"/metrics", "", 200},
			{"/health/live", "", 200},
		} {
			request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.Addresses()["admin"]+row.path, nil)
			request.Header = http.Header{header: {"192.0.2.7"}, "Authorization": {row.authorization}}
			response, err := agenttest.Client.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
			if response.StatusCode != row.want {
				t.Errorf("%s with %s, with a token: %t: got %d, want %d", row.path, header, row.authorization != "", response.StatusCode, row.want)
			}
		}
	}
}
