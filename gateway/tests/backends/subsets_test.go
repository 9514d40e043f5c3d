package backends_test

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

func splitList(list string) (digest string, parts []kv.Entry) {
	return gatewaytest.SplitListFor("shop", list)
}

func TestVersions(t *testing.T) {
	t.Parallel()
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, ""))
	for _, id := range []string{"1a", "1b", "2a", "2b"} {
		a.AnnounceShop(id, gatewaytest.Backend(t, id), "version", `"`+id[:1]+`.0.0"`)
	}
	a.Get("/shop", "X-Api-Version: 2024-01-01").Seen(t) // without the setting, the header belongs to the service
	a.Put("gateway/clusters/shop", `{"versions":{}}`)
	wantServed(a, "/shop", 4, "1a", "1b", "2a", "2b")
	counts := map[string]int{}
	for i := range 8 {
		version := strconv.Itoa(1 + i%2)
		got := a.Get("/shop", "X-Api-Version: "+version+".0.0")
		counts[version+">"+got.Seen(t).Backend+" "+got.Header.Get("Vary")]++
	}
	if got := fmt.Sprint(counts); got != "map[1>1a X-Api-Version:2 1>1b X-Api-Version:2 2>2a X-Api-Version:2 2>2b X-Api-Version:2]" {
		t.Errorf("alternating versions: %s", got)
	}
	a.Get("/shop", "X-Api-Version: 1.0").WantProblem(t, 503, "no_destination")
	a.Get("/shop", "X-Api-Version: 1.0.0", "X-Api-Version: 2.0.0").WantProblem(t, 503, "no_destination")

	a.Put("gateway/clusters/shop", `{"versions":{"default":"1.0.0","header":"V"}}`)
	wantServed(a, "/shop", 4, "1a", "1b")
	a.AnnounceShop("3", testutil.RefusingURL(), "version", `"3"`)
	a.Get("/shop", "V: 3").WantProblem(t, 503, "no_healthy_destination") // no other version is tried
	e, err := a.Gateway.Table().Explain(gateway.Question{URL: "/shop", Fields: exchange.Fields{{Name: []byte("V"), Value: []byte("4")}}})
	if err != nil || e.Status != 503 || e.Forward.Version != "4" || e.Forward.Chosen != "" {
		t.Errorf("explanation %+v, %v", e, err)
	}
}

func TestVersionPrecedesAffinity(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	f.Put("gateway/clusters/c", fmt.Sprintf(`{"versions":{"default":"1"},"affinity":{"cookie":"s"},
		"destinations":{"a":{"address":%q,"version":"1"},"b":{"address":%q,"version":"2"}}}`, gatewaytest.Backend(t, "a"), gatewaytest.Backend(t, "b")))
	f.Put("gateway/routes/r", `{"path":"/r","split":[{"cluster":"c","weight":1}]}`)
	cookie, _, _ := strings.Cut(f.Get("/r").Header.Get("Set-Cookie"), ";")
	if got := f.Get("/r", "Cookie: "+cookie, "X-Api-Version: 2").Seen(t).Backend; got != "b" {
		t.Errorf("version 2 is served by %s", got)
	}
}

func TestNeighborRegions(t *testing.T) {
	t.Parallel()
	a := gatewaytest.AnnounceTo(t, gatewaytest.StartWith(t, gatewaytest.StoreOf(t), gateway.Options{Region: "de", NeighborRegions: []string{"fr", "nl"}}))
	for _, region := range []string{"de", "fr", "nl", "au"} {
		a.AnnounceShop(region, gatewaytest.Backend(t, region), "region", strconv.Quote(region))
	}
	wantServed(a, "/shop", 4, "de")
	a.AnnounceShop("de", testutil.RefusingURL(), "region", `"de"`)
	if got := strings.Join(served(a, "/shop", 8), " "); strings.Contains(got, "au") {
		t.Errorf("while the own region refuses connections, requests go to %s", got)
	}
	withdraw(a, "shop/de")
	wantServed(a, "/shop", 4, "fr", "nl")
	a.Put("gateway/clusters/shop", `{"preferRegion":false}`)
	wantServed(a, "/shop", 4, "au", "fr", "nl")
	a.Delete("gateway/clusters/shop")
	drain(a, "shop/fr")
	drain(a, "shop/nl")
	wantServed(a, "/shop", 4, "au")
}

