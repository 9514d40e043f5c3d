package examples

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"grapevine/internal/testing/programs"
)

var (
	yamlBlock   = regexp.MustCompile("(?s)```yaml\n(.*?)```")
	pageAddress = regexp.MustCompile(`http://[0-9.]+:(4180|9091|9000)`)
)

// The configuration in the how-to protects routes with services that behave like oauth2-proxy and Authelia.
func TestForwardAuthHowTo(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(guides + "forward-auth.md")
	if err != nil {
		t.Fatal(err)
	}
	servers := map[string]string{
		"4180": startServer(t, likeOAuth2Proxy), "9091": startServer(t, likeAuthelia),
		"9000": startServer(t, func(w http.ResponseWriter, r *http.Request) {
			user := "Remote-User"
			if r.Host == "shop.example.com" {
				user = "X-Auth-Request-Email"
			}
			io.WriteString(w, r.Header.Get(user))
		}),
	}
	dir := t.TempDir()
	files := []string{"config: {headers: {trustedProxies: [loopback]}}"} // so that the test can act as a proxy with HTTPS
	for _, block := range yamlBlock.FindAllStringSubmatch(string(text), -1) {
		files = append(files, pageAddress.ReplaceAllStringFunc(block[1], func(address string) string {
			return servers[address[strings.LastIndexByte(address, ':')+1:]]
		}))
	}
	for i, file := range files {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("%d.yaml", i)), []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	port := freePort(t)
	awaitReady(t, run(t, exec.Command(programs.Path(t, "agent"), "run", "--data-dir", t.TempDir(), "--config-dir", dir,
		"--http", "127.0.0.1:"+port, "--admin", "127.0.0.1:0", "--gossip", "127.0.0.1:0")), port)

	for _, step := range []struct{ url, cookie, want string }{
		{"https://shop.example.com/cart?id=1", "", "302 https://id.example.com/?state=https%3A%2F%2Fshop.example.com%2Fcart%3Fid%3D1"},
		{"https://shop.example.com/oauth2/callback?state=/cart", "", "302 /cart"},
		{"https://shop.example.com/cart?id=1", "_oauth2_proxy=ann", "200 ann@example.com"},
		{"https://wiki.example.com/page", "", "302 https://auth.example.com/?rd=https%3A%2F%2Fwiki.example.com%2Fpage&rm=GET"},
		{"https://auth.example.com/", "", "200 portal"},
		{"https://wiki.example.com/page", "authelia_session=ann", "200 ann"},
		{"https://any.example.com/reports/1", "", "302 https://auth.example.com/?rd=https%3A%2F%2Fany.example.com%2Freports%2F1&rm=GET"},
		{"https://any.example.com/reports/1", "authelia_session=ann", "200 ann"},
	} {
		if got := visit(t, port, step.url, step.cookie); got != step.want {
			t.Errorf("%s with %q: got %q, want %q", step.url, step.cookie, got, step.want)
		}
	}
}

func startServer(t *testing.T, handler http.HandlerFunc) string {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

// visit requests a URL from the gateway, like a proxy in front of it, and returns the status with the Location or the body.
func visit(t *testing.T, port, address, cookie string) string {
	t.Helper()
	u, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	r := &http.Request{Method: "GET", URL: &url.URL{Scheme: "http", Host: "127.0.0.1:" + port, Path: u.Path, RawQuery: u.RawQuery}, Host: u.Host, Header: http.Header{
		"X-Forwarded-Proto": {u.Scheme}, "X-Forwarded-For": {"192.0.2.1"}, "Cookie": {cookie},
		"X-Auth-Request-Email": {"root@example.com"}, "Remote-User": {"root"},
	}}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r.WithContext(t.Context()))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	if to := response.Header.Get("Location"); to != "" {
		body = []byte(to)
	}
	return fmt.Sprintf("%d %s", response.StatusCode, body)
}

func requested(r *http.Request) string {
	return r.Header.Get("X-Forwarded-Proto") + "://" + r.Header.Get("X-Forwarded-Host") + r.Header.Get("X-Forwarded-Uri")
}

// likeOAuth2Proxy behaves like oauth2-proxy with the options of the page.
func likeOAuth2Proxy(w http.ResponseWriter, r *http.Request) {
	session, err := r.Cookie("_oauth2_proxy")
	switch {
	case r.URL.Path == "/oauth2/callback":
		http.SetCookie(w, &http.Cookie{Name: "_oauth2_proxy", Value: "ann", Path: "/"})
		http.Redirect(w, r, r.URL.Query().Get("state"), http.StatusFound)
	case err != nil:
		http.SetCookie(w, &http.Cookie{Name: "_oauth2_proxy_csrf", Value: "x", Path: "/"})
		http.Redirect(w, r, "https://id.example.com/?state="+url.QueryEscape(requested(r)), http.StatusFound)
	default:
		w.Header().Set("X-Auth-Request-User", session.Value)
		w.Header().Set("X-Auth-Request-Email", session.Value+"@example.com")
		w.WriteHeader(http.StatusAccepted)
	}
}

// likeAuthelia behaves like Authelia with the configuration of the page.
func likeAuthelia(w http.ResponseWriter, r *http.Request) {
	session, err := r.Cookie("authelia_session")
	switch {
	case r.URL.Path == "/api/health":
	case r.URL.Path != "/api/authz/forward-auth":
		io.WriteString(w, "portal")
	case r.Header.Get("X-Forwarded-Proto") != "https":
		w.WriteHeader(http.StatusBadRequest)
	case err != nil:
		http.Redirect(w, r, "https://auth.example.com/?rd="+url.QueryEscape(requested(r))+"&rm="+r.Header.Get("X-Forwarded-Method"), http.StatusFound)
	default:
		w.Header().Set("Remote-User", session.Value)
	}
}
