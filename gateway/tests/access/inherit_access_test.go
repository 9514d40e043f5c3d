package access_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/base/finding"
	"grapevine/kv"
)

// The clients of these tests have an address in HERE, and none in THERE.
var inheritingWords = strings.NewReplacer(
	"SHOP", "shop hosts: [gateway.test], ALL, inheritAccess: true, cluster: shop",
	"GUARD", "admin ADMIN, respond: {}",
	"HERE", "[127.0.0.0/8]", "THERE", "[10.0.0.0/8]",
)

func inheritingWrites(t *testing.T, keys string) []kv.Op {
	return writesOf(t, inheritingWords.Replace(keys))
}

func TestInheritAccess(t *testing.T) {
	const (
		consumers = "consumers/ann keys: [ANN], routes: "
		expired   = ", activeUntil: '2001-01-01T00:00:00Z'"
		quota     = "policies/p by: all, quota: {limit: 2}\n"
	)
	words := strings.NewReplacer("ANN", gatewaytest.KeyHash("ann"), "ASK", "forwardAuth: {url: '"+gatewaytest.StartAuthService(t).URL+"'}")
	// want has the statuses of /admin/x and /other.
	for _, c := range []struct{ name, file, keys, want string }{
		{"guard", "", "SHOP\nGUARD, ipAllowList: THERE", "403 200"},
		{"guard admits", "", "SHOP\nGUARD, ipAllowList: HERE", "200 200"},
		{"complete route", "", "shop hosts: [gateway.test], ALL, cluster: shop\nGUARD, ipAllowList: THERE", "200 200"},
		{"fixed 403", "", "SHOP\nadmin ADMIN, respond: {status: 403}", "403 200"},
		{"reservation", "", "SHOP\nGUARD, listeners: [https]", "404 200"},
		{"lifts no reservation", "", "shop ADMIN, inheritAccess: true, cluster: shop\nGUARD, listeners: [https]", "404 404"},
		{"expired guard", "", "SHOP\nGUARD, ipAllowList: HERE" + expired, "404 200"},
		{"and a requirement", "", "requirements/q hosts: [a.test], ipAllowList: THERE\nSHOP\nGUARD, ipAllowList: HERE" + expired, "404 200"},
		{"generated route between", "", "SHOP\nGUARD, ipAllowList: THERE\ng path: /admin/x, TO, managedBy: kubernetes", "403 200"},
		{"file's route with the id", "routes: {shop: {path: /old, respond: {}, ipAllowList: [10.0.0.0/8]}}", "SHOP", "403 403"},
		{"own allow list", "", "SHOP, ipAllowList: THERE\nGUARD, ipAllowList: HERE", "403 403"},
		{"guard's allow list", "", "SHOP, ipAllowList: HERE\nGUARD, ipAllowList: [127.9.0.0/16]", "403 200"},
		{"both allow lists", "", "SHOP, ipAllowList: [127.0.0.1]\nGUARD, ipAllowList: HERE", "200 200"},
		{"own deny list", "", "SHOP, ipDenyList: HERE\nGUARD, ipDenyList: THERE", "403 403"},
		{"guard's clients", "", "SHOP, clients: HERE\nGUARD, clients: THERE", "403 200"},
		{"own forwardAuth", "", "SHOP, ASK\nGUARD, ipAllowList: HERE", "302 302"},
		{"guard's forwardAuth", "", "SHOP, ipAllowList: HERE\nGUARD, ASK", "302 200"},
		{"two services", "", "SHOP, ASK\nGUARD, forwardAuth: {url: 'http://127.0.0.1:1'}", "503 302"},
		{"own consumers", "", consumers + "[shop]\nSHOP, KEY\nGUARD, ipAllowList: HERE", "200 200"},
		{"consumer of the route", "", consumers + "[shop]\nSHOP, KEY\nGUARD, KEY", "403 200"},
		{"consumer of the guard", "", consumers + "[admin]\nSHOP, KEY\nGUARD, KEY", "403 403"},
		{"consumer of both", "", consumers + "[admin, shop]\nSHOP, KEY\nGUARD, KEY", "200 200"},
		{"own claims", "", "SHOP, auth: {claims: [{type: role, value: a}]}\nGUARD, auth: {provider: main}", "403 403"},
		{"guard's claims", "", "SHOP, allowAnonymous: true\nGUARD, auth: {claims: [{type: role, value: a}]}", "403 200"},
		{"two providers", "", "SHOP, auth: {provider: other}\nGUARD, auth: {provider: main}", "503 401"},
		{"guard's quota", "", "policies/p by: all, quota: {limit: 1}\nSHOP\nall ALL, TO, ipAllowList: HERE, limits: {rate: p}", "200 429"},
		{"same quota", "", quota + "SHOP, limits: {rate: p}\nGUARD, ipAllowList: HERE, limits: {rate: p}", "200 200"},
	} {
		// A narrower service changes nothing, because both the route and its guard then guard that service.
		for _, narrower := range []bool{false, true} {
			t.Run(fmt.Sprint(c.name, " ", narrower), func(t *testing.T) {
				f, issuer := gatewaytest.StartIssuer(t, c.file)
				f.Put("gateway/jwks/other", issuer.Document())
				f.Put("gateway/config/auth", gatewaytest.Provider(`},"other":{"authority":"https://issuer.test","audience":"other"`))
				a := gatewaytest.AnnounceTo(t, f)
				a.Announce("shop/1", "/shop", gatewaytest.Backend(t, "shop"))
				keys := words.Replace(c.keys)
				if narrower {
					keys += "\nnarrow hosts: [gateway.test], path: /admin/x, inheritAccess: true, cluster: shop"
				}
				f.Txn(inheritingWrites(t, keys)...)
				status := func(path string) int {
					return f.Get(path, "X-API-Key: ann", gatewaytest.Bearer(issuer, nil)).StatusCode
				}
				if got := fmt.Sprint(status("/admin/x"), status("/other")); got != c.want {
					t.Errorf("got %s, want %s", got, c.want)
				}
			})
		}
	}
}

