package backends_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"grapevine/gateway"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// Only backends with an accepted certificate get requests. If a certificate is rejected, the cluster's status
// and a metric show the reason.
func TestCertificatesOfBackends(t *testing.T) {
	f := gatewaytest.Start(t, "")
	b := gatewaytest.NewTLSBackend(t, func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Proto) })
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	for _, row := range []struct{ tls, reason, says string }{
		{"", "untrusted", b.Pin},
		{b.Pinned(), "", ""},
		{gatewaytest.WrongPin, "not_pinned", b.Pin},
		{strings.Replace(b.Pinned(), `{`, `{"serverName":"other.example",`, 1), "wrong_name", "other.example"},
		{strings.Replace(b.Pinned(), `{`, `{"serverName":"example.com",`, 1), "", ""},
	} {
		f.Put("gateway/clusters/c", b.Cluster(row.tls))
		got := f.Get("/r")
		status, _ := f.Gateway.Table().Cluster("c")
		rejected := status.Destinations[0].Rejected
		if row.reason == "" {
			if got.StatusCode != 200 || rejected != nil {
				t.Errorf("%s: got %d %s, rejected %+v", row.tls, got.StatusCode, got.Body, rejected)
			}
			continue
		}
		got.WantProblem(t, 503, "no_healthy_destination")
		if rejected == nil || rejected.Count < 1 || rejected.Reason != row.reason || !strings.Contains(rejected.Detail, row.says) {
			t.Errorf("%s: rejected %+v; want %s with %q", row.tls, rejected, row.reason, row.says)
		}
		if n := f.MetricValue(t, fmt.Sprintf(`grapevine_upstream_rejected_certificates_total{destination=%q,reason=%q}`, b.URL, row.reason)); n < 1 {
			t.Errorf("%s: the metric is %v", row.tls, n)
		}
	}
}

// After a change of the TLS settings, new requests use the new settings at once, and requests in flight finish.
// After other changes, connections are reused.
func TestChangeOfTLSSettings(t *testing.T) {
	f := gatewaytest.Start(t, "")
	arrived, finish := make(chan struct{}), make(chan struct{})
	b := gatewaytest.NewTLSBackend(t, func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, "begun")
		if r.URL.Path == "/r/slow" {
			http.NewResponseController(w).Flush()
			arrived <- struct{}{}
			select {
			case <-finish:
			case <-r.Context().Done(): // the test has failed
			}
		}
		io.WriteString(w, " and done")
	})
	f.Put("gateway/clusters/c", b.Cluster(b.Pinned()))
	f.Put("gateway/routes/r", `{"path":"/r/{**rest}","cluster":"c"}`)
	if got := f.Get("/r/1"); got.Body != "begun and done" {
		t.Fatalf("got %d %s", got.StatusCode, got.Body)
	}
	f.Put("gateway/clusters/c", b.Cluster(b.Pinned()+`,"loadBalancing":"random"`))
	f.Get("/r/2")
	if n := b.Conns.Load(); n != 1 {
		t.Errorf("two requests with the same TLS settings used %d connections", n)
	}
	slow := make(chan string, 1)
	go func() { slow <- f.Get("/r/slow").Body }()
	testutil.Receive(t, "the event", arrived)
	f.Put("gateway/clusters/c", b.Cluster(gatewaytest.WrongPin))
	f.Get("/r/3").WantProblem(t, 503, "no_healthy_destination")
	close(finish)
	if got := <-slow; got != "begun and done" {
		t.Errorf("the request in flight got %q", got)
	}
	f.Put("gateway/clusters/c", b.Cluster(b.Pinned()))
	if got := f.Get("/r/4"); got.Body != "begun and done" {
		t.Errorf("got %d %s", got.StatusCode, got.Body)
	}
}

