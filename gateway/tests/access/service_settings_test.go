package access_test

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

func TestSettingsApplyToTheAnnouncedRoute(t *testing.T) {
	const (
		shop     = `shop/1 /{**r} hosts ["gateway.test"]`
		guarded  = "routes: {admin: {path: '/admin/{**r}', respond: {}, ipAllowList: [10.0.0.0/8]}}"
		needsOne = shop + ` claims [{"type":"role","value":"a"}]`
		closed   = "routes: {shop: {ipAllowList: [10.0.0.0/8]}}"
		fallback = "routes: {shop: {path: '/{**r}', respond: {}}}"
		within   = ", within: {hosts: [a.test]}"
	)
	// want has the statuses of /admin/x and /other.
	for _, c := range []struct{ name, file, keys, instances, want string }{
		{"no service", "", "shop timeout: 1m", "", "404 404"},
		{"restriction", "", "shop ipAllowList: THERE", shop, "403 403"},
		{"in a file", closed, "", shop, "403 403"},
		{"the store keeps the file's restriction", closed, "shop timeout: 1m", shop, "403 403"},
		{"the store keeps the file's listener", "routes: {shop: {listeners: [https]}}", "shop timeout: 1m", shop, "404 404"},
		{"the store keeps another field of the file", closed, "shop ipDenyList: THERE", shop, "403 403"},
		{"the store replaces a field of the file", closed, "shop ipAllowList: HERE", shop, "200 200"},
		{"a copy keeps the file's restriction", closed, "shop ALL, cluster: shop, inheritAccess: true", shop, "403 403"},
		{"a file's fallback", fallback, "shop ipAllowList: THERE", "", "403 403"},
		{"a file's fallback with a token", fallback, "shop requireAuth: true", "", "401 401"},
		{"a file's fallback without restrictions", fallback, "shop timeout: 1m", "", "200 200"},
		{"a file's private fallback", fallback, "shop listeners: [https]", "", "404 404"},
		{"another route to a losing definition", "", "shop ipAllowList: THERE\nall ALL, cluster: shop, order: -1", "shop/1 /admin/{**r} version \"1\"\nshop/2 /v2 version \"2\"", "403 200"},
		{"a service inside a losing definition", "", "shop ipAllowList: THERE", "shop/1 /admin/{**r} version \"1\"\nshop/2 /v2 version \"2\"\ninner/3 /admin/x", "403 404"},
		{"within reach beside a definition outside", "", "shop redirects: [{pathRegex: /other, to: /x}], within: {hosts: [gateway.test]}", shop + "\nshop/2 /x hosts [\"trial.test\"]", "200 308"},
		{"private", "", "shop listeners: [https]", shop, "404 404"},
		{"invalid", "", "shop limits: {rate: missing}", shop, "503 503"},
		{"prefix that the path lacks", "", "shop pathRemovePrefix: /shop", shop, "503 503"},
		{"rank", "", "shop timeout: 1m\nz hosts: [gateway.test], ALL, respond: {status: 202}", shop, "202 202"},
		{"guard", guarded, "shop allowAnonymous: true, order: -5", shop, "403 200"},
		{"guard that admits less", guarded, "shop ipAllowList: HERE", shop, "403 200"},
		{"guard that admits more", "", "shop ipAllowList: THERE\nGUARD, ipAllowList: HERE", shop, "403 403"},
		{"guard before their order", "", "shop order: 5\nGUARD, clients: THERE", shop, "403 200"},
		{"stored guard", "", "shop timeout: 1m\nGUARD, ipAllowList: THERE", "shop/1 /admin/x", "403 404"},
		{"file's exception with the id", "routes: {all: {path: '/{**r}', respond: {}, ipAllowList: [10.0.0.0/8]}, shop: {path: '/admin/{**r}', respond: {}, allowAnonymous: true}}", "", shop, "200 403"},
		{"file's inner check with the id", "routes: {all: {path: '/{**r}', respond: {}, ipAllowList: [10.0.0.0/8]}, shop: {path: '/admin/{**r}', respond: {}, ipAllowList: [127.0.0.1]}}", "", shop, "200 403"},
		{"file's route with the id", "routes: {shop: {path: /old, respond: {}, ipAllowList: [10.0.0.0/8]}}", "shop timeout: 1m", shop, "403 403"},
		{"announced token", "", "shop allowAnonymous: true", needsOne, "401 401"},
		{"optional token", "", "shop auth: {mode: optional}", needsOne, "401 401"},
		{"another route to the service", "", "shop ipAllowList: THERE\nall ALL, cluster: shop, order: -1", "shop/1 /admin/{**r}", "403 200"},
		{"a service inside", "", "shop ipAllowList: THERE", "shop/1 /admin/{**r}\ninner/2 /admin/x", "403 404"},
		{"an operator's route inside", "", "shop ipAllowList: THERE\nin path: /admin/x, cluster: b", "shop/1 /admin/{**r}\nb/2 /b", "200 404"},
		{"within reach", "", "shop redirects: [{pathRegex: /other, to: /x}], within: {hosts: [gateway.test]}", shop, "200 308"},
		{"out of reach", "", "shop redirects: [{pathRegex: /other, to: /x}]" + within, shop, "200 200"},
		{"restriction out of reach", "", "shop ipAllowList: THERE" + within, shop, "403 403"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := startWithServices(t, c.file, strings.TrimSpace(inheritingWords.Replace(c.keys)), c.instances)
			if got := fmt.Sprint(f.Get("/admin/x").StatusCode, f.Get("/other").StatusCode); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestSettingsFollowTheirService(t *testing.T) {
	f := startWithServices(t, "", inheritingWords.Replace("shop ipAllowList: THERE"), "")
	table := f.Gateway.Table()
	testutil.Contains(t, fmt.Sprint(table.DisabledRoutes()), "waiting")
	testutil.Contains(t, fmt.Sprint(table.UnfollowedServices()), "no service shop is known")
	a := gatewaytest.AnnounceTo(t, f)
	for _, path := range []string{"/old", "/new"} {
		a.Announce("shop/1", path, gatewaytest.Backend(t, "shop"))
		f.WantStatus(path, 403)
	}
	f.WantStatus("/old", 404)
	if alarms := f.Gateway.Table().UnfollowedServices(); alarms != nil {
		t.Errorf("got %v", alarms)
	}
	f.Txn(inheritingWrites(t, "shop timeout: 1m")...)
	f.Txn(inheritingWrites(t, "admin path: '/{**r}', respond: {}, ipAllowList: THERE")...)
	f.WantStatus("/new", 403)
}

func TestCrashedServiceKeepsItsPathsWithSettings(t *testing.T) {
	f := startWithServices(t, "", "config/announce linger: 1ms\nshop timeout: 1m\nsite ALL, respond: {}", "")
	a := gatewaytest.AnnounceTo(t, f)
	a.Announce("shop/1", "/shop", gatewaytest.Backend(t, "shop"))
	a.Do(a.Own.Withdraw(gatewaytest.InstanceKey("shop/1")))
	testutil.Eventually(t, "the route expires", func() bool { return f.Gateway.Table().DisabledRoutes() != nil })
	f.WantStatus("/shop", 503)
	f.Txn(writesOf(t, "shop listeners: [https]")...)
	f.WantStatus("/shop", 200)
}

func TestAlarmNamesWhatACopyHides(t *testing.T) {
	for stored, want := range map[string]string{
		"hosts: [a.test], path: '/shop/{**r}'":   "announces hosts=[b.test], which",
		"hosts: ['*.test'], path: '/shop/{one}'": "announces path=/shop/{**r}, which",
		"ALL":                                    "[]",
	} {
		f := startWithServices(t, "", "shop cluster: shop, "+stored, `shop/1 /shop/{**r} hosts ["a.test","b.test"]`)
		if got := fmt.Sprint(f.Gateway.Table().UnfollowedServices()); !strings.Contains(got, want) || (want == "[]" && got != want) {
			t.Errorf("%s: got %s, want %s", stored, got, want)
		}
	}
}
