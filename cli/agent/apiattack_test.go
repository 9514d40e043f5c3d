package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// sendRaw sends a request unchanged to an address, and returns the response. The request may continue with body.
func sendRaw(t *testing.T, address, request string, body io.Reader) (status int, answer string) {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(waitTimeout))
	go func() {
		if _, err := io.WriteString(conn, request); err == nil && body != nil {
			_, _ = io.Copy(conn, body) // ends with an error if the agent refuses the rest
		}
	}()
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatalf("%.100q: %v", request, err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body) // may end early, if the agent closes the connection
	return response.StatusCode, string(text)
}

// zeros is an endless body.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) { return len(p), nil }

// Web pages in an operator's browser can reach the API on loopback.
func TestAttacksOnTheAPIOnLoopback(t *testing.T) {
	p := startAgent(t, t.TempDir())
	admin := p.awaitStatus().Listeners.Admin
	before := p.awaitStatus().Rev
	const asJSON = "Content-Type: application/json"
	put := func(key string, headers ...string) string {
		return "PUT /v1/kv/" + key + " HTTP/1.1\r\n" + strings.Join(headers, "\r\n") + "\r\nContent-Length: 1\r\n\r\n1"
	}
	home := "Host: " + admin
	for _, row := range []struct {
		name, request string
		body          io.Reader
		status        int
		code          string
	}{
		{"foreign origin", put("app/x", home, asJSON, "Origin: http://evil.example"), nil, 403, "forbidden_origin"},
		{"another port of this host", put("app/x", home, asJSON, "Origin: http://127.0.0.1:1"), nil, 403, "forbidden_origin"},
		{"cross-site", put("app/x", home, asJSON, "Sec-Fetch-Site: cross-site"), nil, 403, "forbidden_origin"},
		{"same-site", put("app/x", home, asJSON, "Sec-Fetch-Site: same-site"), nil, 403, "forbidden_origin"},
		{"foreign host", put("app/x", "Host: evil.example", asJSON), nil, 403, "forbidden_host"},
		{"text", "POST /v1/txn HTTP/1.1\r\n" + home + "\r\nContent-Type: text/plain\r\nContent-Length: 2\r\n\r\n{}", nil, 415, "unsupported_content_type"},
		{"declared 100 MB", "PUT /v1/kv/app/x HTTP/1.1\r\n" + home + "\r\n" + asJSON + "\r\nContent-Length: 104857600\r\n\r\n", nil, 413, "too_large"},
		{"sent 100 MB", "PUT /v1/kv/app/x HTTP/1.1\r\n" + home + "\r\n" + asJSON + "\r\nTransfer-Encoding: chunked\r\n\r\n6400000\r\n", io.LimitReader(zeros{}, 100<<20), 413, "too_large"},
		{"dots", put("app/../x", home, asJSON), nil, 400, "bad_key"},
		{"encoded dots", put("app/%2e%2e/x", home, asJSON), nil, 400, "bad_key"},
		{"NUL", put("app/x%00", home, asJSON), nil, 400, "bad_key"},
		{"newline", put("app/x%0ay", home, asJSON), nil, 400, "bad_key"},
		{"10 KB", put(strings.Repeat("a", 10<<10), home, asJSON), nil, 400, "bad_key"},
		{"empty", put("", home, asJSON), nil, 400, "bad_key"},
	} {
		if status, answer := sendRaw(t, admin, row.request, row.body); status != row.status || !strings.Contains(answer, row.code) {
			t.Errorf("%s: %d %s, want %d %s", row.name, status, answer, row.status, row.code)
		}
	}
	if now := p.awaitStatus().Rev; now != before {
		t.Errorf("revision %s, was %s", now, before)
	}
	if info, err := os.Stat(p.socket); err != nil || info.Mode().Perm() != 0o660 {
		t.Errorf("the socket has the mode %v, %v", info.Mode(), err)
	}
}

// If a client sends several wrong tokens, each response is delayed longer than the previous one.
func TestWrongTokensAreSlowedDown(t *testing.T) {
	p := startAgent(t, t.TempDir())
	admin := p.awaitStatus().Listeners.Admin
	began := time.Now()
	for i := range 4 {
		request := fmt.Sprintf("GET /v1/status HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer gva1.ci.%d\r\n\r\n", admin, i)
		if status, answer := sendRaw(t, admin, request, nil); status != 401 || !strings.Contains(answer, "unauthorized") {
			t.Errorf("%d %s", status, answer)
		}
	}
	if took, least := time.Since(began), (50+100+200+400)*time.Millisecond; took < least {
		t.Errorf("4 wrong tokens took %s, want at least %s", took, least)
	}
}

// Permission to write routes must not give access to the API, to files or to the credentials of the host.
func TestDangerousBackends(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "gateway.yaml")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("routes: {}\n")
	p := startAgent(t, dir, "--config", file)
	admin := p.awaitStatus().Listeners.Admin
	_, port, err := net.SplitHostPort(admin)
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		backend string
		exit    int
		says    string
	}{
		{"http://" + admin, 3, "API"},
		{"http://localhost:" + port, 3, "API"},
		{"http://0.0.0.0:" + port, 3, "API"},
		{"http://" + p.proxy, 0, "come back"},
		{"file:///etc/passwd", 3, "neither http nor https"},
		{"http://user:secret@backend.test", 3, "user name or password"},
		{"http://169.254.169.254", 0, "credentials"},
		{"http://[fe80::1]", 0, "credentials"},
	} {
		// A dry run, so that nothing is ever sent to these addresses.
		exit, _, said := p.cli("config", "set", "gateway/routes/x", `{"path":"/x","backends":["`+row.backend+`"]}`, "--dry-run")
		if exit != row.exit || !strings.Contains(said, row.says) || strings.Contains(said, "secret") {
			t.Errorf("%s: exit %d, %s", row.backend, exit, said)
		}
	}
	if status, answer, err := p.api("POST", "/v1/announce", `{"routeId":"x","path":"/x","address":"http://`+admin+`"}`); err != nil || status != 422 {
		t.Errorf("announced: %d %s %v", status, answer, err)
	}

	// A route in a file is not checked against the address, but the gateway does not connect to it.
	write("routes: {api: {path: '/v1/{**rest}', backends: ['http://" + admin + "']}}\n")
	if err := p.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(waitTimeout); ; time.Sleep(10 * time.Millisecond) {
		status, answer := sendRaw(t, p.proxy, "GET /v1/status HTTP/1.1\r\nHost: "+admin+"\r\n\r\n", nil)
		if status != 404 { // the route is live
			if status < 500 || strings.Contains(answer, "listeners") {
				t.Errorf("the API through the gateway: %d %s", status, answer)
			}
			return
		}
		if time.Now().After(deadline) {
			t.Fatal("the route is not live")
		}
	}
}
