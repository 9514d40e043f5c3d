package access_test

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/analysis"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
	"grapevine/internal/base/finding"
)

// unservedIn returns the ids of the keys in the findings requests_unserved.
func unservedIn(found []finding.Finding) string {
	var ids []string
	for _, f := range found {
		for _, key := range f.Keys {
			if f.Code == "requests_unserved" {
				ids = append(ids, plan.IDOf(key))
			}
		}
	}
	return strings.Join(ids, " ")
}

func TestReviewOfLostDestinations(t *testing.T) {
	const (
		clusters = "clusters/c destinations: {a: URL}\nclusters/d destinations: {a: URL}\n"
		route    = "w path: /w, cluster: c"
		drain    = "clusters/c destinations: {a: {address: URL, status: draining}}"
		empty    = "clusters/c description: empty"
		split    = "w path: /w, split: [{cluster: d, weight: 1}, {cluster: c, "
	)
	for name, c := range map[string]struct{ before, write, want string }{
		"draining":            {route, drain, "w"},
		"weight 0":            {route, "clusters/c destinations: {a: {address: URL, weight: 0}}", "w"},
		"no destinations":     {route, empty, "w"},
		"one remains":         {route, "clusters/c destinations: {a: {address: URL, status: draining}, b: URL}", ""},
		"to an empty cluster": {"w path: /w, cluster: d\n" + empty, route, "w"},
		"from a response":     {"w path: /w, respond: {}\n" + empty, route, "w"},
		"moved away":          {route, drain + "\nw path: /w, cluster: d", ""},
		"already failing":     {route + "\n" + drain, empty, ""},
		"new route":           {empty, route, ""},
		"shadowed":            {route + "\nfirst ALL, order: -1, cluster: d", drain, ""},
		"not active yet":      {route + ", activeFrom: '2999-01-01T00:00:00Z'", drain, ""},
		"pending discovery":   {route, "clusters/c discover: {dns: {srv: _http._tcp.c.test}}", ""},
		"in a maintenance":    {route + "\nmaintenance/c enabled: true", drain, ""},
		"with a maintenance":  {route, drain + "\nmaintenance/c enabled: true", ""},
		"after a maintenance": {route + "\nmaintenance/c enabled: true, until: '2001-01-01T00:00:00Z'", drain, "w"},
		"share":               {split + "weight: 1}]", empty, "w"},
		"unused share":        {split + "weight: 0}]", empty, ""},
		"newly used share":    {split + "weight: 0}]\n" + empty, split + "weight: 1}]", "w"},
		"optional share":      {split + "weight: 1, optional: true}]", empty, ""},
		"optional, draining":  {split + "weight: 1, optional: true}]", drain, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := gatewaytest.Start(t, "")
			fill := strings.NewReplacer("URL", fmt.Sprintf("%q", gatewaytest.Backend(t, "b"))).Replace
			f.Txn(writesOf(t, fill(clusters))...)
			f.Txn(writesOf(t, fill(c.before))...)
			if got := unservedIn(reviewedWrite(f, writesOf(t, fill(c.write))...)); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
			if c.want != "" && !slices.Contains([]int{f.Get("/w").StatusCode, f.Get("/w").StatusCode}, 503) {
				t.Error("the proxy still serves the requests")
			}
		})
	}
}

// The reviewing node doesn't know the clients here, as for the instances of other nodes.
func TestReviewOfWithdrawnServices(t *testing.T) {
	const (
		allow   = "config/announce default: allow"
		deny    = "config/announce default: deny"
		granted = deny + ", grants: [{token: ANN}]"
		shop    = "announce shop"
	)
	fill := strings.NewReplacer("ANN", strings.Repeat("a", 64), "BOB", strings.Repeat("b", 64)).Replace
	for name, c := range map[string]struct{ file, before, write, want string }{
		"deny":             {"", allow, deny, shop},
		"possible grant":   {"", allow, granted, ""},
		"narrower grant":   {"", granted, deny + ", grants: [{token: ANN, routes: [other]}]", shop},
		"other token":      {"", granted, deny + ", grants: [{token: BOB}]", shop},
		"further token":    {"", granted, deny + ", grants: [{token: BOB}, {token: ANN}]", ""},
		"deleted policy":   {"", granted, "config/announce", ""},
		"operator's route": {"", "w path: /w, cluster: shop", deny, shop + " announce w"},
		"hidden service":   {"", "shop path: /shop, respond: {}", deny, ""},
		"maintenance":      {"", "maintenance/shop enabled: true", deny, ""},
		"file's policy":    {"config: {announce: {default: deny}}", allow, "config/announce", shop},
		"file's route":     {"routes: {shop: {path: /shop, backends: ['http://127.0.0.1:2']}}", allow, deny, ""},
		"file's cluster":   {"clusters: {shop: {destinations: {a: 'http://127.0.0.1:2'}}}\nroutes: {shop: {path: /shop, cluster: shop}}", allow, deny, ""},
		"no file's route":  {"clusters: {shop: {destinations: {a: 'http://127.0.0.1:2'}}}", allow, deny, shop},
	} {
		t.Run(name, func(t *testing.T) {
			f := gatewaytest.Start(t, c.file)
			gatewaytest.AnnounceTo(t, f).Announce("shop/1", "/shop", "http://127.0.0.1:1")
			f.Txn(writesOf(t, fill(c.before))...)
			if got := unservedIn(reviewedWrite(f, writesOf(t, fill(c.write))...)); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestReviewOfLostHostsGrowsLinearly(t *testing.T) {
	const hosts = 1000
	var names []string
	for i := range hosts {
		names = append(names, fmt.Sprintf("h%d.test", i))
	}
	for beside, want := range map[string]int{"": hosts + 1, "all ALL, TO": 2} {
		f := gatewaytest.Start(t, "")
		f.Txn(writesOf(t, "w ALL, KEY, TO, hosts: ["+strings.Join(names, ",")+"]\n"+beside)...)
		earlier := f.Gateway.Table()
		f.Delete("gateway/routes/w")
		change := f.Gateway.Table().ChangeSince(earlier)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		found := analysis.Review(change)
		runtime.ReadMemStats(&after)
		if perHost := (after.TotalAlloc - before.TotalAlloc) / hosts; len(found) != want || perHost > 40_000 {
			t.Errorf("beside %q: got %d findings, and %d allocated bytes for each host", beside, len(found), perHost)
		}
	}
}
