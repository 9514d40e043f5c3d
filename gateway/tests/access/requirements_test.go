package access_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/gateway/telemetry/tail"
	"grapevine/kv"
)

// never is a demand that no client of these tests meets.
const never = `"listeners":["none"]`

func startBilling(t *testing.T, o gateway.Options) (f *gatewaytest.Fixture, address string) {
	f, address = gatewaytest.StartWith(t, gatewaytest.NewStore(t), o), gatewaytest.Backend(t, "billing")
	f.Put("gateway/clusters/billing", `{"destinations":{"a":"`+address+`"}}`)
	f.Put("gateway/routes/site", gatewaytest.OnCluster("/{**rest}", "billing"))
	return f, address
}

func TestRequirementsSelect(t *testing.T) {
	dir := t.TempDir()
	gatewaytest.MustSucceed(t, os.WriteFile(filepath.Join(dir, "file"), []byte("content"), 0o600))
	f, billing := startBilling(t, gateway.Options{FileRoots: []string{dir}})
	f.Put("gateway/clusters/shop", `{"destinations":{"a":"`+gatewaytest.Backend(t, "shop")+`"}}`)
	f.Put("gateway/config/tenancy", `{"pathPrefix":"/t"}`)
	f.Put("gateway/tenants/acme", `{"clusters":{"shop":"billing","billing":"shop"}}`)
	for id, fields := range map[string]string{
		"shop":     `"cluster":"shop"`,
		"direct":   `"backends":["` + billing + `"]`,
		"prefixed": `"cluster":"billing","pathPrefix":"/admin"`,
		"first":    `"cluster":"billing","staticFirst":{"file":"` + dir + `/file"}`,
		"files":    `"static":{"file":"` + dir + `/file"}`,
		"fixed":    `"respond":{}`,
		"moved":    `"redirect":{"to":"/"}`,
	} {
		f.Put("gateway/routes/"+id, `{"hosts":["`+id+`.test"],"path":"/{**rest}",`+fields+`}`)
	}
	for selectors, requests := range map[string][2]string{ // the selected ones, and the others
		`"clusters":["billing"]`:                       {"a/ direct/ first/ shop/t/acme/x a/t/acme/x", "shop/ fixed/"},
		`"clusters":["direct"]`:                        {"a/ direct/", "shop/"},
		`"clusters":["billing"],"paths":["/admin/**"]`: {"a/admin prefixed/x first/admin/x", "a/x shop/admin first/x"},
		`"hosts":["*.test"]`:                           {"a/ b.a/ files/ fixed/ first/", "moved/ a/health"},
		`"hosts":["a.test"],"tenants":["acme"]`:        {"A/t/ACME/", "a/ ba/t/acme/"},
		`"paths":["/Admin/**"]`: {
			"a/admin a/ADMIN/ a/%61dmin/x a/%2561dmin/x a//admin a/admin;a/x a/admin%2Fx a/admin./x a/admin%20/x a/x/../admin a/;x%2Fy/admin a/t/acme/admin a/adm%C4%B1n",
			"a/ a/administrator a/x/admin a/x%2Fadmin a/x?/admin prefixed/x",
		},
		`"paths":["/u/{id}/key"]`:                     {"a/u/1/key a/u/a%2Fb/key/ a/u/;/key a/u/1/key/x", "a/u/1 a/u/1/keys"},
		`"paths":["/**"],"exceptPaths":["/hooks/**"]`: {"a/ a/Hooks/x a/%68ooks/x a/hooks;/x a/hooks/../x a/hooks/%252e%252e/x a/hooksx", "a/hooks a/hooks/a%20b a/t/acme/hooks/x"},
	} {
		f.Put("gateway/requirements/r", "{"+selectors+","+never+"}")
		for i, list := range requests {
			for request := range strings.FieldsSeq(list) {
				host, path, _ := strings.Cut(request, "/")
				got := f.Raw("GET /" + path + " HTTP/1.1\nHost: " + host + ".test\n\n").StatusCode
				explained := f.Explain("http://" + host + ".test/" + path).Code
				if (got == 403) != (i == 0) || (got < 400) != (i == 1) || (explained == "requirement_unmet") != (i == 0) {
					t.Errorf("%s: %s: got %d, explained as %q", selectors, request, got, explained)
				}
			}
		}
	}
}

