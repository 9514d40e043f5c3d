package announce

import (
	"encoding/json"
	"time"
)

// Endpoint is a method and a path that the instance serves.
type Endpoint struct {
	// Method is the request method. GET includes HEAD. If Method is empty, all methods match.
	Method string `json:"method,omitempty"`
	// Path is the template of the path as the instance receives it, for example /orders/{id}.
	Path string `json:"path"`
	// Timeout limits how long the gateways wait for the head of the response. 0 means the timeout of the route.
	Timeout time.Duration `json:"-"`
	// RequireAuth makes the gateways reject requests without a valid token.
	RequireAuth bool `json:"requireAuth,omitempty"`
	// AllowAnonymous exempts the endpoint from RequireAuth and Claims of the Config.
	AllowAnonymous bool `json:"allowAnonymous,omitempty"`
	// Claims are required in addition to the claims of the Config.
	Claims []Claim `json:"claims,omitempty"`
}

// MarshalJSON returns the endpoint in the format of the agent's API.
func (e Endpoint) MarshalJSON() ([]byte, error) {
	type fields Endpoint
	encoded := struct {
		fields
		Timeout string `json:"timeout,omitempty"`
	}{fields: fields(e)}
	if e.Timeout != 0 {
		encoded.Timeout = e.Timeout.String()
	}
	return json.Marshal(encoded)
}
