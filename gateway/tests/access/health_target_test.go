package access_test

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// managementPort starts a server that logs two headers of its checks. health is the field of a cluster that checks it.
func managementPort(t *testing.T) (address *net.TCPAddr, health string, checks *testutil.Log) {
	checks = new(testutil.Log)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(checks, "[%s|%s]\n", r.Header.Get("X-Check"), r.Header.Get("Authorization"))
	}))
	t.Cleanup(server.Close)
	address = server.Listener.Addr().(*net.TCPAddr)
	const format = `"health":{"active":{"path":"/","interval":"100ms","scheme":"http","port":%d,"headers":{"X-Check":"1","Authorization":"Bearer secret:api"}}}`
	return address, fmt.Sprintf(format, address.Port), checks
}

func TestCheckOfAManagementPort(t *testing.T) {
	f := gatewaytest.StartWithSecret(t, "")
	_, health, checks := managementPort(t)
	f.Put("gateway/clusters/c", `{"destinations":{"a":"https://127.0.0.1:1"},"http2":"on",`+health+`}`)
	checks.Await(t, "[1|Bearer hunter2]")
	f.Put("gateway/secrets/api", `{"value":"rotated"}`)
	checks.Await(t, "[1|Bearer rotated]")
	testutil.Contains(t, strings.Join(f.Lint(), "\n"), "sends a secret over plain HTTP")
	testutil.ErrorContains(t, f.Check(kv.Delete("gateway/secrets/api")), "health.active.headers.Authorization")
}

func TestChecksOfInstancesNeedAllowSecrets(t *testing.T) {
	a := gatewaytest.AnnounceTo(t, gatewaytest.StartWithSecret(t, ""))
	_, health, checks := managementPort(t)
	a.Put("gateway/clusters/shop", `{`+health+`}`)
	a.AnnounceShop("a", "http://127.0.0.1:1")
	checks.Await(t, "[1|")
	if checks.Count("hunter2") > 0 {
		t.Errorf("the instance has received the secret: %s", checks)
	}
	testutil.Contains(t, strings.Join(a.Lint(), "\n"), "list its secrets in allowSecrets")
	a.Put("gateway/clusters/shop", `{"allowSecrets":["secret:api"],`+health+`}`)
	checks.Await(t, "[1|Bearer hunter2]")
}

func TestChecksObeyTheRulesForAddresses(t *testing.T) {
	for field, want := range map[string]string{"": "gives access to the agent", `"refuseLocal":true,`: "has refuseLocal"} {
		f := gatewaytest.StartWithSecret(t, "")
		address, health, _ := managementPort(t)
		f.Gateway.Protect(address.AddrPort())
		f.Put("gateway/clusters/c", `{"destinations":{"a":"http://127.0.0.1:1"},`+field+strings.Replace(health, "100ms", "1m", 1)+`}`)
		testutil.Eventually(t, "the check fails", func() bool { return len(f.Gateway.FailedDestinations()) > 0 })
		testutil.Contains(t, f.Gateway.FailedDestinations()[0].Reason, want)
	}
}

func TestTokensCannotReceiveTheSecretsOfChecks(t *testing.T) {
	f := gatewaytest.StartWithSecret(t, "")
	address, health, _ := managementPort(t)
	f.Put("gateway/clusters/policy", `{`+health+`}`)
	f.Put("gateway/clusters/c", `{"destinations":{"a":"http://127.0.0.1:1"},`+health+`}`)
	for want, op := range map[string]kv.Op{
		"refers to gateway/secrets/api":     kv.Put("gateway/clusters/own", []byte(`{`+health+`}`)),
		"would receive gateway/secrets/api": kv.Put("gateway/routes/policy", []byte(gatewaytest.Route("/p", "http://127.0.0.1:2"))),
		"has the port of a health check":    kv.Put("gateway/listeners/own", fmt.Appendf(nil, `{"address":"http://%s"}`, address)),
	} {
		before := f.Store.View()
		f.Txn(op)
		faults, err := f.Gateway.OwnershipViolations(before, f.Store.View(), plan.Writer{Owns: func(key string) bool { return key == string(op.Key) }})
		if err != nil || len(faults) != 1 || !strings.Contains(faults[0].Problem, want) {
			t.Errorf("%s: got %v and %v, want %q", op.Key, faults, err, want)
		}
	}
}