func TestRequirementsDemand(t *testing.T) {
	names := gateway.StepFactory{Name: "names", New: func(json.RawMessage) (exchange.Step, error) {
		return exchange.Step{Request: func(x *exchange.Exchange) bool {
			x.Principal = string(x.Request.Fields.Get("Name"))
			return true
		}}, nil
	}}
	f, _ := startBilling(t, gateway.Options{Steps: []gateway.StepFactory{names}})
	issuer, service := jwttest.New("https://issuer.test"), gatewaytest.Backend(t, "auth")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	f.Put("gateway/jwks/main", issuer.Document())
	f.Put("gateway/consumers/partner-a", `{"keys":["`+gatewaytest.KeyHash("k")+`"]}`)
	f.Put("gateway/clusters/auth", `{"destinations":{"a":"`+service+`"}}`)
	const (
		users    = `"credentials":{"basic":true,"users":"a:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="}`
		password = "Authorization: Basic YTpwYXNzd29yZA=="
		asks     = `"forwardAuth":{"cluster":"auth","path":"/v"`
		finance  = `"claims":[{"type":"groups","value":"finance"}]`
	)
	token := gatewaytest.Bearer(issuer, map[string]any{"groups": "finance"})
	by := func(name string) string { return `"authenticatedBy":["` + name + `"]` }
	for _, c := range []struct {
		demand, route, header string
		want                  int
	}{
		{by("provider:main") + "," + finance, `"requireAuth":true`, token, 200},
		{finance, `"requireAuth":true`, gatewaytest.Bearer(issuer, nil), 403},
		{by("provider:main"), `"order":0`, token, 403},
		{by("provider:staff"), `"requireAuth":true`, token, 403},
		{by(`provider:staff","forwardAuth:auth/v`) + "," + finance, asks + `},"requireAuth":true`, token, 403},
		{by("consumer:partner-*"), `"credentials":{"apiKey":{}}`, "X-API-Key: k", 200},
		{by("consumer:partner"), `"credentials":{"apiKey":{}}`, "X-API-Key: k", 403},
		{by("users:site"), users, password, 200},
		{by("users:other"), users, password, 403},
		{by("consumer:*"), users, password, 403},
		{by("forwardAuth:" + service), `"forwardAuth":{"url":"` + service + `/"}`, "A: b", 200},
		{by("forwardAuth:auth/v"), asks + `,"fromRequest":{"X-Original-URI":"{uri}"}}`, "A: b", 200},
		{by("forwardAuth:auth/v"), asks + `,"fromRequest":{"X-Original-URI":"/"}}`, "A: b", 403},
		{by("forwardAuth:auth/v"), asks + `,"method":"OPTIONS"}`, "A: b", 403},
		{by("forwardAuth:auth/v"), asks + `},"pathPrefix":"/admin"`, "A: b", 403},
		{by("forwardAuth:auth/v?group=a"), asks + `}`, "A: b", 403},
		{by("forwardAuth:" + service + "/v"), asks + `,"fromRequest":{"Host":"` + service[len("http://"):] + `"}}`, "A: b", 200},
		{by("forwardAuth:" + service + "/w"), asks + `,"fromRequest":{"Host":"` + service[len("http://"):] + `"}}`, "A: b", 403},
		{by("forwardAuth:" + service + "/v"), asks + `,"fromRequest":{"Host":"login.test"}}`, "A: b", 403},
		{by("forwardAuth:http://login.test/v"), asks + `,"fromRequest":{"Host":"login.test"}}`, "A: b", 403},
		{by("step:names"), `"steps":[{"name":"names"}]`, "Name: ann", 200},
		{by("step:names"), `"steps":[{"name":"names"}]`, "A: b", 403},
		{`"ipAllowList":["127.0.0.1"],"listeners":["http"]`, `"order":0`, "A: b", 200},
		{`"ipAllowList":["10.0.0.1"]`, `"order":0`, "X-Forwarded-For: 10.0.0.1", 403},
	} {
		f.Put("gateway/requirements/r", `{"clusters":["billing"],`+c.demand+`}`)
		f.Put("gateway/routes/site", `{"path":"/","cluster":"billing",`+c.route+`}`)
		if got := f.Get("/", c.header).StatusCode; got != c.want || f.Gateway.Table().Faults() != nil {
			t.Errorf("%s with %s: got %d, want %d; faults: %v", c.demand, c.route, got, c.want, f.Gateway.Table().Faults())
		}
	}
	f.Put("gateway/requirements/r", `{"hosts":["a.test"],`+by(`provider:main","forwardAuth:auth/v`)+`}`)
	for _, key := range []kv.Key{"gateway/config/auth", "gateway/clusters/auth"} {
		if err := f.Check(kv.Delete(key)); !strings.Contains(fmt.Sprint(err), "can't be deleted") {
			t.Errorf("deleting %s: got %v", key, err)
		}
	}
}

