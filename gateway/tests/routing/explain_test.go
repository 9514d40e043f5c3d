package routing_test

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/upstream"
)

// counted matches the words that follow a number.
var counted = regexp.MustCompile(`(segment|parameter|condition)s? against`)

// rows returns the candidates, one per line. It changes plurals to the singular.
func rows(e gateway.Explanation) (lines []string) {
	for _, c := range e.Candidates {
		lines = append(lines, fmt.Sprintf("%s %s: %s", c.ID, c.State, counted.ReplaceAllString(c.Why, "$1 against")))
	}
	return lines
}

func TestExplainCandidates(t *testing.T) {
	const to = "http://127.0.0.1:1"
	f := gatewaytest.Start(t, "routes: {file: {path: '/a/{**r}', backends: ['"+to+"']}}")
	f.Routes(map[string]string{
		"first":  gatewaytest.Forwarding(`"path":"/a/b","order":-5,"methods":["PUT","POST"]`, to),
		"host":   gatewaytest.Forwarding(`"path":"/{x}/b","hosts":["shop.test","*.shop.test"],"headers":[{"name":"X-A","value":"1"}]`, to),
		"wild":   gatewaytest.Forwarding(`"path":"/a/b","hosts":["*.test"],"clients":["10.0.0.0/8","192.0.2.1"]`, to),
		"exact":  gatewaytest.Forwarding(`"path":"/a/b","query":[{"name":"q","regex":"[0-9]+"}]`, to),
		"second": gatewaytest.Forwarding(`"path":"/a/b","headers":[{"name":"X-B","present":false}]`, to),
		"plain":  gatewaytest.Forwarding(`"path":"/a/b"`, to),
		"same":   gatewaytest.Forwarding(`"path":"/a/{y}"`, to),
		"twin":   gatewaytest.Forwarding(`"path":"/a/{z}"`, to),
		"deep":   gatewaytest.Forwarding(`"path":"/{x}/{y}/{**r}"`, to),
		"expr":   gatewaytest.Forwarding(`"pathRegex":"/a/.*"`, to),
		"last":   gatewaytest.Forwarding(`"path":"/a/b","order":9`, to),
		"never":  gatewaytest.Forwarding(`"path":"/b"`, to),
		"off":    `{"enabled":false,"path":"/a/b"}`,
	})
	later := []string{
		`plain later: 0 condition against 1`, `same later: 1 literal segment against 2`,
		`twin later: 1 literal segment against 2`, `file later: 1 literal segment against 2`, `deep later: 0 literal segment against 2`, `expr later: pathRegex comes after all paths`, `last later: order 9 comes after 0`,
	}
	for _, tt := range []struct {
		request, client string
		want            []string
	}{
		{"GET http://x.shop.test/a/b?q=x\nX-A: 2", "", append([]string{
			`first failed: method GET is not PUT or POST`,
			`host failed: header X-A is "2", not ["1"]`,
			`wild failed: client is unknown, but must be in 10.0.0.0/8 or 192.0.2.1/32`,
			`exact failed: parameter q is "x" and does not match ^(?:[0-9]+)$`,
			`second taken: first route whose conditions are met`,
		}, later...)},
		{"GET http://shop.test/a/b", "10.9.9.9", append([]string{
			`first failed: method GET is not PUT or POST`,
			`host failed: header X-A is missing`,
			`wild taken: first route whose conditions are met`,
			`exact later: any host comes after a wildcard host`, `second later: any host comes after a wildcard host`,
		}, anyHost(later, "a wildcard host")...)},
		{"GET http://shop.test/a/b\nX-A: 1", "6.6.6.6", append([]string{
			`first failed: method GET is not PUT or POST`,
			`host taken: first route whose conditions are met`,
			`wild later: a wildcard host comes after an exact host`,
			`exact later: any host comes after an exact host`, `second later: any host comes after an exact host`,
		}, anyHost(later, "an exact host")...)},
		{"POST /a/b\nX-B: 1", "", []string{
			`first taken: first route whose conditions are met`, `exact later: order 0 comes after -5`, `second later: order 0 comes after -5`,
			`plain later: order 0 comes after -5`, `same later: order 0 comes after -5`, `twin later: order 0 comes after -5`, `file later: order 0 comes after -5`,
			`deep later: order 0 comes after -5`, `expr later: order 0 comes after -5`, `last later: order 9 comes after -5`,
		}},
		{"GET /a/b\nX-B: 1", "", []string{
			`first failed: method GET is not PUT or POST`, `exact failed: parameter q is missing`, `second failed: header X-B must not be present`,
			`plain taken: first route whose conditions are met`, `same later: 1 literal segment against 2`,
			`twin later: 1 literal segment against 2`, `file later: 1 literal segment against 2`, `deep later: 0 literal segment against 2`, `expr later: pathRegex comes after all paths`, `last later: order 9 comes after 0`,
		}},
		{"GET http://other.example/a/c", "", []string{
			`same taken: first route whose conditions are met`, `twin later: its id comes after "same"`, `file later: a catch-all comes after paths without one`,
			`deep later: 0 literal segment against 1`, `expr later: pathRegex comes after all paths`,
		}},
		{"GET /z/y", "", []string{`deep taken: first route whose conditions are met`}},
		{"GET /z", "", nil},
	} {
		q := gatewaytest.Question(tt.request)
		if tt.client != "" {
			q.Client = netip.MustParseAddr(tt.client)
		}
		e, err := f.Gateway.Table().Explain(q)
		if err != nil {
			t.Fatal(err)
		}
		if e.Match == "/a/b" {
			tt.want = append(tt.want, "off disabled: it would match, but enabled is false")
		}
		if diff := cmp.Diff(tt.want, rows(e)); diff != "" {
			t.Errorf("%q (-want +got):\n%s", tt.request, diff)
		}
		if e.Client != tt.client {
			t.Errorf("%q: client %q; want %q", tt.request, e.Client, tt.client)
		}
	}
	e := f.ExplainRequest("GET http://X.Shop.test:80/a/b")
	want := []gateway.Candidate{
		{ID: "host", Host: "*.shop.test", Path: "/{x}/b", Source: "operator", State: "failed", Why: "header X-A is missing"},
		{ID: "wild", Host: "*.test", Path: "/a/b", Source: "operator", State: "failed", Why: "client is unknown, but must be in 10.0.0.0/8 or 192.0.2.1/32"},
	}
	if diff := cmp.Diff(want, e.Candidates[1:3]); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if c := e.Candidates[0]; c.Order != -5 || c.Host != "" {
		t.Errorf("first: %+v", c)
	}
	for _, c := range e.Candidates {
		if c.ID == "file" && c.Source != "static" || c.ID == "expr" && c.Path != "~ /a/.*" {
			t.Errorf("%+v", c)
		}
	}
	f.Put("gateway/routes/deep", gatewaytest.Forwarding(`"path":"/{x}/{y}"`, to))
	f.Put("gateway/routes/wide", gatewaytest.Forwarding(`"path":"/{x}/{y}/{**r}"`, to))
	f.Put("gateway/routes/longer", gatewaytest.Forwarding(`"path":"/{x}/{y}","hosts":["*.a.b"]`, to))
	f.Put("gateway/routes/shorter", gatewaytest.Forwarding(`"path":"/{x}/{y}","hosts":["*.b"]`, to))
	f.Put("gateway/routes/deep2", gatewaytest.Forwarding(`"path":"/{z}/{y}"`, to))
	for request, want := range map[string][]string{
		"GET /z/y":             {`deep taken: first route whose conditions are met`, `deep2 later: its id comes after "deep"`, `wide later: a catch-all comes after paths without one`},
		"GET http://x.a.b/z/y": {`longer taken: first route whose conditions are met`, `shorter later: its wildcard host is shorter`},
	} {
		if got := rows(f.ExplainRequest(request)); !slices.Equal(got[:len(want)], want) {
			t.Errorf("%s: %q; want %q", request, got, want)
		}
	}
}

