package login_test

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/auth/login"
	"grapevine/gateway/auth/login/logintest"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

func TestLoginReturnsToThePage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		s.provider.SetUser(map[string]any{"sub": "ann", "email": "ann@example.com", "groups": []string{"a", "b"}})
		b := s.browser()
		at, _ := url.Parse(shop)
		b.Jar.SetCookies(at, []*http.Cookie{{Name: "theme", Value: "dark"}, {Name: "gv-mainly", Value: "x"}})
		got, redirects := b.page(shop + "/orders?page=2&q=%2F")
		if redirects != 3 || got.Target != "/orders?page=2&q=%2F" || got.Principal != "ann" || got.Claims["email"] != "ann@example.com" {
			t.Errorf("%d redirects, got %+v", redirects, got)
		}
		if got.Cookie != "theme=dark; gv-mainly=x" {
			t.Errorf("the backend got the cookies %q", got.Cookie)
		}
		if strings.Join(got.Scopes, " ") != "email openid profile" || got.Claims["nonce"] != nil {
			t.Errorf("scopes %q, claims %v", got.Scopes, got.Claims)
		}
		if got, redirects := b.page(shop + "/next"); redirects != 0 || got.Principal != "ann" {
			t.Errorf("second page: %d redirects, %+v", redirects, got)
		}
		if names, _ := b.cookies(); !slices.Equal(names, []string{"__Host-gv-main", "gv-mainly", "theme"}) {
			t.Errorf("cookies after the login: %q", names)
		}
	})
}

func TestAttributesOfCookies(t *testing.T) {
	for _, row := range []struct{ domain, page, want string }{
		{"", "https://shop.example/", "__Host-gv-main=…; Path=/; Max-Age=3660; HttpOnly; SameSite=Lax; Secure"},
		{"example", "https://shop.example/", "__Secure-gv-main=…; Path=/; Max-Age=3660; HttpOnly; SameSite=Lax; Secure; Domain=example"},
		{"other.example", "https://shop.example/", "__Secure-gv-main=…; Path=/; Max-Age=3660; HttpOnly; SameSite=Lax; Secure"},
		{"", "http://shop.example/", "gv-main=…; Path=/; Max-Age=3660; HttpOnly; SameSite=Lax"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := start(t, func(l *spec.Login) { l.Domain = spec.Host(row.domain) })
			b := s.browser()
			provider, _ := b.step(row.page).Location()
			callback, _ := b.step(provider.String()).Location()
			response := b.step(callback.String())
			var lines []string
			for _, line := range response.Header.Values("Set-Cookie") {
				name, rest, _ := strings.Cut(line, "=")
				value, attributes, _ := strings.Cut(rest, ";")
				if value != "" && !strings.Contains(name, ".") {
					lines = append(lines, name+"=…;"+attributes)
				}
			}
			if len(lines) != 1 || lines[0] != row.want || response.Header.Get("Cache-Control") != "no-store" {
				t.Errorf("%s, domain %q: got %q, want %q", row.page, row.domain, lines, row.want)
			}
		})
	}
}

func TestOnlyPagesAreSentToTheProvider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		for _, row := range []struct {
			fields []string
			status int
		}{
			{nil, 302},
			{[]string{"Sec-Fetch-Mode", ""}, 302},
			{[]string{"Sec-Fetch-Mode", "cors"}, 401},
			{[]string{"Accept", "*/*"}, 401},
			{[]string{"Accept", "application/json", "Sec-Fetch-Mode", ""}, 401},
			{[]string{"X-Requested-With", "XMLHttpRequest"}, 401},
			{[]string{"Sec-Purpose", "prefetch"}, 401},
		} {
			response := s.browser().step(shop+"/", row.fields...)
			if response.StatusCode != row.status || row.status == 401 && (response.Header.Get("WWW-Authenticate") == "" || response.Header.Get("Set-Cookie") != "") {
				t.Errorf("%q: %d %v", row.fields, response.StatusCode, response.Header)
			}
		}
		request, _ := http.NewRequest("POST", shop+"/", strings.NewReader("a=b"))
		request.Header.Set("Accept", "text/html")
		response, err := s.net.RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		wantCode(t, response, "401 login_required")

		s.optional = true
		if got, redirects := s.browser().page(shop + "/"); redirects != 0 || got.Principal != "" {
			t.Errorf("with an optional login: %d redirects, %+v", redirects, got)
		}
	})
}

