package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"grapevine/agent/internal/calls"
	"grapevine/agent/stats"
)

// AskStats: see stats.Options.Ask.
func (n *Node) AskStats(ctx context.Context, node string, r stats.Request) (report stats.Report, err error) {
	m, err := n.in()
	if err != nil {
		return report, err
	}
	member, known := m.find(node)
	if !known || !alive(member) || node == n.o.ID {
		return report, fmt.Errorf("%s does not see the node as alive", n.o.Name)
	}
	report, err = askAny(ctx, m.roster, calls.Stats, member.ID, r)
	if errors.Is(err, statusError(http.StatusNotFound)) {
		err = fmt.Errorf("version %s reports no statistics; upgrade the node", member.Version)
	}
	return report, err
}
