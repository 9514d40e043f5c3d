package access_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// TestCertificatesChangeWithoutFailures replaces all certificates 100 times while clients connect and send
// requests, at least two for each change. No request may fail, and an open connection must stay open.
func TestCertificatesChangeWithoutFailures(t *testing.T) {
	const changes, clients, perChange = 100, 4, 2
	f := gatewaytest.Start(t, "routes: {hello: {path: /hello, respond: {body: hello}}}")
	ca := certstest.NewAuthority(t, "Test Root")
	var generations [3][]*certs.Certificate
	for i := range generations {
		for _, host := range []string{"a.example.com", "*.example.com"} {
			generations[i] = append(generations[i], gatewaytest.ReadCertificate(t, host, ca.Issue(t, host)))
		}
	}
	store := f.Gateway.Certificates()
	store.Set(certs.Files, generations[0])
	address := f.ListenTLS()

	connect := func(host string) *http.Client {
		transport := &http.Transport{
			TLSClientConfig: &tls.Config{ServerName: host, RootCAs: ca.Pool()},
			MaxConnsPerHost: 1,
		}
		return &http.Client{Transport: transport}
	}
	get := func(client *http.Client) error {
		response, err := client.Get("https://" + address + "/hello")
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if body, err := io.ReadAll(response.Body); err != nil || string(body) != "hello" {
			return fmt.Errorf("got %d %q: %w", response.StatusCode, body, err)
		}
		return nil
	}
	var connected atomic.Int64
	var running sync.WaitGroup
	over, progress := make(chan struct{}), make(chan struct{}, 1)
	for i := range clients {
		running.Go(func() {
			host := []string{"a.example.com", "b.example.com"}[i%2]
			for {
				select {
				case <-over:
					return
				default:
				}
				client := connect(host)
				if err := get(client); err != nil {
					t.Errorf("after %d connections: %v", connected.Load(), err)
				}
				client.CloseIdleConnections()
				connected.Add(1)
				select {
				case progress <- struct{}{}:
				default:
				}
			}
		})
	}
	stays := connect("a.example.com")
	defer stays.CloseIdleConnections()
	var opened atomic.Int64
	stays.Transport.(*http.Transport).DialContext = countDials(&opened)
	for i := range changes {
		store.Set(certs.Files, generations[(i+1)%len(generations)])
		for connected.Load() < int64((i+1)*perChange) {
			<-progress
		}
		if err := get(stays); err != nil {
			t.Errorf("on the open connection after %d changes: %v", i+1, err)
		}
	}
	close(over)
	running.Wait()
	if n := opened.Load(); n != 1 {
		t.Errorf("a client that stayed needed %d connections, want 1", n)
	}
	for reason, n := range store.Failures() {
		if n > 0 {
			t.Errorf("%d handshakes failed: %s", n, reason)
		}
	}
}

// countDials returns a function for http.Transport.DialContext that counts connections.
func countDials(n *atomic.Int64) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		n.Add(1)
		return new(net.Dialer).DialContext(ctx, network, address)
	}
}

// TestClientCertificateIsVisibleToSteps checks that middleware sees the verified certificate with each request of a
// connection.
func TestClientCertificateIsVisibleToSteps(t *testing.T) {
	seen := make(chan string, 1)
	f := gatewaytest.Start(t, "routes: {hello: {path: /hello, respond: {body: hello}}}", func(g *gateway.Gateway) {
		g.Use(func(next exchange.Handler) exchange.Handler {
			return exchange.HandlerFunc(func(x *exchange.Exchange) {
				subject := ""
				if x.Request.Certificate != nil {
					subject = x.Request.Certificate.Subject.CommonName
				}
				seen <- subject
				next.Serve(x)
			})
		})
	})
	ca, clients := certstest.NewAuthority(t, "Test Root"), certstest.NewAuthority(t, "Clients")
	store := f.Gateway.Certificates()
	store.Set(certs.Files, []*certs.Certificate{gatewaytest.ReadCertificate(t, "shop", ca.Issue(t, "shop.example.com"))})
	store.Configure(certs.Settings{ClientCAs: clients.Pool()})
	address := f.ListenTLS()
	for subject, sent := range map[string][]tls.Certificate{"": nil, "alice": {clients.Issue(t, "alice").TLS()}} {
		transport := &http.Transport{TLSClientConfig: &tls.Config{ServerName: "shop.example.com", RootCAs: ca.Pool(), Certificates: sent}}
		for range 2 {
			response, err := (&http.Client{Transport: transport}).Get("https://" + address + "/hello")
			if err != nil {
				t.Fatal(err)
			}
			_, _ = io.Copy(io.Discard, response.Body)
			response.Body.Close()
			if got := <-seen; got != subject {
				t.Errorf("got the subject %q, want %q", got, subject)
			}
		}
		transport.CloseIdleConnections()
	}
}

