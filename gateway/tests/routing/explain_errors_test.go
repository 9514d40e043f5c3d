package routing_test

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/auth/dpop/dpoptest"
	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/limit/usage"
	"grapevine/gateway/tunnel"
	"grapevine/internal/testing/testutil"
)

// predictedError is a request that fails in a way that Explain can know before the request is sent again.
type predictedError struct {
	code, setting string
	// route has the fields of the route r beside its path, /{**rest}. Without them, it forwards to the cluster c.
	route string
	// keys has pairs of a key below gateway/ and its value. In all values, GOOD, DEAD, SILENT, BROKEN and SELFSIGNED
	// stand for backends.
	keys []string
	// request is in the format of fixture.send. Without it, it is GET /x. TOKEN stands for a valid token's header.
	request string
	// before runs after the keys are written.
	before func(f *gatewaytest.Fixture)
	// observed means that Explain knows the result only from an earlier attempt.
	observed bool
}

func predictedErrors() []predictedError {
	const tenancy, tokens = `{"domain":"example.com"}`, `"cluster":"c","requireAuth":true`
	const apiKey, stream = `"cluster":"c","credentials":{"apiKey":{"query":"key"}}`, "GET /x\nAccept: text/event-stream"
	auth, consumer := []string{"config/auth", gatewaytest.Provider("")}, `{"keys":["`+gatewaytest.KeyHash("k")+`"],"routes":["other"]}`
	login := []string{"config/auth", gatewaytest.Provider(`,"login":{"clientId":"a"}`)}
	proofs := []string{"config/auth", gatewaytest.Provider(`,"dpop":true`)}
	cluster := func(address, more string) []string {
		return []string{"clusters/c", `{"destinations":{"a":"` + address + `"}` + more + `}`}
	}
	send := func(n int) func(*gatewaytest.Fixture) {
		return func(f *gatewaytest.Fixture) {
			for range n {
				f.Get("/x")
			}
		}
	}
	fillQuotas := func(f *gatewaytest.Fixture) {
		quotas, month := f.Gateway.Table().Quotas(), usage.PeriodAt(time.Now(), true)
		for i := range usage.MostCallers {
			quotas.Reserve(strconv.AppendInt(nil, int64(i), 10), month, 1)
		}
	}
	hold := func(f *gatewaytest.Fixture) { f.OpenStream("Accept: text/event-stream", "X-Hang: 1") }
	fillQueue := func(f *gatewaytest.Fixture) {
		hold(f)
		conn, err := net.Dial("tcp", f.Address)
		gatewaytest.MustSucceed(f.T, err)
		f.T.Cleanup(func() { conn.Close() })
		io.WriteString(conn, "GET /x HTTP/1.1\r\nHost: a\r\n\r\n")
		f.AwaitMetric(f.T, `grapevine_queue_waiting{cluster="c"}`, 1)
	}
	return []predictedError{
		{code: "bad_path", request: "GET /a%5Cb", setting: "pathPolicy.allow=backslash in gateway/routes/r"},
		{code: "bad_path", route: `"cluster":"c","pathPolicy":{"refuse":["semicolon"]}`, request: "GET /a;b", setting: "pathPolicy.refuse=semicolon in gateway/routes/r"},
		{code: "bad_path", keys: []string{"routes/admin", `{"path":"/admin/{**r}","cluster":"c"}`}, request: "GET /admin%2Fx", setting: "pathPolicy.allow=encodedSlash"},
		{code: "ambiguous_header", route: `"cluster":"c","headers":[{"name":"X-A","value":"1"}]`, request: "GET /x\nX_A: 1", setting: "headers in gateway/routes/r"},
		{code: "ambiguous_query", route: `"cluster":"c","query":[{"name":"a","value":"1"}]`, request: "GET /x?a=1&a=2", setting: "query and transforms.query in gateway/routes/r"},
		{code: "no_route", route: `"cluster":"c","hosts":["other.test"]`, setting: "hosts, path and the conditions in gateway/routes/"},
		{code: "method_not_allowed", route: `"cluster":"c","methods":["PUT"]`, setting: "methods in gateway/routes/r"},
		{code: "method_not_allowed", request: "POST /ready", setting: "paths in gateway/config/ready"},
		{code: "method_not_supported", request: "CONNECT /x", setting: "none; the client"},
		{code: "loop_detected", request: "GET /x\nVia: " + strings.Repeat("1.1 grapevine, ", 5) + "1.1 a", setting: "backends"},
		{code: "not_ready", request: "GET /ready", before: func(f *gatewaytest.Fixture) { f.Gateway.Drain() }, setting: "gateway/config/ready"},
		{code: "not_ready", keys: append(cluster("DEAD", ""), "config/ready", `{"require":["c"]}`), before: send(5), request: "GET /ready", setting: "require in gateway/config/ready"},
		{code: "route_quarantined", route: `"cluster":"c","later":1`, setting: "gateway/routes/r; agent status"},
		{code: "route_quarantined", keys: []string{"config/access", `{"later":1}`}, setting: "gateway/config/access"},
		{code: "fault_injected", route: `"cluster":"c",` + gatewaytest.Injected(`"status":502`), setting: "fault in gateway/routes/r"},
		{code: "maintenance", before: func(f *gatewaytest.Fixture) { f.Maintain("c", "on") }, setting: "gateway/maintenance/c; agent maintenance off c ends it"},
		{code: "maintenance", before: func(f *gatewaytest.Fixture) { f.Maintain("", "on") }, setting: "gateway/maintenance; agent maintenance off ends it"},

		{code: "credentials_missing", route: apiKey, setting: "credentials in gateway/routes/r"},
		{code: "credentials_wrong", route: apiKey, request: "GET /x?key=a", setting: "gateway/consumers/"},
		{code: "credentials_ambiguous", route: apiKey, request: "GET /x?key=a\nX-API-Key: b", setting: "credentials in gateway/routes/r"},
		{code: "requirement_unmet", keys: []string{"requirements/all", `{"paths":["/**"],"listeners":["internal"]}`}, request: "GET /x", setting: "gateway/requirements/all"},
		{code: "consumer_not_allowed", route: apiKey, keys: []string{"consumers/app", consumer}, request: "GET /x?key=k", setting: "routes in gateway/consumers/"},
		{code: "login_required", route: `"cluster":"c","auth":{"login":true}`, keys: login, setting: "auth.login in gateway/routes/r"},
		{code: "login_unavailable", route: `"cluster":"c","auth":{"login":true}`, keys: login, request: "GET /x\nAccept: text/html", setting: "authority and login"},
		{code: "token_missing", route: tokens, keys: auth, setting: "requireAuth and auth in gateway/routes/r"},
		{code: "token_invalid", route: tokens, keys: auth, request: "GET /x\nAuthorization: Bearer x", setting: "issuers, audience"},
		{code: "use_dpop_nonce", route: tokens, keys: proofs, request: "GET /x\nPROOF", setting: "dpop"},
		{code: "invalid_dpop_proof", route: tokens, keys: proofs, request: "GET /y\nPROOF", setting: "dpop"},
		{code: "token_invalid", route: `"cluster":"c","auth":{"requireProof":true}`, keys: proofs, request: "GET /x\nTOKEN", setting: "auth.requireProof in gateway/routes/r"},
		{code: "authorization_ambiguous", route: tokens, keys: auth, request: "GET /x\nTOKEN\nTOKEN", setting: "auth.tokenQuery"},
		{code: "claim_missing", route: `"cluster":"c","auth":{"claims":[{"type":"role"}]}`, keys: auth, request: "GET /x\nTOKEN", setting: "auth.claims in gateway/routes/r"},
		{code: "token_keys_unavailable", route: tokens, keys: []string{"config/auth", `{"providers":{"main":{"authority":"https://other.test"}}}`}, request: "GET /x\nTOKEN", setting: "authority and ca"},
		{code: "forward_auth_failed", route: `"cluster":"c","forwardAuth":{"url":"DEAD/check"}`, observed: true, setting: "forwardAuth in gateway/routes/r"},

		{code: "tenant_missing", route: `"cluster":"c","requireTenant":true`, keys: []string{"config/tenancy", tenancy}, setting: "requireTenant in gateway/routes/r"},
		{code: "tenant_unknown", keys: []string{"config/tenancy", tenancy}, request: "GET /x\nHost: a.example.com", setting: "acceptUnknown"},
		{code: "tenant_disabled", keys: []string{"config/tenancy", tenancy, "tenants/a", `{"enabled":false}`}, request: "GET /x\nHost: a.example.com", setting: "enabled in gateway/tenants/"},
		{code: "tenant_quarantined", keys: []string{"config/tenancy", tenancy, "tenants/a", `[]`}, request: "GET /x\nHost: a.example.com", setting: "gateway/tenants/"},
		{
			code: "tenant_override_forbidden", route: tokens, keys: append([]string{"config/tenancy", `{"domain":"example.com","override":"allowlist"}`, "tenants/a", `{}`}, auth...),
			request: "GET /x\nHost: a.example.com\nTOKEN", setting: "override, adminClaim",
		},
		{code: "client_blocked", keys: []string{"blocks/127.0.0.0/8", `{"until":"2999-01-01T00:00:00Z"}`}, setting: "agent block remove 127.0.0.0/8"},
		{code: "client_not_allowed", route: `"cluster":"c","ipAllowList":["10.0.0.0/8"]`, setting: "ipAllowList and ipDenyList in gateway/routes/r"},
		{code: "client_certificate_required", keys: []string{"secrets/ca", "CA", "config/https", `{"clientCertificates":{"ca":"secret:ca"}}`}, setting: "clientCertificates.allowPlainHttp"},
		{code: "origin_not_allowed", route: `"cluster":"c","cors":{"origins":["https://a.test"]}`, request: "OPTIONS /x\nOrigin: https://b.test\nAccess-Control-Request-Method: GET", setting: "cors.origins in gateway/routes/r"},

		{code: "file_not_found", route: `"static":{"directory":"SITE"}`, setting: "static in gateway/routes/r"},
		{code: "precondition_failed", route: `"static":{"directory":"SITE"}`, request: "GET /a.txt\nIf-Match: \"old\"", setting: "none; the client"},
		{code: "range_not_satisfiable", route: `"static":{"directory":"SITE"}`, request: "GET /a.txt\nRange: bytes=99-", setting: "none; the client"},

		{code: "body_too_large", route: `"cluster":"c","limits":{"maxBodyBytes":"1KB"}`, request: "POST /x\nContent-Length: 5000", setting: "limits.maxBodyBytes in gateway/routes/r"},
		{
			code: "body_too_large", keys: []string{"config/tenancy", tenancy, "tenants/a", `{"limits":{"maxBodyBytes":"1KB"}}`},
			request: "POST /x\nHost: a.example.com\nContent-Length: 5000", setting: "limits.maxBodyBytes in gateway/tenants/a",
		},
		{code: "body_too_large", keys: []string{"config/edge", `{"maxBodyBytes":"1KB"}`}, request: "POST /x\nContent-Length: 5000", setting: "maxBodyBytes in gateway/config/edge"},
		{code: "rate_limited", route: `"cluster":"c","limits":{"rate":"p"}`, keys: []string{"policies/p", `{"limit":1,"window":"1h","scope":"cluster"}`}, before: send(1), setting: "limit, window and burst in gateway/policies/p"},
		{code: "rate_limited", keys: []string{"config/edge", `{"permitLimit":1,"window":"1h","scope":"cluster"}`}, before: send(1), setting: "permitLimit and window in gateway/config/edge"},
		{code: "rate_limited", route: `"cluster":"c","limits":{"rate":"p"}`, keys: []string{"policies/p", `{"limit":1,"window":"1h"}`}, before: send(1), setting: "limit, window and burst in gateway/policies/p"},
		{code: "rate_limited", keys: []string{"config/edge", `{"permitLimit":1,"window":"1h"}`}, before: send(1), setting: "permitLimit and window in gateway/config/edge"},
		{code: "quota_exceeded", route: `"cluster":"c","limits":{"rate":"p"}`, keys: []string{"policies/p", `{"by":"all","quota":{"limit":1}}`}, before: send(1), setting: "quota in gateway/policies/p"},
		{code: "too_many_callers", route: `"cluster":"c","limits":{"rate":"p"}`, keys: []string{"policies/p", `{"by":"all","quota":{"limit":1}}`}, before: fillQuotas, setting: "quota in gateway/policies/p"},
		{code: "overloaded", route: `"cluster":"c","limits":{"maxConcurrent":1}`, before: hold, setting: "limits.maxConcurrent in gateway/routes/r"},
		{code: "overloaded", keys: cluster("GOOD", `,"maxConcurrent":1`), before: hold, setting: "maxConcurrent in gateway/clusters/c"},
		{code: "overloaded", keys: cluster("GOOD", `,"maxConnections":1`), before: hold, setting: "maxConnections in gateway/clusters/c"},
		{code: "overloaded", keys: []string{"config/edge", gatewaytest.SmallBudget}, before: func(f *gatewaytest.Fixture) { f.TakeBytes(4 << 20) }, setting: "maxInflightBytes in gateway/config/edge"},
		{code: "queue_full", keys: cluster("GOOD", `,"maxConnections":1,"queue":{"size":1,"timeout":"1h"}`), before: fillQueue, setting: "queue.size in gateway/clusters/c"},
		{code: "too_many_connections", route: `"cluster":"c","limits":{"maxLongLived":1}`, before: hold, request: stream, setting: "limits.maxLongLived in gateway/routes/r"},
		{code: "too_many_connections", keys: cluster("GOOD", `,"maxLongLived":1`), before: hold, request: stream, setting: "maxLongLived in gateway/clusters/c"},
		{code: "too_many_connections", keys: []string{"config/edge", `{"maxLongLived":1}`}, before: hold, request: stream, setting: "maxLongLived in gateway/config/edge"},
		{code: "too_many_connections", keys: []string{"config/edge", `{"maxLongLivedPerClient":1}`}, before: hold, request: stream, setting: "maxLongLivedPerClient in gateway/config/edge"},

		{code: "no_destination", keys: []string{"clusters/c", `{"destinations":{"a":{"address":"GOOD","weight":0}}}`}, setting: "destinations in gateway/clusters/c"},
		{code: "no_destination", keys: cluster("GOOD", `,"versions":{"enabled":true}`), request: "GET /x\nX-Api-Version: 7", setting: "versions in gateway/clusters/c"},
		{code: "no_healthy_destination", keys: cluster("DEAD", ""), observed: true, setting: "destinations and health in gateway/clusters/c"},
		{code: "no_healthy_destination", keys: cluster("SELFSIGNED", ""), observed: true, setting: "tls in gateway/clusters/c"},
		{code: "circuit_open", keys: cluster("DEAD", `,"resilience":{"circuitBreaker":{"minimumThroughput":2,"failureThreshold":2,"breakDuration":"10m"}}`), before: send(2), setting: "resilience.circuitBreaker in gateway/clusters/c"},
		{code: "bad_response", keys: cluster("BROKEN", ""), observed: true, setting: "http2 in gateway/clusters/c"},
		{code: "timeout", route: `"cluster":"c","timeout":"50ms"`, keys: cluster("SILENT", ""), observed: true, setting: "timeout in gateway/routes/r"},
		{code: "timeout", keys: cluster("SILENT", `,"resilience":{"timeout":"50ms"}`), observed: true, setting: "resilience.timeout in gateway/clusters/c"},
		{code: "timeout", route: `"cluster":"c","timeout":"1h"`, keys: append(cluster("SILENT", ""), "config/timeouts", `{"cap":"50ms"}`), observed: true, setting: "cap in gateway/config/timeouts"},
		{code: "connect_timeout", keys: append(cluster("SILENTTLS", ""), "config/timeouts", `{"connect":"50ms"}`), observed: true, setting: "connect in gateway/config/timeouts"},
		{code: "tunnel_disconnected", request: "GET /shop", observed: true, setting: "hold in gateway/routes/shop", before: func(f *gatewaytest.Fixture) {
			f.Put("gateway/config/timeouts", `{"timeout":"50ms"}`)
			a := gatewaytest.AnnounceTo(f.T, f)
			a.Do(a.Own.Put(gatewaytest.InstanceKey("shop/t"), []byte(`{"path":"/shop","tunnel":true}`)))
		}},
		{code: "no_endpoint", request: "GET /shop/b", setting: "endpoints in the announcements of route shop", before: func(f *gatewaytest.Fixture) {
			a := gatewaytest.AnnounceTo(f.T, f)
			a.AnnounceShop("1", testutil.RefusingURL(), "endpointsDigest", a.Listed(`[{"method":"GET","path":"/a"}]`))
		}},
	}
}

