package cluster

import (
	"context"
	"errors"
	"net/http"

	"grapevine/agent/internal/calls"
	"grapevine/internal/feature/tail"
)

// AskTail asks another node for its live requests or recent failures. Nodes serve this from feature level 2.
func (n *Node) AskTail(ctx context.Context, node string, r tail.Request) (tail.Batch, error) {
	m, err := n.in()
	if err != nil {
		return tail.Batch{}, err
	}
	batch, err := askAny(ctx, m.roster, calls.Tail, node, r)
	if errors.Is(err, statusError(http.StatusNotFound)) {
		err = errors.New("its version is too old to report requests; upgrade the node")
	}
	return batch, err
}
