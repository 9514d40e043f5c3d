package access_test

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

// shop is a gateway with the consumers ann and bob, whose keys are their names. Its time is noon on 2027-02-27.
type shop struct {
	*gatewaytest.Fixture
	t     *testing.T
	later atomic.Int64 // is added to the time
}

func startShop(t *testing.T) *shop {
	s := &shop{t: t}
	now := func() time.Time {
		return time.Date(2027, 2, 27, 12, 0, 0, 0, time.UTC).Add(time.Duration(s.later.Load()))
	}
	s.Fixture = gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Now: now})
	s.consumer("ann", "")
	s.consumer("bob", "")
	return s
}

func (s *shop) consumer(name, more string) {
	s.Put("gateway/consumers/"+name, `{"keys":["`+gatewaytest.KeyHash(name)+`"]`+more+`}`)
}

// route adds a route with API keys, whose path is its id.
func (s *shop) route(id, more string) {
	s.Put("gateway/routes/"+id, `{"path":"/`+id+`","respond":{},"credentials":{"apiKey":{}}`+more+`}`)
}

func admitted(f *gatewaytest.Fixture, target string, fields ...string) (n int) {
	for range 8 {
		if f.Get(target, fields...).StatusCode == 200 {
			n++
		}
	}
	return n
}

// want sends eight requests.
func (s *shop) want(want int, target, consumer string) {
	s.t.Helper()
	if got := admitted(s.Fixture, target, "X-API-Key: "+consumer); got != want {
		s.t.Errorf("%s: %d requests of %s are admitted, want %d", target, got, consumer, want)
	}
}

func TestPlanReplacesOnlyPoliciesByCaller(t *testing.T) {
	const ofRoute = `,"limits":{"rate":"small"}`
	for name, row := range map[string]struct {
		plan, route string
		ann, bob    int
	}{
		"replaces":                {"Large", ofRoute, 5, 2},
		"replaces the second":     {"large", `,"limits":{"rate":"small","secondRate":"three"}`, 5, 2},
		"route without a policy":  {"large", "", 5, 8},
		"other policy applies":    {"large", `,"limits":{"rate":"small","secondRate":"shared"}`, 4, 0},
		"missing":                 {"missing", ofRoute, 2, 2},
		"invalid":                 {"invalid", ofRoute, 2, 2},
		"not by caller":           {"shared", ofRoute, 2, 2},
		"unlimited client":        {"large", ofRoute + `,"unlimitedClients":["127.0.0.1"]`, 8, 8},
		"replaces a quota":        {"large", `,"limits":{"rate":"monthly"}`, 5, 1},
		"quota replaces a window": {"monthly", ofRoute, 1, 2},
	} {
		t.Run(name, func(t *testing.T) {
			s := startShop(t)
			s.consumer("ann", `,"limits":{"rate":"`+row.plan+`"}`)
			s.route("api", row.route) // before the policies, so that they must change an existing route
			for name, policy := range map[string]string{
				"small": `"limit":2,"by":"caller"`, "three": `"limit":3,"by":"caller"`, "large": `"limit":5,"by":"caller"`, "shared": `"limit":4,"by":"route"`,
				"invalid": `"limit":0,"by":"caller"`, "monthly": `"limit":9,"by":"caller","quota":{"limit":1}`,
			} {
				s.Put("gateway/policies/"+name, `{"window":"24h",`+policy+`}`)
			}
			s.want(row.ann, "/api", "ann")
			s.want(row.bob, "/api", "bob")
			isLinted := strings.Contains(strings.Join(s.Lint(), "\n"), "gateway/consumers/ann")
			if isLinted != (row.ann == 2) {
				t.Errorf("lint: %q", s.Lint())
			}
		})
	}
}

