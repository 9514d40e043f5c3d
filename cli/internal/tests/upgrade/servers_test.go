//go:build unix

package upgrade

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"

	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/certs/certstest"
)

const (
	// numberHeader has the number of a request. Backends repeat it, which shows whose response the cache has sent. The cache
	// must know the name, or it would keep a copy for each value.
	numberHeader = "Request-Id"
	// answerHeader has the index in answers of the response that a request wants.
	answerHeader = "Test-Answer"
	// probePath is the path of active health checks. They come at random times, and so are not recorded.
	probePath = "/probe"
)

// answer is a response of a backend.
type answer struct {
	status  int
	headers []string
}

// cacheableAnswer is the index of a response that a cache may store, and that doesn't say for whom.
const cacheableAnswer = 1

var answers = []answer{
	{200, nil},
	{200, []string{"Cache-Control: max-age=3600"}},
	{200, []string{"Cache-Control: max-age=3600", `ETag: "1"`}},
	{200, []string{"Cache-Control: max-age=3600", "Content-Type: text/html"}},
	{200, []string{"Cache-Control: public, max-age=3600"}},
	{200, []string{"Cache-Control: s-maxage=3600"}},
	{200, []string{"Cache-Control: private, max-age=3600"}},
	{200, []string{"Cache-Control: no-store", "CDN-Cache-Control: max-age=3600"}},
	{200, []string{"Cache-Control: no-cache", `ETag: "1"`}},
	{200, []string{"Cache-Control: max-age=3600", "Set-Cookie: sid=new; Path=/"}},
	{200, []string{"Cache-Control: max-age=3600", "Vary: Cookie"}},
	{200, []string{"Cache-Control: max-age=3600", "Vary: Accept-Encoding, X-A"}},
	{200, []string{"X-A: backend", "X-User-Id: backend", "Server: backend", "Access-Control-Allow-Origin: *", "X-Frame-Options: DENY"}},
	{200, []string{"X-Accel-Redirect: /api/a.txt"}},
	{204, nil},
	{302, []string{"Location: /api/x", "Set-Cookie: lang=en; Path=/api"}},
	{401, []string{"WWW-Authenticate: Basic"}},
	{404, []string{"Cache-Control: max-age=3600"}},
	{500, nil},
	{503, nil},
}

// call is a request that a server has received.
type call struct {
	server  string
	request *http.Request
	body    string
}

// servers are everything that a generated configuration can connect to. All listen on loopback.
type servers struct {
	backends  map[string]string // URLs by name
	secure    string            // a backend with TLS
	shadow    string            // a backend for mirrors, whose requests come at any time and are not recorded
	auth      string            // an authentication service, which also introspects tokens
	issuer    *jwttest.Issuer
	authority *certstest.Authority
	identity  certstest.Pair // of the gateway, the secure backend and clients

	mu    sync.Mutex // guards calls
	calls []call
}

var backendNames = []string{"a", "b", "c"}

func startServers(t *testing.T) *servers {
	s := &servers{backends: map[string]string{}, authority: certstest.NewAuthority(t, "test")}
	s.identity = s.authority.Issue(t, append([]string{"127.0.0.1"}, requestHosts...)...)
	for _, name := range backendNames {
		s.backends[name] = serve(t, s.backend(name), nil)
		s.backends[ofGateway+name] = serve(t, s.backend(name), nil)
	}
	s.secure = serve(t, s.backend("secure"), &tls.Config{Certificates: []tls.Certificate{s.identity.TLS()}})
	s.shadow = serve(t, http.NotFoundHandler(), nil)
	s.auth = serve(t, http.HandlerFunc(s.authenticate), nil)
	s.issuer = jwttest.New("")
	s.issuer.URL = serve(t, s.issuer, nil)
	return s
}

func serve(t *testing.T, handler http.Handler, config *tls.Config) (url string) {
	server := httptest.NewUnstartedServer(handler)
	t.Cleanup(server.Close)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	if config != nil {
		server.TLS = config
		server.StartTLS()
		return server.URL
	}
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	return server.URL
}

func (s *servers) backend(name string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == probePath {
			return
		}
		s.record(name, r)
		index, _ := strconv.Atoi(r.Header.Get(answerHeader))
		w.Header().Set(numberHeader, r.Header.Get(numberHeader))
		w.Header().Set("Content-Type", "text/plain")
		for _, line := range answers[index].headers {
			header, value, _ := strings.Cut(line, ": ")
			w.Header().Set(header, value)
		}
		tag := w.Header().Get("ETag")
		if tag != "" && tag == r.Header.Get("If-None-Match") {
			w.WriteHeader(http.StatusNotModified)
			return
		}
		w.WriteHeader(answers[index].status)
		fmt.Fprintf(w, "a page of backend %s", name)
	}
}

// authenticate accepts visitors with a session or with Authorization.
func (s *servers) authenticate(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/introspect" {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"active": true}`)
		return
	}
	if r.URL.Path == probePath {
		return
	}
	s.record("auth", r)
	user := "carol"
	session, err := r.Cookie("sid")
	if err == nil {
		user = session.Value
	} else if r.Header.Get("Authorization") == "" {
		w.Header().Set("X-A", "refused")
		http.Error(w, "unknown visitor", http.StatusUnauthorized)
		return
	}
	w.Header().Set("X-User-Id", user)
	w.Header().Set("X-A", "accepted")
}

func (s *servers) record(server string, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // an incomplete body shows as a difference
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls = append(s.calls, call{server, r.Clone(r.Context()), string(body)})
}

// takeCalls returns the requests that the servers have received since the last call.
func (s *servers) takeCalls() []call {
	s.mu.Lock()
	defer s.mu.Unlock()
	calls := s.calls
	s.calls = nil
	return calls
}
