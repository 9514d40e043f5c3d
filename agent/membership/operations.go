// Package membership describes the nodes of a cluster, and serves the API's operations on them: members, voters, join tokens, keys and
// conflicting histories. Package cluster does the work, behind the interface Cluster.
package membership

import (
	"slices"

	"grapevine/agent/operation"
	"grapevine/agent/operation/endpoint"
)

// Handler serves the operations on a cluster's members.
type Handler struct {
	Cluster Cluster
	Drainer Drainer
	// Alone means that the node is in no cluster. Cluster then has only this node, and refuses all changes.
	Alone bool
}

// Operations returns the operations on a cluster's members.
func Operations(h *Handler) []operation.Operation {
	return slices.Concat(memberOperations(h), voterOperations(h), recoveryOperations(h), admissionOperations(h))
}

func memberOperations(h *Handler) []operation.Operation {
	return []operation.Operation{
		{
			Endpoint: endpoint.ListMembers, Serve: h.members,
			Summary:   "The nodes of the cluster",
			Text:      "As the node that answers knows them, without contacting other nodes. A node that is in no cluster lists only itself.",
			Responses: operation.Responses(MemberList{}, "the nodes"),
		},
		{
			Endpoint: endpoint.JoinMembers, Serve: operation.WithDocument(h.join),
			Summary: "Contact nodes of the cluster",
			Text: "For a node that has lost contact because the other nodes' addresses have changed. It doesn't make a node a member of a cluster: " +
				"agent run --join does that.",
			Params:    operation.OnlyTimeout,
			Body:      operation.SmallBody(Joining{}),
			Responses: operation.Responses(Joined{}, "at least one of the nodes answered", operation.BadRequest, operation.Refused, operation.Unreachable, operation.Unknown),
		},
		{
			Endpoint: endpoint.Leave, Serve: operation.WithOptional(h.leave),
			Summary: "Take this node out of the cluster",
			Text: "The node is first drained, with the refusals of POST /v1/drain, and a voter hands over its vote. Afterwards the agent stops. " +
				"If the node can't leave, it is drained only if it was before.",
			Params:    []operation.Param{{Name: "timeout", Text: "how long the request may take, including the drain; 5m by default, at most 10m"}},
			Body:      operation.SmallBody(Leaving{}),
			Responses: operation.ChangeResponses(Gone{}, "the node has left, and its agent stops"),
		},
		{
			Endpoint: endpoint.RemoveMember, Serve: h.forceLeave,
			Summary:   "Take another node out of the cluster",
			Text:      "For a node that can't leave on its own. A live node is refused, unless it is revoked.",
			Params:    []operation.Param{operation.Switch("revoke", "1: refuse its certificate from now on"), operation.TimeoutParam},
			Responses: operation.ChangeResponses(Gone{}, "the node is no longer a member", operation.NoSuchNode),
		},
		{
			Endpoint: endpoint.ProbeReachability, Serve: h.reachability,
			Summary:   "Which nodes can reach each other",
			Text:      "Each live node probes every other one, over UDP, over TCP and, if both are voters or learners, over the Raft connection.",
			Params:    operation.OnlyTimeout,
			Responses: operation.Responses(Reachability{}, "the result of each probe", operation.BadRequest, operation.TimedOut),
		},
	}
}

func voterOperations(h *Handler) []operation.Operation {
	return []operation.Operation{
		{
			Endpoint: endpoint.ListPeers, Serve: h.peers,
			Summary:   "The voters and learners",
			Params:    operation.OnlyTimeout,
			Responses: operation.Responses(PeerList{}, "the peers", operation.BadRequest, operation.NoQuorum, operation.TimedOut),
		},
		{
			Endpoint: endpoint.TransferLeadership, Serve: operation.WithOptional(h.transferLeadership),
			Summary:   "Make another voter the leader",
			Params:    operation.OnlyTimeout,
			Body:      operation.SmallBody(Transfer{}),
			Responses: operation.ChangeResponses(Leadership{}, "the new leader", operation.NoSuchNode),
		},
		{
			Endpoint: endpoint.Promote, Serve: h.promote,
			Summary:   "Make a node a voter",
			Text:      "The node must be allowed to vote. This undoes demote.",
			Params:    operation.OnlyTimeout,
			Body:      operation.SmallBody(Voter{}),
			Responses: operation.ChangeResponses(RoleChange{}, "the node is a voter", operation.NoSuchNode),
		},
		{
			Endpoint: endpoint.Demote, Serve: h.demote,
			Summary:   "Make a voter a learner",
			Text:      "It gets no vote until it is promoted again, or leaves. Refused if the remaining voters could not write.",
			Params:    operation.OnlyTimeout,
			Body:      operation.SmallBody(Voter{}),
			Responses: operation.ChangeResponses(RoleChange{}, "the node no longer votes", operation.NoSuchNode),
		},
	}
}