func TestPlansOfTokens(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/policies/paid", `{"by":"caller","limit":5,"window":"24h"}`)
	f.Put("gateway/config/auth", gatewaytest.Provider(`,"plans":{"claim":"app.tier","policies":{"pro":"paid","7":"paid","old":"gone"}}`))
	f.Put("gateway/policies/free", `{"by":"caller","limit":2,"window":"24h"}`)
	f.Put("gateway/routes/api", `{"path":"/api","respond":{},"auth":{},"limits":{"rate":"free"}}`)
	for i, row := range []struct {
		tier any
		want int
	}{{"pro", 5}, {[]string{"beta", "pro"}, 5}, {7, 5}, {"Pro", 2}, {"old", 2}, {nil, 2}} {
		token := gatewaytest.Bearer(issuer, map[string]any{"sub": fmt.Sprint("user", i), "app": map[string]any{"tier": row.tier}})
		if got := admitted(f, "/api", token); got != row.want {
			t.Errorf("with the tier %v, %d requests are admitted, want %d", row.tier, got, row.want)
		}
	}
	testutil.Contains(t, strings.Join(f.Lint(), "\n"), "providers.main.plans.policies.old")

	// A consumer's plan counts the requests of all its users together.
	f.Put("gateway/routes/both", `{"path":"/both","respond":{},"auth":{},"credentials":{"apiKey":{}}}`)
	f.Put("gateway/consumers/app", `{"keys":["`+gatewaytest.KeyHash("app")+`"],"limits":{"rate":"paid"}}`)
	for user, want := range []int{5, 0} {
		if got := admitted(f, "/both", "X-API-Key: app", gatewaytest.Bearer(issuer, map[string]any{"sub": fmt.Sprint("other", user)})); got != want {
			t.Errorf("%d requests of user %d are admitted, want %d", got, user, want)
		}
	}
}

func TestQuotaLastsUntilItsPeriodEnds(t *testing.T) {
	for period, left := range map[string]time.Duration{"month": 36 * time.Hour, "day": 12 * time.Hour} {
		s := startShop(t)
		policy := `{"by":"caller","quota":{"limit":3,"period":"` + period + `"}}`
		s.Put("gateway/policies/plan", policy)
		s.route("a", `,"limits":{"rate":"plan"}`)
		s.route("b", `,"limits":{"rate":"plan"}`)
		s.want(3, "/a", "ann")
		refused := s.Get("/b", "X-API-Key: ann")
		refused.WantProblem(t, 429, "quota_exceeded")
		seconds := fmt.Sprint(int(left.Seconds()))
		if refused.Header.Get("Retry-After") != seconds || refused.Header.Get("RateLimit") != `"plan/`+period+`";r=0;t=`+seconds {
			t.Errorf("got %v, want %s seconds", refused.Header, seconds)
		}
		s.want(3, "/b", "bob")

		s.Delete("gateway/policies/plan")
		s.Put("gateway/policies/plan", strings.Replace(policy, "3", "4", 1))
		s.want(1, "/a", "ann")
		s.later.Store(int64(left - time.Millisecond))
		s.want(0, "/a", "ann")
		s.later.Store(int64(left))
		s.want(4, "/a", "ann")
	}
}

func TestQuotaCountsOnlyAdmittedRequests(t *testing.T) {
	s := startShop(t)
	s.Put("gateway/policies/everyone", `{"by":"all","quota":{"limit":9}}`)
	s.Put("gateway/policies/plan", `{"by":"caller","quota":{"limit":5}}`)
	s.Put("gateway/policies/window", `{"by":"route","limit":1,"window":"24h"}`)
	s.Put("gateway/policies/one", `{"by":"route","quota":{"limit":1}}`)
	s.Put("gateway/config/edge", `{"rate":"everyone"}`)
	s.consumer("ann", `,"limits":{"rate":"plan"}`)
	s.route("slow", `,"limits":{"rate":"window"}`)
	s.route("once", `,"limits":{"rate":"one"}`)
	s.route("twice", `,"limits":{"rate":"everyone"}`)
	s.Put("gateway/routes/down", `{"path":"/down","backends":["`+gatewaytest.Backend(t, "b")+`"],"credentials":{"apiKey":{}}}`)
	s.Maintain("down", `{"enabled":true}`)
	s.Put("gateway/routes/plain", gatewaytest.Route("/plain", gatewaytest.Backend(t, "b")))

	s.want(0, "/twice", "stranger")
	s.want(0, "/nowhere", "ann")
	s.want(0, "/down", "ann")
	s.want(1, "/slow", "ann")
	s.want(1, "/once", "ann")
	s.Explain("/twice")
	s.want(3, "/twice", "ann")
	s.want(4, "/plain", "stranger") // the rest of the quota for all
}

