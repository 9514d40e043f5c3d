package jwtauth

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/spec"
)

// CheckIntrospection asks a provider about a made-up token. d is the provider's Document, or nil. The result is the zero
// Finding for a provider without introspection.
func (c *Checker) CheckIntrospection(ctx context.Context, provider string, d *keyset.Document) keyset.Finding {
	c.mu.Lock()
	var i *introspector
	if issuer := c.issuers[provider]; issuer != nil {
		i = issuer.introspector.Load()
	}
	c.mu.Unlock()
	if i == nil {
		return keyset.Finding{}
	}
	said, err := i.ask(ctx, d, []byte("made-up-by-agent-doctor"))
	const reach = "correct introspection.endpoint and ca, or let this node reach the endpoint"
	setSecret := "store the client's secret with agent config set " + spec.TLSRef(i.settings.ClientSecret).Key() + " @FILE"
	switch refused, responded := errors.AsType[*statusError](err); {
	case said.Active:
		return keyset.Finding{Problem: "the endpoint says that a made-up token is active", Fix: "set introspection.endpoint to the provider's endpoint for RFC 7662"}
	case err == nil:
		return keyset.Finding{}
	case errors.Is(err, errNoEndpoint):
		return keyset.Finding{Problem: "the provider's metadata has no introspection_endpoint", Fix: "set introspection.endpoint, or remove introspection"}
	case errors.Is(err, errNoSecret):
		return keyset.Finding{Problem: err.Error(), Fix: setSecret}
	case responded && refused.refusesClient:
		return keyset.Finding{
			Problem: fmt.Sprintf("the provider refuses client %s with status %d", i.settings.ClientID, refused.status),
			Fix:     setSecret + ", check introspection.clientId, and allow the client to introspect tokens",
		}
	case responded && refused.status == http.StatusBadRequest:
		return keyset.Finding{Problem: "the provider responds to a made-up token with status 400", Fix: "send a request with a real token, and read the log of the agent", Unclear: true}
	}
	return keyset.Finding{Problem: err.Error(), Fix: reach}
}
