package api

import (
	"context"
	"net/http"

	"grapevine/gateway"
)

// ProviderChecks is the response to POST /v1/providers/check.
type ProviderChecks struct {
	Checks []gateway.ProviderCheck `json:"checks" doc:"the results, sorted by provider; a part is left out if it is not configured, or depends on one that has failed"`
}

// providerChecker is a Gateway that can try its providers.
type providerChecker interface {
	CheckProviders(ctx context.Context) []gateway.ProviderCheck
}

func (a *API) checkProviders(c *call) error {
	g, ok := a.Gateway.(providerChecker)
	if !ok {
		return codeNotFound.errorf("the gateway of this program can't try its providers")
	}
	c.answer(http.StatusOK, ProviderChecks{append([]gateway.ProviderCheck{}, g.CheckProviders(c.r.Context())...)})
	return nil
}