// anyHost returns the lines of the later candidates for the case that a route with a host is chosen.
func anyHost(later []string, what string) (lines []string) {
	for _, line := range later {
		id, _, _ := strings.Cut(line, " ")
		if id == "last" {
			lines = append(lines, `last later: order 9 comes after 0`)
			continue
		}
		lines = append(lines, id+" later: any host comes after "+what)
	}
	return lines
}

func TestExplainOutcome(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/clusters/c", `{"loadBalancing":"random","destinations":{"a":{"address":"http://127.0.0.1:1","weight":3},"b":"http://127.0.0.1:2"}}`)
	f.Put("gateway/clusters/none", `{"destinations":{"a":{"address":"http://127.0.0.1:1","weight":0}}}`)
	f.Routes(map[string]string{
		"r": `{"path":"/r/{**x}","pathRemovePrefix":"/r","cluster":"c","transforms":{"request":{"set":{"Host":"inner.test","X-S":"1"},"append":{"X-L":"b"},"remove":["X-G"]},
			"query":{"set":{"t":"1"}}}}`,
		"post":     gatewaytest.Forwarding(`"path":"/post","methods":["PUT","POST"]`, "http://127.0.0.1:1"),
		"query":    gatewaytest.Forwarding(`"path":"/query","query":[{"name":"a","value":"1"}]`, "http://127.0.0.1:1"),
		"rest":     gatewaytest.Forwarding(`"path":"/query/{**r}"`, "http://127.0.0.1:1"),
		"none":     `{"path":"/none","cluster":"none"}`,
		"redirect": `{"path":"/redirect/{id}","redirect":{"to":"/to/{id}","status":307}}`,
		"respond":  `{"path":"/respond","respond":{"body":"hi"}}`,
		"bad":      gatewaytest.Forwarding(`"path":"/bad","fromTheFuture":1`, "http://127.0.0.1:1"),
		"write":    gatewaytest.Forwarding(`"path":"/write/{**r}","rewrite":{"regex":"^/write/(.)-","to":"/$1."}`, "http://127.0.0.1:1"),
		"admin":    gatewaytest.Forwarding(`"path":"/query/admin/{**r}"`, "http://127.0.0.1:1"),
	})
	etag := f.Get("/respond").Header.Get("ETag")
	for _, tt := range []struct {
		request, route, code, detail string
		status                       int
	}{
		{"GET /r/a", "r", "", "Route r forwards the request to cluster c.", 0},
		{"GET /nowhere", "", "no_route", "No route matches this host and path.", 404},
		{"GET /post", "", "method_not_allowed", "Routes for this path accept only POST, PUT.", 405},
		{"GET /none", "none", "no_destination", "Route none matches, but its cluster none has no destination.", 503},
		{"GET /redirect/x?y", "redirect", "", "Route redirect redirects to /to/x?y", 307},
		{"GET /respond", "respond", "", "Route respond responds without a backend.", 200},
		{"GET /respond\nIf-None-Match: " + etag, "respond", "", "Route respond responds without a backend.", 304},
		{"GET /bad", "bad", "route_quarantined", "Route bad has no valid configuration: unknown field \"fromTheFuture\"", 503},
		{"GET /query?a=%zz", "", "ambiguous_query", `query: "%zz" is not a valid escape`, 400},
		{"GET /query?a=1&a=2", "", "ambiguous_query", `parameter "a" occurs more than once`, 400},
		{"GET /r/?a;t", "r", "ambiguous_query", `query: unescaped ';'`, 400},
		{"GET /write/.-/x", "write", "bad_path", "the rewrite creates a dot segment", 400},
		{"GET /..", "", "bad_path", `".." climbs above the root`, 400},
		{"GET /query/admin%2Fx", "", "bad_path", `read it as the path of another route`, 400},
		{"GET /ready", "", "", "The gateway responds to health probes itself; they reach no route.", 200},
		{"HEAD /HEALTH/live/", "", "", "The gateway responds to health probes itself; they reach no route.", 200},
	} {
		e := f.ExplainRequest(tt.request)
		if e.Status != tt.status || e.Code != tt.code || e.Route != tt.route || !strings.Contains(e.Detail, tt.detail) {
			t.Errorf("%q: %d %s by %q: %s; want %d %s by %q: %s", tt.request, e.Status, e.Code, e.Route, e.Detail, tt.status, tt.code, tt.route, tt.detail)
		}
		if (e.Forward != nil) != (tt.status == 0 || tt.code == "no_destination") {
			t.Errorf("%q: forward %+v", tt.request, e.Forward)
		}
		if got := f.Send(tt.request); tt.status != 0 && got.StatusCode != tt.status {
			t.Errorf("%q: got status %d; Explain says %d", tt.request, got.StatusCode, tt.status)
		}
	}
	if got := f.ExplainRequest("GET /query/admin%2Fx"); !slices.Equal(rows(got), []string{"rest failed: it would be taken, but the request is refused"}) {
		t.Errorf("refused: %q", rows(got))
	}
	if got := f.ExplainRequest("GET /ready"); got.Candidates == nil || len(got.Candidates) > 0 {
		t.Errorf("candidates of a probe: %v", got.Candidates)
	}

	e := f.ExplainRequest("POST http://Shop.Test:81/r/a%2Fb?x=%2f&t=0\nX-S: 0\nx_s: 0\nX-L: a\nX-G: 1\nX-Kept: 1")
	if table := f.Gateway.Table(); e.Rev != table.Rev().String() || e.Hash != table.Hash() {
		t.Errorf("rev %s, hash %s; want the table's", e.Rev, e.Hash)
	}
	if e.Method != "POST" || e.Host != "shop.test" || e.Path != "/r/a%2Fb" || e.Match != "/r/a%2Fb" {
		t.Errorf("asked: %+v", e)
	}
	want := &upstream.Forward{
		Cluster: "c", Balancing: "random", Destinations: []upstream.ForwardDestination{
			{Address: "http://127.0.0.1:1", Name: "a", Weight: 3, Health: "unknown", Use: "yes"}, {Address: "http://127.0.0.1:2", Name: "b", Weight: 1, Health: "unknown", Use: "yes"},
		},
		Method: "POST", Target: "/a%2Fb?x=%2f&t=1", Host: "inner.test", Fields: []string{"X-S: 1", "X-L: a", "X-Kept: 1", "X-L: b"},
	}
	if diff := cmp.Diff(want, e.Forward, cmpopts.IgnoreFields(upstream.ForwardDestination{}, "Failure")); diff != "" {
		t.Errorf("forward (-want +got):\n%s", diff)
	}
	if e := f.ExplainRequest("GET /r//%7e/"); e.Match != "/r/~/" || e.Path != "/r//%7e/" || e.Forward.Target != "/~/?t=1" || e.Forward.Host != "inner.test" {
		t.Errorf("restructured: %+v %+v", e, e.Forward)
	}
}

