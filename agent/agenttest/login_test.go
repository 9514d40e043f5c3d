package agenttest_test

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"sync"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/gateway/auth/login/logintest"
	"grapevine/internal/testing/testutil"
)

// shop is a cluster whose route /shop needs a login or a token.
type shop struct {
	t        *testing.T
	provider *logintest.Provider
	nodes    []*agenttest.Node
}

func startShop(t *testing.T, nodes int) *shop {
	s := &shop{t: t, nodes: agenttest.Start(t, nodes)}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.provider.ServeHTTP(w, r) }))
	t.Cleanup(server.Close)
	s.provider = logintest.New(t, server.URL)
	s.nodes[0].Set("gateway/secrets/shop", `{"value":"`+logintest.ClientSecret+`"}`, "all")
	s.nodes[0].Set("gateway/config/auth", `{"providers":{"main":{"authority":"`+server.URL+`","audience":"`+logintest.ClientID+`","requireHttpsMetadata":false,
		"login":{"clientId":"`+logintest.ClientID+`","clientSecret":"secret:shop"}}}}`, "all")
	s.nodes[0].Set("gateway/routes/shop", `{"path":"/shop","respond":{"body":"hello"},"auth":{"login":true}}`, "all")
	return s
}

func at(n *agenttest.Node, path string) *url.URL {
	return &url.URL{Scheme: "http", Host: n.Addresses()["http"], Path: path}
}

// login returns the headers of a browser with a new session.
func (s *shop) login(claims map[string]any) http.Header {
	s.t.Helper()
	s.provider.SetUser(claims)
	jar, err := cookiejar.New(nil)
	if err != nil {
		s.t.Fatal(err)
	}
	page := at(s.nodes[0], "/shop")
	client := http.Client{Jar: jar, CheckRedirect: func(r *http.Request, _ []*http.Request) error {
		if r.URL.Path == page.Path { // this request could already renew the session
			return http.ErrUseLastResponse
		}
		return nil
	}}
	response, err := client.Do(&http.Request{Method: http.MethodGet, Header: http.Header{"Accept": {"text/html"}}, URL: page})
	if err != nil {
		s.t.Fatal(err)
	}
	response.Body.Close()
	request := http.Request{Header: http.Header{}}
	for _, cookie := range jar.Cookies(page) {
		request.AddCookie(cookie)
	}
	return request.Header
}

func (s *shop) sign(claims map[string]any) string {
	all := map[string]any{"iss": s.provider.Issuer, "aud": logintest.ClientID, "iat": time.Now().Unix()}
	maps.Copy(all, claims)
	return s.provider.Sign(all)
}

// bearer returns the headers of a client with a token.
func (s *shop) bearer(claims map[string]any) http.Header {
	claims["exp"] = time.Now().Add(time.Hour).Unix()
	return http.Header{"Authorization": {"Bearer " + s.sign(claims)}}
}

// statuses sends a request to each node at the same time.
func (s *shop) statuses(header http.Header) string {
	got := make([]int, len(s.nodes))
	var group sync.WaitGroup
	for i, n := range s.nodes {
		group.Go(func() {
			response, err := http.DefaultTransport.RoundTrip(&http.Request{Method: http.MethodGet, Header: header.Clone(), URL: at(n, "/shop"), Close: true})
			if err != nil {
				s.t.Error(err)
				return
			}
			response.Body.Close()
			got[i] = response.StatusCode
		})
	}
	group.Wait()
	return fmt.Sprint(got)
}

func (s *shop) want(what string, header http.Header, statuses string) {
	s.t.Helper()
	if got := s.statuses(header); got != statuses {
		s.t.Errorf("%s: got %s, want %s", what, got, statuses)
	}
}

