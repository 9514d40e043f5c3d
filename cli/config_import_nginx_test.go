package cli

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/txtar"

	"grapevine/cli/internal/importer/nginx"
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

// The file requests of the archive has lines of the form METHOD URL | HEADER... The header From is the client's address.
// A line that ends with => STATUS is for a request that the gateway answers with that status, unlike nginx.
func TestImportedRoutesRespondLikeNginx(t *testing.T) {
	testutil.NeedsLoopbackNetwork(t)
	testutil.Tool(t, "nginx")
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	archive, err := txtar.ParseFile("testdata/import/nginx/sites.txtar")
	if err != nil {
		t.Fatal(err)
	}
	dir, files := t.TempDir(), map[string]string{}
	names := strings.NewReplacer("a.invalid", importBackend(t, "a"), "b.invalid", importBackend(t, "b"), "LISTEN", listener.Addr().String(), "DIR", dir)
	for i, f := range archive.Files {
		files[f.Name] = names.Replace(string(f.Data))
		archive.Files[i].Data = []byte(files[f.Name])
	}
	if err := txtar.Write(archive, dir); err != nil {
		t.Fatal(err)
	}
	config := filepath.Join(dir, "nginx.conf")
	result, err := nginx.Convert([]spec.Input{{Name: config, Data: []byte(files["nginx.conf"])}})
	if err != nil {
		t.Fatal(err)
	}
	g, _ := loadImported(t, result)
	imported := httptest.NewServer(g)
	defer imported.Close()
	startNginx(t, config, listener)

	for line := range strings.Lines(files["requests"]) {
		request, status, differs := strings.Cut(strings.TrimSpace(line), " => ")
		got, want := askServer(t, imported.Listener.Addr(), request), askServer(t, listener.Addr(), request)
		if differs && !strings.HasPrefix(got, status) || !differs && got != want {
			t.Errorf("%s:\nimported %s\nnginx    %s", strings.TrimSpace(line), got, want)
		}
	}
}

// startNginx passes the listeners to nginx, so that requests wait until it is ready.
func startNginx(t *testing.T, config string, listeners ...*net.TCPListener) {
	// nginx 1.22 crashes with an inherited socket unless it has a master process. Only root can change the user.
	cmd := exec.Command("nginx", "-p", filepath.Dir(config), "-c", config, "-e", "stderr", "-g", "daemon off; user root;")
	inherited := "NGINX="
	for i, listener := range listeners {
		socket, err := listener.File()
		if err != nil {
			t.Fatal(err)
		}
		defer socket.Close()
		defer listener.Close() // so that requests fail if nginx does
		cmd.ExtraFiles, inherited = append(cmd.ExtraFiles, socket), inherited+fmt.Sprint(3+i, ";")
	}
	cmd.Env, cmd.Stderr = append(os.Environ(), inherited), t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Signal(os.Interrupt)
		cmd.Wait()
	})
}

// sendTo sends a request of the form METHOD URL | HEADER... A POST has a body.
func sendTo(t *testing.T, server net.Addr, request string) *http.Response {
	parts := strings.Split(request, " | ")
	method, url, _ := strings.Cut(parts[0], " ")
	r, err := http.NewRequest(method, url, strings.NewReader(map[string]string{"POST": "twelve bytes"}[method]))
	if err != nil {
		t.Fatal(err)
	}
	for _, header := range parts[1:] {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Add(name, value)
	}
	if r.Header.Get("Transfer-Encoding") == "chunked" {
		r.ContentLength = -1
	}
	r.Host, r.URL.Host = r.URL.Host, server.String()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(cmp.Or(r.Header.Get("From"), "127.0.0.1"))}}
	response, err := (&http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true, DisableCompression: true, ResponseHeaderTimeout: time.Minute}).RoundTrip(r)
	if err != nil {
		t.Fatalf("%s: %v", request, err)
	}
	return response
}

// askServer returns the parts of a response that an import must keep.
func askServer(t *testing.T, server net.Addr, request string) string {
	response := sendTo(t, server, request)
	defer response.Body.Close()
	_, port, _ := net.SplitHostPort(server.String())
	text := fmt.Sprint(response.StatusCode, " ", strings.TrimPrefix(response.Header.Get("Location"), "http://"+response.Request.Host+":"+port))
	if body, _ := io.ReadAll(response.Body); response.StatusCode == http.StatusOK {
		text += string(body)
		for _, name := range []string{"Got-Host", "Got-X-A", "Got-X-B", "X-A", "X-B"} {
			text += fmt.Sprint(" ", name, response.Header[name])
		}
	}
	return text
}

