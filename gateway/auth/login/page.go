package login

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"html"
	"strings"

	"grapevine/gateway/exchange"
)

// maxStateTarget is the maximum length of the page's URL in a state, in bytes. Providers limit the length of the state.
const maxStateTarget = 200

// newState returns the state of a login. It contains the encrypted page to return to, so that a login whose cookie has
// expired can start again.
func (s *Sessions) newState(p *provider, target string) string {
	if len(target) > maxStateTarget {
		target, _, _ = strings.Cut(target, "?")
	}
	if len(target) > maxStateTarget {
		return rand.Text()
	}
	return rand.Text() + "-" + s.box.seal(p.purpose+purposeState, []byte(target))
}

// targetOf returns the page in a state, or / if it has none.
func (s *Sessions) targetOf(p *provider, state string) string {
	_, sealed, _ := strings.Cut(state, "-")
	target, _ := s.box.open(p.purpose+purposeState, []byte(sealed))
	return returnTarget(target)
}

const failurePage = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Login not completed</title>
<h1>Login not completed</h1>
<p>%s</p>
<p><a href="%s">Start again</a></p>
<p><small>Error <code>%s</code>, request <code>%s</code></small></p>
</html>
`

// showFailure replaces a problem document with a page that links to target, if the client is a browser. It doesn't
// redirect, because a browser that refuses cookies would never stop.
func showFailure(x *exchange.Exchange, target string) {
	if x.Reason == "" || !isPageView(&x.Request) {
		return
	}
	status, retry := x.Response.Status, bytes.Clone(x.Response.Fields.Get("Retry-After"))
	x.Respond(status, "text/html; charset=utf-8", fmt.Appendf(nil, failurePage,
		html.EscapeString(x.Detail), html.EscapeString(target), x.Reason, html.EscapeString(x.CorrelationID)))
	forbidCaching(x)
	x.Response.Fields.Add("Content-Security-Policy", []byte("default-src 'none'"))
	x.Response.Fields.Add("Referrer-Policy", []byte("no-referrer")) // the URL contains the provider's code
	if retry != nil {
		x.Response.Fields.Add("Retry-After", retry)
	}
}
