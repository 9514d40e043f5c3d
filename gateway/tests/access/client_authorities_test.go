package access_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/gatewaytest"
)

func TestClientAuthorities(t *testing.T) {
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Secrets: gatewaytest.PlainSecrets{}})
	first, second := certstest.NewAuthority(t, "First"), certstest.NewAuthority(t, "Second")
	f.Gateway.Certificates().Set(certs.Files, []*certs.Certificate{gatewaytest.ReadCertificate(t, "a", first.Issue(t, "a.x.test"))})
	f.Put("gateway/certs/first", fmt.Sprintf(`{"cert":%q}`, first.CertPEM()))
	f.Put("gateway/certs/second", fmt.Sprintf(`{"cert":%q}`, second.CertPEM()))
	f.Put("gateway/certs/both", fmt.Sprintf(`{"cert":%q}`, append(second.CertPEM(), first.CertPEM()...)))
	to := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		if len(r.Trailer) > 0 {
			t.Errorf("the backend received the trailers %v", r.Trailer)
		}
	})
	f.Put("gateway/routes/all", gatewaytest.Forwarding(`"path":"/"`, to))
	address := f.ListenTLS()
	connect := func(http2 bool) *http.Transport {
		transport := &http.Transport{ForceAttemptHTTP2: http2, TLSClientConfig: &tls.Config{
			ServerName: "a.x.test", RootCAs: first.Pool(), Certificates: []tls.Certificate{first.Issue(t, "ann").TLS()},
		}}
		t.Cleanup(transport.CloseIdleConnections)
		return transport
	}
	want := func(when string, transport *http.Transport, path string, status int) {
		t.Helper()
		request, _ := http.NewRequest("GET", "https://"+address+path, nil)
		if path == "/" && status == 200 {
			request, _ = http.NewRequest("POST", "https://"+address, io.MultiReader(strings.NewReader("body")))
			request.Trailer = http.Header{"X-Subject": {"CN=forged"}}
		}
		request.Host = "a.x.test"
		response, err := transport.RoundTrip(request)
		if err != nil {
			t.Fatalf("%s: %v", when, err)
		}
		io.Copy(io.Discard, response.Body)
		response.Body.Close()
		if response.StatusCode != status {
			t.Errorf("%s: got %d, want %d", when, response.StatusCode, status)
		}
	}

	f.Put("gateway/routes/exact", `{"hosts":["a.x.test"],"path":"/exact","clientCertificate":{"ca":"certs:second"},"respond":{}}`)
	f.Put("gateway/routes/wildcard", `{"hosts":["*.x.test"],"path":"/wildcard","clientCertificate":{"ca":"certs:first"},"respond":{}}`)
	want("the authority of a wildcard's route", connect(false), "/wildcard", 200)

	for _, http2 := range []bool{false, true} {
		for _, form := range []string{`%s`, `{"hosts":{"a.x.test":%s}}`} {
			transport := connect(http2)
			for _, step := range []struct {
				ca     string
				status int
			}{{"first", 200}, {"both", 200}, {"second", 421}} {
				settings := fmt.Sprintf(form, `{"clientCertificates":{"header":"X-Subject","ca":"certs:`+step.ca+`"}}`)
				f.Put("gateway/listeners/https", settings)
				want(settings, transport, "/", step.status)
			}
		}
	}
}
