package login_test

import (
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/spec"
)

// script sends a request like a script of a page, and returns the status.
func (b *browser) script() int { return b.step(shop+"/", "Accept", "*/*").StatusCode }

// with is like script, for a browser that has only this cookie and keeps no new one.
func (s *site) with(cookie *http.Cookie) int {
	return s.browser().step(shop+"/", "Accept", "*/*", "Cookie", cookie.Name+"="+cookie.Value).StatusCode
}

// intercept lets answer respond in place of the provider. If it returns false, the provider responds.
func (s *site) intercept(answer func(w http.ResponseWriter, r *http.Request) bool) {
	s.net["id.example"] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ParseForm(); !answer(w, r) {
			s.provider.ServeHTTP(w, r)
		}
	})
}

func respond(w http.ResponseWriter, status int, code string) bool {
	if code != "" {
		w.Header().Set("Content-Type", "application/json")
	}
	if w.WriteHeader(status); code != "" {
		io.WriteString(w, `{"error":"`+code+`"}`)
	}
	return true
}

func TestParallelRequestsRenewOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		s.provider.SetLife(5 * time.Minute)
		b := s.browser()
		b.page(shop + "/")
		old := b.session()
		time.Sleep(3 * time.Minute)
		if b.page(shop + "/"); s.provider.Grants("refresh_token") != 0 {
			t.Error("renewed too early")
		}
		s.provider.SetUser(map[string]any{"sub": "ann", "role": "admin"})
		time.Sleep(time.Minute + time.Second)
		var group sync.WaitGroup
		for range 20 {
			group.Go(func() { b.page(shop + "/") })
		}
		group.Wait()
		if n := s.provider.Grants("refresh_token"); n != 1 {
			t.Errorf("%d requests for new tokens, want 1", n)
		}
		// A request that was sent before the browser had the new cookie.
		if status := s.browser().step(shop+"/", "Accept", "*/*", "Cookie", old.Name+"="+old.Value).StatusCode; status != 200 || s.provider.Grants("refresh_token") != 1 {
			t.Errorf("with the old cookie: %d", status)
		}
		if got, _ := b.page(shop + "/"); got.Claims["role"] != "admin" {
			t.Errorf("claims after the renewal: %v", got.Claims)
		}
		for range 20 {
			time.Sleep(4 * time.Minute)
			if _, redirects := b.page(shop + "/"); redirects > 0 {
				t.Fatal("the session has ended")
			}
		}
	})
}

func TestSessionOutlivesAnOutageOfTheProvider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		s.provider.SetLife(5 * time.Minute)
		b := s.browser()
		b.page(shop + "/")
		s.provider.SetDown(true)
		begun := time.Now()
		for time.Since(begun) < 11*time.Hour+50*time.Minute {
			time.Sleep(10 * time.Minute)
			if _, redirects := b.page(shop + "/"); redirects > 0 {
				t.Fatalf("the session has ended after %s", time.Since(begun))
			}
		}
		s.provider.SetDown(false)
		time.Sleep(time.Minute)
		if b.page(shop + "/"); s.provider.Grants("refresh_token") == 0 {
			t.Error("the session was not renewed after the outage")
		}
		time.Sleep(10 * time.Minute)
		if _, redirects := b.page(shop + "/"); redirects != 3 {
			t.Errorf("after 12 hours: %d redirects, want a new login", redirects)
		}
	})
}

func TestEndOfSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, func(l *spec.Login) { l.IdleTimeout = spec.Duration(20 * time.Minute) })
		s.provider.SetLife(5 * time.Minute)
		b := s.browser()
		b.page(shop + "/")
		time.Sleep(19 * time.Minute)
		if _, redirects := b.page(shop + "/"); redirects != 0 {
			t.Error("the session has ended before its idle timeout")
		}
		time.Sleep(22 * time.Minute)
		if _, redirects := b.page(shop + "/"); redirects != 3 {
			t.Errorf("after the idle timeout: %d redirects", redirects)
		}
		// The provider has locked the user.
		s.provider.EndSessions()
		time.Sleep(4*time.Minute + 30*time.Second)
		if status := b.script(); status != 401 {
			t.Errorf("after the provider has ended the session: %d", status)
		}
		if names, _ := b.cookies(); len(names) > 0 {
			t.Errorf("the browser still has the cookies %q", names)
		}
	})
}