func TestClusterRenewsASessionOnce(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	s := startShop(t, 3)
	for _, want := range []string{"[200 200 200]", "[200 200]"} {
		const sessions = 20 // some of them hash to the node that stops
		var browsers []http.Header
		s.provider.SetLife(-time.Second)
		for range sessions {
			browsers = append(browsers, s.login(map[string]any{"sub": "ann"}))
		}
		s.provider.SetLife(time.Hour)
		if want == "[200 200]" {
			s.nodes[2].Stop()
			s.nodes = s.nodes[:2]
		}
		before := s.provider.Grants("refresh_token")
		for _, browser := range browsers {
			s.want("a session that is due", browser, want)
		}
		if n := s.provider.Grants("refresh_token") - before; n != sessions {
			t.Errorf("%d nodes have renewed %d sessions %d times", len(s.nodes), sessions, n)
		}
	}
}

func TestRevocations(t *testing.T) {
	t.Parallel()
	const valid, ended = "[200 200]", "[401 401]"
	s := startShop(t, 2)
	revoke := func(body string) { s.nodes[1].MustCall(http.MethodPost, "/v1/revocations?wait=all", body, nil) }
	ann, bob := s.login(map[string]any{"sub": "ann"}), s.login(map[string]any{"sub": "bob"})
	annsToken, first, second := s.bearer(map[string]any{"sub": "ann"}), s.bearer(map[string]any{"sub": "bob", "jti": "1"}), s.bearer(map[string]any{"sub": "bob", "jti": "2"})
	for _, header := range []http.Header{ann, bob, annsToken, first, second} {
		s.want("before", header, valid)
	}
	var status struct{ Rev string }
	s.nodes[0].MustCall(http.MethodPut, "/v1/kv/app/mark", "1", &status)
	revoke(`{"subject":"ann"}`)
	revoke(`{"tokenId":"1","provider":"main"}`)
	s.nodes[0].MustCall(http.MethodPost, "/v1/rollback?wait=all&to="+status.Rev, "{}", nil) // it doesn't undo them
	s.want("Ann's session", ann, ended)
	s.want("Ann's token", annsToken, ended)
	s.want("Bob's session", bob, valid)
	s.want("the revoked token", first, ended)
	s.want("Bob's other token", second, valid)
	s.want("Ann's next session", s.login(map[string]any{"sub": "ann"}), valid)
	s.want("Ann's next token", s.bearer(map[string]any{"sub": "ann", "iat": time.Now().Unix() + 1}), valid)

	logout := func(claims map[string]any) (int, string) {
		response, err := http.PostForm(at(s.nodes[1], "/.login/main/backchannel-logout").String(), url.Values{"logout_token": {s.sign(claims)}})
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		return response.StatusCode, string(body)
	}
	await := func(what string, header http.Header) {
		s.nodes[0].Await(what, func() bool { return s.statuses(header) == ended })
	}
	events := map[string]any{"http://schemas.openid.net/event/backchannel-logout": map[string]any{}}
	laptop, phone := s.login(map[string]any{"sub": "cy", "sid": "laptop"}), s.login(map[string]any{"sub": "cy", "sid": "phone"})
	for _, wrong := range []map[string]any{
		{"sub": "cy"},
		{"sub": "cy", "events": events, "nonce": "n"},
		{"sub": "cy", "events": events, "aud": "another client"},
		{"sub": "cy", "events": events, "iss": "https://another.example"},
		{"sub": "cy", "events": events, "exp": 1},
		{"sub": "cy", "events": events, "iat": nil},
		{"events": events},
	} {
		if status, body := logout(wrong); status != 400 {
			t.Errorf("%v: %d %s", wrong, status, body)
		}
	}
	s.want("a logout token as a bearer token", s.bearer(map[string]any{"sub": "cy", "events": events}), ended)
	if status, body := logout(map[string]any{"sub": "cy", "sid": "laptop", "jti": "a", "events": events}); status != 200 {
		t.Fatalf("logout: %d %s", status, body)
	}
	await("the end of the laptop's session", laptop)
	s.want("the session of the phone", phone, valid)
	everywhere := map[string]any{"sub": "cy", "jti": "b", "events": events}
	logout(everywhere)
	await("the end of the phone's session", phone)
	next := s.login(map[string]any{"sub": "cy", "sid": "next"})
	logout(everywhere)
	logout(map[string]any{"sub": "cy", "jti": "c", "events": events, "iat": time.Now().Add(-time.Hour).Unix()})
	s.want("a later session after a replayed and a late logout", next, valid)
}
