package login

import (
	"bytes"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/internal/base/httpsyntax"
)

// attempt is what the callback needs to complete a login. Each login has a cookie of its own, so that several tabs can
// log in at the same time.
type attempt struct {
	State    string `json:"state"`
	Nonce    string `json:"nonce,omitempty"`
	Verifier string `json:"verifier,omitempty"` // for PKCE (RFC 7636); "" once the login is complete
	Target   string `json:"target"`             // page to return to
	Ends     int64  `json:"ends"`
	// Access is set if the page needs the access token.
	Access bool `json:"access,omitempty"`
}

const (
	// attemptLife is how long a user may take to log in.
	attemptLife = 30 * time.Minute
	// completeLife is how long the page of a complete login is remembered.
	completeLife = 10 * time.Minute
	// maxAttempts is the maximum number of login cookies in a browser, because servers limit the size of a request.
	maxAttempts = 10
	// maxTarget is the maximum length of a URL to return to, in bytes.
	maxTarget = 1500
)

const noEndpoints = "The provider's login page is not known yet, or the gateway has no access to its client secret."

// attemptInfix separates the name of the provider's cookies from the beginning of the state.
const attemptInfix = ".login."

func attemptName(name, state string) string { return name + attemptInfix + state[:min(8, len(state))] }

// begin sends a browser to the provider's login page.
func (s *Sessions) begin(x *exchange.Exchange, p *provider, had cookies, access bool) {
	document := s.endpoints(x.Context(), p)
	if document == nil {
		unavailable(x, noEndpoints)
		return
	}
	target := returnTarget(httpsyntax.AppendASCII(nil, x.OriginalTarget))
	a := attempt{State: s.newState(p, target), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(), Target: target, Ends: s.now().Add(attemptLife).Unix(), Access: access}
	p.dropAttempts(x, had, maxAttempts-1)
	s.keepAttempt(x, p, a)
	options := []oauth2.AuthCodeOption{oauth2.SetAuthURLParam("nonce", a.Nonce), oauth2.S256ChallengeOption(a.Verifier), p.callback(x)}
	for parameter, value := range p.Parameters {
		options = append(options, oauth2.SetAuthURLParam(parameter, value))
	}
	redirect(x, p.config(document, 0).AuthCodeURL(a.State, options...))
}

// keepAttempt sets the cookie of a login.
func (s *Sessions) keepAttempt(x *exchange.Exchange, p *provider, a attempt) {
	text, err := json.Marshal(a)
	if err != nil { // strings and an int always marshal
		panic(err)
	}
	p.set(x, attemptName(p.cookieName(&x.Request), a.State), s.box.seal(p.purpose+purposeAttempt, text), time.Unix(a.Ends, 0).Sub(s.now()))
}

// callback returns the parameter with the redirect URI. The provider sends the browser there after the login.
func (p *provider) callback(x *exchange.Exchange) oauth2.AuthCodeOption {
	return oauth2.SetAuthURLParam("redirect_uri", origin(&x.Request)+string(p.CallbackPath))
}

// returnTarget returns the page to return to after a login: the requested one, on the same host. Browsers read a path that
// begins with two slashes or backslashes as another host.
func returnTarget(asked []byte) string {
	if len(asked) > maxTarget {
		asked, _, _ = bytes.Cut(asked, []byte("?"))
	}
	if len(asked) > maxTarget || len(asked) == 0 || asked[0] != '/' || len(asked) > 1 && (asked[1] == '/' || asked[1] == '\\') {
		return "/"
	}
	return string(asked)
}

// dropAttempts deletes the cookies of earlier logins if there are more than most.
func (p *provider) dropAttempts(x *exchange.Exchange, had cookies, most int) {
	name := p.cookieName(&x.Request)
	var earlier []string
	for _, c := range had {
		if strings.HasPrefix(string(c.name), name+attemptInfix) {
			earlier = append(earlier, string(c.name))
		}
	}
	if len(earlier) <= most {
		return
	}
	for _, each := range earlier {
		p.set(x, each, "", 0)
	}
}

// finish completes a login: it answers the callback, to which the provider has sent the browser.
func (s *Sessions) finish(x *exchange.Exchange, p *provider) {
	if !allow(x, http.MethodGet) {
		return
	}
	had := s.settings.Load().take(x)
	_, raw, _ := bytes.Cut(x.Request.Target, []byte("?"))
	query, err := exchange.ParseQueryFor(raw, isCallbackParameter)
	state := ""
	if err == nil {
		state = only(query, "state")
	}
	a := s.attemptOf(x, p, had, state)
	if a == nil {
		expired(x)
		showFailure(x, s.targetOf(p, state))
		return
	}
	if a.Verifier == "" { // the user has gone back to the login page, which leads here again
		redirect(x, a.Target)
		return
	}
	if !s.complete(x, p, a, query, had) {
		p.set(x, attemptName(p.cookieName(&x.Request), a.State), "", 0)
	}
	showFailure(x, a.Target)
}

func isCallbackParameter(p exchange.Parameter) bool {
	return slices.ContainsFunc([]string{"state", "iss", "error", "code"}, p.Named)
}

