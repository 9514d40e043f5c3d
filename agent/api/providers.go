package api

import (
	"context"
	"net/http"

	"grapevine/gateway"
	"grapevine/internal/operation"
)

// ProviderChecks is the response to POST /v1/providers/check.
type ProviderChecks struct {
	Checks []gateway.ProviderCheck `json:"checks" doc:"the results, sorted by provider; a part is left out if it is not configured, or depends on one that has failed"`
}

// providerChecker is a Gateway that can try its providers.
type providerChecker interface {
	CheckProviders(ctx context.Context) []gateway.ProviderCheck
}

func (a *API) checkProviders(c *operation.Call) error {
	g, ok := a.Gateway.(providerChecker)
	if !ok {
		return operation.CodeNotFound.Errorf("the gateway of this program can't try its providers")
	}
	c.Answer(http.StatusOK, ProviderChecks{append([]gateway.ProviderCheck{}, g.CheckProviders(c.R.Context())...)})
	return nil
}
