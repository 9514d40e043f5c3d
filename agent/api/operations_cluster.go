package api

import (
	"net/http"

	"grapevine/agent/access"
)

func memberOperations(a *API) []operation {
	return []operation{
		{
			name: "listMembers", method: http.MethodGet, path: "/v1/members", serve: a.members,
			role: access.RoleRead, scope: allKeys,
			summary: "The nodes of the cluster",
			text:    "As the node that answers knows them, without contacting other nodes. A node that is in no cluster lists only itself.",
			answers: []answer{{status: 200, text: "the nodes", document: MemberList{}}},
		},
		{
			name: "joinMembers", method: http.MethodPost, path: "/v1/members/join", serve: a.join,
			role: access.RoleAdmin, scope: allKeys,
			summary: "Contact nodes of the cluster",
			text: "For a node that has lost contact because the other nodes' addresses have changed. It doesn't make a node a member of a cluster: " +
				"agent run --join does that.",
			params:  []param{timeoutParam},
			body:    &body{types: []string{typeJSON}, document: Joining{}, limit: maxSmallBody},
			answers: []answer{{status: 200, text: "at least one of the nodes answered", document: Joined{}}, badRequest, refused, unreachable, unknown},
		},
		{
			name: "leave", method: http.MethodPost, path: "/v1/leave", serve: a.leave,
			role: access.RoleAdmin, scope: allKeys,
			summary: "Take this node out of the cluster",
			text:    "A voter hands over its vote first. Afterwards the agent stops.",
			params:  []param{timeoutParam},
			body:    &body{types: []string{typeJSON}, document: Nothing{}, limit: maxSmallBody},
			answers: changeAnswers(Gone{}, "the node has left, and its agent stops"),
		},
		{
			name: "removeMember", method: http.MethodDelete, path: "/v1/members/{node}", serve: a.forceLeave,
			role: access.RoleAdmin, scope: allKeys,
			summary: "Take another node out of the cluster",
			text:    "For a node that can't leave on its own. A live node is refused, unless it is revoked.",
			params:  []param{{name: "revoke", text: "1: refuse its certificate from now on", values: switchValues()}, timeoutParam},
			answers: changeAnswers(Gone{}, "the node is no longer a member", noSuchNode),
		},
		{
			name: "probeReachability", method: http.MethodGet, path: "/v1/reachability", serve: a.reachability,
			role: access.RoleRead, scope: allKeys,
			summary: "Which nodes can reach each other",
			text:    "Each live node probes every other one, over UDP, over TCP and, if both are voters or learners, over the Raft connection.",
			params:  []param{timeoutParam},
			answers: []answer{{status: 200, text: "the result of each probe", document: Reachability{}}, badRequest, timedOut},
		},
	}
}

func voterOperations(a *API) []operation {
	return []operation{
		{
			name: "listPeers", method: http.MethodGet, path: "/v1/raft/peers", serve: a.peers,
			role: access.RoleRead, scope: allKeys,
			summary: "The voters and learners",
			params:  []param{timeoutParam},
			answers: []answer{{status: 200, text: "the peers", document: PeerList{}}, badRequest, noQuorum, timedOut},
		},
		{
			name: "transferLeadership", method: http.MethodPost, path: "/v1/raft/transfer-leadership", serve: a.transferLeadership,
			role: access.RoleAdmin, scope: allKeys,
			summary: "Make another voter the leader",
			params:  []param{timeoutParam},
			body:    &body{types: []string{typeJSON}, document: Transfer{}, limit: maxSmallBody},
			answers: changeAnswers(Leadership{}, "the new leader", noSuchNode),
		},
		{
			name: "promote", method: http.MethodPost, path: "/v1/raft/promote", serve: a.promote,
			role: access.RoleAdmin, scope: allKeys,
			summary: "Make a node a voter",
			text:    "The node must be allowed to vote. This undoes demote.",
			params:  []param{timeoutParam},
			body:    &body{types: []string{typeJSON}, document: Voter{}, limit: maxSmallBody},
			answers: changeAnswers(RoleChange{}, "the node is a voter", noSuchNode),
		},
		{
			name: "demote", method: http.MethodPost, path: "/v1/raft/demote", serve: a.demote,
			role: access.RoleAdmin, scope: allKeys,
			summary: "Make a voter a learner",
			text:    "It gets no vote until it is promoted again, or leaves. Refused if the remaining voters could not write.",
			params:  []param{timeoutParam},
			body:    &body{types: []string{typeJSON}, document: Voter{}, limit: maxSmallBody},
			answers: changeAnswers(RoleChange{}, "the node no longer votes", noSuchNode),
		},
	}
}