// begin returns the callback URL of a login that is complete at the provider.
func (b *browser) begin(page string) (callback string) {
	b.t.Helper()
	provider, err := b.step(page).Location()
	if err != nil {
		b.t.Fatal(err)
	}
	back, err := b.step(provider.String()).Location()
	if err != nil {
		b.t.Fatal(err)
	}
	return back.String()
}

func TestSeveralTabs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		b := s.browser()
		var callbacks []string
		for i := range 5 {
			callbacks = append(callbacks, b.begin(fmt.Sprint(shop, "/", i)))
		}
		for i, callback := range slices.Backward(callbacks) {
			if got, _ := b.page(callback); got.Target != fmt.Sprint("/", i) {
				t.Errorf("tab %d returns to %s", i, got.Target)
			}
		}
		for i, callback := range callbacks { // the users go back to the login page, which leads to the callback again
			if got, _ := b.page(callback); got.Target != fmt.Sprint("/", i) || s.provider.Grants("authorization_code") != len(callbacks) {
				t.Errorf("back in tab %d: returns to %s", i, got.Target)
			}
		}
		time.Sleep(11 * time.Minute)
		if _, logins := b.cookies(); logins != 0 {
			t.Errorf("%d cookies of complete logins", logins)
		}
		b = s.browser()
		for range 50 { // logins that nobody completes
			b.begin(shop + "/x")
		}
		if _, logins := b.cookies(); logins > 10 {
			t.Errorf("%d cookies of incomplete logins", logins)
		}
	})
}

func TestCallbackBelongsToOneLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		b := s.browser()
		callback := b.begin(shop + "/a")
		with := func(name, value string) string {
			u, _ := url.Parse(callback)
			q := u.Query()
			if q.Set(name, value); value == "" {
				q.Del(name)
			}
			u.RawQuery = q.Encode()
			return u.String()
		}
		// A login that another browser has begun, for example that of an attacker.
		wantCode(t, s.browser().step(callback), "400 login_expired")
		parsed, _ := url.Parse(callback)
		begins := parsed.Query().Get("state")[:8]
		for _, wrong := range []string{with("state", ""), with("state", "x"), with("state", begins), with("state", begins+"AAAAAAAAAAAAAAAAAA"), callback + "&state=x", shop + "/.login/main/callback", shop + "/.login/main/callback?%"} {
			wantCode(t, b.step(wrong), "400 login_expired")
		}
		// The state of another tab: its code challenge doesn't fit the code.
		other, _ := url.Parse(b.begin(shop + "/b"))
		wantCode(t, b.step(with("state", other.Query().Get("state"))), "400 login_expired")

		callback = b.begin(shop + "/a")
		wantCode(t, b.step(with("iss", "https://evil.example")), "400 login_expired")
		callback = b.begin(shop + "/a")
		s.provider.SetUser(map[string]any{"sub": "ann", "nonce": "of another login"})
		wantCode(t, b.step(callback), "502 login_failed")
		s.provider.SetUser(map[string]any{"sub": "ann", "azp": "another client"})
		callback = b.begin(shop + "/a")
		wantCode(t, b.step(callback), "502 login_failed")
		s.provider.SetUser(map[string]any{"sub": "ann"})
		callback = b.begin(shop + "/a")
		wantCode(t, b.step(with("error", "access_denied")), "403 login_denied")
		callback = b.begin(shop + "/a")
		wantCode(t, b.step(with("error", "access_denied")+"&error_description=no;100%"), "403 login_denied")
		callback = b.begin(shop + "/a")
		wantCode(t, b.step(with("error", "server_error")), "502 login_failed")

		callback = b.begin(shop + "/a")
		wantCode(t, b.step(with("code", "x")), "400 login_expired")
		wantCode(t, b.step(callback), "400 login_expired") // a second time, after a failure

		late := s.browser()
		callback = late.begin(shop + "/a")
		time.Sleep(31 * time.Minute)
		wantCode(t, late.step(callback), "400 login_expired")
	})
}

// If a login fails because of the provider or the configuration, the exchange has the reason for the error log.
func TestFailedLoginHasItsCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		b := s.browser()
		fails := func(callback, want string) {
			t.Helper()
			wantCode(t, b.step(callback), "502 login_failed")
			if got := s.cause.Load(); got != "provider main: "+want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		callback := b.begin(shop + "/a")
		state := callback[strings.Index(callback, "state="):]
		fails(shop+"/.login/main/callback?"+state+"&error=a%0A"+strings.Repeat("b", 300),
			"other: the provider's login page responded with the error a"+strings.Repeat("b", 148))
		s.provider.SetUser(map[string]any{"sub": ""})
		fails(b.begin(shop+"/a"), "invalid_id_token: the ID token has no subject")
		for _, node := range s.nodes {
			settings := &spec.Login{ClientID: logintest.ClientID}
			node.Use([]login.Provider{{Name: "main", Issuer: keyset.Provider{Authority: issuer}, Login: settings.WithDefaults("main"), Secret: "wrong"}})
		}
		fails(b.begin(shop+"/a"), "invalid_client: the provider responded with 401 invalid_client")
	})
}

