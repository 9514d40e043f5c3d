package gateway_test

import (
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/accesslog"
	"grapevine/internal/testing/testutil"
)

func TestAccessLogHasTheTenantWithTenancy(t *testing.T) {
	log := new(testutil.Log)
	access := accesslog.New(log)
	go access.Run(t.Context())
	f := startWith(t, newStore(t), gateway.Options{AccessLog: access})
	f.put("gateway/config/logging", `{"access":{}}`)
	f.put("gateway/routes/r", `{"path":"/x","respond":{"body":"hello"}}`)
	f.get("/x")
	f.put("gateway/config/tenancy", `{"pathPrefix":"/t","acceptUnknown":true}`)
	f.get("/t/acme/x")
	log.Await(t, `"tenant":"acme"`)
	if log.Count(`"tenant"`) != 1 {
		t.Errorf("the line without tenancy has a tenant:\n%s", log)
	}
}
