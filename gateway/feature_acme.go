package gateway

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// challengePath is the prefix of the paths at which ACME servers request the responses to http-01 challenges
// (RFC 8555 §8.3).
var challengePath = []byte("/.well-known/acme-challenge/")

// isChallenge reports whether a target is below challengePath, however a route or a backend reads it. Tokens have only
// the characters of base64url. ACME clients also test the path with names that contain a dot.
func isChallenge(target []byte) bool {
	path, _, _ := bytes.Cut(target, []byte("?"))
	return bytes.HasPrefix(path, challengePath) && !bytes.Contains(path, []byte("..")) && len(bytes.Trim(path, challengeBytes)) == 0
}

const challengeBytes = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_./"

// SetChallenges sets the function that returns the response to an http-01 challenge. The function returns "" for an
// unknown token.
func (g *Gateway) SetChallenges(answer func(host, token string) string) { g.challenges.Store(&answer) }

// answerChallenge responds to the http-01 challenges for hosts of this cluster. It returns false for all other
// requests.
func (t *Table) answerChallenge(x *exchange.Exchange) bool {
	token, is := bytes.CutPrefix(x.Request.Target, challengePath)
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

// Hosts returns the exact hosts of the live routes of operators and files, sorted. Announced and generated hosts are left
// out, so that services can't order certificates. So are the hosts of named listeners, because certificates publish their names.
func (t *Table) Hosts() []string {
	hosts := map[string]bool{}
	for _, v := range t.plan.Verdicts.Under(plan.RoutePrefix) {
		r := cmp.Or(v.Replaced, v.Route)
		if r == nil || r.Blocked || r.Layer == plan.LayerAnnounced || r.Spec.ManagedBy != "" || !r.Spec.OnDefaultListener() {
			continue
		}
		for _, host := range r.Spec.Hosts {
			if _, wildcard := host.Wildcard(); !wildcard {
				hosts[string(host)] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(hosts))
}

// Secret returns the content of the secret or certificate that ref names, or nil if there is no valid one.
func (t *Table) Secret(ref spec.TLSRef) []byte { return t.plan.Material(ref) }