// A request counts if a backend has received it, and not if the gateway has refused it.
func TestQuotaCountsAttempts(t *testing.T) {
	s, held := startShop(t), gatewaytest.NewHeldBackend(t)
	s.Put("gateway/policies/plan", `{"by":"all","quota":{"limit":3},"headers":true}`)
	s.Put("gateway/clusters/one", `{"destinations":{"a":"`+held.URL+`"},"maxConcurrent":1}`)
	s.Put("gateway/routes/busy", `{"path":"/busy","cluster":"one","limits":{"rate":"plan"}}`)
	s.Put("gateway/routes/broken", `{"path":"/broken","backends":["`+gatewaytest.TCP(t, func(c net.Conn) { c.Close() })+`"],"limits":{"rate":"plan"}}`)
	done := s.Occupy(held, "/busy")
	defer func() { close(held.Release); <-done }()
	for _, row := range []struct{ target, want string }{{"/busy", "503 r=2"}, {"/busy", "503 r=2"}, {"/broken", "502 r=1"}, {"/broken", "502 r=0"}, {"/broken", "429 r=0"}} {
		a := s.Get(row.target)
		if got := fmt.Sprint(a.StatusCode, " ", strings.Split(a.Header.Get("RateLimit")+";", ";")[1]); got != row.want {
			t.Errorf("%s: got %s, want %s", row.target, got, row.want)
		}
	}
}

func TestCustomerCannotEvadeItsQuota(t *testing.T) {
	s := startShop(t)
	s.Put("gateway/policies/free", `{"by":"caller","quota":{"limit":2}}`)
	s.Put("gateway/routes/api", `{"path":"/{**rest}","respond":{},"credentials":{"apiKey":{}},"limits":{"rate":"free"}}`)
	gatewaytest.AnnounceTo(t, s.Fixture).Announce("service/a", "/{**rest}", gatewaytest.Backend(t, "b"), "hosts", `["service.test"]`)
	const toService = "GET /api HTTP/1.1\nHost: service.test\nX-API-Key: ann\nConnection: close\n\n"
	s.Raw(toService).Seen(t)
	s.want(1, "/api", "ann")
	s.Raw(toService).WantProblem(t, 429, "quota_exceeded")
	s.want(0, "/.well-known/x", "ann")

	f, issuer := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	f.Put("gateway/policies/free", `{"by":"caller","quota":{"limit":2}}`)
	f.Put("gateway/routes/api", `{"path":"/api","respond":{},"auth":{},"limits":{"rate":"free"}}`)
	for _, claims := range []map[string]any{{"sub": "a"}, {"sub": "", "client_id": "a"}, {"sub": "", "azp": "b"}, {"sub": ""}} {
		if got := admitted(f, "/api", gatewaytest.Bearer(issuer, claims)); got != 2 {
			t.Errorf("with %v, %d requests are admitted, want 2", claims, got)
		}
	}
}

func TestQuotaByCallerIgnoresAnonymousRequests(t *testing.T) {
	s := startShop(t)
	s.Put("gateway/policies/plan", `{"by":"caller","quota":{"limit":1}}`)
	s.Put("gateway/routes/open", `{"path":"/open","respond":{},"limits":{"rate":"plan"}}`)
	s.want(8, "/open", "ann")
	s.WantMetric(`grapevine_rate_unattributed_total{policy="plan"}`, 8)
	s.Put("gateway/config/edge", `{"rate":"plan"}`)
	testutil.Contains(t, strings.Join(s.Lint(), "\n"), "its quota has no effect")
}

