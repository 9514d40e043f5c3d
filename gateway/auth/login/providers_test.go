package login_test

import (
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/auth/login"
	"grapevine/gateway/auth/login/logintest"
	"grapevine/gateway/spec"
)

// omit removes members from the provider's responses to a grant type.
func (s *site) omit(grant string, members ...string) {
	s.intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Form.Get("grant_type") != grant {
			return false
		}
		recorder, tokens := httptest.NewRecorder(), map[string]any{}
		s.provider.ServeHTTP(recorder, r)
		json.Unmarshal(recorder.Body.Bytes(), &tokens)
		for _, name := range members {
			delete(tokens, name)
		}
		w.Header().Set("Content-Type", "application/json")
		return json.NewEncoder(w).Encode(tokens) == nil
	})
}

func TestUserinfo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, func(l *spec.Login) { l.Userinfo = true })
		s.provider.SetLife(5 * time.Minute)
		s.provider.SetUser(map[string]any{"sub": "ann", "name": "Ann"})
		s.provider.SetUserinfo(map[string]any{"sub": "ann", "groups": []string{"admins"}, "iss": "another"})
		s.omit("refresh_token", "id_token")
		b := s.browser()
		want := func(when, claims string) {
			t.Helper()
			got, _ := b.page(shop + "/")
			if text := fmt.Sprint(got.Claims["iss"], " ", got.Claims["name"], " ", got.Claims["groups"]); text != issuer+" "+claims {
				t.Errorf("%s: %s", when, text)
			}
			time.Sleep(5 * time.Minute)
		}
		want("after the login", "Ann [admins]")
		s.provider.SetUserinfo(nil)
		want("while the endpoint is down", "Ann [admins]")
		response, _ := s.browser().open(shop + "/")
		wantCode(t, response, "502 login_failed")
		s.provider.SetUserinfo(map[string]any{"sub": "ann"})
		want("without groups", "Ann <nil>")
		if n := s.provider.Grants("authorization_code"); n != 2 {
			t.Errorf("%d logins, want one that failed and one that lasts", n)
		}
		s.provider.SetUserinfo(map[string]any{"sub": "bob", "groups": []string{"admins"}})
		if status := b.script(); status != 401 {
			t.Errorf("with the claims of another user: %d", status)
		}
	})
}

func TestForwardAccessToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		s.provider.SetLife(5 * time.Minute)
		b := s.browser()
		if got, _ := b.page(shop + "/"); got.Authorization != "" {
			t.Errorf("without the setting, the backend got %q", got.Authorization)
		}
		s.forwards = true
		var tokens []string
		for _, pause := range []time.Duration{0, time.Minute, 4 * time.Minute} {
			time.Sleep(pause)
			got, redirects := b.page(shop + "/")
			if tokens = append(tokens, got.Authorization); !strings.HasPrefix(got.Authorization, "Bearer access-") || redirects > 0 {
				t.Errorf("after %s: %q and %d redirects", pause, got.Authorization, redirects)
			}
		}
		if tokens[0] != tokens[1] || tokens[1] == tokens[2] {
			t.Errorf("tokens %q, want a new one only in the last request", tokens)
		}
		s.provider.SetDown(true)
		time.Sleep(6 * time.Minute)
		wantCode(t, b.step(shop+"/"), "503 login_unavailable")
		s.provider.SetDown(false)

		s.omit("authorization_code", "refresh_token")
		b = s.browser()
		first, _ := b.page(shop + "/")
		time.Sleep(6 * time.Minute)
		if second, redirects := b.page(shop + "/"); redirects != 3 || second.Authorization == first.Authorization {
			t.Errorf("an expired token without a refresh token: %d redirects, %q", redirects, second.Authorization)
		}
	})
}

func TestRenewalWithoutExpiresIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		s.provider.SetUser(map[string]any{"sub": "ann", "exp": time.Now().Add(5 * time.Minute).Unix()})
		s.omit("authorization_code", "expires_in")
		b := s.browser()
		b.page(shop + "/")
		s.provider.EndSessions()
		if time.Sleep(5 * time.Minute); b.script() != 401 {
			t.Error("the locked user is logged in after the ID token has expired")
		}
	})
}

