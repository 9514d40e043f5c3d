package access_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
)

func wantStatusOf(t *testing.T, f *gatewaytest.Fixture, want int, method, target string, fields ...string) {
	t.Helper()
	if got := f.Ask(method, target, fields...).StatusCode; got != want {
		t.Errorf("%s %s with %.60q: got %d, want %d", method, target, fields, got, want)
	}
}

func TestTokenForAnUnknownAudienceIsRefused(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	tokenFor := func(audience any) string { return gatewaytest.Bearer(issuer, map[string]any{"aud": audience}) }
	f.Put("gateway/config/auth", `{"providers":{"main":{"authority":"https://issuer.test"}}}`)
	f.Put("gateway/routes/plain", `{"path":"/plain","respond":{},"requireAuth":true}`)
	f.Put("gateway/routes/listed", `{"path":"/listed","respond":{},"auth":{"claims":[{"type":"aud","allowedValues":["web","app"]}]}}`)
	f.Put("gateway/routes/any", `{"path":"/any","respond":{},"auth":{"claims":[{"type":"aud"}]}}`)
	f.Put("gateway/routes/observed", `{"path":"/observed","respond":{},"auth":{"mode":"observe"}}`)

	wantStatusOf(t, f, 200, "GET", "/plain", tokenFor(nil))
	wantStatusOf(t, f, 200, "GET", "/plain", tokenFor([]string{}))
	wantStatusOf(t, f, 200, "GET", "/listed", tokenFor("web"))
	wantStatusOf(t, f, 403, "GET", "/listed", tokenFor("wiki"))
	wantStatusOf(t, f, 200, "GET", "/observed", tokenFor("wiki"))
	if alarms := f.Gateway.RefusalAlarms(); alarms != nil {
		t.Errorf("before the first refusal: got the alarms %v", alarms)
	}

	refused := f.Get("/plain", tokenFor("wiki"))
	refused.WantProblem(t, 401, "token_invalid")
	if challenge := refused.Header.Get("WWW-Authenticate"); !strings.Contains(challenge, "set audience") {
		t.Errorf("the challenge %q doesn't name the field", challenge)
	}
	if alarms := f.Gateway.RefusalAlarms(); len(alarms) != 1 || alarms[0].Code != "audience_missing" {
		t.Errorf("after the first refusal: got the alarms %v, want audience_missing", alarms)
	}
	wantStatusOf(t, f, 401, "GET", "/plain", tokenFor([]string{"wiki"}))
	wantStatusOf(t, f, 401, "GET", "/any", tokenFor("wiki"))
	wantStatusOf(t, f, 401, "GET", "/plain", tokenFor("web"))

	f.Put("gateway/config/auth", `{"providers":{"main":{"authority":"https://issuer.test","audience":"*"}}}`)
	wantStatusOf(t, f, 200, "GET", "/plain", tokenFor("wiki"))
	wantStatusOf(t, f, 200, "GET", "/plain", tokenFor(nil))
	if alarms := f.Gateway.RefusalAlarms(); alarms != nil {
		t.Errorf("with an audience: got the alarms %v", alarms)
	}
}

func TestInheritingRouteAdmitsNoAudienceThatItsGuardRefuses(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", `{"providers":{"main":{"authority":"https://issuer.test"}}}`)
	f.Put("gateway/routes/guard", `{"path":"/a/{**rest}","respond":{},"requireAuth":true}`)
	f.Put("gateway/routes/inner", `{"path":"/a/b","respond":{},"inheritAccess":true,"auth":{"claims":[{"type":"aud","value":"wiki"}]}}`)
	wantStatusOf(t, f, 401, "GET", "/a/b", gatewaytest.Bearer(issuer, map[string]any{"aud": "wiki"}))
}

