package main

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/coder/websocket"

	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/npm"
	"grapevine/internal/testing/testutil"
)

// TestBrowser runs the tests in testdata/browser, which send requests to the gateway from a real browser. The expected
// results follow from the web standards.
func TestBrowser(t *testing.T) {
	t.Parallel()
	chromium := npm.Chromium(t)
	dir := npm.Compile(t, "browser", os.DirFS("testdata/browser"))
	certificate := certstest.NewAuthority(t, "browser").Issue(t, "app.localhost")
	cert, key := writeFile(t, "cert.pem", certificate.CertPEM()), writeFile(t, "key.pem", certificate.KeyPEM())
	files := t.TempDir()
	p := startAgent(t, t.TempDir(), "--https", "127.0.0.1:0", "--cert", cert, "--key", key, "--static-root", files)
	site := newBrowserSite(t, p)
	site.addAPI(site.addStreams())
	site.addFiles(files)

	node := exec.CommandContext(t.Context(), testutil.Tool(t, "node"), filepath.Join(dir, "built/all.js"))
	node.Env = append(os.Environ(), "CHROMIUM="+chromium, "HTTP_PORT="+portOf(p.proxy), "HTTPS_PORT="+portOf(p.awaitStatus().Listeners.HTTPS))
	output, err := node.CombinedOutput()
	if t.Logf("%s", output); err != nil {
		t.Error(err)
	}
}

// browserSite configures the routes and backends that the browser tests use.
type browserSite struct {
	t     *testing.T
	agent *process
}

func newBrowserSite(t *testing.T, agent *process) *browserSite {
	s, mux := &browserSite{t, agent}, http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain")
		io.WriteString(w, strings.Repeat("a line of text\n", 10_000))
	})
	s.put("config/compression", `{}`)
	s.put("config/securityHeaders", `{}`)
	s.put("config/errorPages", `{"pages":{"404":{"html":"<h1>Nothing here ({status})</h1>"},"5xx":{"html":"<h1>Try again later</h1>"}}}`)
	s.route("large", `{"path":"/large","backends":["`+s.backend(mux)+`"]}`)
	s.route("page", `{"path":"/page","respond":{"body":"<!DOCTYPE html><title>page</title>","contentType":"text/html"}}`)
	return s
}

func portOf(address string) string {
	_, port, _ := net.SplitHostPort(address)
	return port
}

func (s *browserSite) route(id, value string) {
	s.t.Helper()
	s.put("routes/"+id, value)
}

func (s *browserSite) put(key, value string) {
	s.t.Helper()
	s.agent.must("PUT", "/v1/kv/gateway/"+key+"?wait=local", value)
}

func writeFile(t *testing.T, name string, data []byte) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// backend starts a backend, and returns its address.
func (s *browserSite) backend(mux *http.ServeMux) string {
	server := httptest.NewServer(mux)
	s.t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server.URL
}

// addStreams adds an event stream and a WebSocket, and returns the address of their backend.
func (s *browserSite) addStreams() (backend string) {
	mux, confirmed := http.NewServeMux(), make(chan struct{}, 1)
	mux.HandleFunc("POST /streams/confirm", func(http.ResponseWriter, *http.Request) { confirmed <- struct{}{} })
	mux.HandleFunc("GET /streams/events", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		send := func(id, data string) {
			fmt.Fprintf(w, "retry: 10\nid: %s\ndata: %s\n\n", id, data)
			http.NewResponseController(w).Flush()
		}
		if last := r.Header.Get("Last-Event-ID"); last != "" {
			send("3", "continued after "+last)
			<-r.Context().Done()
			return
		}
		send("1", "first")
		select {
		case <-confirmed:
			send("2", "second")
		case <-r.Context().Done():
		}
	})
	mux.HandleFunc("GET /streams/text", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		io.WriteString(w, "first")
		http.NewResponseController(w).Flush()
		select {
		case <-confirmed:
			io.WriteString(w, "second")
		case <-r.Context().Done():
		}
	})
	mux.HandleFunc("GET /streams/echo", func(w http.ResponseWriter, r *http.Request) {
		// The gateway checks the origin, so the backend doesn't.
		c, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: []string{"echo"}, InsecureSkipVerify: true})
		if err != nil {
			return
		}
		defer c.CloseNow()
		c.SetReadLimit(2 << 20)
		for {
			kind, message, err := c.Read(r.Context())
			switch {
			case err != nil:
				return
			case string(message) == "close":
				c.Close(4001, "as requested")
				return
			}
			if string(message) == "via" { // the header Via contains the HTTP version that the browser uses
				message = []byte(r.Header.Get("Via"))
			}
			if err := c.Write(r.Context(), kind, message); err != nil {
				return
			}
		}
	})
	backend = s.backend(mux)
	s.route("streams", `{"path":"/streams/{**rest}","backends":["`+backend+`"]}`)
	return backend
}

