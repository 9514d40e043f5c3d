package backends_test

import (
	"runtime"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

// Only a successful request shows that a destination without health checks works.
func TestWorks(t *testing.T) {
	f := gatewaytest.Start(t, "")
	live, dead := gatewaytest.Backend(t, "b"), testutil.RefusingURL()
	f.Put("gateway/routes/live", gatewaytest.Route("/live", live))
	f.Put("gateway/routes/dead", gatewaytest.Route("/dead", dead))
	if f.Gateway.IsHealthy("live", live) || f.Gateway.IsHealthy("live", "") {
		t.Error("a destination works before its first request")
	}
	f.Get("/dead")
	f.Get("/live")
	for !f.Gateway.IsHealthy("live", live) { // the client may get the response first
		runtime.Gosched()
	}
	if !f.Gateway.IsHealthy("live", "") || f.Gateway.IsHealthy("dead", dead) || f.Gateway.IsHealthy("dead", "") || f.Gateway.IsHealthy("live", dead) {
		t.Error("want only the live destination to work")
	}
}
