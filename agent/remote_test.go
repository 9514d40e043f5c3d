package agent_test

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"grapevine/agent/api"
	"grapevine/agent/membership"
	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/testutil"
)

// remoteClient sends requests to the API of a node that other hosts can reach.
type remoteClient struct {
	t    *testing.T
	base string
	tls  *tls.Config
}

func (n *node) remote(config *tls.Config) remoteClient {
	_, port, err := net.SplitHostPort(n.Addresses()["admin"])
	if err != nil {
		n.t.Fatal(err)
	}
	return remoteClient{n.t, "https://127.0.0.1:" + port, config}
}

func (c remoteClient) do(method, path, body, token string) (status int, answer string, err error) {
	c.t.Helper()
	request, err := http.NewRequestWithContext(c.t.Context(), method, c.base+path, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/json")
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: c.tls, DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	return response.StatusCode, string(data), err
}

// An API that other hosts can reach uses the node's certificate, and needs a token for everything except probes.
func TestRemoteAPI(t *testing.T) {
	c := config(t)
	c.Admin = "0.0.0.0:0"
	n := start(t, c)
	secret := decode[api.NewAccess](t, n.do("socket", "POST", "/v1/access", `{"name":"ci","role":"write"}`)).Secret
	roots := x509.NewCertPool()
	var cluster string
	for _, certificate := range decode[membership.CertificateList](t, n.get("socket", "/v1/certificates")).Certificates {
		roots.AppendCertsFromPEM([]byte(certificate.PEM))
		cluster = certificate.Cluster
	}
	remote := n.remote(&tls.Config{RootCAs: roots, ServerName: cluster + ".grapevine.internal"})
	for _, row := range []struct {
		method, path, body, token string
		status                    int
	}{
		{"GET", "/v1/status", "", "", 401},
		{"GET", "/metrics", "", "", 401},
		{"GET", "/targets", "", "", 401},
		{"PUT", "/v1/kv/app/x", "1", "", 401},
		{"POST", "/v1/announce", `{"path":"/x","address":"http://127.0.0.1:1"}`, "", 401},
		{"POST", "/v1/announce", `{"path":"/x","address":"http://127.0.0.1:1"}`, "other", 401},
		{"GET", "/alive", "", "", 200},
		{"GET", "/v1/status", "", secret, 200},
		{"PUT", "/v1/kv/app/x", "1", secret, 201},
		{"GET", "/v1/status", "", secret + "x", 401},
	} {
		if status, answer, err := remote.do(row.method, row.path, row.body, row.token); err != nil || status != row.status {
			t.Errorf("%s %s: %d %s %v, want %d", row.method, row.path, status, answer, err, row.status)
		}
	}
	if _, _, err := n.remote(nil).do("GET", "/alive", "", ""); err == nil {
		t.Error("a client that does not know the cluster's authority trusts the node")
	}
	if r, err := n.ask("admin", "GET", "/v1/status", ""); err == nil && r.status != 400 {
		t.Errorf("without TLS: %s", r)
	}
}

// A client certificate replaces a token. Its organizational unit contains the role, and its name is the author.
func TestClientCertificates(t *testing.T) {
	server, clients, others := certstest.NewAuthority(t, "servers"), certstest.NewAuthority(t, "clients"), certstest.NewAuthority(t, "others")
	pair := server.Issue(t, "127.0.0.1")
	ca := file(t, "clients.pem", string(clients.CertPEM()))
	own, chosen := config(t), config(t)
	own.Admin, own.AdminClientCA = "0.0.0.0:0", ca
	chosen.Admin, chosen.ConfigFiles = "0.0.0.0:0", []string{file(t, "gateway.yaml", "listeners: {adminClientCA: '"+ca+"'}")}
	chosen.AdminCertificate = certs.Location{Cert: file(t, "api.pem", string(pair.CertPEM())+string(pair.KeyPEM()))}
	issued := func(by *certstest.Authority, name string, units ...string) tls.Certificate {
		p := by.IssueWith(t, func(c *x509.Certificate) { c.Subject.CommonName, c.Subject.OrganizationalUnit = name, units })
		return tls.Certificate{Certificate: [][]byte{p.Cert.Raw}, PrivateKey: p.Key}
	}
	for name, n := range map[string]*node{"the node's certificate": start(t, own), "another certificate": start(t, chosen)} {
		for _, row := range []struct {
			client tls.Certificate
			method string
			path   string
			status int // 0: no connection
		}{
			{issued(clients, "ann", "Sales", "grapevine:write"), "PUT", "/v1/kv/app/x", 201},
			{issued(clients, "ann", "grapevine:write"), "POST", "/v1/access", 403},
			{issued(clients, "bob", "grapevine:read"), "GET", "/v1/status", 200},
			{issued(clients, "bob", "grapevine:read"), "PUT", "/v1/kv/app/x", 403},
			{issued(clients, "eve"), "GET", "/v1/status", 403},
			{issued(clients, "eve", "admin"), "GET", "/v1/status", 403},
			{issued(clients, "eve on edge-1", "grapevine:admin"), "GET", "/v1/status", 403},
			{issued(clients, "eve", "grapevine:read", "grapevine:admin"), "GET", "/v1/status", 403},
			{issued(others, "eve", "grapevine:admin"), "GET", "/v1/status", 0},
			{tls.Certificate{}, "GET", "/v1/status", 401},
		} {
			settings := &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{row.client}}
			if row.client.PrivateKey == nil {
				settings.Certificates = nil
			} else { // by default, a client sends no certificate of an authority that the server does not name
				settings.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &row.client, nil }
			}
			status, answer, err := n.remote(settings).do(row.method, row.path, "1", "")
			if status != row.status || (err != nil) != (row.status == 0) {
				t.Errorf("%s: %s %s: %d %s %v, want %d", name, row.method, row.path, status, answer, err, row.status)
			}
		}
		if e := decode[api.Envelope](t, n.get("socket", "/v1/kv/app/x?detail=1")); e.By != "cert:ann" {
			t.Errorf("%s: the author is %q", name, e.By)
		}
	}
	c := config(t)
	c.AdminClientCA = ca
	testutil.Contains(t, fails(t, c, 2), "--admin-client-ca", "loopback")
	c.Admin, c.AdminClientCA = "0.0.0.0:0", file(t, "empty.pem", "x")
	testutil.Contains(t, fails(t, c, 3), "--admin-client-ca", "certificate")
	c.AdminClientCA = "missing.pem"
	testutil.Contains(t, fails(t, c, 3), "--admin-client-ca", "no such file")
}

func TestRemoteAPIWithACertificate(t *testing.T) {
	root := certstest.NewAuthority(t, "root")
	pair := root.Issue(t, "127.0.0.1")
	c := config(t)
	c.Admin = "0.0.0.0:0"
	c.AdminCertificate = certs.Location{Cert: file(t, "api.pem", string(pair.CertPEM())+string(pair.KeyPEM()))}
	n := start(t, c)
	if status, answer, err := n.remote(&tls.Config{RootCAs: root.Pool()}).do("GET", "/alive", "", ""); err != nil || status != 200 {
		t.Errorf("%d %s %v", status, answer, err)
	}
	c = config(t)
	c.Admin, c.AdminCertificate.Cert = "0.0.0.0:0", file(t, "api.pem", string(pair.CertPEM()))
	testutil.Contains(t, fails(t, c, 3), "--admin-cert", "private key")
}