// recoveryOperations are for a cluster that has lost a majority of its voters.
func recoveryOperations(a *API) []operation {
	return []operation{
		{
			name: "planRecovery", method: http.MethodGet, path: "/v1/raft/recovery", serve: a.planRecovery,
			role: access.RoleRead, scope: allKeys,
			summary: "What a recovery would do",
			text:    "Asks all live nodes for their revisions. Like the recovery itself, this is refused while the cluster has a leader, or if the recovery should run on another node.",
			params:  []param{timeoutParam},
			answers: []answer{{status: 200, text: "the plan", document: Recovery{}}, badRequest, refused, timedOut},
		},
		{
			name: "recover", method: http.MethodPost, path: "/v1/raft/recovery", serve: a.recoverCluster,
			role: access.RoleAdmin, scope: allKeys,
			summary: "Make this node the only voter",
			text: "For a cluster that has permanently lost a majority of its voters. Begins the next epoch with the data of this node. Data that no reachable " +
				"node has is lost.",
			params:  []param{timeoutParam},
			body:    &body{types: []string{typeJSON}, document: Nothing{}, limit: maxSmallBody},
			answers: changeAnswers(Recovery{}, "this node is the leader"),
		},
	}
}

func admissionOperations(a *API) []operation {
	return []operation{
		{
			name: "createToken", method: http.MethodPost, path: "/v1/tokens", serve: a.createToken,
			role: access.RoleAdmin, scope: allKeys,
			summary: "Make a join token",
			text:    "Anyone with the token can join a node with the token's role.",
			params:  []param{timeoutParam},
			body:    &body{types: []string{typeJSON}, document: TokenRequest{}, limit: maxSmallBody},
			answers: changeAnswers(NewToken{}, "the token"),
		},
		{
			name: "listTokens", method: http.MethodGet, path: "/v1/tokens", serve: a.tokens,
			role: access.RoleAdmin, scope: allKeys,
			summary: "The join tokens",
			params:  []param{timeoutParam},
			answers: []answer{{status: 200, text: "the tokens, without their secrets", document: TokenList{}}, badRequest, timedOut},
		},
		{
			name: "revokeToken", method: http.MethodDelete, path: "/v1/tokens/{id}", serve: a.revokeToken,
			role: access.RoleAdmin, scope: allKeys,
			summary: "Revoke a join token",
			params:  []param{timeoutParam},
			answers: changeAnswers(Revoked{}, "no node can join with it any more", noSuchToken),
		},
		{
			name: "listAlarms", method: http.MethodGet, path: "/v1/alarms", serve: a.alarms,
			role: access.RoleRead, scope: allKeys,
			summary: "The nodes whose history contradicts the answering node's",
			answers: []answer{{status: 200, text: "the contradictions", document: AlarmList{}}, refused},
		},
		{
			name: "showAlarm", method: http.MethodGet, path: "/v1/alarms/{node}", serve: a.difference,
			role: access.RoleRead, scope: allKeys,
			summary: "How another node's data differs",
			text:    "The difference is listed key by key, without the keys that nodes write about themselves.",
			params:  []param{timeoutParam},
			answers: []answer{{status: 200, text: "the difference", document: Difference{}}, badRequest, noSuchNode, refused, unreachable, timedOut},
		},
		{
			name: "settleAlarm", method: http.MethodPost, path: "/v1/alarms/{node}", serve: a.settle,
			role: access.RoleAdmin, scope: allKeys,
			summary: "Settle a contradiction",
			text: "Replaces the other node's history by the cluster's. The old history is kept beside the node's store, and the node's data can first be " +
				"written to the cluster as one new revision. Only alarms that the leader has can be settled.",
			params:  []param{timeoutParam},
			body:    &body{types: []string{typeJSON}, document: Settling{}, limit: maxSmallBody},
			answers: changeAnswers(Settled{}, "the contradiction is settled", noSuchNode),
		},
		{
			name: "readKeyring", method: http.MethodGet, path: "/v1/keyring", serve: a.keyring,
			role: access.RoleRead, scope: allKeys,
			summary: "Which gossip keys the nodes have",
			text:    "Only the ids of the keys are shown, never the keys themselves.",
			params:  []param{timeoutParam},
			answers: []answer{{status: 200, text: "the keys, and which nodes have them", document: Keyring{}}, badRequest, refused, timedOut},
		},
		{
			name: "rotateKeys", method: http.MethodPost, path: "/v1/keyring/rotate", serve: a.rotateKeys,
			role: access.RoleAdmin, scope: allKeys,
			summary: "Replace the gossip key",
			text: "This happens in phases, each of which starts once all live nodes have finished the one before. The response comes when the rotation is " +
				"complete, or shortly before the timeout; the rotation then continues in the background.",
			params:  []param{timeoutParam},
			body:    &body{types: []string{typeJSON}, document: Nothing{}, limit: maxSmallBody},
			answers: changeAnswers(Keyring{}, "the progress of the rotation"),
		},
		{
			name: "listCertificates", method: http.MethodGet, path: "/v1/certificates", serve: a.certificates,
			role: access.RoleRead, scope: allKeys,
			summary: "The certificates of the cluster's CA and of this node",
			answers: []answer{{status: 200, text: "the certificates", document: CertificateList{}}},
		},
	}
}

func changeAnswers(document any, text string, more ...answer) []answer {
	answers := append([]answer{{status: 200, text: text, document: document}, badRequest}, more...)
	return append(answers, refused, noQuorum, unknown)
}
