package cluster

import (
	"context"

	"grapevine/agent/internal/calls"
	"grapevine/internal/feature/rollout"
	"grapevine/internal/feature/rollout/rolloutservice"
	"grapevine/internal/peer"
	"grapevine/kv/gossip"
)

// CanaryLink is the way from a node to the others, for canaries. See rolloutservice.Options.
type CanaryLink struct{ Node *Node }

// Members returns the nodes that have not left.
func (l CanaryLink) Members() (members []rolloutservice.Member) {
	m, err := l.Node.in()
	if err != nil {
		return nil
	}
	leader := m.lead.node()
	for member := range m.gossip.EachMember() {
		if member.Status != gossip.Left {
			members = append(members, rolloutservice.Member{
				Node:  rollout.Node{ID: string(member.ID), Name: member.Name, Region: member.Region},
				Alive: alive(member), Gateway: !member.NoGateway, Voter: member.Role == gossip.Voter || member.ID == leader, Leader: member.ID == leader,
				ReadOnly: member.ReadOnly,
			})
		}
	}
	return members
}

// Ask calls the gateway of another node.
func (l CanaryLink) Ask(ctx context.Context, node string, q rollout.Question) (rollout.Report, error) {
	m, err := l.Node.in()
	if err != nil {
		return rollout.Report{}, err
	}
	return askAny(ctx, m.roster, calls.Canary, node, q)
}

// AskProgress returns the measurement of another node.
func (l CanaryLink) AskProgress(ctx context.Context, node string) (rolloutservice.Progress, error) {
	m, err := l.Node.in()
	if err != nil {
		return rolloutservice.Progress{}, err
	}
	return calls.CanaryProgress.Do(ctx, m.client, byID(node), peer.None{})
}
