package api_test

import (
	"context"
	"time"

	"grapevine/agent/api"
	"grapevine/agent/membership"
)

// neededNode is a Drainer that needs force.
type neededNode struct{}

func (neededNode) Drain(_ context.Context, r api.DrainRequest) error {
	if r.Force {
		return nil
	}
	return &membership.RefusedError{Reason: "no other node is ready"}
}

func (neededNode) Undrain(context.Context) error { return nil }

func (neededNode) State(context.Context, string) api.DrainState {
	return api.DrainState{Since: time.Now(), Done: true, Unmoved: []string{"no other node is ready"}}
}

func (neededNode) DrainAndLeave(ctx context.Context, accept []string, leave func(context.Context) error) error {
	if len(accept) > 0 {
		return &membership.RefusedError{Reason: "unknown loss " + accept[0]}
	}
	return leave(ctx)
}