func TestQuotaOfATenant(t *testing.T) {
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Now: func() time.Time { return time.Unix(1e9, 0) }})
	f.Put("gateway/config/tenancy", `{"domain":"example.com"}`)
	f.Put("gateway/policies/plan", `{"by":"tenant","quota":{"limit":3}}`)
	f.Put("gateway/routes/api", gatewaytest.Route("/api", gatewaytest.Backend(t, "b")))
	for _, tenant := range []string{"acme", "globex"} {
		f.Put("gateway/tenants/"+tenant, `{"limits":{"rate":"plan"}}`)
		for i, want := range []int{200, 200, 200, 429} {
			if got := f.Raw("GET /api HTTP/1.1\nHost: " + tenant + ".example.com\nConnection: close\n\n"); got.StatusCode != want {
				t.Errorf("request %d of %s: got %d, want %d", i, tenant, got.StatusCode, want)
			}
		}
	}
}

func TestHeadersShowWhatIsLeft(t *testing.T) {
	s := startShop(t)
	var fetched atomic.Int64
	backend := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
		fetched.Add(1)
		w.Header().Set("Cache-Control", "public, max-age=3600")
		w.Header().Set("RateLimit", `"backend";r=77;t=5`)
	})
	s.Put("gateway/policies/plan", `{"by":"caller","limit":2,"window":"24h","quota":{"limit":10},"headers":true}`)
	s.Put("gateway/policies/silent", `{"by":"all","limit":99,"quota":{"limit":99}}`)
	s.Put("gateway/routes/api", `{"path":"/api","backends":["`+backend+`"],"cache":{},"credentials":{"apiKey":{}},"limits":{"rate":"plan","secondRate":"silent"}}`)
	window := regexp.MustCompile(`t=8[0-9]{4}\b`)
	for i, row := range []struct{ consumer, want string }{
		{"ann", `200 "backend";r=77;t=5, "plan/month";r=9;t=129600, "plan";r=1;DAY`},
		{"ann", `200 "plan/month";r=8;t=129600, "plan";r=0;DAY`},
		{"bob", `200 "plan/month";r=9;t=129600, "plan";r=1;DAY`},
		{"ann", `429 "plan";r=0;DAY, "plan/month";r=8;t=129600`},
		{"stranger", `401 `},
	} {
		a := s.Get("/api", "X-API-Key: "+row.consumer)
		if got := fmt.Sprint(a.StatusCode, " ", window.ReplaceAllString(strings.Join(a.Header.Values("RateLimit"), " | "), "DAY")); got != row.want {
			t.Errorf("request %d: got %s, want %s", i, got, row.want)
		}
		if got := a.Header.Get("RateLimit-Policy"); a.StatusCode == 200 && got != `"plan/month";q=10;w=2419200, "plan";q=2;w=86400` {
			t.Errorf("request %d: got the policy %s", i, got)
		}
	}
	if fetched.Load() != 1 {
		t.Errorf("the backend got %d requests, want 1", fetched.Load())
	}
}

// A client that keeps to RateLimit-Policy or waits for Retry-After is admitted.
func TestHeadersOfEveryWindow(t *testing.T) {
	for _, row := range []struct {
		policy, want string
		least        int
	}{
		{`"window":"24h","by":"all","scope":"cluster"`, `"p";q=1;w=86400`, 80_000},
		{`"window":"24h","burst":1`, `"p";q=1;w=86400`, 80_000},
		{`"window":"24h","scope":"cluster"`, `"p";q=1;w=86400`, 80_000},
		{`"window":"1h0.9s"`, `"p";q=1;w=3601`, 3000},
	} {
		f := gatewaytest.Start(t, "")
		f.Put("gateway/policies/p", `{"limit":1,`+row.policy+`}`)
		f.Put("gateway/routes/r", `{"path":"/r","respond":{},"limits":{"rate":"p"}}`)
		f.Get("/r")
		refused := f.Get("/r").Header
		if wait, _ := strconv.Atoi(refused.Get("Retry-After")); wait < row.least || wait > 86400 || refused.Get("RateLimit-Policy") != row.want {
			t.Errorf("%s: got %v", row.policy, refused)
		}
	}
}

