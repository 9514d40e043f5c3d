package cluster

import (
	"context"
	"errors"
	"net/http"

	"grapevine/agent/internal/calls"
	"grapevine/agent/internal/reviewing"
	"grapevine/kv"
)

// AskReview asks another node what a write would do together with its files.
func (n *Node) AskReview(ctx context.Context, node kv.OwnerID, q reviewing.Question) (reviewing.Answer, error) {
	m, err := n.in()
	if err != nil {
		return reviewing.Answer{}, err
	}
	answer, err := askAny(ctx, m.roster, calls.Review, node, q)
	if errors.Is(err, statusError(http.StatusNotFound)) { // it has been downgraded, and so counts as having no files
		return reviewing.Answer{}, nil
	}
	return answer, err
}
