package gateway_test

import (
	"runtime"
	"testing"

	"grapevine/internal/testing/testutil"
)

// Only a successful request shows that a destination without health checks works.
func TestWorks(t *testing.T) {
	f := start(t, "")
	live, dead := backend(t, "b"), testutil.RefusingURL()
	f.put("gateway/routes/live", route("/live", live))
	f.put("gateway/routes/dead", route("/dead", dead))
	if f.gateway.Works("live", live) || f.gateway.Works("live", "") {
		t.Error("a destination works before its first request")
	}
	f.get("/dead")
	f.get("/live")
	for !f.gateway.Works("live", live) { // the client may get the response first
		runtime.Gosched()
	}
	if !f.gateway.Works("live", "") || f.gateway.Works("dead", dead) || f.gateway.Works("dead", "") || f.gateway.Works("live", dead) {
		t.Error("want only the live destination to work")
	}
}