// TestClientCertificateSettings changes gateway/config/https, and the secret that it refers to.
func TestClientCertificateSettings(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	f := gatewaytest.StartWith(t, store, gateway.Options{Static: gatewaytest.Parse(t, ""), Secrets: gatewaytest.PlainSecrets{}})
	f.Put("gateway/routes/echo", gatewaytest.Route("/echo", gatewaytest.Backend(t, "echo")))
	ca, clients, others := certstest.NewAuthority(t, "Test Root"), certstest.NewAuthority(t, "Clients"), certstest.NewAuthority(t, "Others")
	f.Gateway.Certificates().Set(certs.Files, []*certs.Certificate{gatewaytest.ReadCertificate(t, "shop", ca.Issue(t, "shop.example.com"))})
	address := f.ListenTLS()
	alice := clients.IssueWith(t, func(c *x509.Certificate) {
		c.Subject = pkix.Name{CommonName: "Zoë\r\n", Organization: []string{"Example"}}
	}).TLS()

	// ask sends a request with the client certificates. It returns the header that the backend received, or
	// "refused".
	ask := func(certificates ...tls.Certificate) string {
		t.Helper()
		transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{
			ServerName: "shop.example.com", RootCAs: ca.Pool(),
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
				return &append(certificates, tls.Certificate{})[0], nil
			},
		}}
		request, err := http.NewRequest("GET", "https://"+address+"/echo", nil)
		if err != nil {
			t.Fatal(err)
		}
		request.Header["x_client_subject"] = []string{"forged"}
		response, err := transport.RoundTrip(request)
		if err != nil {
			return "refused"
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err != nil {
			t.Fatal(err)
		}
		got := gatewaytest.Answer{Response: response, Body: string(body)}.Seen(t).Header
		return strings.Join(append(got["X-Client-Subject"], got["X_client_subject"]...), ",")
	}
	secret := func(a *certstest.Authority) string {
		value, err := json.Marshal(map[string]string{"value": string(a.CertPEM())})
		if err != nil {
			t.Fatal(err)
		}
		return string(value)
	}
	const subject = `CN=Zo\C3\AB\0D\0A,O=Example`
	for _, step := range []struct{ key, value, without, with string }{
		{"gateway/config/https", `{}`, "forged", "forged"},
		{"gateway/secrets/clients", secret(clients), "forged", "forged"},
		{"gateway/config/https", `{"clientCertificates":{"ca":"secret:clients","mode":"optional","header":"X-Client-Subject"}}`, "", subject},
		{"gateway/config/https", `{"clientCertificates":{"ca":"secret:clients","header":"X-Client-Subject"}}`, "refused", subject},
		{"gateway/secrets/clients", secret(others), "refused", "refused"},
		{"gateway/secrets/clients", secret(clients), "refused", subject},
		{"gateway/config/https", `{"clientCertificates":{"ca":"secret:absent"}}`, "refused", "refused"}, // the last good version trusts another authority
		{"gateway/secrets/clients", "", "refused", "refused"},
	} {
		if step.value == "" {
			f.Delete(step.key)
		} else {
			f.Put(step.key, step.value)
		}
		if got := ask(); got != step.without {
			t.Errorf("%s=%s: got %q without a certificate, want %q", step.key, step.value, got, step.without)
		}
		if got := ask(alice); got != step.with {
			t.Errorf("%s=%s: got %q with a certificate, want %q", step.key, step.value, got, step.with)
		}
	}
	if err := f.Check(kv.Put("gateway/config/https", []byte(`{"clientCertificates":{"ca":"secret:absent"}}`))); err == nil || !strings.Contains(err.Error(), "there is no key gateway/secrets/absent") {
		t.Errorf("a write with an absent secret: got %v, want a fault", err)
	}
}

// TestClientLeavesOverTLS checks that a request to the backend ends when the client closes its TLS connection.
func TestClientLeavesOverTLS(t *testing.T) {
	arrived, left := make(chan struct{}), make(chan struct{})
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/slow", gatewaytest.Route("/slow", gatewaytest.Serve(t, func(_ http.ResponseWriter, r *http.Request) {
		close(arrived)
		<-r.Context().Done()
		close(left)
	})))
	ca := certstest.NewAuthority(t, "Test Root")
	f.Gateway.Certificates().Set(certs.Files, []*certs.Certificate{gatewaytest.ReadCertificate(t, "shop", ca.Issue(t, "shop.example.com"))})
	conn, err := tls.Dial("tcp", f.ListenTLS(), &tls.Config{ServerName: "shop.example.com", RootCAs: ca.Pool()})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(conn, "GET /slow HTTP/1.1\r\nHost: shop.example.com\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	testutil.Receive(t, "the event", arrived)
	conn.Close()
	testutil.Receive(t, "the event", left)
}
