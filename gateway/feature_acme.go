package gateway

import (
	"bytes"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/https"
)

// SetChallenges sets the function that returns the response to an http-01 challenge. The function returns "" for an
// unknown token.
func (g *Gateway) SetChallenges(answer func(host, token string) string) { g.challenges.Store(&answer) }

// answerChallenge responds to the http-01 challenges for hosts of this cluster. It returns false for all other
// requests.
func (t *Table) answerChallenge(x *exchange.Exchange) bool {
	token, is := bytes.CutPrefix(x.Request.Target, https.ChallengePath)
	if !is || x.Request.Method != "GET" {
		return false
	}
	answerTo := t.gateway.challenges.Load()
	if answerTo == nil {
		return false
	}
	host, _, _ := strings.Cut(strings.ToLower(string(x.Request.Authority)), ":")
	answer := (*answerTo)(host, string(token))
	if answer != "" {
		x.Respond(200, "text/plain", []byte(answer))
	}
	return answer != ""
}

// ACME returns the section gateway/config/acme, or nil.
func (t *Table) ACME() *spec.ACME { return t.plan.Settings.ACME }

// Secret returns the content of the secret or certificate that ref names, or nil if there is no valid one.
func (t *Table) Secret(ref spec.TLSRef) []byte { return t.plan.Material(ref) }
