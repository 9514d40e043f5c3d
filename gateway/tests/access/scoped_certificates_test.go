package access_test

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

func TestCertificatesWithHostsAndListeners(t *testing.T) {
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Secrets: gatewaytest.PlainSecrets{}, Static: gatewaytest.Parse(t, `
listeners: {own: "https://127.0.0.1:0", shared: "https://127.0.0.1:0"}
routes: {all: {path: /, listeners: [https, own, shared], respond: {}}}
`)})
	ca := certstest.NewAuthority(t, "Test Root")
	put := func(name, scope string) { // all claim the operator's host
		pair := ca.Issue(t, name, "operator.test")
		f.Put("gateway/certs/"+name, fmt.Sprintf(`{"cert":%q,"key":%q%s}`, pair.CertPEM(), pair.KeyPEM(), scope))
	}
	put("a-team", `,"hosts":["team.test","*.team.test","operator.test"]`)
	put("exact", `,"hosts":["exact.test"],"listeners":["own"]`)
	put("rest", `,"listeners":["own"]`)
	put("standard", "")
	lost := ca.Issue(t, "lost.test")
	misspelled := fmt.Appendf(nil, `{"cert":%q,"key":%q,"listeners":["own","onw"]}`, lost.CertPEM(), lost.KeyPEM())
	if found := f.LintWrite(kv.Put("gateway/certs/lost", misspelled)); len(found) != 1 || found[0].Value != "onw" {
		t.Errorf("want one notice for the misspelled listener, got %v", found)
	}
	addresses := map[spec.ListenerName]string{"https": f.ListenTLS()}
	for _, name := range []spec.ListenerName{"own", "shared"} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		server := f.Gateway.ListenerServer(name)
		go server.Serve(f.Gateway.ListenTLS(name, l))
		t.Cleanup(func() { server.Close() })
		addresses[name] = l.Addr().String()
	}
	for _, test := range []struct {
		listener               spec.ListenerName
		serverName, host, want string
	}{
		{"https", "team.test", "team.test", "a-team 200"},
		{"https", "a.b.team.test", "other.test", "a-team 200"},
		{"https", "operator.test", "operator.test", "standard 200"},
		{"https", "a-team", "a-team", "standard 200"},
		{"https", "exact.test", "exact.test", "standard 200"},
		{"shared", "team.test", "team.test", "standard 200"},
		{"own", "exact.test", "Exact.test:443", "exact 200"},
		{"own", "operator.test", "other.test", "rest 200"},
		{"own", "exact.test", "operator.test", "exact 421"},
		{"own", "operator.test", "exact.test", "rest 421"},
	} {
		transport := &http.Transport{Protocols: gatewaytest.OnlyHTTP2(), TLSClientConfig: &tls.Config{InsecureSkipVerify: true, ServerName: test.serverName}}
		request, _ := http.NewRequest("GET", "https://"+addresses[test.listener], nil)
		request.Host = test.host
		response, err := transport.RoundTrip(request)
		if err != nil {
			t.Fatalf("%+v: %v", test, err)
		}
		response.Body.Close()
		transport.CloseIdleConnections()
		if got := fmt.Sprint(response.TLS.PeerCertificates[0].DNSNames[0], " ", response.StatusCode); got != test.want {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}
