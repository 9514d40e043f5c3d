package access_test

import (
	"crypto/tls"
	"encoding/json"
	"net/http"
	"testing"

	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/gatewaytest"
)

// If the gateway asks clients for certificates, an HTTP/2 connection only serves the hosts in the server
// certificate of this connection.
func TestMisdirectedRequests(t *testing.T) {
	f := gatewaytest.Start(t, "routes: {hello: {path: /, respond: {body: hello}}}")
	ca := certstest.NewAuthority(t, "Test Root")
	f.Gateway.Certificates().Set(certs.Files, []*certs.Certificate{
		gatewaytest.ReadCertificate(t, "shops", ca.Issue(t, "a.example", "*.shop.example")), gatewaytest.ReadCertificate(t, "b", ca.Issue(t, "b.example")),
	})
	value, err := json.Marshal(string(ca.Chain()))
	if err != nil {
		t.Fatal(err)
	}
	f.Put("gateway/secrets/clients", string(value))
	address := f.ListenTLS()
	for _, test := range []struct {
		settings, serverName, host string
		want                       int
	}{
		{`{"clientCertificates":{"ca":"secret:clients","mode":"optional"}}`, "a.example", "a.example", 200},
		{`{"clientCertificates":{"ca":"secret:clients","mode":"optional"}}`, "a.example", "A.example:8443", 200},
		{`{"clientCertificates":{"ca":"secret:clients","mode":"optional"}}`, "a.example", "one.shop.example", 200},
		{`{"clientCertificates":{"ca":"secret:clients","mode":"optional"}}`, "two.shop.example", "one.shop.example", 200},
		{`{"clientCertificates":{"ca":"secret:clients","mode":"optional"}}`, "a.example", "b.example", 421},
		{`{"clientCertificates":{"ca":"secret:clients","mode":"optional"}}`, "b.example", "a.example", 421},
		{`{}`, "a.example", "b.example", 200},
	} {
		f.Put("gateway/config/https", test.settings)
		transport := &http.Transport{Protocols: gatewaytest.OnlyHTTP2(), TLSClientConfig: &tls.Config{RootCAs: ca.Pool(), ServerName: test.serverName}}
		request, err := http.NewRequest("GET", "https://"+address, nil)
		if err != nil {
			t.Fatal(err)
		}
		request.Host = test.host
		response, err := transport.RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		transport.CloseIdleConnections()
		if response.StatusCode != test.want {
			t.Errorf("%s, a connection for %s, a request for %s: got %d, want %d", test.settings, test.serverName, test.host, response.StatusCode, test.want)
		}
	}
}
