package backends_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

// namedBackend answers with its name.
func namedBackend(t *testing.T, name string) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, name) }))
	t.Cleanup(server.Close)
	return server.URL
}

func wantBodies(t *testing.T, f *gatewaytest.Fixture, want, target string, fields ...string) {
	t.Helper()
	for range 8 {
		if got := f.Get(target, fields...).Body; got != want {
			t.Fatalf("%s: got %q, want %q", target, got, want)
		}
	}
}

func TestFileTakesOverAtTheLastDrain(t *testing.T) {
	for _, file := range []string{
		"routes: {shop: {path: '/shop/{**r}', backends: [%q]}}",
		"routes: {shop: {path: '/shop/{**r}', listeners: [http], backends: [%q]}}",
		"routes: {shop: {path: '/shop/{**r}', cluster: shop}}\nclusters: {shop: {destinations: {f: %q}}}",
	} {
		f, _ := gatewaytest.StartIssuer(t, fmt.Sprintf(file, namedBackend(t, "file")))
		f.Put("gateway/config/auth", gatewaytest.Provider(""))
		a := gatewaytest.AnnounceTo(t, f)
		a.AnnounceShop("a", namedBackend(t, "a"))
		wantBodies(t, f, "a", "/shop/")
		drain(a, "shop/a")
		wantBodies(t, f, "file", "/shop/")
		a.Do(a.Own.Withdraw(gatewaytest.InstanceKey("shop/a")))

		a.AnnounceShop("b", namedBackend(t, "b"), "requireAuth", "true")
		drain(a, "shop/b")
		f.WantStatus("/shop/", 401)
	}
}

func TestDrainKeepsProtectedEndpoints(t *testing.T) {
	f, _ := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	a := gatewaytest.AnnounceTo(t, f)
	f.Put("gateway/routes/shop-old", gatewaytest.Route("/shop/{**r}", namedBackend(t, "old")))
	a.AnnounceShop("a", namedBackend(t, "a"), "endpointsDigest", a.Listed(gatewaytest.ShopEndpoints))
	drain(a, "shop/a")
	f.WantStatus("/shop/orders/export", 401)
	a.Do(a.Own.Withdraw(gatewaytest.InstanceKey("shop/a")))
	f.WantStatus("/shop/orders/export", 503)
}

func TestStandbyHasTheAccessRulesOfBoth(t *testing.T) {
	for _, strict := range []string{"old", "new"} {
		f, issuer := gatewaytest.StartIssuer(t, "")
		f.Put("gateway/config/auth", gatewaytest.Provider(""))
		a := gatewaytest.AnnounceTo(t, f)
		a.AnnounceShop("old", namedBackend(t, "old"), "version", `"1.0.0"`, "requireAuth", fmt.Sprint(strict == "old"))
		a.AnnounceShop("new", namedBackend(t, "new"), "version", `"2.0.0"`, "requireAuth", fmt.Sprint(strict == "new"), "weight", "0")
		f.WantStatus("/shop/", 401)
		wantBodies(t, f, "old", "/shop/", gatewaytest.Bearer(issuer, nil))
	}
}

func TestRequestMovesOnToAnotherStandby(t *testing.T) {
	for _, requireAuth := range []string{"false", "true"} {
		f, issuer := gatewaytest.StartIssuer(t, "")
		f.Put("gateway/config/auth", gatewaytest.Provider(""))
		a := gatewaytest.AnnounceTo(t, f)
		a.AnnounceShop("a", testutil.RefusingURL(), "hosts", `["gateway.test","a.test"]`, "requireAuth", requireAuth)
		a.AnnounceShop("b", namedBackend(t, "other host"), "hosts", `["b.test"]`)
		a.AnnounceShop("c", namedBackend(t, "other claim"), "hosts", `["gateway.test"]`, "claims", `[{"type":"role","value":"admin"}]`)
		a.AnnounceShop("d", namedBackend(t, "d"), "hosts", `["gateway.test","d.test"]`, "requireAuth", requireAuth)
		a.AnnounceShop("new", namedBackend(t, "new"), "version", `"2.0.0"`, "weight", "0")
		wantBodies(t, f, "d", "/shop/", gatewaytest.Bearer(issuer, nil))
	}
}

// The clients of the elected instance can't pass the standby's access rules, so one of their requests must be its trial.
func TestElectedInstanceRecoversBehindAStricterStandby(t *testing.T) {
	for name, test := range map[string]struct {
		requireAuth    string // of the elected instance
		ejectedPercent int
	}{
		"ejected":    {"false", 100},
		"spared":     {"false", 1},
		"with token": {"true", 100},
	} {
		t.Run(name, func(t *testing.T) {
			f, issuer := gatewaytest.StartIssuer(t, "")
			f.Put("gateway/config/auth", gatewaytest.Provider(""))
			f.Put("gateway/clusters/shop", fmt.Sprintf(`{"health":{"passive":{"consecutiveFailures":1,"ejectFor":"100ms","maxEjectedPercent":%d}}}`, test.ejectedPercent))
			var hasFailed atomic.Bool
			arrived, proceed := make(chan struct{}, 100), make(chan struct{})
			finishTrial := sync.OnceFunc(func() { close(proceed) })
			elected := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
				if !hasFailed.Swap(true) {
					w.WriteHeader(http.StatusServiceUnavailable)
					return
				}
				arrived <- struct{}{}
				<-proceed
				fmt.Fprint(w, "new")
			})
			a := gatewaytest.AnnounceTo(t, f)
			a.AnnounceShop("old", namedBackend(t, "old"), "claims", `[{"type":"role","value":"admin"}]`)
			a.AnnounceShop("new", elected, "version", `"2.0.0"`, "requireAuth", test.requireAuth)
			client := "X-Anonymous: 1"
			if test.requireAuth == "true" {
				client = gatewaytest.Bearer(issuer, nil)
			}
			if got := f.Get("/shop/", client); got.StatusCode != http.StatusServiceUnavailable {
				t.Fatalf("the first request got %d %s", got.StatusCode, got.Body)
			}

			var clients sync.WaitGroup
			defer clients.Wait()
			defer finishTrial()
			testutil.Eventually(t, "the trial begins", func() bool {
				answered := make(chan struct{})
				clients.Go(func() {
					defer close(answered)
					f.Get("/shop/", client)
				})
				select {
				case <-arrived:
					return true
				case <-answered:
					return false
				}
			})
			wantBodies(t, f, "old", "/shop/", gatewaytest.Bearer(issuer, map[string]any{"role": "admin"}))
			finishTrial()
			clients.Wait()
			testutil.Eventually(t, "the elected instance serves", func() bool { return f.Get("/shop/", client).Body == "new" })
			wantBodies(t, f, "new", "/shop/", client)
		})
	}
}

func TestStandbyKeepsItsEndpoints(t *testing.T) {
	f, _ := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	a := gatewaytest.AnnounceTo(t, f)
	a.AnnounceShop("old", namedBackend(t, "old"), "endpointsDigest", a.Listed(gatewaytest.ShopEndpoints))
	a.AnnounceShop("new", testutil.RefusingURL(), "version", `"2.0.0"`, "hosts", `["gateway.test"]`)
	f.Put("gateway/routes/own", `{"path":"/orders/{id}","cluster":"shop"}`)
	wantBodies(t, f, "old", "/shop/orders/7")
	wantBodies(t, f, "old", "/orders/7")
	f.WantStatus("/shop/orders/export", 503)
	f.WantStatus("/shop/unlisted", 503)
}