func TestCapitalsEvadeNoStricterRoute(t *testing.T) {
	f, _ := gatewaytest.StartIssuer(t, "")
	site, other := gatewaytest.Backend(t, "site"), gatewaytest.Backend(t, "other")
	put := func(id, path, backend, more string) {
		f.Put("gateway/routes/"+id, fmt.Sprintf(`{"path":%q,"backends":[%q]%s}`, path, backend, more))
	}
	const office, public = `,"ipAllowList":["10.0.0.0/8"]`, `,"allowAnonymous":true`
	put("site", "/{**rest}", site, public)

	// Each of these is the table's only access rule.
	f.Put("gateway/routes/only", `{"path":"/only/{**rest}","respond":{"status":403}}`)
	wantStatusOf(t, f, 403, "GET", "/Only/x")
	f.Put("gateway/routes/only", `{"path":"/only/{**rest}","respond":{"status":404}}`)
	wantStatusOf(t, f, 404, "GET", "/Only/x")
	f.Put("gateway/config/auth", gatewaytest.Provider(`,"mode":"required"`))
	put("only", "/only/{**rest}", site, "")
	wantStatusOf(t, f, 401, "GET", "/Only/x")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))

	put("admin", "/admin/{**rest}", site, office)
	put("public", "/admin/public/{**rest}", site, public)
	put("own", "/Admin/Help", site, public)
	put("staff", "/staff/{**rest}", site, `,"ipAllowList":["127.0.0.0/8"],"pathRemovePrefix":"/staff"`)
	put("ops", "/ops/{**rest}", other, office)
	put("escaped", "/%C3%BC/admin", site, office)
	put("ended", "/ended/{**rest}", site, office+`,"activeUntil":"2001-01-01T00:00:00Z"`)
	f.Put("gateway/routes/regex", fmt.Sprintf(`{"pathRegex":"/Admin/[0-9]+","order":-1,"allowAnonymous":true,"backends":[%q]}`, site))
	for target, want := range map[string]int{
		"/ADMIN/users": 403, "/aDmin": 403, "/%41dmin/users": 403, "/%C3%BC/Admin": 403, "/Ended/x": 404,
		"/ADMIN/public/x": 200, "/Admin/Help": 200, "/Admin/1": 200, "/OPS": 200, "/Shop": 200,
	} {
		wantStatusOf(t, f, want, "GET", target)
	}
	if got := f.Get("/Staff/Users").Seen(t).Target; got != "/Users" {
		t.Errorf("the backend of an admitted client got %q, want /Users", got)
	}

	explained, err := f.Gateway.Table().Explain(gateway.Question{URL: "/ADMIN/users"})
	if err != nil {
		t.Fatal(err)
	}
	var candidates []string
	for _, c := range explained.Candidates {
		candidates = append(candidates, c.ID+" "+c.State)
	}
	if want := []string{"site failed", "admin taken"}; !slices.Equal(candidates, want) {
		t.Errorf("the candidates are %q, want %q", candidates, want)
	}
}

func TestCapitalsLeadToNoMoreOpenRoute(t *testing.T) {
	f := gatewaytest.Start(t, "")
	backend := gatewaytest.Backend(t, "site")
	f.Put("gateway/routes/site", fmt.Sprintf(`{"path":"/{**rest}","backends":[%q],"credentials":{"basic":true}}`, backend))
	f.Put("gateway/routes/hooks", fmt.Sprintf(`{"path":"/hooks/{**rest}","backends":[%q],"allowAnonymous":true}`, backend))
	wantStatusOf(t, f, 200, "GET", "/hooks/x")
	wantStatusOf(t, f, 401, "GET", "/Hooks/x")
}

func TestRequirementIncludesThePathsBelow(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/site", gatewaytest.Route("/{**rest}", gatewaytest.Backend(t, "site")))
	f.Put("gateway/requirements/q", `{"paths":["/admin","/one"],"exceptPaths":["/admin/login","/one/{x}/**"],"ipAllowList":["10.0.0.0/8"]}`)
	for target, want := range map[string]int{
		"/admin": 403, "/admin/users/1": 403, "/admin/login/x": 403, "/one": 403,
		"/administrator": 200, "/admin/login": 200, "/one/two": 200,
	} {
		wantStatusOf(t, f, want, "GET", target)
	}
}

