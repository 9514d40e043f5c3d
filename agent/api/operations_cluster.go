package api

import (
	"net/http"

	"grapevine/agent/access"
	"grapevine/internal/operation"
)

func memberOperations(a *API) []operation.Operation {
	return []operation.Operation{
		{
			Name: "listMembers", Method: http.MethodGet, Path: "/v1/members", Serve: a.members,
			Role: access.RoleRead, Scope: operation.AllKeys,
			Summary:   "The nodes of the cluster",
			Text:      "As the node that answers knows them, without contacting other nodes. A node that is in no cluster lists only itself.",
			Responses: []operation.Response{{Status: 200, Text: "the nodes", Document: MemberList{}}},
		},
		{
			Name: "joinMembers", Method: http.MethodPost, Path: "/v1/members/join", Serve: a.join,
			Role: access.RoleAdmin, Scope: operation.AllKeys,
			Summary: "Contact nodes of the cluster",
			Text: "For a node that has lost contact because the other nodes' addresses have changed. It doesn't make a node a member of a cluster: " +
				"agent run --join does that.",
			Params:    []operation.Param{operation.TimeoutParam},
			Body:      &operation.Body{Types: []string{operation.TypeJSON}, Document: Joining{}, Limit: operation.MaxSmallBody},
			Responses: []operation.Response{{Status: 200, Text: "at least one of the nodes answered", Document: Joined{}}, operation.BadRequest, operation.Refused, operation.Unreachable, operation.Unknown},
		},
		{
			Name: "leave", Method: http.MethodPost, Path: "/v1/leave", Serve: a.leave,
			Role: access.RoleAdmin, Scope: operation.AllKeys,
			Summary:   "Take this node out of the cluster",
			Text:      "A voter hands over its vote first. Afterwards the agent stops.",
			Params:    []operation.Param{operation.TimeoutParam},
			Body:      &operation.Body{Types: []string{operation.TypeJSON}, Document: Nothing{}, Limit: operation.MaxSmallBody},
			Responses: operation.ChangeResponses(Gone{}, "the node has left, and its agent stops"),
		},
		{
			Name: "removeMember", Method: http.MethodDelete, Path: "/v1/members/{node}", Serve: a.forceLeave,
			Role: access.RoleAdmin, Scope: operation.AllKeys,
			Summary:   "Take another node out of the cluster",
			Text:      "For a node that can't leave on its own. A live node is refused, unless it is revoked.",
			Params:    []operation.Param{{Name: "revoke", Text: "1: refuse its certificate from now on", Values: operation.SwitchValues()}, operation.TimeoutParam},
			Responses: operation.ChangeResponses(Gone{}, "the node is no longer a member", operation.NoSuchNode),
		},
		{
			Name: "probeReachability", Method: http.MethodGet, Path: "/v1/reachability", Serve: a.reachability,
			Role: access.RoleRead, Scope: operation.AllKeys,
			Summary:   "Which nodes can reach each other",
			Text:      "Each live node probes every other one, over UDP, over TCP and, if both are voters or learners, over the Raft connection.",
			Params:    []operation.Param{operation.TimeoutParam},
			Responses: []operation.Response{{Status: 200, Text: "the result of each probe", Document: Reachability{}}, operation.BadRequest, operation.TimedOut},
		},
	}
}