// addAPI adds an API that web pages of other origins can use.
func (s *browserSite) addAPI(streams string) {
	mux, preflights := http.NewServeMux(), atomic.Int64{}
	mux.HandleFunc("OPTIONS /", func(http.ResponseWriter, *http.Request) { preflights.Add(1) })
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/login" {
			http.SetCookie(w, &http.Cookie{Name: "sid", Value: "1"})
		}
		w.Header().Set("X-Total", "7")
		w.Header().Set("X-Hidden", "1")
		json.NewEncoder(w).Encode(map[string]any{
			"method": r.Method, "custom": r.Header.Get("X-Custom"), "cookie": r.Header.Get("Cookie"), "preflights": preflights.Load(),
		})
	})
	backend, page := s.backend(mux), "http://web.shop.localhost:"+portOf(s.agent.proxy)
	cors := `"cors":{"origins":["` + page + `"],"credentials":true,"methods":["GET","PUT"],"headers":["X-Custom","Content-Type"],"exposeHeaders":["X-Total"]}`
	s.put("policies/once", `{"limit":1,"window":"1h"}`)
	s.put("clusters/down", `{"destinations":{}}`)
	s.put("config/cors", `{"origins":["`+page+`"]}`)
	s.route("api", `{"hosts":["api.shop.localhost"],"path":"/{**rest}","backends":["`+backend+`"],`+cors+`}`)
	s.route("api-streams", `{"hosts":["api.shop.localhost"],"path":"/streams/{**rest}","backends":["`+streams+`"],`+cors+`}`)
	s.route("api-old", `{"hosts":["api.shop.localhost"],"path":"/old","redirect":{"to":"/data"},`+cors+`}`)
	s.route("api-private", `{"hosts":["api.shop.localhost"],"path":"/private","backends":["`+backend+`"],"credentials":{"apiKey":{}},`+cors+`}`)
	s.route("api-limited", `{"hosts":["api.shop.localhost"],"path":"/limited","backends":["`+backend+`"],"limits":{"rate":"once"},`+cors+`}`)
	s.route("api-down", `{"hosts":["api.shop.localhost"],"path":"/down","cluster":"down",`+cors+`}`)
}

// addFiles adds a route that serves the files of a single-page app.
func (s *browserSite) addFiles(dir string) {
	prices, err := json.Marshal(rand.New(rand.NewPCG(1, 2)).Perm(1000)) // random numbers stay large when they are compressed
	if err != nil {
		s.t.Fatal(err)
	}
	for name, text := range map[string]string{
		"index.html":  `<!DOCTYPE html><title>shop</title><p id="view"></p><script type="module" src="/shop/app.js"></script>`,
		"app.js":      "document.getElementById('view').textContent = 'view of ' + location.pathname",
		"prices.json": string(prices),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			s.t.Fatal(err)
		}
	}
	s.route("shop", `{"path":"/shop/{**file}","static":{"directory":"`+dir+`","fallback":"index.html"}}`)
}
