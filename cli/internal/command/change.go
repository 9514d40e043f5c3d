package command

import (
	"context"
	"encoding/json"
	"net/http"
)

// Change sends a request that changes the cluster, and decodes the response into answer. If document is not nil,
// it is the body, as JSON.
func (s *Session) Change(ctx context.Context, r Request, document, answer any) error {
	r.Bounded = true
	if document != nil {
		body, err := json.Marshal(document)
		if err != nil {
			return err
		}
		r.Body, r.Header = body, http.Header{"Content-Type": {"application/json"}}
	}
	return s.Agent.Fetch(ctx, r, answer)
}
