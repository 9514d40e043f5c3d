package backends_test

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream"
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
				f.WantStatus("/"+id, 502) // the trial of its kind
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

// putAdvised writes the defaults that the README advises.
func putAdvised(f *gatewaytest.Fixture) {
	decoded, err := spec.Decode(spec.DefaultsKey, []byte("profile=resilient,retry=on"), spec.FormShorthand)
	gatewaytest.MustSucceed(f.T, err)
	f.Put(spec.DefaultsKey, string(decoded.JSON))
}

// startFailing returns a backend that answers with the status in the query, or with 500.
func startFailing(t *testing.T) (address string, calls *atomic.Int64) {
	calls = new(atomic.Int64)
	return gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		calls.Add(1)
		status, _ := strconv.Atoi(cmp.Or(r.URL.RawQuery, "500"))
		w.WriteHeader(status)
	}), calls
}

func TestDefaultRetryReachesRoutesWithoutTheirOwn(t *testing.T) {
	address, calls := startFailing(t)
	f := gatewaytest.Start(t, "")
	destinations := `"destinations":{"a":{"address":"` + address + `"}}`
	f.Put("gateway/clusters/part", `{`+destinations+`}`)
	f.Put("gateway/clusters/named", `{`+destinations+`}`)
	f.Put("gateway/clusters/declines", `{"useDefaults":false,`+destinations+`}`)
	f.Routes(map[string]string{
		"idle":     gatewaytest.Forwarding(`"path":"/idle","transforms":{"request":{"set":{"X-A":"1"}}}`, address),
		"named":    gatewaytest.OnCluster("/named", "named"),
		"split":    `{"path":"/split","split":[{"cluster":"part","weight":1}]}`,
		"declines": gatewaytest.OnCluster("/declines", "declines"),
		"none":     gatewaytest.Forwarding(`"path":"/none","retry":{"attempts":0}`, address),
		"own":      gatewaytest.Forwarding(`"path":"/own","retry":{"attempts":1,"on":["500"]}`, address),
	})
	gatewaytest.AnnounceTo(t, f).Announce("announced/a", "/announced", address)
	wantAttempts := func(method, target string, want int64) {
		t.Helper()
		calls.Store(0)
		f.Ask(method, target)
		if got := calls.Load(); got != want {
			t.Errorf("%s %s has made %d attempts, want %d", method, target, got, want)
		}
	}
	f.Put(spec.DefaultsKey, `{"profile":"resilient"}`)
	wantAttempts("GET", "/named", 1)

	putAdvised(f)
	for _, c := range []struct {
		path, origin string
		attempts     int64
	}{
		{"/idle", spec.DefaultsKey, 3},
		{"/named", spec.DefaultsKey, 3},
		{"/split", spec.DefaultsKey, 3},
		{"/announced", spec.DefaultsKey, 3},
		{"/declines", "", 1},
		{"/none", "gateway/routes/none", 1},
		{"/own", "gateway/routes/own", 2},
	} {
		wantAttempts("GET", c.path, c.attempts)
		got := cmp.Or(f.Explain(c.path).Forward.Retry, new(upstream.ForwardRetry))
		if got.Origin != c.origin || int64(got.Attempts) != c.attempts-1 {
			t.Errorf("%s is explained with %+v, want %d retries from %q", c.path, got, c.attempts-1, c.origin)
		}
	}
	for _, method := range []string{"POST", "PUT", "DELETE"} {
		wantAttempts(method, "/named", 1)
	}
	wantAttempts("GET", "/named?429", 1)
	wantAttempts("GET", "/named?504", 1)

	f.Delete(spec.DefaultsKey)
	wantAttempts("GET", "/idle", 1)
}

func TestDefaultRetryLeavesTheGatewaysOwnRequestsAlone(t *testing.T) {
	failing, calls := startFailing(t)
	f := gatewaytest.Start(t, "")
	putAdvised(f)
	f.Put("gateway/clusters/copies", `{"destinations":{"a":{"address":"`+failing+`"}}}`)
	f.Put("gateway/routes/auth", `{"path":"/auth","respond":{},"forwardAuth":{"url":"`+failing+`/"}}`)
	f.Put("gateway/routes/mirrored", gatewaytest.Forwarding(`"path":"/mirrored","mirror":{"cluster":"copies","percent":100}`, gatewaytest.Backend(t, "a")))
	f.Get("/auth")
	f.Get("/mirrored")
	testutil.Eventually(t, "the copy has ended", func() bool {
		for use, counts := range f.Gateway.Table().ClusterCounts {
			if use.Cluster == "copies" && slices.Max(counts.ByDuration[:]) > 0 {
				return true
			}
		}
		return false
	})
	if got := calls.Load(); got != 2 {
		t.Errorf("forwardAuth and the mirror have made %d attempts, want one each", got)
	}
}

func TestDefaultPerTryTimeout(t *testing.T) {
	hanging := gatewaytest.Serve(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/r","timeout":"1h"`, hanging))
	f.Put(spec.DefaultsKey, `{"retry":{"attempts":1,"on":["timeout"],"perTryTimeout":"10ms"}}`)
	f.WantStatus("/r", http.StatusGatewayTimeout)
}

func TestDefaultRetryMovesNoSession(t *testing.T) {
	handler := func(w http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery == "once" && r.Header.Get("X-Gateway-Attempt") == "" {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}
	f := gatewaytest.Start(t, "")
	putAdvised(f)
	f.Put("gateway/clusters/r", `{"affinity":{"cookie":"pin"}}`)
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.Serve(t, handler), gatewaytest.Serve(t, handler)))
	pin := f.Get("/r?once").Cookie("pin")
	if pin == nil {
		t.Fatal("a new client gets no cookie after a retry")
	}
	if got := f.Get("/r?once", "Cookie: pin="+pin.Value); got.StatusCode != http.StatusInternalServerError || got.Cookie("pin") != nil {
		t.Errorf("got %d with the cookie %v, want the 500 of its own instance", got.StatusCode, got.Cookie("pin"))
	}
	for hashOn, status := range map[string]int{"ip": 500, "cookie:session": 500, "cookie:absent": 200, "path": 200} {
		f.Put("gateway/clusters/r", `{"loadBalancing":"hash","hashOn":"`+hashOn+`"}`)
		if got := f.Get("/r?once", "Cookie: session=1"); got.StatusCode != status {
			t.Errorf("hashed on %s: got %d, want %d", hashOn, got.StatusCode, status)
		}
	}
}

func TestDefaultRetryLeavesABackupIdle(t *testing.T) {
	failing, _ := startFailing(t)
	backup, calls := startFailing(t)
	f := gatewaytest.Start(t, "")
	putAdvised(f)
	f.Put("gateway/clusters/c", `{"panicPercent":0,"destinations":{"a":{"address":"`+failing+`"},"b":{"address":"`+backup+`","status":"degraded"}}}`)
	f.Put("gateway/routes/r", gatewaytest.OnCluster("/r", "c"))
	f.WantStatus("/r", 500)
	if got := calls.Load(); got > 0 {
		t.Errorf("the backup got %d requests, although the other destination is in use", got)
	}
}
