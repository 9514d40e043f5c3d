package access_test

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
)

func TestNoticesAboutQuotas(t *testing.T) {
	const (
		keyed   = `{"path":"/r","respond":{},"credentials":{"apiKey":{}}%s}`
		asking  = `{"path":"/a","respond":{},"limits":{"rate":"free"},"forwardAuth":{"url":"http://127.0.0.1:%s"%s}}`
		naming  = `,"principalHeader":"Remote-User"`
		limited = `,"limits":{"rate":"free"}`
	)
	consumer := func(more string) string { return `{"keys":["` + gatewaytest.KeyHash("ann") + `"]` + more + `}` }
	for _, row := range []struct{ key, value, want string }{
		{"routes/r", fmt.Sprintf(keyed, limited+`,"description":"x"`), ""},
		{"routes/r", fmt.Sprintf(keyed, ""), "the quota of policy free no longer limits or counts"},
		{"routes/r", fmt.Sprintf(keyed, `,"limits":{"rate":"paid"}`), "the quota of policy paid has its own counts"},
		{"routes/r", `{"path":"/r","respond":{}` + limited + `}`, "counts nobody, because the route identifies no caller: set credentials"},
		{"routes/a", fmt.Sprintf(asking, "1", ""), "set forwardAuth.principalHeader"},
		{"routes/a", fmt.Sprintf(asking, "1/other", naming), ""},
		{"routes/a", fmt.Sprintf(asking, "2", naming), "counts in quotas begin at zero"},
		{"policies/free", `{"by":"caller","quota":{"limit":2}}`, ""},
		{"policies/free", `{"by":"caller","limit":1}`, "quota: is gone"},
		{"policies/free", `{"by":"caller","quota":{"limit":1,"period":"day"}}`, "its counts begin at zero"},
		{"policies/pro", "", "was a plan in providers.main.plans"},
		{"consumers/ann", consumer(`,"limits":{"rate":"paid"}`), ""},
		{"consumers/ann", consumer(`,"limits":{"rate":"free"}`), ""},
		{"consumers/ann", consumer(`,"routes":["other"],"limits":{"rate":"paid"}`), "the plan counts nobody"},
		{"consumers/ann", consumer(`,"limits":{"rate":"endless"}`), "the plan endless replaces the stricter policy free on route r"},
		{"consumers/bob", `{"keys":["` + gatewaytest.KeyHash("bob") + `"]}`, ""},
		{"routes/r", "", "even if another route takes them"},
		{"routes/r", fmt.Sprintf(keyed, limited+`,"unlimitedClients":["10.0.0.0/8"]`), "doesn't count the requests of these clients"},
		{"routes/r", fmt.Sprintf(keyed, `,"limits":{"rate":"free","secondRate":"shared"}`), "there are no tenants"},
		{"policies/same", `{"by":"caller","limit":2}`, "the plan same replaces the stricter policy free"},
		{"config/auth", gatewaytest.Provider(`,"plans":{"claim":"level","policies":{"pro":"pro"}}`), "lack the new claim"},
		{"config/edge", `{"rate":"everyone","enabled":false}`, "the quota of policy everyone no longer"},
		{"listeners/inner", `{"edge":{"permitLimit":9}}`, "edge.rate: the quota of policy everyone no longer"},
		{"listeners/inner", `{"edge":{"rate":"everyone"}}`, ""},
		{"tenants/acme", "", "the quota of policy shared no longer"},
		{"tenants/acme", `{}`, "the quota of policy shared no longer"},
		{"config/auth", gatewaytest.Provider(""), "the quota of policy pro no longer"},
	} {
		f, _ := gatewaytest.StartIssuer(t, "")
		f.Put("gateway/policies/free", `{"by":"caller","quota":{"limit":1}}`)
		f.Put("gateway/policies/paid", `{"by":"caller","quota":{"limit":9}}`)
		f.Put("gateway/policies/endless", `{"by":"caller","limit":9}`)
		f.Put("gateway/policies/pro", `{"by":"caller","quota":{"limit":9}}`)
		f.Put("gateway/policies/shared", `{"by":"tenant","quota":{"limit":9}}`)
		f.Put("gateway/config/auth", gatewaytest.Provider(`,"plans":{"claim":"tier","policies":{"pro":"pro"}}`))
		f.Put("gateway/policies/everyone", `{"by":"all","quota":{"limit":9}}`)
		f.Put("gateway/config/edge", `{"rate":"everyone"}`)
		f.Put("gateway/tenants/acme", `{"limits":{"rate":"shared"}}`)
		f.Put("gateway/consumers/ann", consumer(""))
		f.Put("gateway/policies/same", `{"by":"caller","quota":{"limit":1}}`)
		f.Put("gateway/consumers/bob", `{"keys":["`+gatewaytest.KeyHash("bob")+`"],"limits":{"rate":"free"}}`)
		f.Put("gateway/consumers/cat", `{"keys":["`+gatewaytest.KeyHash("cat")+`"],"limits":{"rate":"same"}}`)
		f.Put("gateway/routes/r", fmt.Sprintf(keyed, limited))
		f.Put("gateway/routes/a", fmt.Sprintf(asking, "1", naming))
		before := f.Store.View()
		if row.value == "" {
			f.Delete("gateway/" + row.key)
		} else {
			f.Put("gateway/"+row.key, row.value)
		}
		change := f.Gateway.Table().Change(before, f.Store.View())
		notices := plan.QuotaNotices(change.Before, change.After)
		if got := fmt.Sprint(notices); (len(notices) == 0) != (row.want == "") || !strings.Contains(got, row.want) {
			t.Errorf("%s = %s: got %s, want %q", row.key, row.value, got, row.want)
		}
		if lint := strings.Join(f.Lint(), "\n"); strings.Contains(row.want, "route identifies no") && !strings.Contains(lint, row.want) {
			t.Errorf("%s = %s: lint says %s", row.key, row.value, lint)
		}
	}
}