func TestQuestions(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Routes(map[string]string{
		"r":    gatewaytest.Forwarding(`"path":"/{**r}"`, "http://127.0.0.1:1"),
		"shop": gatewaytest.Forwarding(`"path":"/{**r}","hosts":["shop.test"]`, "http://127.0.0.1:1"),
		"tls":  gatewaytest.Forwarding(`"path":"/{**r}","clients":["10.0.0.0/8"],"hosts":["client.test"]`, "http://127.0.0.1:1"),
	})
	for url, want := range map[string]string{ // host, path as sent, target, route
		"/a?b":                     " /a /a?b r",
		"/a#b?c":                   " /a /a r",
		"http://shop.test":         "shop.test / / shop",
		"HTTPS://Shop.Test.:443/a": "shop.test /a /a shop",
		"http://shop.test?x":       "shop.test / /?x shop",
		"http://shop.test?x/y":     "shop.test / /?x/y shop",
		"http://shop.test#x/y?z":   "shop.test / / shop",
		"http://shop.test/#x":      "shop.test / / shop",
		"http://shop.test/a/../b":  "shop.test /a/../b /b shop",
		"http://[::1]:80/":         "[::1] / / r",
		"shop.test/a":              "shop.test /a /a shop",
		"shop.test:8080":           "shop.test / / shop",
		"shop.test?u=http://a":     "shop.test / /?u=http://a shop",
		"ws://shop.test/a":         "shop.test /a /a shop",
		"WSS://shop.test/a":        "shop.test /a /a shop",
		"//shop.test/a":            " //shop.test/a /shop.test/a r",
	} {
		e, err := f.Gateway.Table().Explain(gateway.Question{URL: url})
		if err != nil {
			t.Errorf("%s: %v", url, err)
			continue
		}
		if got := fmt.Sprint(e.Host, " ", e.Path, " ", e.Forward.Target, " ", e.Route); got != want || e.Method != "GET" {
			t.Errorf("%s: %s %s; want %s", url, e.Method, got, want)
		}
	}
	for url, want := range map[string]string{
		"":                     "must begin with a host",
		"ftp://shop.test/":     "must begin with a host",
		"http:/shop.test":      "must begin with a host",
		"http://user@shop/":    `host "user@shop" is not a valid name`,
		"http://sh op/":        `host "sh op" is not a valid name`,
		"http://[::1/":         `host "[::1" is not a valid name`,
		"http://shop:port/":    `host "shop:port" is not a valid name`,
		"http://shop\x00.test": "is not a valid name",
		"/a%zz":                "%zz is not a valid escape",
		"/a\x01":               "as escapes",
	} {
		if e, err := f.Gateway.Table().Explain(gateway.Question{URL: url}); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "url ") {
			t.Errorf("%q: %+v, %v; want %s", url, e, err, want)
		}
	}
	for client, want := range map[string]string{"10.1.2.3": "tls", "::ffff:10.1.2.3": "tls", "11.1.2.3": "r", "::1": "r"} {
		e, err := f.Gateway.Table().Explain(gateway.Question{URL: "http://client.test/", Client: netip.MustParseAddr(client)})
		if err != nil || e.Route != want {
			t.Errorf("client %s: %s, %v; want %s", client, e.Route, err, want)
		}
	}
	fields := exchange.Fields{{Name: []byte("X-A"), Value: []byte("1")}}
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/{**r}","transforms":{"request":{"set":{"X-A":"2"}}}`, "http://127.0.0.1:1"))
	if _, err := f.Gateway.Table().Explain(gateway.Question{URL: "/", Fields: fields}); err != nil || string(fields[0].Value) != "1" {
		t.Errorf("Explain changed the question's fields to %s, %v", fields[0].Value, err)
	}
	if e := f.ExplainRequest("get /"); e.Method != "GET" {
		t.Errorf("method %s", e.Method)
	}
}

