package oidctest

import (
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"testing"
	"time"
)

// Logins is a provider with the caller's settings. It logs in users with any name and password. A user's name is the
// subject, and the email address is NAME@example.com.
type Logins struct {
	http.Handler // serves the provider's endpoints and pages

	program *program
}

// StartLogins starts a provider that is stopped at the end of the test. The caller must serve its Handler at the URL
// issuer. settings is the configuration of oidc-provider as JSON. StartLogins skips the test if Node.js is missing.
func StartLogins(t testing.TB, issuer, settings string) *Logins {
	t.Helper()
	p := run(t, install(t), "logins.js", issuer, settings)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "127.0.0.1:" + p.line()})
	proxy.Transport = &http.Transport{DisableKeepAlives: true} // as in Start
	return &Logins{proxy, p}
}

// Lock makes the provider reject the refresh tokens of a user.
func (l *Logins) Lock(user string) { l.program.ask("lock " + user) }

// SetTokenLife sets how long new access tokens and ID tokens are valid, in whole seconds. The default is an hour.
func (l *Logins) SetTokenLife(life time.Duration) {
	l.program.ask(fmt.Sprintf("life %d", life/time.Second))
}