func TestImportOfNginxEndsIncludes(t *testing.T) {
	testutil.Slow(t)
	dir := t.TempDir()
	for i := range 20 { // each file doubles the number of files
		text := strings.Repeat(fmt.Sprintf("include %d;", i+1), 2)
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range map[string]string{"20": "include 19;", "many": "include 0;"} {
		if _, err := nginx.Convert([]spec.Input{{Name: filepath.Join(dir, name), Data: []byte(text)}}); err == nil || !strings.Contains(err.Error(), "limit") {
			t.Errorf("%s: got %v, want an error about the limit", text, err)
		}
	}
}

func TestImportOfNginxDeclinesDefaultRetries(t *testing.T) {
	for directive, declines := range map[string]bool{"proxy_next_upstream off;": true, "proxy_next_upstream_tries 1;": true, "": false} {
		config := "http { server { listen 80; location / { proxy_pass http://127.0.0.1:1; " + directive + " } } }"
		result, err := nginx.Convert([]spec.Input{{Name: "nginx.conf", Data: []byte(config)}})
		if err != nil {
			t.Fatal(err)
		}
		g, _ := loadImported(t, result)
		e, err := g.Table().Explain(gateway.Question{URL: "/"})
		if err != nil {
			t.Fatal(err)
		}
		if got := e.Forward.Retry; (got != nil && got.Attempts == 0) != declines {
			t.Errorf("with %q, the route has the retry %+v", directive, got)
		}
	}
}

func TestImportedPageFor502IsShownWhileTheBackendIsDown(t *testing.T) {
	dir := writeSiteFiles(t)
	busy := plainBackend.start(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "busy", http.StatusServiceUnavailable) })
	for _, c := range []struct {
		directives, whileDown string
		hasNotice             bool
	}{
		{"", "www/error.html", false},
		{"error_page 503 /a/error.html;", "www/a/error.html", true},
		{"proxy_intercept_errors on;", "no-healthy-destination", true},
	} {
		config := fmt.Sprintf("server { listen 80; root %s/www; error_page 502 /error.html; %s location /down { proxy_pass http://%s; } location /busy { proxy_pass http://%s; } }",
			dir, c.directives, stoppedBackend.start(t, nil), busy)
		result, err := nginx.Convert([]spec.Input{{Name: "site.conf", Data: []byte(config)}})
		if err != nil {
			t.Fatal(err)
		}
		g, _ := loadImported(t, result)
		server := serveOn(t, g.Server())
		testutil.Contains(t, observe(t, server, "GET http://a.test/down").body, c.whileDown)
		testutil.Contains(t, observe(t, server, "GET http://a.test/busy").body, "busy")
		if notices := fmt.Sprint(result.Notices); strings.Contains(notices, "clients get 503") != c.hasNotice {
			t.Errorf("with %q, the notices are %s", c.directives, notices)
		}
	}
}

func TestImportOfNginxWarnsOfCachedDownloads(t *testing.T) {
	for _, c := range []struct {
		inServer, inLocation string
		hasNotice            bool
	}{
		{"", "expires 30d;", true},
		{"", "add_header Cache-Control public;", true},
		{"", "add_header X-A 1;", false},
		{"", "expires 30d; proxy_ignore_headers X-Accel-Redirect;", false},
		{"expires 30d;", "", false}, // nginx applies it to the files too
	} {
		config := fmt.Sprintf("server { listen 80; root /www; %s location /vault/ { internal; } location / { %s proxy_pass http://a.invalid; } }", c.inServer, c.inLocation)
		result, err := nginx.Convert([]spec.Input{{Name: "site.conf", Data: []byte(config)}})
		if err != nil {
			t.Fatal(err)
		}
		if notices := fmt.Sprint(result.Notices); strings.Contains(notices, "a private download") != c.hasNotice {
			t.Errorf("%s has the notices %s", config, notices)
		}
	}
}

func TestImportedAliasBypassesOnlyRestrictions(t *testing.T) {
	const site = `server { listen 80; %s
		location / { proxy_pass http://a.invalid; }
		location /robots.txt { alias /www/robots.txt; }
		location /static { alias /www/files; }
		location /static2 { proxy_pass http://b.invalid; }
		location ~ \.php$ { proxy_pass http://b.invalid; } }`
	for more, want := range map[string]bool{
		"":                                  false,
		"allow 10.0.0.0/8; deny all;":       false,
		"location /hidden/ { return 404; }": true,
		"location /private { alias /www/private; allow 10.0.0.0/8; deny all; }": false, // the import marks the exception for /private/a.php
	} {
		result, err := nginx.Convert([]spec.Input{{Name: "site.conf", Data: fmt.Appendf(nil, site, more)}})
		if err != nil {
			t.Fatal(err)
		}
		file, _ := validImport(t, result)
		if findings := fmt.Sprint(gateway.LintFile(file)); strings.Contains(findings, "bypasses") != want {
			t.Errorf("with %q, the findings are %s", more, findings)
		}
	}
}

func TestImportedAcknowledgementBypassesNothing(t *testing.T) {
	const site = `server { listen 80; if ($request_method = %s) { return %s; }
		location ~ ^/inner/ { internal; proxy_pass http://a.invalid; }
		location / { proxy_pass http://b.invalid; } }`
	for method, answer := range map[string]string{"OPTIONS": "200", "HEAD": "204"} {
		result, err := nginx.Convert([]spec.Input{{Name: "site.conf", Data: fmt.Appendf(nil, site, method, answer)}})
		if err != nil {
			t.Fatal(err)
		}
		file, _ := validImport(t, result)
		if findings := fmt.Sprint(gateway.LintFile(file)); strings.Contains(findings, "bypasses") {
			t.Errorf("%s %s: the findings are %s", method, answer, findings)
		}
	}
}
