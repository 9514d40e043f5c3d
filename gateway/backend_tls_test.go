package gateway_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/coder/websocket"

	"grapevine/gateway"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// tlsBackend is a backend with a self-signed certificate for 127.0.0.1 and example.com.
type tlsBackend struct {
	url, pin string
	conns    atomic.Int32 // accepted connections
}

func newTLSBackend(t *testing.T, handler http.HandlerFunc) *tlsBackend {
	t.Helper()
	b := new(tlsBackend)
	server := httptest.NewUnstartedServer(handler)
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			b.conns.Add(1)
		}
	}
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	sum := sha256.Sum256(server.Certificate().Raw)
	b.url, b.pin = server.URL, hex.EncodeToString(sum[:])
	return b
}

// cluster returns a cluster with the backend as its destination. more is appended to the JSON fields.
func (b *tlsBackend) cluster(more string) string {
	return fmt.Sprintf(`{"destinations":{"a":%q}%s}`, b.url, more)
}

func (b *tlsBackend) pinned() string {
	return `,"tls":{"allowSelfSigned":true,"pins":["` + b.pin + `"]}`
}

// wrongPin is a setting with a pin that matches no certificate.
var wrongPin = `,"tls":{"allowSelfSigned":true,"pins":["` + strings.Repeat("ab", 32) + `"]}`

// Only backends with an accepted certificate get requests. If a certificate is rejected, the cluster's status
// and a metric show the reason.
func TestCertificatesOfBackends(t *testing.T) {
	f := start(t, "")
	b := newTLSBackend(t, func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Proto) })
	f.put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	for _, row := range []struct{ tls, reason, says string }{
		{"", "untrusted", b.pin},
		{b.pinned(), "", ""},
		{wrongPin, "not_pinned", b.pin},
		{strings.Replace(b.pinned(), `{`, `{"serverName":"other.example",`, 1), "wrong_name", "other.example"},
		{strings.Replace(b.pinned(), `{`, `{"serverName":"example.com",`, 1), "", ""},
	} {
		f.put("gateway/clusters/c", b.cluster(row.tls))
		got := f.get("/r")
		status, _ := f.gateway.Table().Cluster("c")
		rejected := status.Destinations[0].Rejected
		if row.reason == "" {
			if got.StatusCode != 200 || rejected != nil {
				t.Errorf("%s: got %d %s, rejected %+v", row.tls, got.StatusCode, got.body, rejected)
			}
			continue
		}
		got.wantProblem(t, 503, "no_healthy_destination")
		if rejected == nil || rejected.Count < 1 || rejected.Reason != row.reason || !strings.Contains(rejected.Detail, row.says) {
			t.Errorf("%s: rejected %+v; want %s with %q", row.tls, rejected, row.reason, row.says)
		}
		if n := f.metricValue(t, fmt.Sprintf(`grapevine_upstream_rejected_certificates_total{destination=%q,reason=%q}`, b.url, row.reason)); n < 1 {
			t.Errorf("%s: the metric is %v", row.tls, n)
		}
	}
}

// After a change of the TLS settings, new requests use the new settings at once, and requests in flight finish.
// After other changes, connections are reused.
func TestChangeOfTLSSettings(t *testing.T) {
	f := start(t, "")
	arrived, finish := make(chan struct{}), make(chan struct{})
	b := newTLSBackend(t, func(w http.ResponseWriter, r *http.Request) {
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
	f.put("gateway/clusters/c", b.cluster(b.pinned()))
	f.put("gateway/routes/r", `{"path":"/r/{**rest}","cluster":"c"}`)
	if got := f.get("/r/1"); got.body != "begun and done" {
		t.Fatalf("got %d %s", got.StatusCode, got.body)
	}
	f.put("gateway/clusters/c", b.cluster(b.pinned()+`,"loadBalancing":"random"`))
	f.get("/r/2")
	if n := b.conns.Load(); n != 1 {
		t.Errorf("two requests with the same TLS settings used %d connections", n)
	}
	slow := make(chan string, 1)
	go func() { slow <- f.get("/r/slow").body }()
	testutil.Receive(t, "the event", arrived)
	f.put("gateway/clusters/c", b.cluster(wrongPin))
	f.get("/r/3").wantProblem(t, 503, "no_healthy_destination")
	close(finish)
	if got := <-slow; got != "begun and done" {
		t.Errorf("the request in flight got %q", got)
	}
	f.put("gateway/clusters/c", b.cluster(b.pinned()))
	if got := f.get("/r/4"); got.body != "begun and done" {
		t.Errorf("got %d %s", got.StatusCode, got.body)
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
			f := start(t, "")
			b := newTLSBackend(t, func(w http.ResponseWriter, r *http.Request) {})
			f.put("gateway/clusters/c", b.cluster(wrongPin+health))
			f.put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
			healthy := fmt.Sprintf(`grapevine_destination_healthy{cluster="c",destination=%q}`, b.url)
			f.requestUntil("/r", func() bool { return f.metricValue(t, healthy) == 0 })
			f.put("gateway/clusters/c", b.cluster(b.pinned()+health))
			f.requestUntil("/r", func() bool {
				status, _ := f.gateway.Table().Cluster("c")
				return status.Destinations[0].Health != "unhealthy" && status.Destinations[0].Health != "ejected"
			})
			if got := f.get("/r"); got.StatusCode != 200 {
				t.Errorf("got %d %s", got.StatusCode, got.body)
			}
		})
	}
}