func TestCopiedCookiesExpire(t *testing.T) {
	for _, row := range []struct{ idle, end time.Duration }{{13 * time.Hour, 12 * time.Hour}, {40 * time.Minute, 40*time.Minute + 30*time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			s := start(t, func(l *spec.Login) { l.IdleTimeout = spec.Duration(row.idle) })
			s.nodes = s.nodes[:1]
			at, _ := url.Parse(shop)
			send := func(to string, cookies []*http.Cookie) *http.Response {
				var pairs []string
				for _, cookie := range cookies {
					pairs = append(pairs, cookie.Name+"="+cookie.Value)
				}
				return s.browser().step(to, "Accept", "*/*", "Cookie", strings.Join(pairs, "; "))
			}
			b, late := s.browser(), s.browser()
			b.page(shop + "/")
			session, callback := b.Jar.Cookies(at), late.begin(shop+"/")
			attempt := late.Jar.Cookies(at)
			time.Sleep(31 * time.Minute)
			wantCode(t, send(callback, attempt), "400 login_expired")
			time.Sleep(row.end - 32*time.Minute)
			if response := send(shop+"/", session); response.StatusCode != 200 {
				t.Errorf("a minute before the end of the session: %d", response.StatusCode)
			}
			time.Sleep(2 * time.Minute)
			wantCode(t, send(shop+"/", session), "401 login_required")
		})
	}
}

func TestChangedCookies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		b := s.browser()
		b.page(shop + "/")
		at, _ := url.Parse(shop)
		session := b.session()
		attempt := func() string {
			other := s.browser()
			other.step(shop + "/")
			return other.Jar.Cookies(at)[0].Value
		}()
		get := func(value string) int {
			return s.browser().step(shop+"/", "Accept", "*/*", "Cookie", session.Name+"="+value).StatusCode
		}
		if status := get(session.Value); status != 200 {
			t.Fatalf("unchanged: %d", status)
		}
		for i := range len(session.Value) {
			changed := []byte(session.Value)
			if changed[i] = 'A'; session.Value[i] == 'A' {
				changed[i] = 'Q'
			}
			if status := get(string(changed)); status != 401 {
				t.Errorf("character %d changed: %d", i, status)
			}
		}
		for _, value := range []string{"", "1", "4" + session.Value[1:], "9", "1" + attempt, session.Value[:len(session.Value)-4], session.Value + "AAAA", "1????"} {
			if status := get(value); status != 401 {
				t.Errorf("%.10s: %d", value, status)
			}
		}
		for _, node := range s.nodes { // another client's sessions are not accepted
			l := &spec.Login{ClientID: "other"}
			node.Use([]login.Provider{{Name: "main", Issuer: keyset.Provider{Authority: issuer}, Login: l.WithDefaults("main")}})
		}
		if status := get(session.Value); status != 401 {
			t.Errorf("session of another client: %d", status)
		}
	})
}

func TestLargeClaims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		groups := func(n int) (list []string) {
			for i := range n {
				list = append(list, fmt.Sprintf("%x", i*i*7919+i*104729+1e9)) // hardly compressible
			}
			return list
		}
		b := s.browser()
		s.provider.SetUser(map[string]any{"sub": "ann", "groups": groups(1000)})
		b.page(shop + "/")
		got, _ := b.page(shop + "/")
		if list, _ := got.Claims["groups"].([]any); len(list) != 1000 || got.Cookie != "" {
			t.Errorf("%d groups, cookies %q", len(list), got.Cookie)
		}
		if names, _ := b.cookies(); len(names) < 2 {
			t.Errorf("cookies %q, want several", names)
		}
		s.provider.SetUser(map[string]any{"sub": "ann"})
		time.Sleep(59*time.Minute + 30*time.Second)
		b.page(shop + "/")
		if names, _ := b.cookies(); len(names) != 1 {
			t.Errorf("cookies of a smaller session: %q", names)
		}
		s.provider.SetUser(map[string]any{"sub": "ann", "groups": groups(10_000)})
		response, _ := s.browser().open(shop + "/")
		wantCode(t, response, "500 session_too_large")
	})
}