func TestAnnouncedRouteGetsTheGuardOfItsGuard(t *testing.T) {
	for keys, want := range map[string]int{
		"SHOP\nGUARD, ipAllowList: THERE":                403,
		"SHOP, clients: HERE\nGUARD, ipAllowList: THERE": 403,
		"SHOP, clients: HERE\nGUARD, ipAllowList: HERE":  200,

		"shop ADMIN, inheritAccess: true, cluster: shop, clients: THERE\nsite ALL, TO, clients: HERE": 403,
	} {
		f := startWithServices(t, "", inheritingWords.Replace(keys), "shop/1 /shop\n"+`narrow/1 /admin/x hosts ["gateway.test"]`)
		if got := f.Get("/admin/x").StatusCode; got != want {
			t.Errorf("%s: got %d, want %d", keys, got, want)
		}
	}
}

func TestInheritAccessKeepsTheQuotaOfAnOpenRoute(t *testing.T) {
	keys := inheritingWords.Replace("policies/p by: all, quota: {limit: 1}\nSHOP\nGUARD, limits: {rate: p}")
	for _, inFront := range []string{"", `narrow/1 /admin/x hosts ["gateway.test"]`} {
		f := startWithServices(t, "", keys, "shop/1 /shop\n"+inFront)
		f.Get("/admin/x").Seen(t)
		f.WantStatus("/admin/x", 429)
		f.WantStatus("/other", 200)
	}
}

func TestFindingsAboutInheritAccess(t *testing.T) {
	const (
		complete = "shop hosts: [gateway.test], ALL, cluster: shop"
		basic    = "GUARD, credentials: {basic: true}"
		conflict = "get 503"
	)
	for name, c := range map[string]struct {
		before, write, text string
		warns, inLint       bool
	}{
		"guard last":          {"SHOP, KEY", basic, conflict, true, true},
		"guard first":         {basic, "SHOP, KEY", conflict, true, true},
		"known conflict":      {"SHOP, KEY\n" + basic, "SHOP, KEY, timeout: 2m", conflict, false, true},
		"equal credentials":   {"SHOP, KEY", "GUARD, KEY", conflict, false, false},
		"guard has priority":  {"SHOP, KEY", basic + ", order: -1", conflict, false, false},
		"complete route":      {complete, "GUARD, KEY", "inheritAccess=true", true, true},
		"no service":          {"site hosts: [gateway.test], ALL, TO", "GUARD, KEY", "inheritAccess", false, false},
		"404 after a service": {"", "no path: /web/admin" + notFound, "status 403", true, true},
		"404 after a merge":   {"SHOP", notFoundAdmin, "status 403", true, true},
		"404 and complete":    {complete, notFoundAdmin, "status 403", false, false},
		"reservation left":    {privateAdmin + "SHOP", complete, "has kept closed", true, false},
		"own quota left": {
			"policies/p by: all, quota: {limit: 1}\nSHOP, limits: {rate: p}\nadmin ADMIN, TO, KEY",
			"shop hosts: [gateway.test], path: /other, cluster: shop, inheritAccess: true, limits: {rate: p}", "quota of policy p", true, false,
		},
		"path still closed": {privateAdmin + "no ADMIN, order: -1" + notFound + "SHOP", complete, "has kept closed", false, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := startWithServices(t, "", inheritingWords.Replace(c.before), "shop/1 /shop\n"+`web/1 /web/{**r} hosts ["a.test"]`)
			found := reviewedWrite(f, inheritingWrites(t, c.write)...)
			isWanted := func(f finding.Finding) bool {
				return f.Severity != finding.Info && strings.Contains(f.Text+f.Remedy, c.text)
			}
			if slices.ContainsFunc(found, isWanted) != c.warns {
				t.Errorf("the write has %+v; want a warning with %q: %t", found, c.text, c.warns)
			}
			if got := fmt.Sprint(f.Gateway.Table().Lint()); strings.Contains(got, c.text) != c.inLint {
				t.Errorf("lint has %s; want %q in it: %t", got, c.text, c.inLint)
			}
		})
	}
}

func TestGuardedRequestsCountForTheRoutesOwnLimit(t *testing.T) {
	keys := "policies/p by: all, limit: 1, window: 1h\nSHOP, limits: {rate: p}\nGUARD, ipAllowList: HERE"
	f := startWithServices(t, "", inheritingWords.Replace(keys), openService)
	f.Get("/other").Seen(t)
	f.Get("/admin/x").WantProblem(t, 429, "rate_limited")
}

func TestCacheKnowsTheCallersOfAGuard(t *testing.T) {
	f := gatewaytest.Start(t, "")
	backend := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "max-age=600")
		io.WriteString(w, r.Header.Get("X-Session"))
	})
	decider := gatewaytest.Serve(t, func(http.ResponseWriter, *http.Request) {})
	gatewaytest.AnnounceTo(t, f).Announce("shop/1", "/shop", backend)
	f.Txn(inheritingWrites(t, "requirements/q clusters: [shop], ipAllowList: HERE\nSHOP, cache: on\nGUARD, forwardAuth: {url: '"+decider+"'}")...)
	for _, user := range []string{"ann", "bob"} {
		if got := f.Get("/admin/x", "X-Session: "+user).Body; got != user {
			t.Errorf("%s got %q", user, got)
		}
	}
}
