package command

import (
	"encoding/json"
	"net/url"

	"grapevine/agent/operation"
	"grapevine/agent/operation/endpoint"
)

// Change sends a request that changes the cluster, and decodes the response into answer. If document is not nil,
// it is the body, as JSON.
func (s *Session) Change(r Request, document, answer any) error {
	r.Bounded = true
	if document != nil {
		body, err := json.Marshal(document)
		if err != nil {
			return err
		}
		r.Body = body
	}
	return s.Fetch(r, answer)
}

// Fetch sends a request, and decodes the response into answer. If a gateway has answered in place of the agent, it says so once,
// because counters and health are those of that gateway.
func (s *Session) Fetch(r Request, answer any) error {
	err := s.Agent.Fetch(s.Context, r, answer)
	if gateway := s.Agent.passedTo(); gateway != "" && err == nil {
		s.Agent.namesGateway.Do(func() { s.Say("this node runs no gateway, so %s answers", gateway) })
	}
	return err
}

// Get is Fetch for a request without parameters.
func (s *Session) Get(e operation.Endpoint, answer any) error {
	return s.Fetch(Request{Endpoint: e}, answer)
}

// DetailRequest returns the request for the api.Envelope of a key.
func DetailRequest(key string) Request {
	return Request{Endpoint: endpoint.GetKey.For(key), Query: url.Values{"detail": {"1"}}, Key: key}
}