// Explain adds to a question the same header fields that a real request has when it is matched.
func TestExplainSeesWhatRoutesSee(t *testing.T) {
	f := gatewaytest.Start(t, "config: {headers: {trustedProxies: [loopback]}}")
	f.Routes(map[string]string{
		"tls":   gatewaytest.Forwarding(`"path":"/{**r}","headers":[{"name":"X-Forwarded-Proto","value":"http"}],"hosts":["tls.test"]`, gatewaytest.Backend(t, "tls")),
		"port":  gatewaytest.Forwarding(`"path":"/{**r}","headers":[{"name":"X-Forwarded-Port","value":"81"},{"name":"X-Forwarded-Host","regex":".*:81"}]`, gatewaytest.Backend(t, "port")),
		"plain": gatewaytest.Forwarding(`"path":"/{**r}"`, gatewaytest.Backend(t, "plain")),
		"named": gatewaytest.Forwarding(`"path":"/{**r}","headers":[{"name":"X-A","present":true}]`, gatewaytest.Backend(t, "named")),
		"post":  gatewaytest.Forwarding(`"path":"/post","methods":["POST"]`, gatewaytest.Backend(t, "post")),
	})
	f.Put("gateway/config/ready", `{"require":["nobody"]}`)
	for _, tt := range []struct{ request, asked, want string }{
		{"GET /x\nHost: tls.test", "GET http://tls.test/x", "tls"},
		{"GET /x\nHost: tls.test\nX-Forwarded-Proto: https", "GET https://tls.test/x", "plain"},
		{"GET /x\nHost: tls.test\nX-Forwarded-Proto: https", "GET http://tls.test/x\nX-Forwarded-Proto: https", "plain"},
		{"GET /x\nHost: tls.test\nX_Forwarded_Proto: https", "GET http://tls.test/x\nX_Forwarded_Proto: https", "tls"},
		{"GET /x\nHost: a.test:81", "GET http://a.test:81/x", "port"},
		{"GET /x\nX-A: 1", "GET /x\nX-A: 1", "named"},
		{"GET /x\nX-A: 1\nConnection: X-A", "GET /x\nX-A: 1\nConnection: X-A", "plain"},
		{"GET /alive", "GET /alive", "200"},
		{"POST /alive", "POST /alive", "405"},
		{"GET /ready", "GET /ready", "503"},
		{"DELETE /ready", "DELETE /ready", "405"},
		{"CONNECT /post", "CONNECT /post", "501"},
		{"CONNECT /ready", "CONNECT /ready", "501"},
	} {
		if gatewaytest.OverNetHTTP && tt.want == "501" {
			continue // only the engine of package http1 passes these on
		}
		e := f.ExplainRequest(tt.asked)
		explained := e.Route
		if e.Status != 0 {
			explained = fmt.Sprint(e.Status)
		}
		if explained != tt.want {
			t.Errorf("%q: %s explained with %q, %s; want %s", tt.asked, explained, e.Detail, rows(e), tt.want)
		}
		got := f.Send(tt.request)
		if outcome := fmt.Sprint(got.StatusCode); outcome != tt.want && got.Outcome(t) != tt.want {
			t.Errorf("%q: got %d %s; want %s", tt.request, got.StatusCode, got.Body, tt.want)
		}
	}
}

func TestWebSocketURLAsksForAnUpgrade(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/r"`, "http://127.0.0.1:1"))
	f.Put("gateway/config/https", `{"redirect":true}`) // WebSockets are exempt
	for url, want := range map[string]string{"ws://a.test/r": "r", "a.test/r": ""} {
		if e, err := f.Gateway.Table().Explain(gateway.Question{URL: url}); err != nil || e.Route != want {
			t.Errorf("%s: got route %q, %v; want %q", url, e.Route, err, want)
		}
	}
}