// Health checks use the TLS settings of the cluster. If a destination was unhealthy, ejected or unreachable only
// because of its certificate, it gets requests as soon as the settings are correct.
func TestHealthChecksOverTLS(t *testing.T) {
	t.Parallel()
	for name, health := range map[string]string{
		"checks":   `,"health":{"active":{"path":"/alive","interval":"5m","timeout":"5m"}}`,
		"connects": `,"health":{"active":{"interval":"5m","timeout":"5m"}}`,
		"requests": `,"health":{"passive":{"consecutiveFailures":1,"maxEjectedPercent":100,"ejectFor":"1h"}}`,
	} {
		t.Run(name, func(t *testing.T) {
			f := gatewaytest.Start(t, "")
			b := gatewaytest.NewTLSBackend(t, func(w http.ResponseWriter, r *http.Request) {})
			f.Put("gateway/clusters/c", b.Cluster(gatewaytest.WrongPin+health))
			f.Put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
			healthy := fmt.Sprintf(`grapevine_destination_healthy{cluster="c",destination=%q}`, b.URL)
			requestUntil(f, "/r", func() bool { return f.MetricValue(t, healthy) == 0 })
			f.Put("gateway/clusters/c", b.Cluster(b.Pinned()+health))
			requestUntil(f, "/r", func() bool {
				status, _ := f.Gateway.Table().Cluster("c")
				return status.Destinations[0].Health != "unhealthy" && status.Destinations[0].Health != "ejected"
			})
			if got := f.Get("/r"); got.StatusCode != 200 {
				t.Errorf("got %d %s", got.StatusCode, got.Body)
			}
		})
	}
}

// One change moves the backend of an unused route into a cluster with the same id. The checks use its TLS settings.
func TestHealthChecksAfterBackendMovesToCluster(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	b := gatewaytest.NewTLSBackend(t, func(w http.ResponseWriter, r *http.Request) {})
	f.Put("gateway/routes/r", gatewaytest.Route("/r", b.URL))
	f.Txn(kv.Put("gateway/routes/r", []byte(`{"path":"/r","cluster":"r"}`)),
		kv.Put("gateway/clusters/r", []byte(b.Cluster(b.Pinned()+`,"health":{"active":{"path":"/alive","interval":"5m","timeout":"5m"}}`))))
	requestUntil(f, "/r", func() bool {
		status, _ := f.Gateway.Table().Cluster("r")
		if d := status.Destinations[0]; strings.Contains(d.Why, "certificate") {
			t.Fatalf("the check failed: %s", d.Why)
		}
		return status.Destinations[0].Health == "healthy"
	})
}

// A cluster can refer to certificates and secrets in the store. When their values change, new requests use the
// new values, although the cluster itself has not changed.
func TestCertificatesFromTheStore(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	f := gatewaytest.StartWith(t, store, gateway.Options{Static: gatewaytest.Parse(t, ""), Secrets: gatewaytest.PlainSecrets{}})
	authority, other := certstest.NewAuthority(t, "ours"), certstest.NewAuthority(t, "other")
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, r.TLS.PeerCertificates[0].Subject.CommonName)
	}))
	server.TLS = &tls.Config{
		Certificates: []tls.Certificate{authority.Issue(t, "127.0.0.1").TLS()}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: authority.Pool(),
	}
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer func() {
		server.CloseClientConnections()
		server.Close()
	}()
	secret := func(text []byte) string {
		value, err := json.Marshal(map[string]string{"value": string(text)})
		if err != nil {
			t.Fatal(err)
		}
		return string(value)
	}
	certificate := func(c certstest.Pair) string {
		value, err := json.Marshal(map[string]string{"cert": string(c.CertPEM()), "key": string(c.KeyPEM())})
		if err != nil {
			t.Fatal(err)
		}
		return string(value)
	}
	f.Put("gateway/clusters/c", fmt.Sprintf(`{"destinations":{"a":%q},"tls":{"ca":"secret:backends","cert":"certs:gateway"}}`, server.URL))
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	f.Get("/r").WantProblem(t, 503, "route_quarantined") // neither the secret nor the certificate exists
	f.Put("gateway/secrets/backends", secret(authority.Chain()))
	f.Get("/r").WantProblem(t, 503, "route_quarantined")
	f.Put("gateway/certs/gateway", certificate(authority.Issue(t, "one")))
	if got := f.Get("/r"); got.StatusCode != 200 || got.Body != "one" {
		t.Errorf("got %d %s, want one", got.StatusCode, got.Body)
	}
	f.Put("gateway/certs/gateway", certificate(authority.Issue(t, "two")))
	if got := f.Get("/r"); got.StatusCode != 200 || got.Body != "two" {
		t.Errorf("got %d %s, want two", got.StatusCode, got.Body)
	}
	f.Put("gateway/secrets/backends", secret(other.Chain()))
	f.Get("/r").WantProblem(t, 503, "no_healthy_destination")
	f.Put("gateway/secrets/backends", secret(append(other.Chain(), authority.Chain()...)))
	if got := f.Get("/r"); got.StatusCode != 200 || got.Body != "two" {
		t.Errorf("got %d %s, want two", got.StatusCode, got.Body)
	}
	f.Put("gateway/certs/gateway", certificate(other.Issue(t, "foreign")))
	f.Get("/r").WantProblem(t, 502, "bad_response")
	status, _ := f.Gateway.Table().Cluster("c")
	if refused := status.Destinations[0].Refused; refused == nil || refused.Reason != "tls_alert" {
		t.Errorf("refused: %+v", refused)
	}
}