func voterOperations(a *API) []operation.Operation {
	return []operation.Operation{
		{
			Name: "listPeers", Method: http.MethodGet, Path: "/v1/raft/peers", Serve: a.peers,
			Role: access.RoleRead, Scope: operation.AllKeys,
			Summary:   "The voters and learners",
			Params:    []operation.Param{operation.TimeoutParam},
			Responses: []operation.Response{{Status: 200, Text: "the peers", Document: PeerList{}}, operation.BadRequest, operation.NoQuorum, operation.TimedOut},
		},
		{
			Name: "transferLeadership", Method: http.MethodPost, Path: "/v1/raft/transfer-leadership", Serve: a.transferLeadership,
			Role: access.RoleAdmin, Scope: operation.AllKeys,
			Summary:   "Make another voter the leader",
			Params:    []operation.Param{operation.TimeoutParam},
			Body:      &operation.Body{Types: []string{operation.TypeJSON}, Document: Transfer{}, Limit: operation.MaxSmallBody},
			Responses: operation.ChangeResponses(Leadership{}, "the new leader", operation.NoSuchNode),
		},
		{
			Name: "promote", Method: http.MethodPost, Path: "/v1/raft/promote", Serve: a.promote,
			Role: access.RoleAdmin, Scope: operation.AllKeys,
			Summary:   "Make a node a voter",
			Text:      "The node must be allowed to vote. This undoes demote.",
			Params:    []operation.Param{operation.TimeoutParam},
			Body:      &operation.Body{Types: []string{operation.TypeJSON}, Document: Voter{}, Limit: operation.MaxSmallBody},
			Responses: operation.ChangeResponses(RoleChange{}, "the node is a voter", operation.NoSuchNode),
		},
		{
			Name: "demote", Method: http.MethodPost, Path: "/v1/raft/demote", Serve: a.demote,
			Role: access.RoleAdmin, Scope: operation.AllKeys,
			Summary:   "Make a voter a learner",
			Text:      "It gets no vote until it is promoted again, or leaves. Refused if the remaining voters could not write.",
			Params:    []operation.Param{operation.TimeoutParam},
			Body:      &operation.Body{Types: []string{operation.TypeJSON}, Document: Voter{}, Limit: operation.MaxSmallBody},
			Responses: operation.ChangeResponses(RoleChange{}, "the node no longer votes", operation.NoSuchNode),
		},
	}
}

// recoveryOperations are for a cluster that has lost a majority of its voters.
func recoveryOperations(a *API) []operation.Operation {
	return []operation.Operation{
		{
			Name: "planRecovery", Method: http.MethodGet, Path: "/v1/raft/recovery", Serve: a.planRecovery,
			Role: access.RoleRead, Scope: operation.AllKeys,
			Summary:   "What a recovery would do",
			Text:      "Asks all live nodes for their revisions. Like the recovery itself, this is refused while the cluster has a leader, or if the recovery should run on another node.",
			Params:    []operation.Param{operation.TimeoutParam},
			Responses: []operation.Response{{Status: 200, Text: "the plan", Document: Recovery{}}, operation.BadRequest, operation.Refused, operation.TimedOut},
		},
		{
			Name: "recover", Method: http.MethodPost, Path: "/v1/raft/recovery", Serve: a.recoverCluster,
			Role: access.RoleAdmin, Scope: operation.AllKeys,
			Summary: "Make this node the only voter",
			Text: "For a cluster that has permanently lost a majority of its voters. Begins the next epoch with the data of this node. Data that no reachable " +
				"node has is lost.",
			Params:    []operation.Param{operation.TimeoutParam},
			Body:      &operation.Body{Types: []string{operation.TypeJSON}, Document: Nothing{}, Limit: operation.MaxSmallBody},
			Responses: operation.ChangeResponses(Recovery{}, "this node is the leader"),
		},
	}
}

