package spec

import (
	"errors"
	"time"

	"grapevine/gateway/spec/syntax"
)

// OpenAPI is gateway/config/openapi: the gateway serves the merged documents of all announced services.
type OpenAPI struct {
	Meta
	Enabled     *bool    `json:"enabled,omitzero" access:"grant" owner:"none" default:"true" doc:"false disables /openapi.json and /openapi.yaml without deleting the other fields"`
	Title       string   `json:"title,omitzero" access:"none" owner:"none" default:"API" doc:"title of the merged document"`
	Version     string   `json:"version,omitzero" access:"none" owner:"none" default:"1.0.0" doc:"version of the merged document"`
	CacheTTL    Duration `json:"cacheTtl,omitzero" access:"none" owner:"none" range:"1s..24h" default:"5m" doc:"how long a node keeps the document of a service, unless a new instance starts"`
	Hosts       []Host   `json:"hosts,omitzero" access:"narrow" owner:"claims:host" doc:"hosts at which the document is served; empty: any host"`
	RequireAuth bool     `json:"requireAuth,omitzero" access:"require" owner:"none" doc:"refuse requests for the document without a valid token"`
}

// DefaultOpenAPICacheTTL is the default of OpenAPI.CacheTTL.
const DefaultOpenAPICacheTTL = 5 * time.Minute

// IsEnabled reports whether the document is served. o may be nil.
func (o *OpenAPI) IsEnabled() bool { return o != nil && onByDefault(o.Enabled) }

// ParseYAML parses YAML without a schema. The result has the types of encoding/json, with json.Number for numbers.
// Aliases are refused, so a small input can't produce a huge value.
func ParseYAML(data []byte) (any, error) {
	t, faults := parsed(syntax.Source{}.YAML(data))
	if faults != nil {
		return nil, faults[0]
	}
	value, problem := anyOf(t)
	if problem != "" {
		return nil, errors.New(problem)
	}
	return value, nil
}