func TestEndpoints(t *testing.T) {
	t.Parallel()
	f, issuer := gatewaytest.StartIssuer(t, "")
	a := gatewaytest.AnnounceTo(t, f)
	a.AnnounceShop("1", gatewaytest.Backend(t, "1"), "endpointsDigest", a.Listed(gatewaytest.ShopEndpoints))
	a.Get("/shop/orders/7?x=/").Seen(t)
	a.Get("/shop/orders/export").WantProblem(t, 503, "route_quarantined")
	a.Put("gateway/config/auth", gatewaytest.Provider(""))
	user, exporter := gatewaytest.Bearer(issuer, nil), gatewaytest.Bearer(issuer, map[string]any{"scope": "export"})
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
		if got := a.Ask(row.method, "/shop"+row.path, row.field); got.StatusCode != row.want {
			t.Errorf("%s %s: got %d %s, want %d", row.method, row.path, got.StatusCode, got.Body, row.want)
		}
	}
	e, err := a.Gateway.Table().Explain(gateway.Question{Method: "HEAD", URL: "/shop/orders/export"})
	if err != nil || e.Status != 401 || e.Forward.Endpoint.Name != "GET /orders/export" {
		t.Errorf("explanation of HEAD: %+v, %v", e, err)
	}
	for settings, want := range map[string]int{
		`"cluster":"shop"`: 403, `"split":[{"cluster":"shop","weight":1}]`: 403, `"cluster":"shop","requireAuth":true`: 403,
		`"cluster":"shop","auth":{"overrideEndpoints":true}`: 200, `"cluster":"shop","allowAnonymous":true`: 200,
	} {
		a.Put("gateway/routes/own", `{"path":"/own/{**rest}","pathRemovePrefix":"/own","pathPrefix":"/orders",`+settings+`}`)
		if got := a.Get("/own/export", user); got.StatusCode != want {
			t.Errorf("route with %s: got %d, want %d", settings, got.StatusCode, want)
		}
	}
}

func TestEndpointsDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	f, _ := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	a := gatewaytest.AnnounceTo(t, f)
	a.AnnounceShop("1", gatewaytest.Backend(t, "1"), "version", `"1"`, "endpointsDigest", a.Listed(`[{"path":"/both"},{"path":"/old"},{"path":"/a/{x}"}]`))
	a.AnnounceShop("2", gatewaytest.Backend(t, "2"), "endpointsDigest", a.Listed(`[{"path":"/both"},{"path":"/new"},{"path":"/a/{y}","requireAuth":true}]`))
	wantServed(a, "/shop/both", 4, "1", "2")
	wantServed(a, "/shop/old", 4, "1")
	wantServed(a, "/shop/new", 4, "2")
	a.Get("/shop/a/1").WantProblem(t, 401, "token_missing")
	a.AnnounceShop("unlisted", gatewaytest.Backend(t, "unlisted"))
	wantServed(a, "/shop/new", 4, "2", "unlisted")
	wantServed(a, "/shop/other", 4, "unlisted")
	a.Put("gateway/clusters/shop", `{"versions":{"default":"1"}}`)
	wantServed(a, "/shop/a/1", 4, "1")
	a.Get("/shop/new").WantProblem(t, 404, "no_endpoint")
}

func TestEndpointsWithKeptDotSegments(t *testing.T) {
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, ""))
	a.AnnounceShop("1", gatewaytest.Backend(t, "1"), "endpointsDigest", a.Listed(`[{"path":"/open/{**r}"},{"path":"/own/{**r}","requireAuth":true}]`))
	a.Put("gateway/clusters/shop", `{}`)
	a.Put("gateway/routes/dots", `{"hosts":["dots.test"],"path":"/{**r}","cluster":"shop","pathPolicy":{"keep":["dotSegment"]}}`)
	a.Get("/open/a/../b", "Host: dots.test").Seen(t)
	a.Get("/own/../open/b", "Host: dots.test").WantProblem(t, 400, "bad_path")
}

func TestIncompleteEndpoints(t *testing.T) {
	t.Parallel()
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, ""))
	digest, parts := splitList(`[{"path":"/a"},` + strings.Repeat(" ", 9000) + `{"path":"/b"}]`)
	a.AnnounceShop("1", gatewaytest.Backend(t, "1"), "endpointsDigest", digest)
	for _, part := range parts {
		if s := instance(a, "shop/1"); s.Serves || !strings.Contains(s.Why, "complete list") {
			t.Fatalf("without %s: %+v", part.Key, s)
		}
		a.Do(a.Own.Put(part.Key, part.Value))
	}
	wantServed(a, "/shop/b", 1, "1")
}

func TestEndpointTimeout(t *testing.T) {
	t.Parallel()
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, `config: {timeouts: {timeout: 1h, cap: 1h}}`))
	silent := gatewaytest.Serve(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	a.AnnounceShop("1", silent, "endpointsDigest", a.Listed(`[{"path":"/short","timeout":"5ms"},{"path":"/long","timeout":"1h"}]`))
	a.Get("/shop/short").WantProblem(t, 504, "timeout")
	a.Put("gateway/config/timeouts", `{"cap":"5ms"}`)
	a.Get("/shop/long").WantProblem(t, 504, "timeout")
}

// A held request passes the steps of its route before the instance and its endpoints exist.
func TestHeldRequestNeedsTheClaims(t *testing.T) {
	t.Parallel()
	arrived := make(chan struct{})
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, "", func(g *gateway.Gateway) {
		g.Use(func(next exchange.Handler) exchange.Handler {
			return exchange.HandlerFunc(func(x *exchange.Exchange) {
				close(arrived)
				next.Serve(x)
			})
		})
	}))
	a.Put("gateway/clusters/shop", `{}`)
	a.Put("gateway/routes/held", `{"path":"/orders/{**rest}","cluster":"shop","hold":"5m"}`)
	answered := make(chan gatewaytest.Answer, 1)
	go func() {
		defer close(answered)
		answered <- a.Get("/orders/export")
	}()
	<-arrived
	a.AnnounceShop("1", gatewaytest.Backend(t, "1"), "endpointsDigest", a.Listed(gatewaytest.ShopEndpoints))
	(<-answered).WantProblem(t, 503, "route_quarantined")
}