func admissionOperations(a *API) []operation.Operation {
	return []operation.Operation{
		{
			Name: "createToken", Method: http.MethodPost, Path: "/v1/tokens", Serve: a.createToken,
			Role: access.RoleAdmin, Scope: operation.AllKeys,
			Summary:   "Make a join token",
			Text:      "Anyone with the token can join a node with the token's role.",
			Params:    []operation.Param{operation.TimeoutParam},
			Body:      &operation.Body{Types: []string{operation.TypeJSON}, Document: TokenRequest{}, Limit: operation.MaxSmallBody},
			Responses: operation.ChangeResponses(NewToken{}, "the token"),
		},
		{
			Name: "listTokens", Method: http.MethodGet, Path: "/v1/tokens", Serve: a.tokens,
			Role: access.RoleAdmin, Scope: operation.AllKeys,
			Summary:   "The join tokens",
			Params:    []operation.Param{operation.TimeoutParam},
			Responses: []operation.Response{{Status: 200, Text: "the tokens, without their secrets", Document: TokenList{}}, operation.BadRequest, operation.TimedOut},
		},
		{
			Name: "revokeToken", Method: http.MethodDelete, Path: "/v1/tokens/{id}", Serve: a.revokeToken,
			Role: access.RoleAdmin, Scope: operation.AllKeys,
			Summary:   "Revoke a join token",
			Params:    []operation.Param{operation.TimeoutParam},
			Responses: operation.ChangeResponses(Revoked{}, "no node can join with it any more", operation.NoSuchToken),
		},
		{
			Name: "listAlarms", Method: http.MethodGet, Path: "/v1/alarms", Serve: a.alarms,
			Role: access.RoleRead, Scope: operation.AllKeys,
			Summary:   "The nodes whose history contradicts the answering node's",
			Responses: []operation.Response{{Status: 200, Text: "the contradictions", Document: AlarmList{}}, operation.Refused},
		},
		{
			Name: "showAlarm", Method: http.MethodGet, Path: "/v1/alarms/{node}", Serve: a.difference,
			Role: access.RoleRead, Scope: operation.AllKeys,
			Summary:   "How another node's data differs",
			Text:      "The difference is listed key by key, without the keys that nodes write about themselves.",
			Params:    []operation.Param{operation.TimeoutParam},
			Responses: []operation.Response{{Status: 200, Text: "the difference", Document: Difference{}}, operation.BadRequest, operation.NoSuchNode, operation.Refused, operation.Unreachable, operation.TimedOut},
		},
		{
			Name: "settleAlarm", Method: http.MethodPost, Path: "/v1/alarms/{node}", Serve: a.settle,
			Role: access.RoleAdmin, Scope: operation.AllKeys,
			Summary: "Settle a contradiction",
			Text: "Replaces the other node's history by the cluster's. The old history is kept beside the node's store, and the node's data can first be " +
				"written to the cluster as one new revision. Only alarms that the leader has can be settled.",
			Params:    []operation.Param{operation.TimeoutParam},
			Body:      &operation.Body{Types: []string{operation.TypeJSON}, Document: Settling{}, Limit: operation.MaxSmallBody},
			Responses: operation.ChangeResponses(Settled{}, "the contradiction is settled", operation.NoSuchNode),
		},
		{
			Name: "readKeyring", Method: http.MethodGet, Path: "/v1/keyring", Serve: a.keyring,
			Role: access.RoleRead, Scope: operation.AllKeys,
			Summary:   "Which gossip keys the nodes have",
			Text:      "Only the ids of the keys are shown, never the keys themselves.",
			Params:    []operation.Param{operation.TimeoutParam},
			Responses: []operation.Response{{Status: 200, Text: "the keys, and which nodes have them", Document: Keyring{}}, operation.BadRequest, operation.Refused, operation.TimedOut},
		},
		{
			Name: "rotateKeys", Method: http.MethodPost, Path: "/v1/keyring/rotate", Serve: a.rotateKeys,
			Role: access.RoleAdmin, Scope: operation.AllKeys,
			Summary: "Replace the gossip key",
			Text: "This happens in phases, each of which starts once all live nodes have finished the one before. The response comes when the rotation is " +
				"complete, or shortly before the timeout; the rotation then continues in the background.",
			Params:    []operation.Param{operation.TimeoutParam},
			Body:      &operation.Body{Types: []string{operation.TypeJSON}, Document: Nothing{}, Limit: operation.MaxSmallBody},
			Responses: operation.ChangeResponses(Keyring{}, "the progress of the rotation"),
		},
		{
			Name: "listCertificates", Method: http.MethodGet, Path: "/v1/certificates", Serve: a.certificates,
			Role: access.RoleRead, Scope: operation.AllKeys,
			Summary:   "The certificates of the cluster's CA and of this node",
			Responses: []operation.Response{{Status: 200, Text: "the certificates", Document: CertificateList{}}},
		},
	}
}