func TestKeyWithAScheme(t *testing.T) {
	s := startShop(t)
	s.Put("gateway/routes/api", `{"path":"/api","backends":["`+shown(t)+`"],"credentials":{"apiKey":{"scheme":"Bearer","query":"key"}}}`)
	for field, want := range map[string]string{
		"Authorization: Bearer ann": "", "Authorization: bearer  ann": "", "Authorization: ann": "credentials_missing", "X-API-Key: ann": "credentials_missing",
		"Authorization: Bearer": "credentials_wrong", "Authorization: Bearerann": "credentials_missing", "Authorization: Bearer cat": "credentials_wrong",
	} {
		got := s.Get("/api", field)
		if want != "" {
			got.WantProblem(t, 401, want)
			testutil.Contains(t, got.Header.Get("WWW-Authenticate"), `Bearer realm="api"`)
		} else if got.Body != `/api key="" authorization=false` {
			t.Errorf("%s: got %s", field, got.Body)
		}
	}
	if got := s.Get("/api?key=ann", "Authorization: Other x"); got.Body != `/api key="" authorization=true` {
		t.Errorf("with another scheme for the backend: %s", got.Body)
	}
}

func TestConsumerExpires(t *testing.T) {
	s := startShop(t)
	s.consumer("ann", `,"expires":"2027-02-27T13:00:00Z","password":"{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="`)
	s.Put("gateway/routes/api", `{"path":"/api","respond":{},"credentials":{"apiKey":{},"basic":true}}`)
	for _, field := range []string{"X-API-Key: ann", basicAuth("ann", "password")} {
		s.later.Store(int64(time.Hour - time.Millisecond))
		s.WantAnswer(200, "GET", "/api", field)
		s.later.Store(int64(time.Hour))
		s.Get("/api", field).WantProblem(t, 401, "credentials_wrong")
	}
}

func TestPolicyThatNoPlanReplaces(t *testing.T) {
	s := startShop(t)
	s.Put("gateway/policies/paid", `{"by":"caller","limit":5,"window":"24h"}`)
	s.Put("gateway/policies/costly", `{"by":"caller","limit":2,"window":"24h","keepWithPlan":true}`)
	s.consumer("ann", `,"limits":{"rate":"paid"}`)
	s.consumer("bob", `,"limits":{"rate":"costly"}`)
	s.route("export", `,"limits":{"rate":"costly"}`)
	s.route("api", "")
	s.want(2, "/export", "ann")
	s.want(3, "/api", "ann")
	s.want(2, "/export", "bob") // its plan counts once
}

func TestPolicyCountsARequestOnce(t *testing.T) {
	for _, by := range []string{"client", "all", "header:X-A", "route", "caller"} {
		for _, scope := range []string{"node", "cluster"} {
			t.Run(by+" "+scope, func(t *testing.T) {
				s := startShop(t)
				s.Put("gateway/policies/p", `{"by":"`+by+`","scope":"`+scope+`","limit":4,"window":"24h"}`)
				s.Put("gateway/config/edge", `{"rate":"p"}`)
				s.route("api", `,"limits":{"rate":"p","secondRate":"p"}`)
				s.want(4, "/api", "ann")
			})
		}
	}
}

func TestPolicyAtTheEdgeStillCountsTheCaller(t *testing.T) {
	s := startShop(t)
	s.Put("gateway/policies/p", `{"by":"caller","limit":4,"window":"24h"}`)
	s.Put("gateway/config/edge", `{"rate":"p","bypassPathPrefixes":["/other"]}`)
	s.route("api", `,"limits":{"rate":"p"}`)
	s.route("other", `,"limits":{"rate":"p"}`)
	s.want(4, "/api", "ann")
	s.want(0, "/other", "ann")
}

