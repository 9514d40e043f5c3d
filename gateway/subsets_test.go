package gateway_test

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/endpoints"
	"grapevine/gateway/exchange"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// listed stores a list of endpoints of the route shop, and returns its digest as JSON.
func (a *announcer) listed(list string) string { return a.listedFor("shop", list) }

func (a *announcer) listedFor(route, list string) string {
	a.t.Helper()
	digest, parts := splitListFor(route, list)
	for _, part := range parts {
		a.do(a.own.Put(part.Key, part.Value))
	}
	return digest
}

func splitList(list string) (digest string, parts []kv.Entry) { return splitListFor("shop", list) }

func splitListFor(route, list string) (digest string, parts []kv.Entry) {
	at := endpoints.Location{Route: route, Digest: endpoints.Digest([]byte(list)), Owner: ownNode}
	return strconv.Quote(at.Digest), at.Split([]byte(list))
}

// announceShop announces an instance of the route shop, which removes the prefix /shop.
func (a *announcer) announceShop(id, address string, pairs ...string) {
	a.t.Helper()
	a.announce("shop/"+id, "/shop/{**rest}", address, append(pairs, "pathRemovePrefix", `"/shop"`)...)
}

func TestVersions(t *testing.T) {
	t.Parallel()
	a := announceTo(t, start(t, ""))
	for _, id := range []string{"1a", "1b", "2a", "2b"} {
		a.announceShop(id, backend(t, id), "version", `"`+id[:1]+`.0.0"`)
	}
	a.get("/shop", "X-Api-Version: 2024-01-01").seen(t) // without the setting, the header belongs to the service
	a.put("gateway/clusters/shop", `{"versions":{}}`)
	a.wantServed("/shop", 4, "1a", "1b", "2a", "2b")
	counts := map[string]int{}
	for i := range 8 {
		version := strconv.Itoa(1 + i%2)
		got := a.get("/shop", "X-Api-Version: "+version+".0.0")
		counts[version+">"+got.seen(t).Backend+" "+got.Header.Get("Vary")]++
	}
	if got := fmt.Sprint(counts); got != "map[1>1a X-Api-Version:2 1>1b X-Api-Version:2 2>2a X-Api-Version:2 2>2b X-Api-Version:2]" {
		t.Errorf("alternating versions: %s", got)
	}
	a.get("/shop", "X-Api-Version: 1.0").wantProblem(t, 503, "no_destination")
	a.get("/shop", "X-Api-Version: 1.0.0", "X-Api-Version: 2.0.0").wantProblem(t, 503, "no_destination")

	a.put("gateway/clusters/shop", `{"versions":{"default":"1.0.0","header":"V"}}`)
	a.wantServed("/shop", 4, "1a", "1b")
	a.announceShop("3", testutil.RefusingURL(), "version", `"3"`)
	a.get("/shop", "V: 3").wantProblem(t, 503, "no_healthy_destination") // no other version is tried
	e, err := a.gateway.Table().Explain(gateway.Question{URL: "/shop", Fields: exchange.Fields{{Name: []byte("V"), Value: []byte("4")}}})
	if err != nil || e.Status != 503 || e.Forward.Version != "4" || e.Forward.Chosen != "" {
		t.Errorf("explanation %+v, %v", e, err)
	}
}

func TestVersionPrecedesAffinity(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	f.put("gateway/clusters/c", fmt.Sprintf(`{"versions":{"default":"1"},"affinity":{"cookie":"s"},
		"destinations":{"a":{"address":%q,"version":"1"},"b":{"address":%q,"version":"2"}}}`, backend(t, "a"), backend(t, "b")))
	f.put("gateway/routes/r", `{"path":"/r","split":[{"cluster":"c","weight":1}]}`)
	cookie, _, _ := strings.Cut(f.get("/r").Header.Get("Set-Cookie"), ";")
	if got := f.get("/r", "Cookie: "+cookie, "X-Api-Version: 2").seen(t).Backend; got != "b" {
		t.Errorf("version 2 is served by %s", got)
	}
}