// recoveryOperations are for a cluster that has lost a majority of its voters.
func recoveryOperations(h *Handler) []operation.Operation {
	return []operation.Operation{
		{
			Endpoint: endpoint.PlanRecovery, Serve: h.planRecovery,
			Summary:   "What a recovery would do",
			Text:      "Asks all live nodes for their revisions. Like the recovery itself, this is refused while the cluster has a leader, or if the recovery should run on another node.",
			Params:    operation.OnlyTimeout,
			Responses: operation.Responses(Recovery{}, "the plan", operation.BadRequest, operation.Refused, operation.TimedOut),
		},
		{
			Endpoint: endpoint.Recover, Serve: operation.WithOptional(h.recoverCluster),
			Summary: "Make this node the only voter",
			Text: "For a cluster that has permanently lost a majority of its voters. Begins the next epoch with the data of this node. Data that no reachable " +
				"node has is lost.",
			Params:    operation.OnlyTimeout,
			Body:      operation.SmallBody(operation.Nothing{}),
			Responses: operation.ChangeResponses(Recovery{}, "this node is the leader"),
		},
	}
}

func admissionOperations(h *Handler) []operation.Operation {
	return []operation.Operation{
		{
			Endpoint: endpoint.CreateToken, Serve: operation.WithOptional(h.createToken),
			Summary:   "Make a join token",
			Text:      "Anyone with the token can join a node with the token's role.",
			Params:    operation.OnlyTimeout,
			Body:      operation.SmallBody(TokenRequest{}),
			Responses: operation.ChangeResponses(NewToken{}, "the token"),
		},
		{
			Endpoint: endpoint.ListTokens, Serve: h.tokens,
			Summary:   "The join tokens",
			Params:    operation.OnlyTimeout,
			Responses: operation.Responses(TokenList{}, "the tokens, without their secrets", operation.BadRequest, operation.TimedOut),
		},
		{
			Endpoint: endpoint.RevokeToken, Serve: h.revokeToken,
			Summary:   "Revoke a join token",
			Params:    operation.OnlyTimeout,
			Responses: operation.ChangeResponses(Revoked{}, "no node can join with it any more", operation.NoSuchToken),
		},
		{
			Endpoint: endpoint.ListAlarms, Serve: h.conflicts,
			Summary:   "The nodes whose history conflicts with the answering node's",
			Responses: operation.Responses(ConflictList{}, "the conflicts", operation.Refused),
		},
		{
			Endpoint: endpoint.ShowAlarm, Serve: h.difference,
			Summary:   "How another node's data differs",
			Text:      "The difference is listed key by key, without the keys that nodes write about themselves.",
			Params:    operation.OnlyTimeout,
			Responses: operation.Responses(Difference{}, "the difference", operation.BadRequest, operation.NoSuchNode, operation.Refused, operation.Unreachable, operation.TimedOut),
		},
		{
			Endpoint: endpoint.SettleAlarm, Serve: operation.WithDocument(h.settle),
			Summary: "Resolve a conflict",
			Text: "Replaces the other node's history by the cluster's. The old history is kept beside the node's store, and the node's data can first be " +
				"written to the cluster as one new revision. Only alarms that the leader has can be resolved.",
			Params:    operation.OnlyTimeout,
			Body:      operation.SmallBody(Settling{}),
			Responses: operation.ChangeResponses(Settled{}, "the conflict is resolved", operation.NoSuchNode),
		},
		{
			Endpoint: endpoint.ReadKeyring, Serve: h.keyring,
			Summary:   "Which gossip keys the nodes have",
			Text:      "Only the ids of the keys are shown, never the keys themselves.",
			Params:    operation.OnlyTimeout,
			Responses: operation.Responses(Keyring{}, "the keys, and which nodes have them", operation.BadRequest, operation.Refused, operation.TimedOut),
		},
		{
			Endpoint: endpoint.RotateKeys, Serve: operation.WithOptional(h.rotateKeys),
			Summary: "Replace the gossip key",
			Text: "This happens in phases, each of which starts once all live nodes have finished the one before. The response comes when the rotation is " +
				"complete, or shortly before the timeout; the rotation then continues in the background.",
			Params:    operation.OnlyTimeout,
			Body:      operation.SmallBody(operation.Nothing{}),
			Responses: operation.ChangeResponses(Keyring{}, "the progress of the rotation"),
		},
		{
			Endpoint: endpoint.ListCertificates, Serve: h.certificates,
			Summary:   "The certificates of the cluster's CA and of this node",
			Responses: operation.Responses(CertificateList{}, "the certificates"),
		},
	}
}
