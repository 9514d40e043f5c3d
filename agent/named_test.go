package agent_test

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/agent/api"
	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/sdtest"
	"grapevine/internal/testing/testutil"
)

// withFile starts a node with a configuration file, and returns a function that replaces the file and reloads it.
func withFile(t *testing.T, content string, flags ...string) (n *node, reload func(string) error) {
	c, path := config(t), file(t, "gateway.yaml", content)
	c.ConfigFiles, c.Listeners = []string{path}, flags
	n = start(t, c)
	return n, func(content string) error {
		write(t, path, content)
		return n.Reload()
	}
}

func (n *node) wantBody(listener, path, want string) {
	n.t.Helper()
	if r := n.get(listener, path); !strings.Contains(r.String(), want) {
		n.t.Errorf("%s on %s: got %s, want %s", path, listener, r, want)
	}
}

func refuses(address string) bool {
	conn, err := net.Dial("tcp", address)
	if err == nil {
		conn.Close()
	}
	return err != nil
}

func TestNamedListenersFromFlagsAndFiles(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	n, _ := withFile(t, `
listeners:
  internal: {address: "http://192.0.2.1:1", probes: {live: [/up]}}
  local: unix://`+socket+`
  http: {probes: {live: []}}
routes:
  private: {path: /a, listeners: [internal, local], respond: {body: private}}
  health: {path: /health, respond: {body: application}}
`, "Internal=http://127.0.0.1:0")
	n.wantBody("internal", "/a", "200 private")
	n.wantBody("http", "/a", "404")
	n.wantBody("http", "/health", "200 application")
	n.wantBody("internal", "/up", "alive")
	n.wantBody("internal", "/health", "404")
	response, err := client(t, "unix", socket).Get("http://local/a")
	if err != nil || response.StatusCode != 200 {
		t.Fatalf("over the unix socket: %v, %v", response, err)
	}
	response.Body.Close()
	n.wantBody("admin", "/v1/routes/explain?url=/a&listener=internal", `"route":"private"`)
	n.wantBody("admin", "/v1/routes/explain?url=/a&listener=other", "there are http, https, internal, local")
	n.wantBody("admin", "/metrics", `grapevine_listener_requests_total{class="5xx",listener="local"} 0`)
	testutil.Contains(t, n.do("admin", "PUT", "/v1/kv/gateway/routes/r", `{"path":"/r","listeners":["intern"],"respond":{}}`).body, "no node has this listener")
	body := fmt.Sprintf(`{"routeId":"s","instanceId":"a","path":"/s","address":"http://%s"}`, n.Addresses()["internal"])
	testutil.Contains(t, n.do("admin", "POST", "/v1/announce", body).String(), "422", "listener internal")
	if r := n.get("admin", "/v1/routes/explain?url=/a&listener=local"); strings.Contains(r.body, `"recent"`) {
		t.Errorf("explain cites a failure on another listener: %s", r)
	}
	if err := n.stopped(); err != nil {
		t.Error(err)
	}
	if _, err := os.Lstat(socket); err == nil || !refuses(n.Addresses()["internal"]) {
		t.Error("a socket is left after the stop")
	}
}

func TestInvalidNamedListeners(t *testing.T) {
	for flag, want := range map[string]string{
		"internal":                 "must be NAME=URL",
		"internal=127.0.0.1:9000":  "must be a URL",
		"http=http://127.0.0.1:0":  "set its address with --http",
		"admin=http://127.0.0.1:0": "serves no routes",
		"a=unix://relative":        "absolute path",
	} {
		c := config(t)
		c.Listeners = []string{flag}
		testutil.Contains(t, fails(t, c, 2), "--listener", want)
	}
	for content, want := range map[string]string{
		`listeners: {htp: ":8080"}`:    `did you mean "http"`,
		`listeners: {internal: ":90"}`: "must be a URL",
		`listeners: {a: {address: "http://:0", clientCertificates: {ca: "secret:x"}}}`:  "needs TLS",
		`listeners: {a: {address: "https://:0", clientCertificates: {ca: "secret:x"}}}`: "clientCertificates.ca",
		`listeners: {a: {address: "https://:0", clientCertificates: required}}`:         "is missing",
		"listeners:\n  https:\n    clientCertificates:\n":                               "has no value",
		"listeners:\n  https:\n    hosts:\n      a.test:\n":                             "has no value",
		`listeners: {a: {address: "unix:///s", proxyProtocol: [loopback]}}`:             "needs a TCP address",
		`routes: {r: {path: /, listeners: [], respond: {}}}`:                            "is empty",
		`routes: {r: {path: /, listeners: [http3], respond: {}}}`:                       "write https",
		`node: {listenerRanges: ["10.0.0.0/8"]}`:                                        "has no ports",
	} {
		c := config(t)
		c.ConfigFiles = []string{file(t, "gateway.yaml", content)}
		testutil.Contains(t, fails(t, c, 3), want)
	}
}

