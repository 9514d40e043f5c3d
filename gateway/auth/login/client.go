package login

import (
	"context"
	"errors"
	"net/http"

	"golang.org/x/oauth2"

	"grapevine/gateway/auth/keyset"
)

// tokens requests tokens. Some providers accept the client's secret only in a header, and some only in the body, whatever
// their metadata says. If the provider may have refused the client, tokens tries the other way. (With
// oauth2.AuthStyleAutoDetect, the second error would hide the first.)
func (p *provider) tokens(d *keyset.Document, request func(*oauth2.Config) (*oauth2.Token, error)) (*oauth2.Token, error) {
	if p.Secret == "" {
		return request(p.config(d, oauth2.AuthStyleInParams))
	}
	proven := oauth2.AuthStyle(p.style.Load())
	style := proven
	if proven == oauth2.AuthStyleAutoDetect {
		if style = oauth2.AuthStyleInHeader; d.SecretInBody {
			style = oauth2.AuthStyleInParams
		}
	}
	token, err := request(p.config(d, style))
	if !provesClient(err) && (refusesClient(err) || style != proven && isRefusal(err)) {
		style = oauth2.AuthStyleInHeader + oauth2.AuthStyleInParams - style
		other, otherErr := request(p.config(d, style))
		if !provesClient(otherErr) {
			return nil, err
		}
		token, err = other, otherErr
	}
	if provesClient(err) {
		p.style.Store(int32(style))
	}
	return token, err
}

// provesClient reports whether a result of the token endpoint shows that the provider has accepted the client.
func provesClient(err error) bool {
	return err == nil || codeOf(err) == "invalid_grant" || codeOf(err) == "invalid_code" // the latter is Glewlwyd's
}

// isRefusal reports whether the token endpoint has refused a request, and would refuse it again.
func isRefusal(err error) bool {
	refused, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok {
		return false
	}
	switch refused.ErrorCode {
	case "server_error", "temporarily_unavailable", "slow_down":
		return false
	}
	switch refused.Response.StatusCode {
	case http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden:
		return true
	case http.StatusRequestTimeout, http.StatusTooManyRequests:
		return false
	}
	return refused.ErrorCode != "" && refused.Response.StatusCode < 500
}

// refusesClient reports whether an error of the token endpoint may be about the client's id or secret.
func refusesClient(err error) bool {
	refused, ok := errors.AsType[*oauth2.RetrieveError](err)
	return ok && (refused.Response.StatusCode == http.StatusUnauthorized || refused.ErrorCode == "invalid_client" || refused.ErrorCode == "unauthorized_client")
}

// tryClient asks for the tokens of a code that doesn't exist. Some providers refuse the client unless origin is one whose
// callback is registered.
func (p *provider) tryClient(ctx context.Context, d *keyset.Document, origin string) error {
	_, err := p.tokens(d, func(c *oauth2.Config) (*oauth2.Token, error) {
		c.RedirectURL = origin + string(p.CallbackPath)
		return c.Exchange(ctx, "made-up-by-the-gateway", oauth2.VerifierOption(oauth2.GenerateVerifier()))
	})
	return err
}
