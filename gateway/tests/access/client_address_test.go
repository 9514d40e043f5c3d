package access_test

import (
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

func TestClientAddressHeader(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.Backend(t, "b")))
	for _, c := range []struct{ trusted, header, want string }{
		{"loopback", "CF-Connecting-IP: 192.0.2.7", "192.0.2.7 192.0.2.7"},
		{"loopback", "CF-Connecting-IP: unknown", "127.0.0.1 unknown"},
		{"loopback", "CF_Connecting_IP: 192.0.2.7", "127.0.0.1 "},
		{"10.0.0.1", "CF-Connecting-IP: 192.0.2.7", "127.0.0.1 "},
	} {
		f.Put("gateway/config/headers", `{"trustedProxies":["`+c.trusted+`"],"clientAddressHeader":"CF-Connecting-IP"}`)
		seen := f.Get("/r", c.header, "X-Forwarded-For: 192.0.2.99").Seen(t).Header
		if got := seen.Get("X-Real-Ip") + " " + seen.Get("CF-Connecting-IP") + seen.Get("CF_Connecting_IP"); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestConcurrentRequestsOfEachClient(t *testing.T) {
	f, held := gatewaytest.Start(t, ""), gatewaytest.NewHeldBackend(t)
	f.Put("gateway/config/headers", `{"trustedProxies":["loopback"]}`)
	route := gatewaytest.Forwarding(`"path":"/r","limits":{"maxConcurrentPerClient":1}`, held.URL)
	f.Put("gateway/routes/r", route)
	first := f.Occupy(held, "/r")
	f.Put("gateway/routes/r", strings.Replace(route, `"path"`, `"timeout":"1h","path"`, 1)) // the count outlives the table
	f.Get("/r").WantProblem(t, 503, "overloaded")
	other := f.Begin("/r", "X-Forwarded-For: 192.0.2.7")
	testutil.Receive(t, "the request of another client", held.Began)
	close(held.Release)
	if a, b := <-first, other().StatusCode; a != 200 || b != 200 {
		t.Errorf("got %d and %d", a, b)
	}
	f.WantStatus("/r", 200)
}