func TestWebSocketToTLSBackend(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http's server forwards no upgrades")
	}
	f := gatewaytest.Start(t, "")
	b := gatewaytest.NewTLSBackend(t, func(w http.ResponseWriter, r *http.Request) {
		if c, err := websocket.Accept(w, r, nil); err == nil {
			defer c.CloseNow()
			_ = gatewaytest.EchoSocket(r.Context(), c)
		}
	})
	f.Put("gateway/clusters/c", b.Cluster(b.Pinned()))
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	ctx, cancel := context.WithTimeout(t.Context(), gatewaytest.WaitTimeout)
	defer cancel()
	c, _, err := websocket.Dial(ctx, "ws://"+f.Address+"/r", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.CloseNow()
	for _, text := range []string{"one", "two"} {
		if err := c.Write(ctx, websocket.MessageText, []byte(text)); err != nil {
			t.Fatal(err)
		}
		if _, got, err := c.Read(ctx); err != nil || string(got) != text {
			t.Errorf("got %q, %v; want %q", got, err, text)
		}
		f.Put("gateway/clusters/c", b.Cluster(gatewaytest.WrongPin)) // the tunnel stays open
	}
}

// Files can contain the secrets and certificates that clusters refer to.
func TestSecretsInFiles(t *testing.T) {
	authority := certstest.NewAuthority(t, "backends")
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, r.TLS.PeerCertificates[0].Subject.CommonName)
	}))
	own, client := authority.Issue(t, "127.0.0.1"), authority.Issue(t, "gateway.example")
	server.TLS = &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{own.Cert.Raw}, PrivateKey: own.Key}}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: authority.Pool(),
	}
	server.StartTLS()
	t.Cleanup(server.Close)
	quoted := func(pem ...[]byte) string {
		text, err := json.Marshal(string(bytes.Join(pem, nil)))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	f := gatewaytest.Start(t, `
routes: {r: {path: /r, cluster: c}}
clusters: {c: {destinations: {a: "`+server.URL+`"}, tls: {ca: secret:authority, cert: certs:gateway}}}
secrets: {authority: `+quoted(authority.CertPEM())+`}
certs: {gateway: {cert: `+quoted(client.CertPEM(), client.KeyPEM())+`}}
`)
	if got := f.Get("/r"); got.StatusCode != 200 || got.Body != "gateway.example" {
		t.Errorf("got %d %s", got.StatusCode, got.Body)
	}

	_, err := spec.ParseFiles(spec.Input{Name: "gateway.yaml", Data: []byte("secrets: {a: {valeu: hunter2}, b: [hunter2], c: $HUNTER2}\ncerts: [{cert: a.pem}]\n")})
	if err == nil || strings.Contains(strings.ToLower(err.Error()), "hunter2") || !strings.Contains(err.Error(), "write certificates") {
		t.Errorf("got %v", err)
	}
}
