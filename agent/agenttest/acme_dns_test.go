//go:build linux

package agenttest_test

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"grapevine/agent/acme/acmetest"
	"grapevine/internal/testing/knottest"
	"grapevine/internal/testing/testutil"
)

// The wildcard of example.org is delegated to the provider's zone. The orders begin with a wrong key.
func TestWildcardsWithKnot(t *testing.T) {
	testutil.Extended(t)
	const wrongKey = "d3Jvbmcga2V5"
	knot := knottest.Start(t, "_acme-challenge.example.org. CNAME org.acme.example.com.")
	server := acmetest.Start(t, acmetest.Options{Lookup: knot.TXT})
	n := startHTTPS(t, 1)[0]
	setSecret := func(name, value string) {
		quoted, _ := json.Marshal(value)
		n.Set("gateway/secrets/"+name, `{"value":`+string(quoted)+`}`, "all")
	}
	setSecret("pebble", string(server.CA))
	setSecret("tsig", wrongKey)
	n.Set("gateway/config/acme", fmt.Sprintf(`{"hosts":["*.example.com","*.example.org"],"directory":%q,"ca":"secret:pebble","challenge":"dns","dnsWait":"1ms",
		"dnsProvider":{"zone":"example.com","resolvers":[%[2]q],"rfc2136":{"server":%[2]q,"keyName":%q,"key":"secret:tsig"}}}`,
		server.Directory, knot.Address, knottest.KeyName), "all")
	var status json.RawMessage
	n.Await("the alarm", func() bool {
		n.MustCall(http.MethodGet, "/v1/status", nil, &status)
		return strings.Contains(string(status), "can't add the TXT record org.acme.example.com")
	})
	testutil.Contains(t, string(status), "BADSIG: dnsProvider.rfc2136.key is not the secret of its key acme")
	if strings.Contains(string(status), wrongKey) {
		t.Errorf("the status has the key: %s", status)
	}

	setSecret("tsig", knottest.Key+"\n")
	for _, domain := range []string{"example.com", "example.org"} {
		n.Await("the wildcard of "+domain, func() bool { return certificateFor(n, "*."+domain) != "" })
		conn, err := tls.Dial("tcp", n.Addresses()["https"], &tls.Config{ServerName: "shop." + domain, InsecureSkipVerify: true})
		if err != nil {
			t.Fatal(err)
		}
		if err := conn.ConnectionState().PeerCertificates[0].VerifyHostname("shop." + domain); err != nil {
			t.Error(err)
		}
		conn.Close()
		if left := knot.TXT("_acme-challenge." + domain); left != nil {
			t.Errorf("%s: the records %q were not removed", domain, left)
		}
	}
}

func TestSecretOfTheDNSProviderMustExist(t *testing.T) {
	n := startHTTPS(t, 1)[0]
	// Without routes there are no hosts, so nothing is ordered.
	section := json.RawMessage(`{"hosts":["routes"],"directory":"` + testutil.RefusingURL() + `","challenge":"dns",
		"dnsProvider":{"zone":"example.com","cloudflare":{"token":"secret:token"}}}`)
	refused := func(method, key string, body any) {
		t.Helper()
		var answer json.RawMessage
		status, err := n.Call(method, "/v1/kv/gateway/"+key, body, &answer)
		if status < 400 {
			t.Fatalf("%s %s: status %d, want a refusal", method, key, status)
		}
		testutil.Contains(t, fmt.Sprint(err, string(answer)), "dnsProvider.cloudflare.token")
	}
	refused(http.MethodPut, "config/acme", section)
	n.Set("gateway/secrets/token", `{"value":"t"}`, "all")
	n.Set("gateway/config/acme", string(section), "all")
	refused(http.MethodDelete, "secrets/token", nil)
}
