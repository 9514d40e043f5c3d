package backends_test

import (
	"fmt"
	"net/http"
	"testing"

	"grapevine/gateway/gatewaytest"
)

// announceAt announces an instance of shop that answers with its version and the target that it receives.
func announceAt(a *gatewaytest.Announcer, version, path string, pairs ...string) {
	address := gatewaytest.Serve(a.T, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, version, " ", r.RequestURI) })
	a.Announce("shop/"+version, path, address, append(pairs, "version", `"`+version+`"`)...)
}

// wantAt checks the body of a response, or its status if that is not 200.
func wantAt(t *testing.T, f *gatewaytest.Fixture, host, target, want string, fields ...string) {
	t.Helper()
	for range 3 {
		answer := f.Get(target, append(fields, "Host: "+host)...)
		got := answer.Body
		if answer.StatusCode != http.StatusOK {
			got = fmt.Sprint(answer.StatusCode)
		}
		if got != want {
			t.Fatalf("%s%s: got %q, want %q", host, target, got, want)
		}
	}
}

func TestLosingDefinitionKeepsItsOwnHosts(t *testing.T) {
	f := gatewaytest.Start(t, "")
	a := gatewaytest.AnnounceTo(t, f)
	announceAt(a, "v1", "/x", "hosts", `["shop.test","both.test","losers.test"]`)
	announceAt(a, "v2", "/x", "hosts", `["losers.test"]`)
	announceAt(a, "v3", "/x", "hosts", `["trial.test","both.test"]`)
	wantAt(t, f, "shop.test", "/x", "v1 /x")
	wantAt(t, f, "losers.test", "/x", "v2 /x")
	wantAt(t, f, "both.test", "/x", "v3 /x")
	wantAt(t, f, "trial.test", "/x", "v3 /x")
	if got := instance(a, "shop/v1"); !got.Serves || got.Use != "yes" {
		t.Errorf("the instance is listed as %+v", got)
	}

	announceAt(a, "v2", "/x", "hosts", `["losers.test"]`, "weight", "0")
	wantAt(t, f, "losers.test", "/x", "v1 /x")
	drain(a, "shop/v1")
	wantAt(t, f, "shop.test", "/x", "404")
}

func TestLosingDefinitionKeepsItsOwnPaths(t *testing.T) {
	f := gatewaytest.Start(t, "")
	a := gatewaytest.AnnounceTo(t, f)
	announceAt(a, "v1", "/old/{**rest}", "pathRemovePrefix", `"/old"`)
	announceAt(a, "v2", "/new/api/cart", "hosts", `["a.test","b.test"]`)
	announceAt(a, "v3", "/new/{**rest}", "hosts", `["a.test"]`)
	wantAt(t, f, "a.test", "/old/x", "v1 /x")
	wantAt(t, f, "b.test", "/new/api/cart", "v2 /new/api/cart")
	wantAt(t, f, "a.test", "/new/api/cart", "v3 /new/api/cart") // although the path of v2 is more specific

	announceAt(a, "v3", "/new/{**rest}", "hosts", `["a.test"]`, "weight", "0")
	wantAt(t, f, "a.test", "/new/api/cart", "v2 /new/api/cart")
	if got := f.Get("/new/x", "Host: a.test"); got.Body == "v1 /x" || got.Body == "v1 /new/x" {
		t.Errorf("an instance got a path that it has not announced: %q", got.Body)
	}
}

func TestSideRouteHasItsOwnAccessRules(t *testing.T) {
	for _, rule := range []string{"requireAuth", "endpointsDigest"} {
		for strict, open := range map[string]string{"v1": "v2", "v2": "v1"} {
			f, issuer := gatewaytest.StartIssuer(t, "")
			f.Put("gateway/config/auth", gatewaytest.Provider(""))
			a := gatewaytest.AnnounceTo(t, f)
			value := "true"
			if rule == "endpointsDigest" {
				value = a.Listed(`[{"path":"/x","requireAuth":true}]`)
			}
			announceAt(a, strict, "/{**rest}", "hosts", `["strict.test"]`, rule, value)
			announceAt(a, open, "/{**rest}", "hosts", `["open.test"]`)
			wantAt(t, f, "strict.test", "/x", "401")
			wantAt(t, f, "strict.test", "/x", strict+" /x", gatewaytest.Bearer(issuer, nil))
			wantAt(t, f, "open.test", "/x", open+" /x")
			wantAt(t, f, "open.test", "/y", open+" /y")
		}
	}
}

func TestSideRouteLiftsNoGuard(t *testing.T) {
	const guard = `{"path":"/admin/{**rest}","ipAllowList":["192.0.2.0/24"],"respond":{"body":"admin"}}`
	f := gatewaytest.Start(t, "")
	a := gatewaytest.AnnounceTo(t, f)
	f.Put("gateway/routes/admin", guard)
	announceAt(a, "v1", "/admin/export")
	announceAt(a, "v2", "/{**rest}", "hosts", `["shop.test"]`)
	announceAt(a, "v3", "/new")
	wantAt(t, f, "a.test", "/admin/export", "403")
	wantAt(t, f, "shop.test", "/admin/x", "403")
	wantAt(t, f, "shop.test", "/x", "v2 /x")

	announceAt(a, "v3", "/admin/new") // the elected route is invalid now
	wantAt(t, f, "shop.test", "/x", "v2 /x")
}

func TestSettingsApplyToALosingDefinition(t *testing.T) {
	for settings, want := range map[string]string{`{"ipAllowList":["10.0.0.0/8"]}`: "403", `{"listeners":["https"]}`: "404", `{"pathPrefix":"/in"}`: "v1 /in/x"} {
		f := gatewaytest.Start(t, "")
		a := gatewaytest.AnnounceTo(t, f)
		announceAt(a, "v1", "/x", "hosts", `["shop.test"]`)
		announceAt(a, "v2", "/x", "hosts", `["trial.test"]`)
		f.Put("gateway/routes/shop", settings)
		wantAt(t, f, "shop.test", "/x", want)
	}
}
