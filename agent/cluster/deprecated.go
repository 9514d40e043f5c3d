package cluster

import (
	"context"
	"encoding/json"

	"grapevine/agent/events"
	"grapevine/agent/jwks"
	"grapevine/agent/stats"
	"grapevine/internal/feature/eventservice"
	"grapevine/internal/feature/keysetservice"
	"grapevine/internal/feature/purge"
	"grapevine/internal/feature/purge/purgeservice"
	"grapevine/internal/feature/revocation/revocationservice"
	"grapevine/internal/feature/rollout"
	"grapevine/internal/feature/rollout/rolloutservice"
	"grapevine/internal/feature/statsservice"
	"grapevine/internal/feature/tail"
	"grapevine/internal/feature/tail/tailservice"
	"grapevine/internal/feature/usage"
	"grapevine/internal/feature/usage/usageservice"
	"grapevine/internal/peer"
)

// This file has the exported names that tie features to a Node. The agent doesn't use them: its features declare their own
// calls, and reach other nodes through Node.Link. Add nothing here.

// serveHooks lets other nodes call the hooks of o.
func serveHooks(r *peer.Router, o Options) {
	keysetservice.Call.Serve(r, o.AnswerKeys)
	statsservice.Call.Serve(r, o.AnswerStats)
	revocationservice.CallRenew.Serve(r, o.RenewSession)
	if o.Events != nil {
		eventservice.Serve(r, o.Events)
	}
}

// Events returns the cluster for this node's recorder of events.
func (n *Node) Events() events.Cluster { return eventservice.Cluster{Cluster: n.Link()} }

// AskKeys: see jwks.Cluster.
func (n *Node) AskKeys(ctx context.Context, q jwks.Question) (jwks.Answer, error) {
	return keysetservice.Call.AskLeader(ctx, n.Link(), q)
}

// AskStats: see stats.Options.Ask.
func (n *Node) AskStats(ctx context.Context, node string, r stats.Request) (stats.Report, error) {
	return statsservice.Ask(ctx, n.Link(), n.o.Name, node, r)
}

// AskTail asks another node for its live requests or recent failures. Nodes serve this from feature level 2.
//
// Deprecated: Its types are internal, and the agent no longer needs it.
func (n *Node) AskTail(ctx context.Context, node string, r tail.Request) (tail.Batch, error) {
	return tailservice.Ask(ctx, n.Link(), node, r)
}

// RenewSession: see login.Cluster.
func (n *Node) RenewSession(ctx context.Context, session string, request json.RawMessage) (answer json.RawMessage, alone func() bool) {
	return revocationservice.Renew(ctx, n.Link(), n.ReadOnly(), session, request)
}

// PurgeLink returns the way from n to the other gateways, for purges of the response cache.
//
// Deprecated: Its types are internal, and the agent no longer needs it.
func PurgeLink(n *Node) purge.Link { return purgeservice.Link{Cluster: n.Link()} }

// UsageLink returns the way from n to the other gateways, for the counts of rate limits.
//
// Deprecated: Its types are internal, and the agent no longer needs it.
func UsageLink(n *Node) usage.Link { return usageservice.Link{Self: n.o.ID, Peers: n.Link()} }

// CanaryLink is the way from a node to the others, for canaries.
//
// Deprecated: Its types are internal, and the agent no longer needs it.
type CanaryLink struct{ Node *Node }

// Members returns the nodes that have not left.
func (l CanaryLink) Members() []rolloutservice.Member { return rolloutservice.Members(l.Node.Link()) }

// Ask calls the gateway of another node.
func (l CanaryLink) Ask(ctx context.Context, node string, q rollout.Question) (rollout.Report, error) {
	return rolloutservice.CallReport.Ask(ctx, l.Node.Link(), node, q)
}

// AskProgress returns the measurement of another node.
func (l CanaryLink) AskProgress(ctx context.Context, node string) (rolloutservice.Progress, error) {
	return rolloutservice.CallProgress.Ask(ctx, l.Node.Link(), node, peer.None{})
}