// invalidHeaders are the kinds of invalid HTTP that a Question can express.
func invalidHeaders() (list []predictedError) {
	for code, request := range map[string]string{
		"bad_content_length":    "POST /x\nContent-Length: -1",
		"many_content_lengths":  "POST /x\nContent-Length: 1\nContent-Length: 2",
		"length_and_coding":     "POST /x\nContent-Length: 1\nTransfer-Encoding: chunked",
		"underscore_framing":    "POST /x\nContent_Length: 1",
		"bad_transfer_encoding": "POST /x\nTransfer-Encoding: chunked, chunked",
		"coding_not_supported":  "POST /x\nTransfer-Encoding: gzip, chunked",
		"expectation_failed":    "GET /x\nExpect: nothing",
		"control_in_field":      "GET /x\nX-A: a\x01",
		"bad_field_name":        "GET /x\nX(A: 1",
		"space_before_colon":    "GET /x\nX-A : 1",
		"folded_line":           "GET /x\nX-A: 1\n X-B: 2",
		"bare_cr":               "GET /x\nX-A: a\rb",
		"bad_method":            "G(T /x",
		"method_too_long":       strings.Repeat("A", 33) + " /x",
		"target_too_long":       "GET /" + strings.Repeat("a", 9000),
		"too_many_fields":       "GET /x" + strings.Repeat("\nX-A: 1", 101),
	} {
		list = append(list, predictedError{code: code, request: request, setting: "none; the client"})
	}
	return append(list, predictedError{
		code: "head_too_large", keys: []string{"config/timeouts", `{"maxHeadBytes":"8KiB"}`}, request: "GET /x\nX-A: " + strings.Repeat("a", 9000), setting: "maxHeadBytes",
	})
}

