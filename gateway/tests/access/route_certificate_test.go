package access_test

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

func TestClientCertificateOfARoute(t *testing.T) {
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Secrets: gatewaytest.PlainSecrets{}})
	ca, clients, others := certstest.NewAuthority(t, "Servers"), certstest.NewAuthority(t, "Clients"), certstest.NewAuthority(t, "Others")
	f.Gateway.Certificates().Set(certs.Files, []*certs.Certificate{gatewaytest.ReadCertificate(t, "all", ca.Issue(t, "a.test", "b.test"))})
	trust := func(a *certstest.Authority) {
		value, _ := json.Marshal(map[string]string{"cert": string(a.CertPEM())})
		f.Put("gateway/certs/clients", string(value))
	}
	trust(clients)
	to := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		result, _, _ := strings.Cut(r.Header.Get("Ssl-Client-Verify"), ":")
		pem, _ := url.PathUnescape(r.Header.Get("Ssl-Client-Cert"))
		fmt.Fprintf(w, "%s %s%s %.10s", result, r.Header.Get("Ssl-Client-Subject-Dn"), r.Header.Get("Ssl_client_verify"), pem)
	})
	for id, more := range map[string]string{
		"required": `,"forward":true`, "optional": `,"mode":"optional"`, "any": `,"mode":"any"`, "named": `,"mode":"any","subject":"^CN=ann$"`,
		"short": `,"maxIntermediates":0,"errorPage":"https://help.test/"`,
	} {
		f.Put("gateway/routes/"+id, gatewaytest.Forwarding(`"hosts":["a.test"],"path":"/`+id+`","clientCertificate":{"ca":"certs:clients"`+more+`}`, to))
	}
	f.Put("gateway/routes/open", `{"hosts":["b.test"],"path":"/open","respond":{"body":"open"}}`)
	issue := func(by *certstest.Authority, name string) tls.Certificate {
		pair := by.IssueWith(t, func(c *x509.Certificate) { c.Subject = pkix.Name{CommonName: name} })
		return tls.Certificate{Certificate: [][]byte{pair.TLS().Certificate[0], by.TLS().Certificate[0]}, PrivateKey: pair.TLS().PrivateKey}
	}
	pairs := map[string]tls.Certificate{"none": {}, "ann": issue(clients, "ann"), "deep": issue(clients.Authority(t, "Team"), "bob"), "forged": issue(others, "ann")}
	address, asked := f.ListenTLS(), false
	check := func(cases map[string]string) {
		t.Helper()
		for text, want := range cases {
			words := strings.Fields(text) // the certificate, the name in the handshake, the host and the path
			for _, http2 := range []bool{false, true} {
				asked = false
				transport := &http.Transport{ForceAttemptHTTP2: http2, TLSClientConfig: &tls.Config{
					ServerName: words[1], RootCAs: ca.Pool(),
					GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
						asked = true
						return new(pairs[words[0]]), nil
					},
				}}
				request, _ := http.NewRequest("GET", "https://"+address+words[3], nil)
				request.Host, request.Header = words[2], http.Header{"Ssl-Client-Subject-Dn": {"forged"}, "Ssl_client_verify": {"forged"}}
				response, err := transport.RoundTrip(request)
				gatewaytest.MustSucceed(t, err)
				body, _ := io.ReadAll(response.Body)
				response.Body.Close()
				transport.CloseIdleConnections()
				if got := fmt.Sprint(response.StatusCode, " ", response.Header.Get("Location"), string(body)); !strings.HasPrefix(got, want) || asked != (words[1] == "a.test") {
					t.Errorf("%s: got %q, want %q; asked: %v", text, got, want, asked)
				}
			}
		}
	}
	f.Put("gateway/requirements/r", `{"hosts":["a.test"],"authenticatedBy":["certificate:certs:clients"]}`)
	check(map[string]string{"ann a.test a.test /any": "200", "forged a.test a.test /any": "403", "none a.test a.test /optional": "403"})
	f.Put("gateway/requirements/r", `{"hosts":["a.test"],"authenticatedBy":["certificate:certs:others"]}`)
	check(map[string]string{"ann a.test a.test /required": "403"})
	f.Delete("gateway/requirements/r")
	check(map[string]string{
		"ann a.test a.test /required": "200 SUCCESS CN=ann -----BEGIN", "deep a.test a.test /required": "200 SUCCESS CN=bob", "none a.test a.test /required": "403",
		"forged a.test a.test /required": "403", "ann b.test a.test /required": "421", "none b.test b.test /open": "200 open",
		"none a.test a.test /optional": "200 NONE  ", "forged a.test a.test /optional": "403", "forged a.test a.test /any": "200 FAILED CN=ann",
		"ann a.test a.test /named": "200", "deep a.test a.test /named": "403", "forged a.test a.test /named": "403", "none a.test a.test /named": "403",
		"ann a.test a.test /short": "200", "deep a.test a.test /short": "302 https://help.test/",
	})
	if got := f.Get("/required", "Host: a.test"); got.StatusCode != http.StatusForbidden {
		t.Errorf("got %d without TLS", got.StatusCode)
	}
	trust(others)
	check(map[string]string{"ann a.test a.test /required": "403", "forged a.test a.test /required": "200"})
	for fields, want := range map[string]string{`"path":"/x"`: "needs hosts", `"path":"/x","hosts":["a"],"cache":{"enabled":true}`: "with cache"} {
		testutil.ErrorContains(t, f.Check(kv.Put("gateway/routes/x", []byte(gatewaytest.Forwarding(fields+`,"clientCertificate":{"ca":"certs:clients"}`, to)))), want)
	}
	testutil.ErrorContains(t, f.Check(kv.Delete("gateway/certs/clients")), "clientCertificate.ca")
}

func TestSecondRateAndUnlimitedClients(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/policies/wide", `{"limit":100,"window":"24h"}`)
	f.Put("gateway/policies/narrow", `{"limit":1,"window":"24h","burst":1}`)
	route := func(unlimited string) string {
		return `{"path":"/r","respond":{},"limits":{"rate":"wide","secondRate":"narrow"},"unlimitedClients":["` + unlimited + `"]}`
	}
	f.Put("gateway/routes/r", route("10.0.0.0/8"))
	f.WantStatus("/r", http.StatusOK)
	f.WantStatus("/r", http.StatusTooManyRequests)
	f.Put("gateway/routes/r", route("127.0.0.1"))
	f.WantStatus("/r", http.StatusOK)
	testutil.ErrorContains(t, f.Check(kv.Delete("gateway/policies/narrow")), "limits.secondRate")
}

func TestMethodForTheServiceAndCallerInAHeader(t *testing.T) {
	f := gatewaytest.Start(t, "")
	service := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Asked", r.Method+" "+r.Header.Get("X-User"))
	})
	to := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Header.Get("X-Asked")) })
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/r","credentials":{"basic":true,"users":"ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="},`+
		`"forwardAuth":{"url":"`+service+`","method":"POST","responseHeaders":["X-Asked"],"fromRequest":{"X-User":"{caller}"}}`, to))
	if got := f.Get("/r", "Authorization: Basic YW5uOnBhc3N3b3Jk", "X-User: forged"); got.Body != "POST ann" {
		t.Errorf("got %d %q", got.StatusCode, got.Body)
	}
}
