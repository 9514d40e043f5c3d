package login

import (
	"net/http"
	"strings"
	"time"

	"grapevine/gateway/exchange"
)

// UseTransport replaces the network for requests to the providers that are set later.
func (s *Sessions) UseTransport(t http.RoundTripper) { s.transport = t }

// Session returns the cookies of a new session at the provider main, as commit 8c76434a writes them.
func (s *Sessions) Session(claims map[string]any, refresh string, renew time.Duration) string {
	p := s.settings.Load().providers["main"]
	x, now := &exchange.Exchange{Request: exchange.Request{Scheme: "https"}}, time.Now()
	old := head{Refresh: refresh, Started: now.Unix(), Seen: now.Unix(), Confirmed: now.Add(renew + time.Minute).Unix(), Renew: now.Add(renew).Unix()}
	s.write(x, p, &session{old, &exchange.Identity{Claims: claims}}, nil)
	cookie, _, _ := strings.Cut(string(x.SetCookies[0]), ";")
	return cookie
}