func TestInvalidRequirements(t *testing.T) {
	f, _ := startBilling(t, gateway.Options{})
	for value, others := range map[string]int{ // the status of another path than /a
		`{"paths":["/a"]}`: 200,
		`{"paths":["/a"],"listeners":["http"],"newer":1}`:        200,
		`{"paths":["/a"],"listeners":["http"],"claims":[]}`:      200,
		`{"paths":["/a"],"authenticatedBy":["authenticated"]}`:   200,
		`{"paths":["/a"],"authenticatedBy":["forwardAuth:a"]}`:   200,
		`{"paths":["/a","/a*"],"listeners":["http"]}`:            403,
		`{"paths":["/a"],"clusters":["?"],"listeners":["http"]}`: 403,
		`{"paths":["/a/"],"listeners":["http"]}`:                 403,
		`{"listeners":["http"]}`:                                 403,
		`[`:                                                      403,
	} {
		if _, err := spec.Decode("gateway/requirements/r", []byte(value), spec.FormJSON); err == nil {
			t.Errorf("%s is accepted", value)
		}
		f.Put("gateway/requirements/r", value)
		if a, b := f.Get("/a").StatusCode, f.Get("/b").StatusCode; a != 403 || b != others {
			t.Errorf("%s: got %d and %d, want 403 and %d", value, a, b, others)
		}
	}
}

func TestObservedRequirementBesideThatOfAFile(t *testing.T) {
	f, _ := startBilling(t, gateway.Options{Static: gatewaytest.Parse(t, "requirements: {r: {paths: [/a], listeners: [none]}}")})
	f.Put("gateway/requirements/r", `{"clusters":["billing"],"mode":"observe",`+never+`}`)
	f.Put("gateway/policies/q", `{"by":"all","quota":{"limit":1}}`)
	f.Put("gateway/routes/site", `{"path":"/{**rest}","cluster":"billing","limits":{"rate":"q"}}`)
	f.Get("/a").WantProblem(t, 403, "requirement_unmet")
	f.WantStatus("/b", 200) // the refusal has not used up the quota
	f.WantMetric(`grapevine_requirement_unmet_total{mode="observe",requirement="r",route="site"}`, 2)
	batch, _ := f.Gateway.Tail(tail.Request{Limit: 2})
	if len(batch.Requests) != 2 || !strings.Contains(batch.Requests[0].Cause, "requirement r:") || !strings.Contains(batch.Requests[1].Observed, "r would") {
		t.Errorf("got the records %s", spec.Encode(batch))
	}
	if got := f.Row(t, "site", "operator").Requirements; len(got) != 1 {
		t.Errorf("the route lists %v", got)
	}
}