// One change moves the backend of an unused route into a cluster with the same id. The checks use its TLS settings.
func TestHealthChecksAfterBackendMovesToCluster(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	b := newTLSBackend(t, func(w http.ResponseWriter, r *http.Request) {})
	f.put("gateway/routes/r", route("/r", b.url))
	f.txn(kv.Put("gateway/routes/r", []byte(`{"path":"/r","cluster":"r"}`)),
		kv.Put("gateway/clusters/r", []byte(b.cluster(b.pinned()+`,"health":{"active":{"path":"/alive","interval":"5m","timeout":"5m"}}`))))
	f.requestUntil("/r", func() bool {
		status, _ := f.gateway.Table().Cluster("r")
		if d := status.Destinations[0]; strings.Contains(d.Why, "certificate") {
			t.Fatalf("the check failed: %s", d.Why)
		}
		return status.Destinations[0].Health == "healthy"
	})
}

// plainSecrets is an Opener for secrets that are not encrypted.
type plainSecrets struct{}

func (plainSecrets) Open(_, sealed string) ([]byte, error) { return []byte(sealed), nil }

// A cluster can refer to certificates and secrets in the store. When their values change, new requests use the
// new values, although the cluster itself has not changed.
func TestCertificatesFromTheStore(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	f := startWith(t, store, gateway.Options{Static: parse(t, ""), Secrets: plainSecrets{}})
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
	f.put("gateway/clusters/c", fmt.Sprintf(`{"destinations":{"a":%q},"tls":{"ca":"secret:backends","cert":"certs:gateway"}}`, server.URL))
	f.put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	f.get("/r").wantProblem(t, 503, "route_quarantined") // neither the secret nor the certificate exists
	f.put("gateway/secrets/backends", secret(authority.Chain()))
	f.get("/r").wantProblem(t, 503, "route_quarantined")
	f.put("gateway/certs/gateway", certificate(authority.Issue(t, "one")))
	if got := f.get("/r"); got.StatusCode != 200 || got.body != "one" {
		t.Errorf("got %d %s, want one", got.StatusCode, got.body)
	}
	f.put("gateway/certs/gateway", certificate(authority.Issue(t, "two")))
	if got := f.get("/r"); got.StatusCode != 200 || got.body != "two" {
		t.Errorf("got %d %s, want two", got.StatusCode, got.body)
	}
	f.put("gateway/secrets/backends", secret(other.Chain()))
	f.get("/r").wantProblem(t, 503, "no_healthy_destination")
	f.put("gateway/secrets/backends", secret(append(other.Chain(), authority.Chain()...)))
	if got := f.get("/r"); got.StatusCode != 200 || got.body != "two" {
		t.Errorf("got %d %s, want two", got.StatusCode, got.body)
	}
	f.put("gateway/certs/gateway", certificate(other.Issue(t, "foreign")))
	f.get("/r").wantProblem(t, 502, "bad_response")
	status, _ := f.gateway.Table().Cluster("c")
	if refused := status.Destinations[0].Refused; refused == nil || refused.Reason != "tls_alert" {
		t.Errorf("refused: %+v", refused)
	}
}

func TestWebSocketToTLSBackend(t *testing.T) {
	if overNetHTTP {
		t.Skip("net/http's server forwards no upgrades")
	}
	f := start(t, "")
	b := newTLSBackend(t, func(w http.ResponseWriter, r *http.Request) {
		if c, err := websocket.Accept(w, r, nil); err == nil {
			defer c.CloseNow()
			_ = echoSocket(r.Context(), c)
		}
	})
	f.put("gateway/clusters/c", b.cluster(b.pinned()))
	f.put("gateway/routes/r", `{"path":"/r","cluster":"c"}`)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	c, _, err := websocket.Dial(ctx, "ws://"+f.address+"/r", nil)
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
		f.put("gateway/clusters/c", b.cluster(wrongPin)) // the tunnel stays open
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
	f := start(t, `
routes: {r: {path: /r, cluster: c}}
clusters: {c: {destinations: {a: "`+server.URL+`"}, tls: {ca: secret:authority, cert: certs:gateway}}}
secrets: {authority: `+quoted(authority.CertPEM())+`}
certs: {gateway: {cert: `+quoted(client.CertPEM(), client.KeyPEM())+`}}
`)
	if got := f.get("/r"); got.StatusCode != 200 || got.body != "gateway.example" {
		t.Errorf("got %d %s", got.StatusCode, got.body)
	}

	_, err := spec.ParseFiles(spec.Input{Name: "gateway.yaml", Data: []byte("secrets: {a: {valeu: hunter2}, b: [hunter2], c: $HUNTER2}\ncerts: [{cert: a.pem}]\n")})
	if err == nil || strings.Contains(strings.ToLower(err.Error()), "hunter2") || !strings.Contains(err.Error(), "write certificates") {
		t.Errorf("got %v", err)
	}
}