func TestKeptPlanCountsTheUsersOfAConsumerTogether(t *testing.T) {
	for _, limit := range []string{`"limit":2,"window":"24h"`, `"quota":{"limit":2}`} {
		s := startShop(t)
		service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("X-User", r.Header.Get("Authorization"))
		}))
		t.Cleanup(service.Close)
		s.Put("gateway/policies/p", `{"by":"caller","keepWithPlan":true,`+limit+`}`)
		s.consumer("ann", `,"limits":{"rate":"p"}`)
		s.route("api", `,"limits":{"rate":"p"},"forwardAuth":{"url":"`+service.URL+`","responseHeaders":["X-User"],"principalHeader":"X-User"}`)
		for i, want := range []int{200, 200, 429} {
			s.WantAnswer(want, "GET", "/api", "X-API-Key: ann", fmt.Sprint("Authorization: user", i))
		}
	}
}

func TestOnlyAUsedUpQuotaSendsCallersAway(t *testing.T) {
	s, held := startShop(t), gatewaytest.NewHeldBackend(t)
	s.Put("gateway/policies/one", `{"by":"all","quota":{"limit":1}}`)
	s.Put("gateway/clusters/c", `{"destinations":{"a":"`+held.URL+`"},"maxConnections":1,"queue":{"timeout":"5m"}}`)
	s.Put("gateway/routes/free", `{"path":"/free","cluster":"c","timeout":"1h"}`)
	s.Put("gateway/routes/sold", `{"path":"/sold","cluster":"c","limits":{"rate":"one"}}`)
	done := s.Occupy(held, "/free")
	waiting := s.Begin("/sold")
	s.AwaitMetric(t, `grapevine_queue_waiting{cluster="c"}`, 1)
	advice := func() string {
		a := s.Get("/sold")
		a.WantProblem(t, 429, "quota_exceeded")
		return a.Header.Get("Retry-After") + " " + a.Header.Get("X-Should-Retry")
	}
	if got := advice(); got != "5 " {
		t.Errorf("while the rest is reserved: %q", got)
	}
	close(held.Release)
	<-done
	waiting()
	if got := advice(); got != "129600 false" {
		t.Errorf("when it is used up: %q", got)
	}
}

func TestAnonymousRequestsBelowWellKnownAreFree(t *testing.T) {
	s := startShop(t)
	s.Put("gateway/policies/one", `{"by":"route","quota":{"limit":1}}`)
	s.Put("gateway/routes/all", `{"path":"/{**rest}","respond":{},"limits":{"rate":"one"}}`)
	s.want(8, "/.well-known/security.txt", "ann")
	s.want(1, "/page", "ann")
	s.want(8, "/.well-known/security.txt", "ann")
}

func TestSessionKeepsItsPlan(t *testing.T) {
	m := startMarket(t)
	m.Put("gateway/policies/basic", `{"by":"caller","quota":{"limit":1}}`)
	m.Put("gateway/config/auth", strings.Replace(m.auth(false, ""), `"login":{`, `"plans":{"claim":"app.tier","policies":{"b":"basic"}},"login":{"claims":["email"],`, 1))
	m.web.SetUser(map[string]any{"sub": "cat", "app": map[string]any{"tier": "b"}})
	browser := gatewaytest.NewUser(t)
	for _, want := range []int{200, 429} {
		if got := browser.Open(m.Fixture, "/login").StatusCode; got != want {
			t.Errorf("got %d, want %d", got, want)
		}
	}
}

func TestUnservedRequestsAreCountedByOutcome(t *testing.T) {
	s := startShop(t)
	s.route("keyed", "")
	s.Put("gateway/routes/down", gatewaytest.Route("/down", testutil.RefusingURL()))
	s.want(8, "/keyed", "ann")
	s.want(0, "/keyed", "stranger")
	s.Get("/down")
	s.AwaitMetric(t, `grapevine_requests_unserved_total{outcome="refused",route="keyed"}`, 8)
	s.AwaitMetric(t, `grapevine_requests_unserved_total{outcome="failed",route="down"}`, 1)
	s.WantMetric(`grapevine_requests_unserved_total{outcome="failed",route="keyed"}`, 0)
}
