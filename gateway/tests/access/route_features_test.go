package access_test

import (
	"fmt"
	"slices"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
)

func TestRoutesSayWhatTheyRequire(t *testing.T) {
	f, _ := gatewaytest.StartIssuer(t, "")
	backend := gatewaytest.Backend(t, "b")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	f.Put("gateway/policies/plan", `{"by":"caller","quota":{"limit":5}}`)
	f.Put("gateway/policies/flood", `{"limit":9}`)
	for id, row := range map[string]struct{ fields, want string }{
		"open":     {`"order":1`, "[] false [] false"},
		"optional": {`"auth":{"mode":"optional"},"cache":{"enabled":false}`, "[] false [] false"},
		"token":    {`"requireAuth":true,"limits":{"maxConcurrent":1}`, "[token] true [] false"},
		"keys":     {`"credentials":{"apiKey":{},"basic":true},"limits":{"rate":"Plan"},"cache":{}`, "[apiKey password] true [plan] true"},
		"service":  {`"forwardAuth":{"url":"` + backend + `"}`, "[forwardAuth] false [] false"},
	} {
		f.Put("gateway/routes/"+id, gatewaytest.Forwarding(`"path":"/`+id+`",`+row.fields, backend))
		r := f.Row(t, id, "operator")
		if got := fmt.Sprint(r.Requires, r.Limited, r.Policies, r.Cache); got != row.want {
			t.Errorf("%s: got %s, want %s", id, got, row.want)
		}
	}
	gatewaytest.AnnounceTo(t, f).Announce("inherits/a", "/keys", backend, "hosts", `["a.test"]`)
	if got := f.Row(t, "inherits", "announced").Requires; len(got) != 2 {
		t.Errorf("an announced route requires %q", got)
	}
	want := []gateway.PolicyStatus{{Name: "flood", By: "client", Limit: 9, Window: "1m", Scope: "node"}, {Name: "plan", By: "caller", Quota: 5, Period: "month"}}
	if got := f.Gateway.Table().Policies(); !slices.Equal(got, want) {
		t.Errorf("got the policies %+v", got)
	}
}
