// Package oidctest runs an OpenID provider for tests: oidc-provider, a program for Node.js.
package oidctest

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
)

// Audience is the audience of the tokens.
const Audience = "https://api.example.com"

// The client "gateway" logs in users with any name and password.
const (
	ClientID     = "gateway"
	ClientSecret = "secret"
)

// Server is a running provider.
type Server struct {
	Issuer string // its URL

	t       testing.TB
	program *program
	down    atomic.Bool
	fetches atomic.Int64
}

// Start starts a provider that is stopped at the end of the test. It skips the test if Node.js is missing.
func Start(t testing.TB) *Server {
	t.Helper()
	dir := install(t)
	s := &Server{t: t}
	var target atomic.Pointer[url.URL]
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target.Load())
		r.Out.Host = r.In.Host // the provider puts it into the URLs of its endpoints
	}}
	proxy.Transport = &http.Transport{DisableKeepAlives: true} // Node.js closes idle connections after 5 s, which fails a POST
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/jwks" {
			s.fetches.Add(1)
		}
		if s.down.Load() {
			panic(http.ErrAbortHandler)
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	s.Issuer = front.URL

	s.program = run(t, dir, "server.js", s.Issuer)
	target.Store(&url.URL{Scheme: "http", Host: "127.0.0.1:" + s.program.line()})
	s.program.line() // its first key
	return s
}

// Rotate makes the provider sign with a new key, and returns the key's id. keep defines whether the old keys are still
// published.
func (s *Server) Rotate(keep bool) (id string) {
	s.t.Helper()
	word := "drop"
	if keep {
		word = "keep"
	}
	return s.program.ask(word)
}

// SetDown makes the provider close all connections without a response, or respond again.
func (s *Server) SetDown(down bool) { s.down.Store(down) }

// Fetches returns how often the key set was requested.
func (s *Server) Fetches() int { return int(s.fetches.Load()) }

// Token returns a new access token with the scope read, which is valid for two hours.
func (s *Server) Token() string {
	s.t.Helper()
	request, err := http.NewRequest(http.MethodPost, s.Issuer+"/token", strings.NewReader("grant_type=client_credentials&scope=read"))
	if err != nil {
		s.t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.SetBasicAuth("service", "secret")
	// Tests in fake time must not share or keep connections.
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	var answer struct {
		Token string `json:"access_token"`
	}
	body, err := io.ReadAll(response.Body)
	if err != nil || json.Unmarshal(body, &answer) != nil || strings.Count(answer.Token, ".") != 2 {
		s.t.Fatalf("no token: %s %s %v", response.Status, body, err)
	}
	return answer.Token
}

// DPoPClient starts oauth4webapi with a bound token. get returns the status and the body, or "nonce" for a challenge.
func (s *Server) DPoPClient() (get func(url string) string) {
	return run(s.t, install(s.t), "dpop.js", s.Issuer).ask
}