// complete answers the first callback of a login. It returns false if the login has failed.
func (s *Sessions) complete(x *exchange.Exchange, p *provider, a *attempt, query exchange.Query, had cookies) bool {
	document := s.endpoints(x.Context(), p)
	switch issuer, code := only(query, "iss"), only(query, "error"); {
	case document == nil:
		unavailable(x, noEndpoints)
		return true // the browser can try again
	case issuer != "" && !p.Issuer.Accepts(document, issuer): // another provider's response (RFC 9207)
		expired(x)
	case code == "access_denied":
		x.Fail(errcode.LoginDenied.Problem("The provider has refused the login, or it was cancelled."))
	case code != "":
		err := fmt.Errorf("the provider's login page responded with the error %s", code)
		if !errorCode.MatchString(code) {
			code = "other"
		}
		s.fail(x, p, code, err)
	default:
		return s.exchange(x, p, document, a, only(query, "code"), had)
	}
	return false
}

// exchange exchanges the provider's code for tokens, and begins the session.
func (s *Sessions) exchange(x *exchange.Exchange, p *provider, document *keyset.Document, a *attempt, code string, had cookies) bool {
	ctx, cancel := p.context(x.Context())
	defer cancel()
	token, err := p.tokens(document, func(c *oauth2.Config) (*oauth2.Token, error) {
		return c.Exchange(ctx, code, oauth2.VerifierOption(a.Verifier), p.callback(x))
	})
	if err != nil {
		if provesClient(err) { // the code was used already, or has expired
			expired(x)
		} else {
			s.fail(x, p, codeOf(err), err)
		}
		return false
	}
	identity, err := s.identify(ctx, p, token)
	switch {
	case err != nil:
	case identity == nil:
		err = errors.New("the provider has sent no ID token")
	case identity.Subject == "":
		err = errors.New("the ID token has no subject")
	case !same(identity.Claims["nonce"], a.Nonce):
		err = errors.New("the ID token belongs to another login")
	}
	if err != nil {
		s.fail(x, p, "invalid_id_token", err)
		return false
	}
	if identity.Claims["_claim_names"] != nil || identity.Claims["hasgroups"] == true {
		s.logger.Warn("the provider has left claims out of the ID token, usually because the user has too many groups", "provider", p.Name, x.LogIDs())
	}
	sid, _ := identity.Claims["sid"].(string)
	began := s.now()
	if until := s.revoked.SessionsUntil(p.Name, identity.Subject, sid); began.Sub(until) < time.Millisecond {
		began = until.Add(time.Millisecond) // this node's clock is behind, and the browser would log in again and again
	}
	_, forwarded := s.forwarded.Load(p.Name)
	begun := newSession(began, a.Access || forwarded)
	if issuer, _ := identity.Claims["iss"].(string); issuer != document.Issuer {
		begun.Issuer = issuer
	}
	registered := origin(&x.Request)
	begun.Origin = registered
	p.origin.Store(&registered)
	p.setTokens(begun, token, identity, s.now())
	if err := s.setClaims(ctx, p, document, begun, token, identity); err != nil {
		s.fail(x, p, "userinfo", err)
		return false
	}
	if !s.write(x, p, begun, had) {
		x.Fail(errcode.SessionTooLarge.Problem("The provider has sent more claims than fit into cookies."))
		return false
	}
	s.keepHint(x, p, token)
	s.keepAttempt(x, p, attempt{State: a.State, Target: a.Target, Ends: s.now().Add(completeLife).Unix()})
	redirect(x, a.Target)
	return true
}

// attemptOf returns the login that belongs to a state, or nil.
func (s *Sessions) attemptOf(x *exchange.Exchange, p *provider, had cookies, state string) *attempt {
	text, _ := s.box.open(p.purpose+purposeAttempt, had.get(attemptName(p.cookieName(&x.Request), state)))
	a := new(attempt)
	if json.Unmarshal(text, a) != nil || !same(state, a.State) || s.now().Unix() >= a.Ends {
		return nil
	}
	return a
}

// same compares a secret in constant time. An empty secret is never equal.
func same(got any, want string) bool {
	text, _ := got.(string)
	return want != "" && subtle.ConstantTimeCompare([]byte(text), []byte(want)) == 1
}

// only returns the value of a query parameter. It returns "" if the parameter is missing or occurs several times.
func only(query exchange.Query, name string) (value string) {
	count := 0
	for each := range query.Values(name) {
		value, count = each, count+1
	}
	if count != 1 {
		return ""
	}
	return value
}

func expired(x *exchange.Exchange) {
	x.Fail(errcode.LoginExpired.Problem("This login has expired, was completed before, or began in another browser."))
}

// fail responds to a failed login if only the operator can solve the problem.
func (s *Sessions) fail(x *exchange.Exchange, p *provider, code string, err error) {
	x.Fail(errcode.LoginFailed.Problem("The login at the provider could not be completed. The gateway's log has the reason."))
	x.Cause = fmt.Errorf("provider %s: %s: %s", p.Name, code, describe(err))
}

// allow refuses requests with other methods.
func allow(x *exchange.Exchange, methods ...string) bool {
	if slices.Contains(methods, x.Request.Method) {
		return true
	}
	list := strings.Join(methods, ", ")
	x.Fail(errcode.MethodNotAllowed.Problem("This path accepts only "+list+".", exchange.Field{Name: []byte("Allow"), Value: []byte(list)}))
	return false
}
