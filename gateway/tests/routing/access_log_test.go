package routing_test

import (
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/accesslog"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

func TestAccessLogHasTheTenantWithTenancy(t *testing.T) {
	log := new(testutil.Log)
	access := accesslog.New(log)
	go access.Run(t.Context())
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{AccessLog: access})
	f.Put("gateway/config/logging", `{"access":{}}`)
	f.Put("gateway/routes/r", `{"path":"/x","respond":{"body":"hello"}}`)
	f.Get("/x")
	f.Put("gateway/config/tenancy", `{"pathPrefix":"/t","acceptUnknown":true}`)
	f.Get("/t/acme/x")
	log.Await(t, `"tenant":"acme"`)
	if log.Count(`"tenant"`) != 1 {
		t.Errorf("the line without tenancy has a tenant:\n%s", log)
	}
}
