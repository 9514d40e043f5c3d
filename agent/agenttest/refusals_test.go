package agenttest_test

import (
	"net/http"
	"testing"

	"grapevine/agent/agenttest"
)

const (
	toOneBackend = `"backends":["http://127.0.0.1:1"]`
	wholeSite    = `{"path":"/{**r}",` + toOneBackend + `}`
	officeAdmin  = `{"path":"/admin/{**r}","ipAllowList":["10.0.0.0/8"],` + toOneBackend + `}`
	publicAdmin  = `{"path":"/admin/{**r}",` + toOneBackend + `}`
	filtered     = `{"path":"/reports/{**r}","ipDenyList":["192.0.2.0/24"],` + toOneBackend + `}`
	openExport   = `{"path":"/reports/export",` + toOneBackend + `}`
	acceptExport = "accept=restriction_bypassed:gateway/routes/export"
)

func TestDeletionThatUncoversAFilesRouteIsRefused(t *testing.T) {
	t.Parallel()
	w := startWriters(t, `{"routes":{"admin":`+publicAdmin+`}}`, nil)
	w.write("PUT gateway/routes/admin", officeAdmin, "")
	w.call(w.edge, "", "DELETE gateway/routes/admin", "", 422, "without the stored route")
	w.call(w.edge, "", "DELETE gateway/routes/admin?accept=restriction_ended:gateway/routes/admin", "", 200, "")
}

func TestWriteThatReplacesAFilesProtectedRouteIsRefused(t *testing.T) {
	t.Parallel()
	w := startWriters(t, `{"routes":{"admin":`+officeAdmin+`}}`, nil)
	w.call(w.edge, "", "PUT gateway/routes/admin", publicAdmin, 422, "replaces the route of a file")
	w.call(w.edge, "", "PUT gateway/routes/admin?dryRun=1", officeAdmin, 200, "")
	w.call(w.edge, "", "PATCH gateway/routes/admin", `{"ipAllowList":null}`, 200, "")
}

func TestNodeWithoutAGatewayRefusesOpenings(t *testing.T) {
	t.Parallel()
	w := &writers{t: t, voter: agenttest.Run(t, agenttest.Config(t, 1))}
	config := agenttest.Config(t, 2)
	config.Join = []string{w.voter.Token("edge")}
	config.NoGateway, config.HTTP = true, ""
	bare := agenttest.Run(t, config)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	bare.Await("the voter", func() bool { return bare.Alive() == 2 })
	w.call(bare, "", "PUT gateway/routes/admin", officeAdmin, 200, "")
	w.call(bare, "", "PUT gateway/routes/admin", publicAdmin, 422, "--merge ipAllowList=null")
	w.call(bare, "", "PUT gateway/routes/reports", filtered, 200, "")
	w.call(bare, "", "PUT gateway/routes/export", openExport, 422, "without the ipDenyList")
	w.call(bare, "", "PUT gateway/routes/export?"+acceptExport, openExport, 200, "")
}

// The node is an edge, whose requests the gateway checks.
func TestNodeWithoutAGatewayBeginsAndEndsAMaintenance(t *testing.T) {
	t.Parallel()
	gateway := agenttest.Run(t, agenttest.Config(t, 1))
	config := agenttest.Config(t, 2)
	config.Join = []string{gateway.Token("edge")}
	config.NoGateway, config.HTTP = true, ""
	bare := agenttest.Run(t, config)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	bare.Await("the gateway", func() bool { return bare.Alive() == 2 })
	gateway.Set("gateway/routes/ping", `{"path":"/ping","respond":{}}`, "local")
	for _, step := range []struct {
		method string
		status int
	}{{"PUT", 503}, {"DELETE", 200}} {
		bare.MustCall(step.method, "/v1/maintenance?wait=all", `{"enabled":true}`, nil)
		if status, body := gateway.Get("/ping"); status != step.status {
			t.Errorf("after the %s: got %d %s, want %d", step.method, status, body, step.status)
		}
	}
	if status, err := bare.Call("PUT", "/v1/maintenance?local=1&node=node-1", `{"enabled":true}`, nil); status != 409 {
		t.Errorf("a local maintenance of another node: got %d, %v", status, err)
	}
}

func TestRolloutsAreRefusedOnlyAtTheirStart(t *testing.T) {
	t.Parallel()
	w := startWriters(t, "", nil)
	w.write("PUT gateway/routes/site", wholeSite, "")
	unprotected := w.revision()
	w.write("PUT gateway/routes/admin", officeAdmin, "")
	w.write("PUT gateway/routes/reports", filtered, "")
	for _, rollout := range []string{asCanary, asUnconfirmed} {
		w.call(w.voter, "", "PUT gateway/routes/export"+rollout, openExport, 422, "opens_access")
		w.call(w.voter, "", "PUT gateway/routes/admin"+rollout, publicAdmin, 422, "opens_access")
	}
	w.write("PUT gateway/routes/export"+asCanary+"&"+acceptExport, openExport, "")
	w.write("POST /v1/canary/promote", "{}", "")
	w.write("POST /v1/rollback?to="+unprotected, "{}", "")
}