func TestNeighborRegions(t *testing.T) {
	t.Parallel()
	a := announceTo(t, startWith(t, storeOf(t), gateway.Options{Region: "de", NeighborRegions: []string{"fr", "nl"}}))
	for _, region := range []string{"de", "fr", "nl", "au"} {
		a.announceShop(region, backend(t, region), "region", strconv.Quote(region))
	}
	a.wantServed("/shop", 4, "de")
	a.announceShop("de", testutil.RefusingURL(), "region", `"de"`)
	if got := strings.Join(a.served("/shop", 8), " "); strings.Contains(got, "au") {
		t.Errorf("while the own region refuses connections, requests go to %s", got)
	}
	a.withdraw("shop/de")
	a.wantServed("/shop", 4, "fr", "nl")
	a.put("gateway/clusters/shop", `{"preferRegion":false}`)
	a.wantServed("/shop", 4, "au", "fr", "nl")
	a.delete("gateway/clusters/shop")
	a.drain("shop/fr")
	a.drain("shop/nl")
	a.wantServed("/shop", 4, "au")
}

const shopEndpoints = `[{"method":"GET","path":"/orders/{aLongParameterName}"},
	{"method":"GET","path":"/orders/export","claims":[{"type":"scope","value":"export"}]},
	{"method":"POST","path":"/orders/{id}","requireAuth":true},
	{"path":"/files/{**rest}"},{"path":"/files/private/{name}","requireAuth":true}]`

func TestEndpoints(t *testing.T) {
	t.Parallel()
	f, issuer := startIssuer(t, "")
	a := announceTo(t, f)
	a.announceShop("1", backend(t, "1"), "endpointsDigest", a.listed(shopEndpoints))
	a.get("/shop/orders/7?x=/").seen(t)
	a.get("/shop/orders/export").wantProblem(t, 503, "route_quarantined")
	a.put("gateway/config/auth", provider(""))
	user, exporter := bearer(issuer, nil), bearer(issuer, map[string]any{"scope": "export"})
	const none = "Accept: */*"
	for _, row := range []struct {
		method, path, field string
		want                int
	}{
		{"GET", "/orders/7", none, 200},
		{"PUT", "/orders/7", none, 405},
		{"POST", "/orders/7", none, 401},
		{"POST", "/orders/7", user, 200},
		{"GET", "/orders/7/x", none, 404},
		{"GET", "/orders/export", user, 403},
		{"GET", "/orders/export", exporter, 200},
		{"GET", "/orders/export/", none, 401},
		{"GET", "/orders//%65xport", none, 401},
		{"GET", "/files/../orders/export", none, 401},
		{"GET", "/orders/EXPORT", none, 400},
		{"GET", "/orders/export;a", none, 400},
		{"GET", "/files/private%2Fa", none, 400},
		{"PUT", "/files/A%2Fb;c", none, 200},
	} {
		if got := a.ask(row.method, "/shop"+row.path, row.field); got.StatusCode != row.want {
			t.Errorf("%s %s: got %d %s, want %d", row.method, row.path, got.StatusCode, got.body, row.want)
		}
	}
	e, err := a.gateway.Table().Explain(gateway.Question{Method: "HEAD", URL: "/shop/orders/export"})
	if err != nil || e.Status != 401 || e.Forward.Endpoint.Name != "GET /orders/export" {
		t.Errorf("explanation of HEAD: %+v, %v", e, err)
	}
	for settings, want := range map[string]int{
		`"cluster":"shop"`: 403, `"split":[{"cluster":"shop","weight":1}]`: 403, `"cluster":"shop","requireAuth":true`: 403,
		`"cluster":"shop","auth":{"overrideEndpoints":true}`: 200, `"cluster":"shop","allowAnonymous":true`: 200,
	} {
		a.put("gateway/routes/own", `{"path":"/own/{**rest}","pathRemovePrefix":"/own","pathPrefix":"/orders",`+settings+`}`)
		if got := a.get("/own/export", user); got.StatusCode != want {
			t.Errorf("route with %s: got %d, want %d", settings, got.StatusCode, want)
		}
	}
}

func TestEndpointsDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	f, _ := startIssuer(t, "")
	f.put("gateway/config/auth", provider(""))
	a := announceTo(t, f)
	a.announceShop("1", backend(t, "1"), "version", `"1"`, "endpointsDigest", a.listed(`[{"path":"/both"},{"path":"/old"},{"path":"/a/{x}"}]`))
	a.announceShop("2", backend(t, "2"), "endpointsDigest", a.listed(`[{"path":"/both"},{"path":"/new"},{"path":"/a/{y}","requireAuth":true}]`))
	a.wantServed("/shop/both", 4, "1", "2")
	a.wantServed("/shop/old", 4, "1")
	a.wantServed("/shop/new", 4, "2")
	a.get("/shop/a/1").wantProblem(t, 401, "token_missing")
	a.announceShop("unlisted", backend(t, "unlisted"))
	a.wantServed("/shop/new", 4, "2", "unlisted")
	a.wantServed("/shop/other", 4, "unlisted")
	a.put("gateway/clusters/shop", `{"versions":{"default":"1"}}`)
	a.wantServed("/shop/a/1", 4, "1")
	a.get("/shop/new").wantProblem(t, 404, "no_endpoint")
}

func TestEndpointsWithKeptDotSegments(t *testing.T) {
	a := announceTo(t, start(t, ""))
	a.announceShop("1", backend(t, "1"), "endpointsDigest", a.listed(`[{"path":"/open/{**r}"},{"path":"/own/{**r}","requireAuth":true}]`))
	a.put("gateway/clusters/shop", `{}`)
	a.put("gateway/routes/dots", `{"hosts":["dots.test"],"path":"/{**r}","cluster":"shop","pathPolicy":{"keep":["dotSegment"]}}`)
	a.get("/open/a/../b", "Host: dots.test").seen(t)
	a.get("/own/../open/b", "Host: dots.test").wantProblem(t, 400, "bad_path")
}

func TestIncompleteEndpoints(t *testing.T) {
	t.Parallel()
	a := announceTo(t, start(t, ""))
	digest, parts := splitList(`[{"path":"/a"},` + strings.Repeat(" ", 9000) + `{"path":"/b"}]`)
	a.announceShop("1", backend(t, "1"), "endpointsDigest", digest)
	for _, part := range parts {
		if s := a.instance("shop/1"); s.Serves || !strings.Contains(s.Why, "complete list") {
			t.Fatalf("without %s: %+v", part.Key, s)
		}
		a.do(a.own.Put(part.Key, part.Value))
	}
	a.wantServed("/shop/b", 1, "1")
}

func TestEndpointTimeout(t *testing.T) {
	t.Parallel()
	a := announceTo(t, start(t, `config: {timeouts: {timeout: 1h, cap: 1h}}`))
	silent := serve(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	a.announceShop("1", silent, "endpointsDigest", a.listed(`[{"path":"/short","timeout":"5ms"},{"path":"/long","timeout":"1h"}]`))
	a.get("/shop/short").wantProblem(t, 504, "timeout")
	a.put("gateway/config/timeouts", `{"cap":"5ms"}`)
	a.get("/shop/long").wantProblem(t, 504, "timeout")
}

// A held request passes the steps of its route before the instance and its endpoints exist.
func TestHeldRequestNeedsTheClaims(t *testing.T) {
	t.Parallel()
	arrived := make(chan struct{})
	a := announceTo(t, start(t, "", func(g *gateway.Gateway) {
		g.Use(func(next exchange.Handler) exchange.Handler {
			return exchange.HandlerFunc(func(x *exchange.Exchange) {
				close(arrived)
				next.Serve(x)
			})
		})
	}))
	a.put("gateway/clusters/shop", `{}`)
	a.put("gateway/routes/held", `{"path":"/orders/{**rest}","cluster":"shop","hold":"5m"}`)
	answered := make(chan answer, 1)
	go func() {
		defer close(answered)
		answered <- a.get("/orders/export")
	}()
	<-arrived
	a.announceShop("1", backend(t, "1"), "endpointsDigest", a.listed(shopEndpoints))
	(<-answered).wantProblem(t, 503, "route_quarantined")
}
