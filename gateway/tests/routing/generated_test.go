package routing_test

import (
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

const generatedRoute = `{"managedBy":"Ingress a/b","hosts":["gateway.test"],"path":"/{**rest}","respond":{"body":"generated"}}`

func TestGeneratedRouteYieldsToRestrictedRoutes(t *testing.T) {
	for _, c := range []struct {
		fields string
		want   int
	}{
		{`"ipAllowList":["192.0.2.0/24"]`, 403},
		{`"ipAllowList":["127.0.0.0/8"]`, 204},
		{`"ipAllowList":["192.0.2.0/24"],"methods":["POST"]`, 404},
		{`"ipAllowList":["192.0.2.0/24"],"activeFrom":"2999-01-01T00:00:00Z"`, 404},
		{`"clients":["192.0.2.0/24"]`, 404},
		{`"listeners":["internal"]`, 404},
		{`"ipAllowList":["invalid"]`, 503},
		{`"description":"open"`, 200},
	} {
		f := gatewaytest.Start(t, "")
		f.Put("gateway/routes/generated", generatedRoute)
		f.Put("gateway/routes/admin", `{"path":"/admin/{**rest}","respond":{"status":204},`+c.fields+`}`)
		if got := f.Get("/admin/x").StatusCode; got != c.want {
			t.Errorf("%s: got %d, want %d", c.fields, got, c.want)
		}
		if got := f.Get("/shop").Body; got != "generated" {
			t.Errorf("%s: another path gets %q", c.fields, got)
		}
		e, err := f.Gateway.Table().Explain(gateway.Question{URL: "http://gateway.test/admin/x"})
		if err != nil || e.Candidates[0].ManagedBy != "Ingress a/b" || strings.Contains(e.Candidates[0].Why, "route admin restricts") == (c.want == 200) {
			t.Errorf("%s: %+v, %v", c.fields, e.Candidates, err)
		}
	}
}

func TestGeneratedRouteBlocksNoOperator(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/clusters/c", `{"destinations":{"one":"http://127.0.0.1:1"}}`)
	f.Put("gateway/routes/generated", `{"managedBy":"Ingress a/b","hosts":["a.test"],"path":"/","cluster":"c"}`)
	if err := f.Check(kv.Delete("gateway/clusters/c")); err != nil {
		t.Errorf("an operator: %v", err)
	}
	if err := f.Check(kv.Delete("gateway/clusters/c"), kv.Put(spec.ControllerKey, []byte("{}"))); err == nil {
		t.Error("the controller may break its own route")
	}
	if hosts := f.ACMEHosts(); len(hosts) > 0 {
		t.Errorf("certificates would be ordered for %q", hosts)
	}
}

func TestGeneratedCatchAllLeavesAnOperatorsHost(t *testing.T) {
	for hosts, want := range map[string]int{``: 404, `"hosts":["*.test"],`: 404, `"hosts":["gateway.test"],`: 200} {
		f := gatewaytest.Start(t, "")
		f.Put("gateway/routes/generated", `{"managedBy":"Ingress a/b",`+hosts+`"path":"/{**rest}","respond":{}}`)
		before := f.Get("/login").StatusCode
		f.Put("gateway/routes/own", `{"hosts":["gateway.test"],"path":"/own","respond":{}}`)
		if got := f.Get("/login").StatusCode; before != 200 || got != want {
			t.Errorf("%s: got %d and then %d, want 200 and %d", hosts, before, got, want)
		}
	}
}

func TestEachAddressHasItsOwnOwnersOfHosts(t *testing.T) {
	for listener, wantTaken := range map[string]bool{"lan": false, "http": true} {
		f := gatewaytest.Start(t, `listeners: {lan: {address: "http://127.0.0.1:1"}}`)
		f.Put("gateway/routes/generated", `{"managedBy":"Ingress a/b","listeners":["lan"],"path":"/{**rest}","respond":{}}`)
		f.Put("gateway/routes/own", `{"hosts":["a.test"],"listeners":["`+listener+`"],"path":"/own","respond":{}}`)
		e, err := f.Gateway.Table().Explain(gateway.Question{URL: "http://a.test/login", Listener: "lan"})
		if err != nil || (e.Route == "generated") != wantTaken {
			t.Errorf("with the operator's route on %s: got route %q, %v", listener, e.Route, err)
		}
	}
}