func TestErrorsOfARenewal(t *testing.T) {
	const refresh, all = "refresh tokens", "all requests"
	s := start(t, nil)
	s.provider.SetLife(5 * time.Minute)
	for _, row := range []struct {
		status     int
		code, with string
		want       int
	}{
		{400, "invalid_grant", refresh, 401},
		{403, "invalid_grant", refresh, 401},
		{400, "invalid_request", refresh, 401}, // Dex
		{400, "interaction_required", refresh, 401},
		{400, "access_denied", refresh, 401},
		{400, "unauthorized_client", refresh, 401},
		{401, "unauthorized", refresh, 401}, // Auth0
		{400, "", refresh, 401},             // Glewlwyd
		{200, "bad_refresh_token", refresh, 401},
		// The gateway's secret is wrong.
		{401, "invalid_client", refresh, 200},
		{401, "invalid_client", all, 200},
		{400, "unauthorized_client", all, 200},
		{401, "access_denied", all, 200},
		// The provider or a proxy has a problem.
		{403, "invalid_request", all, 200}, // Keycloak: HTTPS required
		{403, "access_denied", all, 200},
		{200, "incorrect_client_credentials", all, 200},
		{403, "", all, 200},
		{404, "", all, 200},
		{429, "too_many_requests", refresh, 200},
		{400, "temporarily_unavailable", refresh, 200},
		{500, "invalid_request", refresh, 200},
		{502, "", all, 200},
	} {
		synctest.Test(t, func(t *testing.T) {
			s.t, s.net["id.example"] = t, s.provider
			b := s.browser()
			b.page(shop + "/")
			s.intercept(func(w http.ResponseWriter, r *http.Request) bool {
				if row.with == all || r.Form.Has("refresh_token") {
					return respond(w, row.status, row.code)
				}
				return r.Form.Get("redirect_uri") != shop+"/.login/main/callback" && respond(w, 403, "unauthorized_client") // as Glewlwyd does
			})
			time.Sleep(6 * time.Minute)
			if first, second := b.script(), b.script(); first != row.want || second != row.want {
				t.Errorf("%d %q for %s: got %d and %d, want %d", row.status, row.code, row.with, first, second, row.want)
			}
		})
	}
}

func TestSessionsDoNotAffectEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		s.provider.SetLife(5 * time.Minute)
		ann, bob, cy := s.browser(), s.browser(), s.browser()
		for _, b := range []*browser{ann, bob, cy} {
			b.page(shop + "/")
		}
		copied := bob.session()
		s.provider.EndSessions()
		time.Sleep(6 * time.Minute)
		before := bob.script()
		s.provider.SetDown(true)
		during, again, other := ann.script(), s.with(copied), s.with(copied)
		s.provider.SetDown(false)
		if after := cy.script(); before != 401 || during != 200 || again != 401 || other != 401 || after != 401 {
			t.Errorf("locked: %d; in an outage: %d; locked before it: %d and %d; right after it: %d", before, during, again, other, after)
		}
	})
}

func TestRefreshTokenThatStaysTheSame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		s.provider.SetLife(time.Minute)
		s.provider.KeepRefreshTokens()
		b := s.browser()
		b.page(shop + "/")
		for i := 1; i <= 3; i++ {
			time.Sleep(time.Minute)
			if status := b.script(); status != 200 || s.provider.Grants("refresh_token") != i {
				t.Errorf("minute %d: %d after %d renewals", i, status, s.provider.Grants("refresh_token"))
			}
		}
		s.provider.EndSessions()
		if time.Sleep(time.Minute); b.script() != 401 {
			t.Error("the locked user is still logged in")
		}
	})
}

func TestResponsesWithNewCookiesGetLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		s.provider.SetLife(5 * time.Minute)
		b := s.browser()
		b.page(shop + "/")
		for i := 1; i <= 5; i++ {
			time.Sleep(10 * time.Minute)
			if status := s.with(b.session()); status != 200 || s.provider.Grants("refresh_token") != i {
				t.Fatalf("request %d with the first cookie: %d after %d renewals", i, status, s.provider.Grants("refresh_token"))
			}
		}
	})
}

// If nodes can't reach each other, both may use the refresh token. The second one must not log out the user.
func TestRenewalOnNodesThatAreApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		s.apart = true
		s.provider.SetLife(5 * time.Minute)
		b := s.browser()
		b.page(shop + "/")
		old := b.session()
		time.Sleep(4*time.Minute + time.Second)
		if first, second, third := b.script(), s.with(old), b.script(); first != 200 || second != 200 || third != 200 {
			t.Errorf("got %d, %d and %d", first, second, third)
		}
		s.provider.EndSessions()
		if time.Sleep(5*time.Minute + time.Second); b.script() != 401 {
			t.Error("the locked user is still logged in")
		}
	})
}

func TestIdleTimeoutCountsFromTheLastRequest(t *testing.T) {
	for _, pause := range []time.Duration{59 * time.Second, 29 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			b := start(t, nil).browser()
			b.page(shop + "/")
			time.Sleep(pause)
			b.script()
			if time.Sleep(time.Hour - time.Second); b.script() != 200 {
				t.Errorf("the session has ended less than an hour after a request at %s", pause)
			}
		})
	}
}

func TestOutageGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, func(l *spec.Login) { l.OutageGrace = spec.Duration(20 * time.Minute) })
		s.provider.SetLife(5 * time.Minute)
		b := s.browser()
		b.page(shop + "/")
		for range 2 { // each outage has the whole time
			s.provider.SetDown(false)
			time.Sleep(5 * time.Minute)
			b.script()
			s.provider.SetDown(true)
			for minute := 5; minute < 25; minute += 5 {
				if time.Sleep(5 * time.Minute); b.script() != 200 {
					t.Fatalf("the session has ended in minute %d of the outage", minute)
				}
			}
		}
		if time.Sleep(5 * time.Minute); b.script() != 401 {
			t.Error("the session continues 20 minutes after the first failed renewal")
		}
	})
}

func TestProviderThatHangsDelaysOneRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		s.provider.SetLife(5 * time.Minute)
		ann, bob := s.browser(), s.browser()
		ann.page(shop + "/")
		bob.page(shop + "/")
		s.intercept(func(_ http.ResponseWriter, r *http.Request) bool { <-r.Context().Done(); return true })
		time.Sleep(5 * time.Minute)
		for i, b := range []*browser{ann, bob} {
			began := time.Now()
			if status, want := b.script(), []time.Duration{10 * time.Second, time.Second}[i]; status != 200 || time.Since(began) != want {
				t.Errorf("user %d: %d after %s, want %s", i, status, time.Since(began), want)
			}
		}
		time.Sleep(time.Minute)
	})
}

func TestSlowRenewalKeepsItsToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		s.provider.SetLife(5 * time.Minute)
		b := s.browser()
		b.page(shop + "/")
		s.intercept(func(w http.ResponseWriter, r *http.Request) bool {
			s.provider.ServeHTTP(w, r)
			time.Sleep(30 * time.Second)
			return true
		})
		time.Sleep(5 * time.Minute)
		first := b.script()
		time.Sleep(time.Minute)
		if second := b.script(); first != 200 || second != 200 || s.provider.Grants("refresh_token") != 1 {
			t.Errorf("got %d and %d after %d renewals", first, second, s.provider.Grants("refresh_token"))
		}
	})
}

// The session must not keep its old claims for longer than in an outage.
func TestRenewalWithAnInvalidIDToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, func(l *spec.Login) { l.OutageGrace = spec.Duration(8 * time.Minute) })
		s.provider.SetLife(5 * time.Minute)
		b := s.browser()
		b.page(shop + "/")
		s.provider.SetUser(map[string]any{"sub": "ann", "aud": "another"})
		for i, want := range []int{200, 200, 401} {
			if time.Sleep(5 * time.Minute); b.script() != want {
				t.Errorf("renewal %d: want %d", i+1, want)
			}
		}
	})
}

func TestCookieOfAnEarlierRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		var refresh string
		s.intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if refresh = r.Form.Get("refresh_token"); refresh == "locked" {
				return respond(w, 400, "invalid_grant")
			}
			return respond(w, 503, "")
		})
		for _, row := range []struct {
			refresh string
			want    int
		}{{"locked", 401}, {"valid", 200}} {
			name, value, _ := strings.Cut(s.nodes[0].Session(map[string]any{"sub": "ann"}, row.refresh, 0), "=")
			if status := s.with(&http.Cookie{Name: name, Value: value}); status != row.want || refresh != row.refresh {
				t.Errorf("%s: %d, and the provider got %q", row.refresh, status, refresh)
			}
		}
	})
}

func TestRenewalsUseTheClustersTime(t *testing.T) {
	for _, skew := range []time.Duration{-100 * 24 * time.Hour, 100 * 24 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			s := start(t, nil)
			s.provider.SetLife(5 * time.Minute)
			for _, node := range s.nodes {
				node.UseClock(func() time.Time { return time.Now().Add(skew) })
			}
			b := s.browser()
			b.page(shop + "/")
			for want, wait := range []time.Duration{time.Minute, 4 * time.Minute} {
				time.Sleep(wait)
				if b.script(); s.provider.Grants("refresh_token") != want {
					t.Errorf("skew %s: got %d renewals, want %d", skew, s.provider.Grants("refresh_token"), want)
				}
			}
		})
	}
}

func TestRenewalWithWrongDateIsDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, nil)
		cookie := s.nodes[0].Session(map[string]any{"sub": "ann"}, "unknown", 100*24*time.Hour)
		if got := s.browser().step(shop+"/", "Accept", "*/*", "Cookie", cookie).StatusCode; got != http.StatusUnauthorized {
			t.Errorf("got status %d, want 401 because the provider rejects the refresh token", got)
		}
	})
}
