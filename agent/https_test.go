package agent_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	"grapevine/agent/api"
	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/testutil"
)

// secureGet sends a request over a new TLS connection, and returns the response and the host of the certificate.
func (n *node) secureGet(ca *certstest.Authority, host, path string) (reply, string) {
	n.t.Helper()
	config := &tls.Config{ServerName: host, RootCAs: ca.Pool()}
	transport := &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: config,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", n.Addresses()["https"])
		},
	}
	response, err := (&http.Client{Transport: transport}).Get("https://" + host + path)
	if err != nil {
		n.t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		n.t.Fatal(err)
	}
	return reply{response.StatusCode, response.Header, string(body)}, response.TLS.PeerCertificates[0].Subject.CommonName
}

func TestHTTPS(t *testing.T) {
	ca := certstest.NewAuthority(t, "Test Root")
	flag, listed, mounted := ca.Issue(t, "flag.example.com"), ca.Issue(t, "listed.example.com"), ca.Issue(t, "mounted.example.com")
	dir := t.TempDir()
	for name, data := range map[string][]byte{
		"flag.pem": append(flag.CertPEM(), flag.KeyPEM()...), "listed.pem": listed.CertPEM(), "listed.key": listed.KeyPEM(),
		"all/tls.crt": mounted.CertPEM(), "all/tls.key": mounted.KeyPEM(),
		"gateway.yaml": []byte("listeners: {https: '127.0.0.1:0'}\ncertificates:\n- {cert: listed.pem, key: listed.key}\n- {directory: all}\n" +
			"routes: {hello: {path: /hello, respond: {body: hello}}}\n"),
	} {
		mkdir(t, filepath.Dir(filepath.Join(dir, name)))
		write(t, filepath.Join(dir, name), string(data))
	}
	c := config(t)
	c.ConfigFiles = []string{filepath.Join(dir, "gateway.yaml")}
	c.Certificates = []certs.Location{{Cert: filepath.Join(dir, "flag.pem")}}
	n := start(t, c)
	for _, host := range []string{"flag.example.com", "listed.example.com", "mounted.example.com"} {
		if r, certificate := n.secureGet(ca, host, "/hello"); r.body != "hello" || certificate != host {
			t.Errorf("%s: got %s with the certificate of %s", host, r, certificate)
		}
	}
	list := decode[api.ClientCertificateList](t, n.get("admin", "/v1/certs"))
	if len(list.Certificates) != 3 || list.Certificates[0].Name != "flag" || !list.Certificates[0].Default || list.Certificates[2].Source != filepath.Join(dir, "all/tls.crt") {
		t.Errorf("got %+v", list)
	}

	// A reload reads changed files at once, and keeps the certificate of a broken one.
	expiring := ca.IssueWith(t, func(c *x509.Certificate) {
		c.NotBefore, c.NotAfter = time.Now().AddDate(0, 0, -80), time.Now().AddDate(0, 0, 10)
	}, "flag.example.com")
	write(t, filepath.Join(dir, "flag.pem"), string(expiring.CertPEM())+string(expiring.KeyPEM()))
	write(t, filepath.Join(dir, "listed.key"), "broken")
	if err := n.Reload(); err != nil {
		t.Fatal(err)
	}
	n.secureGet(ca, "listed.example.com", "/hello")
	status := n.get("admin", "/v1/status")
	testutil.Contains(t, status.body, "listed.key: ", "the previous certificate stays in use", "certificate flag (", "expires on "+expiring.Cert.NotAfter.UTC().Format(time.RFC3339))
	if n := len(decode[api.Status](t, status).CertificateAlarms); n != 2 {
		t.Errorf("got %d alarms, want 2: %s", n, status.body)
	}
	testutil.Contains(t, n.get("admin", "/metrics").body, `grapevine_certificate_expiry_timestamp_seconds{name="flag"`, "grapevine_certificate_file_problems 1")

	// A new location that can't be used refuses the reload.
	yaml := filepath.Join(dir, "gateway.yaml")
	write(t, yaml, "listeners: {https: '127.0.0.1:0'}\ncertificates: [{cert: absent.pem}]\n")
	if err := n.Reload(); err == nil {
		t.Error("a reload with an absent certificate was accepted")
	} else {
		testutil.Contains(t, err.Error(), "gateway.yaml:2:16: certificates: [0]", "absent.pem: no such file")
	}
	if r, _ := n.secureGet(ca, "listed.example.com", "/hello"); r.body != "hello" {
		t.Errorf("after a rejected reload: got %s", r)
	}
}

// A stopping node finishes the requests of TLS connections.
func TestStopOverHTTPS(t *testing.T) {
	ca := certstest.NewAuthority(t, "Test Root")
	shop := ca.Issue(t, "shop.example.com")
	arrived, finish := make(chan struct{}), make(chan struct{})
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		close(arrived)
		<-finish
		_, _ = io.WriteString(w, "done")
	}))
	defer slow.Close()
	c := config(t)
	c.HTTPS = "127.0.0.1:0"
	c.Certificates = []certs.Location{{Cert: file(t, "shop.pem", string(shop.CertPEM())+string(shop.KeyPEM()))}}
	n := start(t, c)
	n.set("gateway/routes/slow", `{"path":"/slow","backends":["`+slow.URL+`"]}`)
	answered := make(chan reply, 1)
	go func() {
		r, _ := n.secureGet(ca, "shop.example.com", "/slow")
		answered <- r
	}()
	<-arrived
	n.stop()
	n.log.Await(t, "agent is stopping")
	close(finish)
	if r := <-answered; r.body != "done" {
		t.Errorf("got %s, want the response of the backend", r)
	}
	if err := n.wait(); err != nil {
		t.Error(err)
	}
}

func TestBrokenCertificatesRefuseTheStart(t *testing.T) {
	c := config(t)
	c.HTTPS = "127.0.0.1:0"
	c.Certificates = []certs.Location{{Cert: file(t, "a.pem", "x")}, {Cert: "/nowhere/b.pem"}}
	testutil.Contains(t, fails(t, c, 3), "a.pem: the file has no certificate", "/nowhere/b.pem: no such file")

	// With KeepLastGood, the node starts without them.
	c.KeepLastGood = true
	n := start(t, c)
	testutil.Contains(t, n.log.String(), "certificate file can't be used")
	n.log.Await(t, "because it has no certificate yet")
}