// Explain names the status and the code that a request then receives, and the setting that governs them.
func TestExplainPredictsErrors(t *testing.T) {
	t.Parallel()
	rows := predictedErrors()
	if !gatewaytest.OverNetHTTP { // net/http has its own parser
		rows = append(rows, invalidHeaders()...)
	}
	for _, tt := range rows {
		t.Run(tt.code, func(t *testing.T) {
			f, request := tt.start(t)
			if tt.observed {
				if e := explainFromLoopback(f, request); e.Status != 0 {
					t.Errorf("before any attempt: explained as %d %s", e.Status, e.Code)
				}
				f.Send(request)
			}
			e, got := explainFromLoopback(f, request), f.Send(request)
			if got.WantProblem(t, e.Status, tt.code); e.Code != tt.code || e.Observed != tt.observed || !strings.Contains(e.Setting, tt.setting) {
				t.Errorf("explained as %d %s, observed %t, setting %q: %s; want the setting %q", e.Status, e.Code, e.Observed, e.Setting, e.Detail, tt.setting)
			}
		})
	}
}

// start returns a gateway with the row's configuration, and the row's request.
func (tt predictedError) start(t *testing.T) (f *gatewaytest.Fixture, request string) {
	site := tree(t, map[string]string{"a.txt": "a"})
	f = gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{
		Secrets: gatewaytest.PlainSecrets{}, FileRoots: []string{site}, Tunnels: gatewaytest.DialFunc(func() (net.Conn, error) { return nil, tunnel.ErrDisconnected }),
	})
	issuer := jwttest.New("https://issuer.test")
	good, _ := gatewaytest.StreamBackend(t)
	silent := gatewaytest.TCP(t, func(c net.Conn) { io.Copy(io.Discard, c); c.Close() })
	selfSigned := gatewaytest.NewTLSBackend(t, func(http.ResponseWriter, *http.Request) {})
	fill := strings.NewReplacer("GOOD", good, "DEAD", testutil.RefusingURL(), "SILENTTLS", strings.Replace(silent, "http", "https", 1), "SILENT", silent,
		"BROKEN", gatewaytest.TCP(t, func(c net.Conn) { c.Read(make([]byte, 4096)); c.Close() }), "SELFSIGNED", selfSigned.URL, "SITE", site,
		"PROOF", dpoptest.New(issuer).Headers(""), "TOKEN", gatewaytest.Bearer(issuer, nil), "CA", fmt.Sprintf("%q", certstest.NewAuthority(t, "CA").Chain())).Replace
	f.Put("gateway/jwks/main", issuer.Document())
	f.Put("gateway/clusters/c", fill(`{"destinations":{"a":"GOOD"}}`))
	for i := 0; i < len(tt.keys); i += 2 {
		f.Put("gateway/"+tt.keys[i], fill(tt.keys[i+1]))
	}
	f.Put("gateway/routes/r", fill(`{"path":"/{**rest}",`+cmp.Or(tt.route, `"cluster":"c"`)+`}`))
	if tt.before != nil {
		tt.before(f)
	}
	return f, fill(cmp.Or(tt.request, "GET /x"))
}

