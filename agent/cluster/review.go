package cluster

import (
	"context"
	"errors"
	"net/http"

	"grapevine/agent/internal/calls"
	"grapevine/internal/feature/review"
	"grapevine/kv"
)

// AskReview asks another node what a write would do together with its files.
func (n *Node) AskReview(ctx context.Context, node kv.OwnerID, q review.Question) (review.Answer, error) {
	m, err := n.in()
	if err != nil {
		return review.Answer{}, err
	}
	answer, err := askAny(ctx, m.roster, calls.Review, node, q)
	if errors.Is(err, statusError(http.StatusNotFound)) { // it has been downgraded, and so counts as having no files
		return review.Answer{}, nil
	}
	return answer, err
}
