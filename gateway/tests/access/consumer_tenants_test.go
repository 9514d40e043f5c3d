package access_test

import (
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
)

func startConsumersOfTenants(t *testing.T, tenancy string) *gatewaytest.Fixture {
	f := gatewaytest.StartTenants(t, tenancy)
	f.Put("gateway/tenants/acme", `{"clusters":{"booking":"acme-pool"},"aliases":["a1"],"hosts":["acme.example"]}`)
	f.Put("gateway/routes/booking", `{"path":"/booking","cluster":"booking","credentials":{"apiKey":{}}}`)
	for name, tenant := range map[string]string{"acme": `"ACME"`, "alias": `"a1"`, "globex": `"globex"`, "gone": `"gone"`, "staff": `"*"`, "stored": "null"} {
		value := `{"keys":["` + gatewaytest.KeyHash(name) + `"],"routes":["*"],"tenant":` + tenant + `}`
		f.Put("gateway/consumers/"+name, strings.Replace(value, `,"tenant":null`, "", 1))
	}
	return f
}

func TestConsumerIsBoundToItsTenant(t *testing.T) {
	for _, more := range []string{"", `,"override":"allowlist"`, `,"resolvers":["host","subdomain","path"]`} {
		f := startConsumersOfTenants(t, `{"domain":"t.test","pathPrefix":"/t"`+more+`}`)
		for _, place := range [][2]string{{"acme.t.test", ""}, {"a1.t.test", ""}, {"acme.example", ""}, {"other.test", "/t/Acme"}} {
			ask := func(key string) gatewaytest.Answer {
				return f.Get(place[1]+"/booking", "Host: "+place[0], "X-API-Key: "+key)
			}
			for _, key := range []string{"acme", "alias", "staff", "stored"} {
				ask(key).WantTenant(t, "acme", "acme")
			}
			ask("globex").WantProblem(t, 403, "tenant_override_forbidden")
		}
		f.Get("/booking", "X-API-Key: acme", "X-Tenant-Id: globex").WantTenant(t, "acme", "acme")
		f.Get("/booking", "X-API-Key: staff").WantTenant(t, "shared", "")
		f.Get("/booking", "X-API-Key: gone").WantProblem(t, 403, "tenant_unknown")
		f.Get("/t/acme/booking", "Host: globex.t.test", "X-API-Key: globex").WantProblem(t, 403, "tenant_override_forbidden")
	}
}

func TestAlarmNamesConsumersWithoutATenant(t *testing.T) {
	f := startConsumersOfTenants(t, `{"domain":"t.test"}`)
	f.Put("gateway/consumers/revoked", `{}`)
	if alarms := f.Gateway.ConsumerAlarms(); len(alarms) != 1 || !strings.HasSuffix(alarms[0].Text, ": stored") {
		t.Errorf("got %v, want one alarm about stored", alarms)
	}
	f.Put("gateway/config/tenancy", `{"domain":"t.test","resolvers":["subdomain"]}`)
	if alarms := f.Gateway.ConsumerAlarms(); alarms != nil {
		t.Errorf("without the resolver claim: got %v", alarms)
	}
}

func TestAlarmNamesConsumersWithoutRoutes(t *testing.T) {
	f := startConsumersOfTenants(t, `{"domain":"t.test","resolvers":["subdomain"]}`)
	keys := `"keys":["` + gatewaytest.KeyHash("old") + `"]`
	f.Put("gateway/consumers/old", `{`+keys+`}`)
	f.Put("gateway/consumers/disabled", `{"enabled":false,`+keys+`}`)
	f.Put("gateway/consumers/revoked", `{}`)
	if alarms := f.Gateway.ConsumerAlarms(); len(alarms) != 1 || !strings.HasSuffix(alarms[0].Text, ": old") {
		t.Errorf("got %v, want one alarm about old", alarms)
	}
	f.Put("gateway/consumers/old", `{"routes":["*"],`+keys+`}`)
	if alarms := f.Gateway.ConsumerAlarms(); alarms != nil {
		t.Errorf("with routes: got %v", alarms)
	}
}