func TestChosenClaims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, func(l *spec.Login) { l.Claims = []string{"email"} })
		s.provider.SetUser(map[string]any{"sub": "ann", "email": "ann@example.com", "groups": []string{"a"}})
		if got, _ := s.browser().page(shop + "/"); len(got.Claims) != 2 || got.Claims["email"] == nil || got.Principal != "ann" {
			t.Errorf("claims %v", got.Claims)
		}
	})
}

func TestLogout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, func(l *spec.Login) { l.AfterLogout = "/.login/main/none" })
		b := s.browser()
		b.page(shop + "/")
		path, session := shop+"/.login/main/logout", b.session()
		for _, fields := range [][]string{
			{"Sec-Fetch-Site", "cross-site"},
			{"Sec-Fetch-Site", "same-site"},
			{"Referer", "https://evil.example/"},
			{"Referer", "https://shop.example.evil.example/"},
			{"Origin", "null"},
			{},
			{"Sec-Fetch-Site", "same-origin", "Sec-Fetch-Mode", "no-cors"},
			{"Sec-Fetch-Site", "same-origin", "Sec-Purpose", "prefetch"},
		} {
			wantCode(t, b.step(path, fields...), "403 logout_refused")
		}
		if _, redirects := b.page(shop + "/"); redirects != 0 {
			t.Fatal("another site has ended the session")
		}
		to, err := b.step(path, "Referer", shop+"/orders").Location()
		if err != nil || !strings.HasPrefix(to.String(), issuer+"/logout?") {
			t.Fatalf("logout leads to %v, %v", to, err)
		}
		b.step(to.String())
		asked := s.provider.Logouts()[0]
		if strings.Count(asked.Get("id_token_hint"), ".") != 2 || asked.Get("post_logout_redirect_uri") != shop+"/.login/main/none" || asked.Get("client_id") != logintest.ClientID {
			t.Errorf("the provider's logout page got %v", asked)
		}
		if names, logins := b.cookies(); !slices.Equal(names, []string{"__Host-gv-main.ended"}) || logins != 0 {
			t.Errorf("cookies after the logout: %q and %d of logins", names, logins)
		}
		at, _ := url.Parse(shop)
		b.Jar.SetCookies(at, []*http.Cookie{session}) // as the response to a slow request does
		if status := b.script(); status != 401 {
			t.Errorf("with a cookie that has arrived after the logout: %d", status)
		}
		if _, redirects := b.page(shop + "/"); redirects != 3 {
			t.Errorf("the next login has %d redirects", redirects)
		}
	})
}

func TestRotatedKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		b := s.browser()
		b.page(shop + "/")
		for _, keys := range [][][32]byte{{{2}, {1}}, {{2}}} {
			for _, node := range s.nodes {
				node.SetKeys(keys)
			}
			if _, redirects := b.page(shop + "/"); redirects != 0 {
				t.Errorf("with %d keys, the session has ended", len(keys))
			}
		}
		for _, node := range s.nodes {
			node.SetKeys([][32]byte{{3}})
		}
		if _, redirects := b.page(shop + "/"); redirects != 3 {
			t.Errorf("with another key: %d redirects", redirects)
		}
	})
}

// Nobody can use a login to send users to another site.
func TestReturnStaysOnTheHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		for target, want := range map[string]string{
			"/a?next=//evil.example":          "/a?next=//evil.example",
			"//evil.example/":                 "/",
			`/\evil.example/`:                 "/",
			"/" + strings.Repeat("a", 3000):   "/",
			"/a?" + strings.Repeat("a", 3000): "/a",
		} {
			x := new(exchange.Exchange)
			x.Request = exchange.Request{Method: "GET", Target: []byte(target), Authority: []byte("shop.example"), Scheme: "https"}
			x.Request.Fields.Add("Accept", []byte("text/html"))
			s.serve(x)
			to, _ := url.Parse(string(x.Response.Fields.Get("Location")))
			callback, _ := s.browser().step(to.String()).Location()
			back := new(exchange.Exchange)
			back.Request = exchange.Request{Method: "GET", Target: []byte(callback.RequestURI()), Authority: []byte("shop.example"), Scheme: "https"}
			pair, _, _ := strings.Cut(string(x.Response.Fields.Get("Set-Cookie")), ";")
			back.Request.Fields.Add("Cookie", []byte(pair))
			s.serve(back)
			if got := string(back.Response.Fields.Get("Location")); got != want {
				t.Errorf("%.40s: returns to %.40s", target, got)
			}
		}
	})
}