// explainFromLoopback explains a request as fixture.send sends it.
func explainFromLoopback(f *gatewaytest.Fixture, request string) gateway.Explanation {
	f.T.Helper()
	q := gatewaytest.Question(request)
	q.URL, q.Client = "http://"+cmp.Or(string(q.Fields.Get("Host")), "gateway.test")+q.URL, netip.MustParseAddr("127.0.0.1")
	q.Fields.Del("Host")
	e, err := f.Gateway.Table().Explain(q)
	if err != nil {
		f.T.Fatal(err)
	}
	return e
}

// An attempt that has failed predicts only those that are like it.
func TestExplainForgetsFailures(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	slow := gatewaytest.Serve(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			<-r.Context().Done()
		}
	})
	limit := func(timeout string, backends ...string) {
		f.Put("gateway/routes/r", fmt.Sprintf(`{"path":"/{**r}","timeout":%q,"backends":["%s"]}`, timeout, strings.Join(backends, `","`)))
	}
	want := func(when, path string, status int) {
		t.Helper()
		if e := explainFromLoopback(f, "GET "+path); e.Status != status {
			t.Errorf("%s: %s is explained as %d, want %d: %s", when, path, e.Status, status, e.Detail)
		}
	}
	limit("50ms", slow)
	f.Get("/slow").WantProblem(t, 504, "timeout")
	want("after a timeout", "/slow", 504)
	want("after a timeout", "/other", 0)
	limit("50ms", slow, gatewaytest.Backend(t, "second"))
	want("with a second backend", "/slow", 0)
	limit("5m", slow)
	want("with a longer timeout", "/slow", 0)
	f.WantStatus("/other", 200)
	limit("50ms", slow)
	want("after a success", "/slow", 0)
	if c, _ := f.Gateway.Table().Cluster("r"); c.Destinations[0].Failure.Cause != "no response within 50ms" || c.Destinations[0].Failure.InARow != 0 {
		t.Errorf("the last failure is %+v", c.Destinations[0].Failure)
	}
}

