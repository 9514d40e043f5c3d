package login

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"golang.org/x/oauth2"

	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/spec"
)

// Check tries the client's id and secret, by asking the provider for the tokens of a made-up code. A provider that
// refuses only the code has accepted the client. The result is the zero Finding for a provider without a login.
func (s *Sessions) Check(ctx context.Context, provider string) keyset.Finding {
	p := s.settings.Load().providers[provider]
	if p == nil {
		return keyset.Finding{}
	}
	setSecret := "store the client's secret with agent config set " + spec.TLSRef(p.ClientSecret).Key() + " @FILE"
	switch {
	case p.ClientSecret == "":
		setSecret = "set login.clientSecret unless the client is public"
	case p.Secret == "":
		return keyset.Finding{Problem: fmt.Sprintf("%s: the secret is empty, or this gateway has no access to it", p.ClientSecret), Fix: setSecret}
	}
	d := s.endpoints(ctx, p)
	if d == nil {
		return keyset.Finding{
			Problem: "this node knows no authorization_endpoint and token_endpoint of the provider",
			Fix:     "let the provider name both in its metadata, or remove login; after a change, wait ten minutes",
		}
	}
	if p.Userinfo && d.UserinfoEndpoint == "" {
		return keyset.Finding{Problem: "the provider's metadata has no userinfo_endpoint", Fix: "remove login.userinfo"}
	}
	asking, cancel := p.context(ctx)
	defer cancel()
	defer context.AfterFunc(ctx, cancel)() // unlike with a real code, the result may be lost
	origin, registered := "https://localhost", p.origin.Load()
	if registered != nil {
		origin = *registered
	}
	err := p.tryClient(asking, d, origin)
	if provesClient(err) {
		return keyset.Finding{}
	}
	refused, responded := errors.AsType[*oauth2.RetrieveError](err)
	const reach = "let this node reach the provider's token endpoint, if necessary with metadataUrl"
	if !responded {
		return keyset.Finding{Problem: d.TokenEndpoint + ": no valid response", Fix: reach}
	}
	code, status := codeOf(err), refused.Response.StatusCode
	response := fmt.Sprintf("%d %s", status, code)
	switch {
	case registered == nil && status == http.StatusForbidden && code == "unauthorized_client":
		return keyset.Finding{
			Problem: fmt.Sprintf("the provider refuses client %s with %s, because of its secret or of the made-up redirect URL", p.ClientID, response),
			Fix:     "log in with a browser on this node, and run agent doctor again; if the login fails, " + setSecret, Unclear: true,
		}
	case refusesClient(err):
		return keyset.Finding{
			Problem: fmt.Sprintf("the provider refuses client %s with %s", p.ClientID, response),
			Fix:     setSecret + ", check login.clientId, and allow the client the authorization code flow",
		}
	case status == http.StatusForbidden:
		return keyset.Finding{Problem: "the token endpoint responds with " + response, Fix: "read the provider's log; it may require https, or refuse this node's address"}
	case status == http.StatusBadRequest || status == http.StatusTooManyRequests:
		return keyset.Finding{Problem: "the provider responds to a made-up code with " + response, Fix: "log in with a browser, and read the log of the agent", Unclear: true}
	}
	return keyset.Finding{Problem: fmt.Sprintf("%s: the response has status %d", d.TokenEndpoint, status), Fix: reach}
}