func TestReloadChangesListeners(t *testing.T) {
	arrived, finish := make(chan bool), make(chan bool)
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		arrived <- true
		<-finish
		io.WriteString(w, "finished")
	}))
	defer slow.Close()
	routes := "\nroutes: {r: {path: /r, listeners: [a, b, c], respond: {body: old}}, slow: {path: /slow, listeners: [b], backends: [" + slow.URL + "]}}"
	a, b, c := porttest.Reserve(t), porttest.Reserve(t), porttest.Reserve(t)
	n, reload := withFile(t, fmt.Sprintf("listeners: {a: http://%s, b: http://%s}", a, b)+routes)
	kept, err := net.Dial("tcp", a)
	if err != nil {
		t.Fatal(err)
	}
	defer kept.Close()
	drained := make(chan string)
	go func() {
		r, err := n.ask("b", "GET", "/slow", "")
		drained <- fmt.Sprint(r, err)
	}()
	<-arrived

	err = reload(fmt.Sprintf("listeners: {c: http://%s, d: %s}\nroutes: {}", c, slow.URL))
	testutil.Contains(t, fmt.Sprint(err), "gateway.yaml:1", "listeners/d", "address already in use")
	if n.wantBody("b", "/r", "200 old"); !refuses(c) {
		t.Error("a rejected reload has left a port open")
	}

	if err := reload(fmt.Sprintf("listeners: {a: http://%s, c: http://%s}", a, c) + routes); err != nil {
		t.Fatal(err)
	}
	if n.wantBody("c", "/r", "200 old"); !refuses(b) {
		t.Error("the removed listener accepts connections")
	}
	close(finish)
	testutil.Contains(t, <-drained, "200 finished")
	io.WriteString(kept, "GET /r HTTP/1.1\r\nHost: a\r\n\r\n")
	if r, err := http.ReadResponse(bufio.NewReader(kept), nil); err != nil || r.StatusCode != 200 {
		t.Errorf("the connection of an unchanged listener: %v, %v", r, err)
	}

	if err := reload(fmt.Sprintf("listeners: {a: http://%s, renamed: http://%s}", c, a) + routes); err != nil {
		t.Fatal(err)
	}
	n.wantBody("a", "/r", "200 old")
	n.wantBody("renamed", "/r", "404")
}

func TestListenersFromStore(t *testing.T) {
	testutil.NeedsLoopbackNetwork(t)
	closed := func(n *node) map[string]string {
		return decode[api.Status](t, n.get("admin", "/v1/status")).ClosedListeners
	}
	address := porttest.Reserve(t)
	_, port, _ := net.SplitHostPort(address)
	n := start(t, config(t))
	testutil.Contains(t, n.do("admin", "PUT", "/v1/kv/gateway/listeners/a", `{"address":"http://`+address+`"}`).body, "--listener-range")
	if testutil.Contains(t, closed(n)["a"], "--listener-range"); !refuses(address) {
		t.Error("a node without ranges has opened a listener")
	}
	testutil.Contains(t, n.do("admin", "PUT", "/v1/kv/gateway/listeners/a", `{"address":"unix:///tmp/s"}`).String(), "422", "files or flags")

	c := config(t)
	c.ListenerRanges, c.Listeners = []string{"127.0.0.0/30:1024-65535"}, []string{"own=http://127.0.0.1:0"}
	n = start(t, c)
	n.set("gateway/routes/r", `{"path":"/r","listeners":["b"],"respond":{"body":"b"}}`)
	otherHost := func(name string) string { return strings.Replace(n.Addresses()[name], "127.0.0.1", "127.0.0.2", 1) }
	own := n.Addresses()["own"]
	for name, address := range map[string]string{
		"a": address, "b": "127.0.0.2:" + port, "outside": "127.0.0.4:" + port, "all": ":" + port, "name": "localhost:" + port,
		"api": otherHost("admin"), "nodes": otherHost("gossip"), "own": "127.0.0.3:" + port, "used": n.Addresses()["http"],
	} {
		n.set("gateway/listeners/"+name, `{"address":"http://`+address+`"}`)
	}
	n.set("gateway/listeners/0-later", `{"address":"https://`+address+`"}`)
	n.wantBody("b", "/r", "200 b")
	n.wantBody("a", "/r", "404")
	for name, why := range map[string]string{
		"outside": "doesn't allow", "all": "doesn't allow", "name": "needs an IP address", "api": "listener admin", "nodes": "listener gossip",
		"0-later": "listener a has the same", "used": "already in use",
	} {
		testutil.Contains(t, closed(n)[name], why)
	}
	if got := n.Addresses()["own"]; got != own {
		t.Errorf("the store has moved the node's own listener to %s", got)
	}
	n.do("admin", "DELETE", "/v1/kv/gateway/listeners/0-later", "")
	if n.do("admin", "DELETE", "/v1/kv/gateway/listeners/a", ""); !refuses(address) {
		t.Error("a deleted listener accepts connections")
	}
	n.wantBody("b", "/r", "200 b")
}

