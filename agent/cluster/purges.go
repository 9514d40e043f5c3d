package cluster

import (
	"context"
	"errors"
	"net/http"
	"time"

	"grapevine/agent/internal/calls"
	"grapevine/internal/feature/purge"
)

const purgeTimeout = 3 * time.Second

// PurgeLink returns the way from n to the other gateways, for purges of the response cache.
func PurgeLink(n *Node) purge.Link { return purgeLink{n} }

// InvalidationLink is like PurgeLink, for the URLs that writes have invalidated.
func InvalidationLink(n *Node) purge.BatchLink { return purgeLink{n} }

type purgeLink struct{ n *Node }

func (l purgeLink) Gateways() (map[string]string, <-chan struct{}) {
	nodes, changed := l.n.Gateways()
	names := make(map[string]string, len(nodes))
	for _, node := range nodes {
		names[node.ID] = node.Name
	}
	return names, changed
}

var (
	_ purge.AbsentLink = purgeLink{}
	_ purge.RelayLink  = purgeLink{}
)

func (l purgeLink) Relays(node string) bool { return !l.n.IsReadOnly(node) }

func (l purgeLink) Absent() (names []string, cutOff bool) {
	absent, cutOff := l.n.AbsentGateways()
	m, err := l.n.in()
	if len(absent) == 0 && (err != nil || l.n.Joining() && len(m.others()) == 0) { // it has met no other node yet
		return []string{"all other nodes"}, true
	}
	return nodeNames(absent), cutOff
}

func (l purgeLink) Call(ctx context.Context, node string, own purge.Message) (purge.Message, error) {
	m, err := l.n.in()
	if err != nil {
		return purge.Message{}, err
	}
	client, readOnly := m.clientFor(node)
	answer, err := calls.Purges.Within(purgeTimeout).Do(ctx, client, byID(node), own)
	if readOnly {
		answer = withoutPurges(answer)
	}
	if errors.Is(err, statusError(http.StatusNotFound)) { // an earlier release has no cache, so it lacks nothing
		return purge.Message{Heads: own.Heads}, nil
	}
	return answer, err
}

func (l purgeLink) Send(ctx context.Context, node string, b purge.Batch) error {
	m, err := l.n.in()
	if err != nil {
		return err
	}
	client, _ := m.clientFor(node)
	_, err = calls.Invalidations.Within(purgeTimeout).Do(ctx, client, byID(node), b)
	return err
}
