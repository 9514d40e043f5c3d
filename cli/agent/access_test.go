package main

import (
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"
	"time"

	"grapevine/agent/nodeauth"
	"grapevine/announce"
	"grapevine/internal/testing/testutil"
)

// The API on an address that other hosts can reach needs TLS and a token, and rejects what web pages can send.
func TestAPIForOtherHosts(t *testing.T) {
	testutil.Extended(t)
	dir := t.TempDir()
	p := startCommand(t, dir, exec.Command(agentBinary(t), "run", "--data-dir", dir, "--http", "127.0.0.1:0", "--admin", "0.0.0.0:0", "--gossip", "127.0.0.1:0"))
	run := func(args ...string) string {
		t.Helper()
		exit, stdout, stderr := p.cli(args...)
		if exit != 0 {
			t.Fatalf("agent %q: %s", args, stderr)
		}
		return strings.TrimSpace(stdout)
	}
	block, _ := pem.Decode([]byte(run("tls", "ca", "--pem")))
	if block == nil {
		t.Fatal("agent tls ca printed no certificate")
	}
	cluster, err := nodeauth.ParseCluster(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	_, port, err := net.SplitHostPort(p.awaitStatus().Listeners.Admin)
	if err != nil {
		t.Fatal(err)
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: cluster.APIClient()}}
	defer client.CloseIdleConnections()
	send := func(method, path, body string, headers ...string) (int, string) {
		t.Helper()
		request, err := http.NewRequestWithContext(t.Context(), method, "https://127.0.0.1:"+port+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Content-Type", "application/json")
		for _, header := range headers {
			name, value, _ := strings.Cut(header, ": ")
			request.Header.Set(name, value)
		}
		response, err := client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		answer, err := io.ReadAll(response.Body)
		if err != nil {
			t.Fatal(err)
		}
		return response.StatusCode, string(answer)
	}
	bearer := "Authorization: Bearer " + run("token", "create", "ci", "--role", "write", "--prefix", "app/")
	for _, row := range []struct {
		name, method, path, body string
		headers                  []string
		status                   int
		says                     string
	}{
		{"no token", "PUT", "/v1/kv/app/x", "1", nil, 401, "unauthorized"},
		{"no token, read", "GET", "/v1/kv/app/x", "", nil, 401, "unauthorized"},
		{"wrong token", "PUT", "/v1/kv/app/x", "1", []string{bearer + "x"}, 401, "unauthorized"},
		{"other prefix", "PUT", "/v1/kv/other/x", "1", []string{bearer}, 403, "app/"},
		{"other role", "POST", "/v1/access", `{"name":"root","role":"admin"}`, []string{bearer}, 403, "admin"},
		{"foreign origin", "PUT", "/v1/kv/app/x", "1", []string{bearer, "Origin: https://evil.example"}, 403, "forbidden_origin"},
		{"cross-site", "PUT", "/v1/kv/app/x", "1", []string{bearer, "Sec-Fetch-Site: cross-site"}, 403, "forbidden_origin"},
		{"text", "PUT", "/v1/kv/app/x", "1", []string{bearer, "Content-Type: text/plain"}, 415, "unsupported_content_type"},
		{"dots", "PUT", "/v1/kv/app/%2e%2e/other/x", "1", []string{bearer}, 400, "bad_key"},
		{"allowed", "PUT", "/v1/kv/app/x", "1", []string{bearer}, 201, ""},
	} {
		if status, body := send(row.method, row.path, row.body, row.headers...); status != row.status || !strings.Contains(body, row.says) {
			t.Errorf("%s: %d %s, want %d and %q", row.name, status, body, row.status, row.says)
		}
	}
	if detail := run("config", "get", "app/x", "--detail"); !strings.Contains(detail, "token:ci") {
		t.Errorf("the token is not the author:\n%s", detail)
	}
	backend := httptest.NewServer(http.NotFoundHandler())
	defer backend.Close()
	announced := announce.Config{
		Agent: "https://127.0.0.1:" + port, TLS: cluster.APIClient(), Token: run("token", "create", "billing", "--role", "announce"),
		Route: "billing", Path: "/billing", Address: backend.URL,
	}
	service, err := announce.Start(t.Context(), announced)
	if err != nil {
		t.Fatal(err)
	}
	defer service.Close()
	select {
	case <-service.Ready():
	case <-time.After(waitTimeout):
		t.Errorf("a service of another host is not announced: %+v", service.Status())
	}
	announced.Token = strings.TrimPrefix(bearer, "Authorization: Bearer ")
	if other, err := announce.Start(t.Context(), announced); err == nil {
		other.Close()
		t.Error("a token of another role can announce")
	}
	run("token", "revoke", "ci")
	if status, body := send("PUT", "/v1/kv/app/x", "2", bearer); status != 401 {
		t.Errorf("revoked token: %d %s", status, body)
	}
}
