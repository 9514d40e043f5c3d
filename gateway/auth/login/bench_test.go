package login_test

import (
	"log/slog"
	"testing"
	"time"

	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/auth/login"
	"grapevine/gateway/auth/login/logintest"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// BenchmarkSession measures a request with a session of 20 groups.
func BenchmarkSession(b *testing.B) {
	s := &site{provider: logintest.New(b, issuer), net: internet{}}
	node := login.New(s, s.refresh, s, slog.New(slog.DiscardHandler))
	node.UseTransport(s.net)
	node.Use([]login.Provider{{Name: "main", Issuer: keyset.Provider{Authority: issuer}, Login: (&spec.Login{ClientID: logintest.ClientID}).WithDefaults("main"), Secret: logintest.ClientSecret}})
	cookie := node.Session(map[string]any{"sub": "ann", "email": "ann@example.com", "groups": make([]string, 20)}, "refresh token", time.Hour)
	step := node.Step("main", false)
	b.ReportAllocs()
	for b.Loop() {
		x := new(exchange.Exchange)
		x.Request = exchange.Request{Method: "GET", Target: []byte("/"), Authority: []byte("shop.example"), Scheme: "https"}
		x.Request.Fields.Add("Cookie", []byte(cookie))
		if !step.Request(x) || x.Identity == nil {
			b.Fatal("the session was not accepted")
		}
	}
}
