package cluster

import (
	"context"
	"time"

	"grapevine/agent/internal/calls"
	"grapevine/internal/feature/usage"
)

// usageTimeout limits a call with the counts of rate limits.
const usageTimeout = 3 * time.Second

// UsageLink returns the way from n to the other gateways, for the counts of rate limits.
func UsageLink(n *Node) usage.Link { return usageLink{n} }

type usageLink struct{ n *Node }

func (l usageLink) Nodes() (self string, living []string, changed <-chan struct{}) {
	nodes, changed := l.n.Gateways()
	for _, node := range nodes {
		living = append(living, node.ID)
	}
	return l.n.o.ID, living, changed
}

func (l usageLink) Report(ctx context.Context, node string, r usage.Report) error {
	m, err := l.n.in()
	if err == nil {
		_, err = askAny(ctx, m.roster, calls.Usage.Within(usageTimeout), node, r)
	}
	return err
}

func (l usageLink) Fetch(ctx context.Context, node string, q usage.Query) (usage.Page, error) {
	m, err := l.n.in()
	if err != nil {
		return usage.Page{}, err
	}
	return askAny(ctx, m.roster, calls.UsagePage.Within(usageTimeout), node, q)
}
