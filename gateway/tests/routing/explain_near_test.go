package routing_test

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
)

func nearOf(e gateway.Explanation) string {
	var lines []string
	for _, n := range e.Near {
		lines = append(lines, n.Route+": "+n.Reason)
	}
	return strings.Join(lines, "\n")
}

func TestExplainNamesNearRoutes(t *testing.T) {
	f := gatewaytest.Start(t, `{"listeners": {"office": "http://127.0.0.1:9000"}, "routes": {
		"ledger": {"path": "/books", "listeners": ["office"], "respond": {"body": "a"}},
		"shop":   {"path": "/shop/{**rest}", "hosts": ["shop.test", "*.shop.test"], "respond": {"body": "a"}},
		"pay":    {"path": "/pay/{id}", "methods": ["POST"], "respond": {"body": "a"}},
		"report": {"pathRegex": "/report-[0-9]+", "hosts": ["a.test"], "respond": {"body": "a"}},
		"users":  {"path": "/api/users", "respond": {"body": "a"}},
		"orders": {"path": "/api/orders", "respond": {"body": "a"}},
		"gone":   {"path": "/", "hosts": ["old.test"], "respond": {"status": 404}}}}`)
	for request, want := range map[string]string{
		"GET /books":                  "ledger: listener http is not office",
		"GET https://x.test/books/1":  "ledger: listener https is not office; path is below /books, which does not end with /{**rest}",
		"GET http://shpo.test/shop/1": "shop: host shpo.test is not shop.test or *.shop.test",
		"GET /shop":                   "shop: the URL needs the host shop.test or *.shop.test",
		"GET http://a.shop.test/Shop": "shop: path differs from /shop/{**rest} in case, and caseInsensitive is not set",
		"GET /pay":                    "pay: method GET is not POST; path does not match /pay/{id}",
		"GET http://b.test/report-7/": "report: host b.test is not a.test",
		"GET /api/usrs":               "users: path does not match /api/users\norders: path does not match /api/orders",
		"GET /other":                  "",
		"GET /api/users":              "", // 200
		"GET /pay/1":                  "", // 405
		"GET http://old.test/a":       "gone: path is below /, which does not end with /{**rest}",
		"GET http://old.test/":        "",
	} {
		if got := nearOf(f.ExplainRequest(request)); got != want {
			t.Errorf("%s:\n got %s\nwant %s", request, got, want)
		}
	}
}

func TestNearRoutesAreLimited(t *testing.T) {
	f := gatewaytest.Start(t, "")
	for i := range 8 {
		f.Put(fmt.Sprint("gateway/routes/r", i), fmt.Sprintf(`{"path":"/{**rest}","hosts":["customer-%d.example"],"respond":{"body":"a"}}`, i))
	}
	near := f.Explain("http://www.customer-7.example/").Near
	if len(near) != 5 || near[0].Route != "r7" || near[1].Route != "r0" {
		t.Errorf("got %v", near)
	}
}

// A guess that is almost right must not be distinguishable from any other.
func TestNearRoutesGiveNoHintsAboutVariables(t *testing.T) {
	t.Setenv("HOOK", "open-sesame")
	f := gatewaytest.Start(t, `{"routes": {"hook": {"path": "/${HOOK}", "respond": {"body": "a"}}}}`)
	for _, guess := range []string{"/open-sesam", "/OPEN-SESAME"} {
		if got := nearOf(f.Explain(guess)); got != "" {
			t.Errorf("%s: %s", guess, got)
		}
	}
}