// inBody offers only client_secret_post in the provider's metadata.
type inBody struct{ *site }

func (s inBody) Get(string, string) *keyset.Document {
	d := s.provider.Document()
	d.SecretInBody = true
	return d
}

func TestClientAuthentication(t *testing.T) {
	s := start(t, nil)
	s.provider.SetSecretInBody()
	for _, row := range []struct {
		metadata     login.Documents
		status       int
		code         string
		wantInHeader int
	}{
		{s, 401, "invalid_client", 1},
		{s, 403, "unauthorized_client", 1},
		{s, 400, "invalid_request", 1},
		{s, 400, "", 1},
		{inBody{s}, 401, "invalid_client", 0},
	} {
		s.nodes = []*login.Sessions{s.node(row.metadata, &spec.Login{ClientID: logintest.ClientID})}
		inHeader := 0
		s.intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if r.Header.Get("Authorization") == "" {
				return false
			}
			inHeader++
			return respond(w, row.status, row.code)
		})
		for range 3 {
			s.browser().page(shop + "/")
		}
		if inHeader != row.wantInHeader {
			t.Errorf("%d %q: %d requests with the secret in the header, want %d", row.status, row.code, inHeader, row.wantInHeader)
		}
	}
}

func TestFailedLoginLinksToThePage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		link := func(response *http.Response) string {
			body, _ := io.ReadAll(response.Body)
			found := regexp.MustCompile(`href="([^"]*)"`).FindSubmatch(body)
			if found == nil || response.Header.Get("Content-Type") != "text/html; charset=utf-8" {
				t.Fatalf("got %v %s", response.Header, body)
			}
			return html.UnescapeString(string(found[1]))
		}
		for page, want := range map[string]string{
			`/orders?a=1&b="><i>`:                 `/orders?a=1&b="><i>`,
			"/orders?" + strings.Repeat("a", 300): "/orders",
			"/" + strings.Repeat("a", 300):        "/",
		} {
			b := s.browser()
			callback := b.begin(shop + page)
			time.Sleep(24 * time.Hour)
			if got := link(b.step(callback)); got != want {
				t.Errorf("%.30s: the link leads to %.30s", page, got)
			}
			if kind := b.step(callback, "Accept", "*/*").Header.Get("Content-Type"); kind != "application/problem+json" {
				t.Errorf("a program gets %s", kind)
			}
		}
		b := s.browser()
		if got := link(b.step(b.begin(shop+"/a") + "&error=access_denied")); got != "/a" {
			t.Errorf("after a cancelled login, the link leads to %s", got)
		}
	})
}

func TestSessionEndsWithItsIssuer(t *testing.T) {
	const tenant = issuer + "/tenant"
	s := start(t, nil)
	accept := func(issuers string) {
		settings := (&spec.Login{ClientID: logintest.ClientID, Claims: []string{"email"}}).WithDefaults("main")
		for _, node := range s.nodes {
			node.Use([]login.Provider{{Name: "main", Issuer: keyset.Provider{Authority: issuer, Issuers: issuers}, Login: settings, Secret: logintest.ClientSecret}})
		}
	}
	accept(tenant)
	ann, bob := s.browser(), s.browser()
	ann.page(shop + "/")
	s.provider.SetUser(map[string]any{"sub": "bob", "iss": tenant})
	bob.page(strings.Replace(bob.begin(shop+"/"), "id.example", "id.example%2Ftenant", 1))
	accept("")
	if first, second := ann.script(), bob.script(); first != 200 || second != 401 {
		t.Errorf("the authority's user gets %d, and the user of the removed issuer %d", first, second)
	}
}

func TestNestedClaimIsKept(t *testing.T) {
	s := start(t, func(l *spec.Login) { l.Claims = []string{"realm_access.roles"} })
	s.provider.SetUser(map[string]any{"sub": "ann", "realm": "a", "realm_access": map[string]any{"roles": []string{"admin"}}})
	if got, _ := s.browser().page(shop + "/"); fmt.Sprint(got.Claims) != "map[realm_access:map[roles:[admin]] sub:ann]" {
		t.Errorf("claims %v", got.Claims)
	}
}