func TestRequirementsAndAnnouncedAddresses(t *testing.T) {
	f, billing := startBilling(t, gateway.Options{})
	a := gatewaytest.AnnounceTo(t, f)
	f.Put("gateway/requirements/r", `{"clusters":["service"],`+never+`}`)
	a.Announce("service/1", "/service", billing)
	a.Announce("twin/1", "/twin", billing)
	f.WantStatus("/service", 403)
	f.WantStatus("/twin", 403)
	a.Announce("export/2", "/export", billing) // it displaces both
	f.WantStatus("/export", 403)
	f.WantStatus("/configured", 200)

	// The address of a file stays protected while instances replace it.
	f = gatewaytest.Start(t, "clusters: {service: {destinations: {a: '"+billing+"'}}}")
	f.Put("gateway/requirements/r", `{"clusters":["service"],`+never+`}`)
	gatewaytest.AnnounceTo(t, f).Announce("service/1", "/service", gatewaytest.Backend(t, "other"))
	f.Put("gateway/routes/direct", gatewaytest.Route("/direct", billing))
	f.WantStatus("/direct", 403)
}

func TestStoredResponseDoesNotOutlastItsProtection(t *testing.T) {
	f := gatewaytest.Start(t, "")
	address := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Cache-Control", "max-age=3600")
		w.WriteHeader(http.StatusGone)
	})
	a := gatewaytest.AnnounceTo(t, f)
	f.Put("gateway/clusters/billing", `{"destinations":{"a":"`+address+`"}}`)
	f.Put("gateway/requirements/r", `{"clusters":["billing"],"listeners":["http"]}`)
	a.Announce("service/1", "/service", address)
	f.Put("gateway/routes/cached", `{"path":"/","cluster":"service","cache":{}}`)
	f.WantStatus("/", http.StatusGone)
	f.Put("gateway/requirements/r", `{"clusters":["billing"],`+never+`}`)
	f.WantStatus("/", 403)
	a.Announce("service/1", "/service", gatewaytest.Backend(t, "other"))
	f.WantStatus("/", 200)
}

func TestWaitingRequestDoesNotMoveToAProtectedAddress(t *testing.T) {
	f, billing := startBilling(t, gateway.Options{})
	f.Put("gateway/requirements/r", `{"clusters":["billing"],`+never+`}`)
	f.Put("gateway/clusters/c", `{"destinations":{}}`)
	f.Put("gateway/routes/held", `{"path":"/held","cluster":"c","hold":"500ms"}`)
	status := make(chan int)
	go func() { status <- f.Get("/held").StatusCode }()
	f.AwaitMetric(t, `grapevine_upstream_held_total{cluster="c"}`, 1)
	f.Put("gateway/clusters/c", `{"destinations":{"a":"`+billing+`"}}`)
	if got := <-status; got != 503 {
		t.Errorf("got %d, want 503", got)
	}
}

func TestProtectedAuthenticationServiceStillDecides(t *testing.T) {
	f, _ := startBilling(t, gateway.Options{})
	f.Put("gateway/requirements/r", `{"clusters":["billing"],`+never+`}`)
	f.Put("gateway/routes/status", `{"path":"/status","respond":{},"forwardAuth":{"cluster":"billing","path":"/v"}}`)
	f.Put("gateway/routes/named", `{"path":"/named","respond":{},"forwardAuth":{"cluster":"billing","path":"/v","principalHeader":"Name"}}`)
	f.WantStatus("/status", 200)
	f.WantStatus("/named", 403)
	f.Put("gateway/requirements/named", `{"paths":["/named"],"authenticatedBy":["forwardAuth:billing/v"]}`)
	f.WantStatus("/named", 200)
}
