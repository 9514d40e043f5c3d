package agent_test

import (
	"context"
	"net"
	"net/http"
	"testing"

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