// The cluster's status, its metric, the failures for events and Explain agree on a backend that accepts no connections.
func TestOneStateOfADestination(t *testing.T) {
	f, dead := gatewaytest.Start(t, ""), testutil.RefusingURL()
	f.Put("gateway/routes/r", gatewaytest.Route("/r", dead))
	for range 5 {
		f.Get("/r").WantProblem(t, 503, "no_healthy_destination")
	}
	c, _ := f.Gateway.Table().Cluster("r")
	d, failed := c.Destinations[0], f.Gateway.FailedDestinations()
	if d.Health != "unhealthy" || d.Use != "last" || !strings.Contains(d.Why, "connection refused") || len(failed) != 1 || failed[0].Reason != d.Why {
		t.Errorf("the destination is %+v, and the failures are %+v", d, failed)
	}
	f.WantMetric(`grapevine_destination_healthy{cluster="r",destination="`+dead+`"}`, 0)
	if e := f.Explain("/r"); e.Status != 503 || !strings.Contains(e.Detail, "connection refused") {
		t.Errorf("explained as %d: %s", e.Status, e.Detail)
	}
}

// The only destination of a cluster is never ejected, but it is reported while its requests fail.
func TestDestinationThatKeepsFailing(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**r}", gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/bad" {
			w.WriteHeader(http.StatusBadGateway)
		}
	})))
	want := func(health string, failures int) {
		t.Helper()
		if c, _ := f.Gateway.Table().Cluster("r"); c.Destinations[0].Health != health || len(f.Gateway.FailedDestinations()) != failures {
			t.Errorf("the destination is %+v, and the failures are %v; want %s", c.Destinations[0], f.Gateway.FailedDestinations(), health)
		}
	}
	for range 5 {
		want("unknown", 0)
		f.WantStatus("/bad", 502)
	}
	want("unhealthy", 1)
	f.WantStatus("/good", 200)
	want("unknown", 0)
}

func TestExplainNamesTheFailingPartOfASplit(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/clusters/good", `{"destinations":{"a":"`+gatewaytest.Backend(t, "a")+`"}}`)
	f.Put("gateway/clusters/bad", `{"destinations":{"a":"`+testutil.RefusingURL()+`"}}`)
	f.Put("gateway/routes/r", `{"path":"/r","split":[{"cluster":"good","weight":3},{"cluster":"bad","weight":1}]}`)
	for range 4 {
		f.Get("/r")
	}
	if !f.Explain("/r").Split[0].Chosen { // the rotation starts at random
		f.Get("/r")
	}
	testutil.Contains(t, f.Explain("/r").Detail, "25% of the route's requests go to cluster bad, and fail with no_healthy_destination.")
}

func TestExplainForgetsAReplacedBackend(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/r", testutil.RefusingURL()))
	f.Get("/r")
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.Backend(t, "a")))
	if e := f.Explain("/r"); e.Status != 0 || e.Recent != nil {
		t.Errorf("explained as %d, after %+v", e.Status, e.Recent)
	}
}
