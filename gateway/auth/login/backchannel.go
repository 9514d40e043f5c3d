package login

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"grapevine/gateway/auth/revocation"
	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
)

const (
	// maxLogoutBody is the maximum size of a provider's request, in bytes.
	maxLogoutBody = 32 << 10
	// maxRevocations is the number of revocations above which logouts are refused. Every user can cause one.
	maxRevocations = 100_000
)

// logOutByProvider ends the sessions that the provider names in a logout token (OpenID Connect Back-Channel Logout 1.0).
func (s *Sessions) logOutByProvider(x *exchange.Exchange, p *provider) {
	if !allow(x, http.MethodPost) {
		return
	}
	ctx, cancel := p.context(x.Context())
	defer cancel()
	token, err := readLogoutToken(&x.Request)
	var l logout
	if err == nil {
		l, err = s.verifyLogout(ctx, p, token)
	}
	if err != nil {
		x.Fail(errcode.LogoutTokenInvalid.Problem("The logout token is not valid: " + describe(err) + "."))
		return
	}
	if err := s.storeLogout(ctx, l); err != nil {
		unavailable(x, "The logout can't be stored at the moment. The gateway's log has the reason.")
		x.Cause = fmt.Errorf("back-channel logout of provider %s failed, so the session continues until its renewal: %w", p.Name, err)
		return
	}
	x.Respond(http.StatusOK, "text/plain; charset=utf-8", nil)
	forbidCaching(x)
}

// LogOut verifies a logout token that another node has received, and stores its revocation.
func (s *Sessions) LogOut(ctx context.Context, provider, token string) error {
	p := s.settings.Load().providers[provider]
	if p == nil {
		return fmt.Errorf("the leader doesn't have provider %.80q with a login: define it in the store, or in the files of all voters", provider)
	}
	if len(token) > maxLogoutBody {
		return errors.New("the logout token is too large")
	}
	l, err := s.verifyLogout(ctx, p, token)
	if err != nil {
		return fmt.Errorf("the logout token is not valid: %w", err)
	}
	return s.storeLogout(ctx, l)
}

// logout is a valid logout token, with its revocation and its id.
type logout struct {
	*revocation.Entry
	token, id string
}

func (s *Sessions) storeLogout(ctx context.Context, l logout) error {
	cluster := s.cluster.Load()
	switch {
	case s.now().After(l.Expires): // the sessions have ended by themselves
		return nil
	case cluster == nil:
		return errors.New("this gateway can't write to the store: send back-channel logouts to an agent")
	case s.revoked.Len() >= maxRevocations:
		return errors.New("the list of revocations is full: shorten login.lifetime")
	}
	if (*cluster).ReadOnly() {
		return (*cluster).PassLogout(ctx, l.Provider, l.token)
	}
	return (*cluster).Revoke(ctx, l.Entry, l.id)
}

func readLogoutToken(r *exchange.Request) (token string, err error) {
	var body []byte
	if r.Body != nil {
		if body, err = userinput.ReadAll(r.Body, maxLogoutBody); err != nil {
			return "", errors.New("the request's body is too large or incomplete")
		}
	}
	form, err := url.ParseQuery(string(body))
	if err != nil { // form has the valid parameters, and unknown ones must be ignored
		_, err = exchange.ParseQueryFor(body, func(p exchange.Parameter) bool { return p.Named("logout_token") })
	}
	if err != nil || len(form["logout_token"]) != 1 {
		return "", errors.New("the request needs a form with one logout_token")
	}
	return form.Get("logout_token"), nil
}

func (s *Sessions) verifyLogout(ctx context.Context, p *provider, token string) (logout, error) {
	claims, err := s.verifier.VerifyMessage(ctx, p.Name, token, p.ClientID)
	if err != nil {
		return logout{}, err
	}
	e := &revocation.Entry{Provider: p.Name}
	e.Subject, _ = claims["sub"].(string)
	e.SessionID, _ = claims["sid"].(string)
	id, _ := claims["jti"].(string)
	events, _ := claims["events"].(map[string]any)
	number, _ := claims["iat"].(json.Number)
	issued, err := number.Float64()
	_, hasEvent := events[revocation.LogoutEvent]
	_, hasNonce := claims["nonce"]
	switch {
	case !hasEvent || hasNonce:
		return logout{}, errors.New("it is another kind of token")
	case e.Subject == "" && e.SessionID == "", max(len(e.Subject), len(e.SessionID)) > revocation.MaxName:
		return logout{}, errors.New("it names no user and no session")
	case err != nil || issued <= 0:
		return logout{}, errors.New("it has no claim iat")
	}
	// A token that is delivered late or replayed must not end the sessions that have begun since.
	e.At = s.now().UTC().Truncate(time.Millisecond)
	if latest := issued + spec.DefaultClockSkew.Seconds(); latest < float64(e.At.Unix()) {
		e.At = time.Unix(int64(latest), 0).UTC()
	}
	e.Expires = e.At.Add(time.Duration(p.Lifetime))
	return logout{e, token, cmp.Or(id, token)}, nil
}