func TestLimitBelowWellKnownIgnoresOnlyAnonymousReads(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/policies/one", `{"limit":1,"window":"1h"}`)
	f.Put("gateway/routes/site", `{"path":"/{**rest}","respond":{},"limits":{"rate":"one"},
		"credentials":{"basic":true,"apiKey":{"header":"X-Pass","query":"key"}}}`)
	const target = "/.well-known/x"
	wantStatusOf(t, f, 401, "GET", target, "Authorization: Basic YW5uOmd1ZXNz")
	wantStatusOf(t, f, 429, "GET", target, "Authorization: Basic YW5uOmd1ZXNz")
	wantStatusOf(t, f, 429, "GET", target, "X-Pass: guess")
	wantStatusOf(t, f, 429, "GET", target+"?key=guess")
	wantStatusOf(t, f, 429, "POST", target)
	wantStatusOf(t, f, 401, "GET", target)

	f.Put("gateway/routes/site", `{"path":"/{**rest}","respond":{}}`)
	f.Put("gateway/config/edge", `{"permitLimit":1,"window":"1h"}`)
	for range 2 {
		wantStatusOf(t, f, 200, "POST", target, "Authorization: Basic YW5uOmd1ZXNz")
	}
}

func TestClientIDStandsForAnAbsentAudience(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	f.Put("gateway/routes/r", `{"path":"/r","respond":{},"requireAuth":true}`)
	wantStatusOf(t, f, 200, "GET", "/r", gatewaytest.Bearer(issuer, map[string]any{"aud": nil, "client_id": "shop"}))
	wantStatusOf(t, f, 200, "GET", "/r", gatewaytest.Bearer(issuer, map[string]any{"aud": "shop", "client_id": "wiki"}))
	for _, claims := range []map[string]any{
		{"aud": nil},
		{"aud": nil, "client_id": "wiki"},
		{"aud": nil, "client_id": []string{"shop"}},
		{"aud": "wiki", "client_id": "shop"},
		{"aud": 7, "client_id": "shop"},
	} {
		refused := f.Get("/r", gatewaytest.Bearer(issuer, claims))
		refused.WantProblem(t, 401, "token_invalid")
		if challenge := refused.Header.Get("WWW-Authenticate"); !strings.Contains(challenge, "audience") {
			t.Errorf("%v: the challenge %q doesn't name the audience", claims, challenge)
		}
	}
}

func TestTenantStaysOnThePartsOfASplitThatItReplaces(t *testing.T) {
	f := gatewaytest.StartTenants(t, `{"pathPrefix":"/t"}`)
	f.Put("gateway/clusters/next", `{"destinations":{"a":"`+gatewaytest.Backend(t, "next")+`"}}`)
	f.Put("gateway/clusters/empty", `{}`)
	f.Put("gateway/tenants/acme", `{"clusters":{"booking":"acme-pool","empty":"acme-pool"}}`)
	const next = `{"cluster":"next","weight":1}`
	for _, fields := range []string{
		`"split":[{"cluster":"booking","weight":1},` + next + `]`,
		`"split":[` + next + `,{"cluster":"booking","weight":0}]`,
		`"split":[` + next + `,{"cluster":"empty","weight":1,"optional":true}]`,
		`"split":[{"cluster":"booking","weight":1},{"cluster":"next","weight":0,"headers":[{"name":"X-User","present":true}]}]`,
		`"split":[{"cluster":"booking","weight":1},` + next + `],"splitOn":"header:X-User"`,
	} {
		f.Put("gateway/routes/r", `{"path":"/r",`+fields+`}`)
		others := map[string]bool{}
		for i := range 10 {
			user := fmt.Sprint("X-User: ", i)
			f.Get("/t/acme/r", user).WantTenant(t, "acme", "acme")
		}
		for i := range 10 {
			others[f.Get("/t/globex/r", fmt.Sprint("X-User: ", i)).Seen(t).Backend] = true
		}
		if !others["next"] || others["acme"] {
			t.Errorf("%s: another tenant has reached %v", fields, others)
		}
	}

	f.Put("gateway/tenants/acme", `{"clusters":{"booking":"acme-pool","next":"next"}}`)
	f.Put("gateway/routes/r", `{"path":"/r","split":[{"cluster":"booking","weight":0},`+next+`]}`)
	f.Get("/t/acme/r").WantTenant(t, "next", "acme")
}