func TestRestartKeepsNamedListeners(t *testing.T) {
	sd := sdtest.Start(t)
	c := managed(t, sd)
	c.Listeners = []string{"internal=http://127.0.0.1:0"}
	n := start(t, c)
	address := n.Addresses()["internal"]
	sd.Await("READY=1")
	if err := n.stopped(); err != nil {
		t.Fatal(err)
	}
	if refuses(address) {
		t.Fatal("the port is closed during the restart")
	}
	c.Manager = manager(sd)
	n = start(t, c)
	if n.wantBody("internal", "/alive", "200"); n.Addresses()["internal"] != address {
		t.Errorf("the new process listens on %s, want %s", n.Addresses()["internal"], address)
	}
}

// anySession offers the last session to every host, which browsers don't do.
type anySession struct{ last *tls.ClientSessionState }

func (s *anySession) Get(string) (*tls.ClientSessionState, bool)  { return s.last, s.last != nil }
func (s *anySession) Put(_ string, state *tls.ClientSessionState) { s.last = state }

func TestClientCertificatesOfHosts(t *testing.T) {
	site, staff, partners := certstest.NewAuthority(t, "site"), certstest.NewAuthority(t, "staff"), certstest.NewAuthority(t, "partners")
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprintf(w, "<%s>", r.Header.Get("X-Subject")) }))
	defer echo.Close()
	pair := site.Issue(t, "www.test", "admin.test", "a.partners.test")
	c := config(t)
	c.HTTPS, c.Certificates = "127.0.0.1:0", []certs.Location{{Cert: file(t, "site.pem", string(pair.CertPEM())+string(pair.KeyPEM()))}}
	c.ConfigFiles = []string{file(t, "gateway.yaml", fmt.Sprintf(`
secrets: {staff: %q, partners: %q}
listeners:
  https:
    hosts:
      admin.test: {clientCertificates: {ca: "secret:staff", header: X-Subject}}
      "*.partners.test": {clientCertificates: {ca: "secret:partners"}}
  strict: {address: "https://127.0.0.1:0", minVersion: "1.3", clientCertificates: {ca: "secret:staff"}}
routes: {all: {path: /, listeners: [http, https, strict], backends: [%s]}}
`, staff.CertPEM(), partners.CertPEM(), echo.URL))}
	n := start(t, c)
	employee, partner := []tls.Certificate{staff.Issue(t, "employee").TLS()}, []tls.Certificate{partners.Issue(t, "partner").TLS()}
	for _, http2 := range []bool{false, true} {
		ask := func(listener, host string, secure *tls.Config) string {
			secure.RootCAs = site.Pool()
			transport := &http.Transport{TLSClientConfig: secure, ForceAttemptHTTP2: http2}
			defer transport.CloseIdleConnections()
			r, _ := http.NewRequest("GET", map[bool]string{true: "http://", false: "https://"}[listener == "http"]+n.Addresses()[listener], nil)
			r.Host, r.Header["X-Subject"] = host, []string{"forged"}
			response, err := transport.RoundTrip(r)
			if err != nil {
				return "refused"
			}
			defer response.Body.Close()
			body, _ := io.ReadAll(response.Body)
			return fmt.Sprintf("%d %s resumed=%t", response.StatusCode, body, response.TLS != nil && response.TLS.DidResume)
		}
		sessions := new(anySession)
		for i, test := range []struct {
			listener, host string
			secure         *tls.Config
			want           string
		}{
			{"https", "www.test", &tls.Config{ServerName: "www.test"}, "200 <>"},
			{"https", "Admin.test.:443", &tls.Config{ServerName: "ADMIN.test", Certificates: employee}, "200 <CN=employee"},
			{"https", "admin.test", &tls.Config{ServerName: "admin.test"}, "refused"},
			{"https", "admin.test", &tls.Config{ServerName: "admin.test", Certificates: partner}, "refused"},
			{"https", "admin.test", &tls.Config{ServerName: "www.test"}, "421"},
			{"https", "admin.test", &tls.Config{ServerName: "a.partners.test", Certificates: partner}, "421"},
			{"https", "www.test", &tls.Config{ServerName: "admin.test", Certificates: employee}, "421"},
			{"http", "admin.test", &tls.Config{}, "403"},
			{"http", "www.test", &tls.Config{}, "200 <>"},
			{"strict", "www.test", &tls.Config{ServerName: "www.test"}, "refused"},
			{"strict", "www.test", &tls.Config{ServerName: "www.test", Certificates: employee, MaxVersion: tls.VersionTLS12}, "refused"},
			{"strict", "www.test", &tls.Config{ServerName: "www.test", Certificates: employee}, "200 <>"},
			{"https", "a.partners.test", &tls.Config{ServerName: "a.partners.test", Certificates: partner, ClientSessionCache: sessions}, "resumed=false"},
			{"https", "a.partners.test", &tls.Config{ServerName: "a.partners.test", ClientSessionCache: sessions}, "200 <> resumed=true"},
			{"https", "admin.test", &tls.Config{ServerName: "admin.test", ClientSessionCache: sessions}, "refused"},
		} {
			if got := ask(test.listener, test.host, test.secure); !strings.Contains(got, test.want) {
				t.Errorf("case %d, HTTP/2 %t: got %s, want %s", i, http2, got, test.want)
			}
		}
	}
}
