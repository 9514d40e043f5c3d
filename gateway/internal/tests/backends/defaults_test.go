package backends_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"grapevine/gateway/internal/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// touchyDefaults have a breaker that one failure opens for the rest of a test.
const touchyDefaults = `{"profile":"resilient","resilience":{"circuitBreaker":{"minimumThroughput":1,"sampling":"1h","breakDuration":"1h"}}}`

func TestDefaultsReachEveryKindOfCluster(t *testing.T) {
	for _, usedBefore := range []bool{false, true} {
		t.Run(fmt.Sprint("used before: ", usedBefore), func(t *testing.T) {
			failing := func() string {
				return gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) })
			}
			f := gatewaytest.Start(t, "")
			f.Put("gateway/routes/own", gatewaytest.Route("/own", failing()))
			f.Put("gateway/clusters/named", `{"destinations":{"a":{"address":"`+failing()+`"}}}`)
			f.Put("gateway/routes/to-named", gatewaytest.OnCluster("/named", "named"))
			f.Put("gateway/clusters/declines", `{"useDefaults":false}`)
			f.Put("gateway/routes/declines", gatewaytest.Route("/declines", failing()))
			gatewaytest.AnnounceTo(t, f).Announce("announced/a", "/announced", failing())
			ids := []string{"own", "named", "announced"}
			wantForwarded := func() {
				t.Helper()
				for _, id := range append(ids, "declines", "declines") {
					f.WantStatus("/"+id, 502)
				}
			}
			if usedBefore {
				wantForwarded()
			}

			f.Put(spec.DefaultsKey, touchyDefaults)
			wantForwarded()
			for _, id := range ids {
				testutil.Eventually(t, "the breaker of "+id+" is open", func() bool { return slices.Contains(f.Gateway.OpenBreakers(), id) })
				f.Get("/"+id).WantProblem(t, 503, "circuit_open")
				if before, _ := f.Gateway.Table().ResetBreaker(id); before != "open" {
					t.Errorf("%s: the reset found the state %q, want open", id, before)
				}
			}
			wantForwarded()

			f.Delete(spec.DefaultsKey)
			wantForwarded()
		})
	}
}

func TestDefaultsMakeNoAnnouncerAnAuthenticationService(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put(spec.DefaultsKey, touchyDefaults)
	gatewaytest.AnnounceTo(t, f).Announce("auth/a", "/auth", gatewaytest.Backend(t, "auth"))
	err := f.Check(kv.Put("gateway/routes/r", []byte(`{"path":"/r","respond":{},"forwardAuth":{"cluster":"auth"}}`)))
	if !strings.Contains(fmt.Sprint(err), "is only announced") {
		t.Errorf("got %v, want the route to be refused", err)
	}
}

func TestDefaultsKeepCachedResponses(t *testing.T) {
	var calls atomic.Int64
	backend := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, calls.Add(1)) })
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/r","cache":{"lifetime":"1h"}`, backend))
	f.WantStatus("/r", 200)
	f.Put(spec.DefaultsKey, touchyDefaults)
	f.WantStatus("/r", 200)
	f.Delete(spec.DefaultsKey)
	f.WantStatus("/r", 200)
	if got := calls.Load(); got != 1 {
		t.Errorf("the backend got %d requests, want 1", got)
	}
}
