package api_test

import (
	"context"
	"strings"

	"grapevine/agent/membership"
	"grapevine/agent/operation"
	"grapevine/agent/service"
	"grapevine/agent/service/gatewaynode"
	"grapevine/agent/service/outageservice"
	"grapevine/internal/base/peer"
	"grapevine/kv"
)

// clustered puts the node into a cluster whose calls return err.
func clustered(err error) func(*setup) {
	cluster := newTrio()
	cluster.fails = err
	return cluster.in
}

// mute puts the node into a cluster that never responds.
func mute(s *setup) {
	cluster := newTrio()
	cluster.silent = true
	cluster.in(s)
	s.Bound = 1
}

// clusterContracts returns the contracts of the cluster operations.
func clusterContracts() map[string]contract {
	all := map[string]contract{
		"listMembers 200":      request("GET", "/v1/members", "").with(clustered(nil)),
		"listCertificates 200": request("GET", "/v1/certificates", "").with(clustered(nil)),

		"joinMembers 400": request("POST", "/v1/members/join", `{}`),
		"joinMembers 502": request("POST", "/v1/members/join", `{"addresses":["a:1"]}`).with(clustered(&membership.UnreachableError{Node: "a:1", Err: kv.ErrClosed})),

		"leave 400":              request("POST", "/v1/leave", `{"x":1}`),
		"removeMember 400":       request("DELETE", "/v1/members/edge-3?revoke=x", ""),
		"transferLeadership 400": request("POST", "/v1/raft/transfer-leadership", `{"x":1}`),
		"promote 400":            request("POST", "/v1/raft/promote", `{}`),
		"demote 400":             request("POST", "/v1/raft/demote", `{}`),
		"planRecovery 400":       request("GET", "/v1/raft/recovery?timeout=x", ""),
		"recover 400":            request("POST", "/v1/raft/recovery", `{"x":1}`),
		"createToken 400":        request("POST", "/v1/tokens", `{"role":"x"}`),
		"revokeToken 400":        request("DELETE", "/v1/tokens/x?timeout=x", ""),
		"probeReachability 400":  request("GET", "/v1/reachability?timeout=x", ""),
		"listPeers 400":          request("GET", "/v1/raft/peers?timeout=x", ""),
		"listTokens 400":         request("GET", "/v1/tokens?timeout=x", ""),
		"listAlarms 200":         request("GET", "/v1/alarms", "").with(clustered(nil)),
		"listAlarms 409":         request("GET", "/v1/alarms", "").with(clustered(&membership.RefusedError{Reason: "it must not be"})),
		"showAlarm 400":          request("GET", "/v1/alarms/edge-2?timeout=x", ""),
		"showAlarm 502":          request("GET", "/v1/alarms/edge-2", "").with(clustered(&membership.UnreachableError{Node: "edge-2", Err: kv.ErrClosed})),
		"settleAlarm 400":        request("POST", "/v1/alarms/edge-2", `{"keep":"both"}`),
		"readKeyring 400":        request("GET", "/v1/keyring?timeout=x", ""),
		"rotateKeys 400":         request("POST", "/v1/keyring/rotate", `{"x":1}`),

		"putKey 504":    request("PUT", "/v1/kv/app/x", "1").with(failing(&membership.UnknownOutcomeError{Err: kv.ErrClosed})),
		"deleteKey 504": request("DELETE", "/v1/kv/app/x", "").with(failing(&membership.UnknownOutcomeError{Err: kv.ErrClosed})),
		"transact 504":  request("POST", "/v1/txn", `{"then":[{"put":{"key":"app/x","value":1}}]}`).with(failing(&membership.UnknownOutcomeError{Err: kv.ErrClosed})),
		"patchKey 504": request("PATCH", "/v1/kv/app/x", "{}").with(func(s *setup) {
			s.Log, s.Store = refusing{&membership.UnknownOutcomeError{Err: kv.ErrClosed}}, storeWith("app/x")
		}),
		"getKey 503":   request("GET", "/v1/kv/app/x?consistency=linearizable", "").with(clustered(quorumLost)),
		"getKey 504":   request("GET", "/v1/kv/app/x?atLeast=9&timeout=1ms", ""),
		"listKeys 503": request("GET", "/v1/kv?consistency=linearizable", "").with(clustered(quorumLost)),
		"listKeys 504": request("GET", "/v1/kv?atLeast=9&timeout=1ms", ""),
	}
	changes := map[string]contract{
		"joinMembers":        request("POST", "/v1/members/join", `{"addresses":["a:1"]}`),
		"leave":              request("POST", "/v1/leave", `{}`),
		"removeMember":       request("DELETE", "/v1/members/edge-3", ""),
		"transferLeadership": request("POST", "/v1/raft/transfer-leadership", `{}`),
		"promote":            request("POST", "/v1/raft/promote", `{"node":"edge-3"}`),
		"demote":             request("POST", "/v1/raft/demote", `{"node":"edge-3"}`),
		"planRecovery":       request("GET", "/v1/raft/recovery", ""),
		"recover":            request("POST", "/v1/raft/recovery", `{}`),
		"createToken":        request("POST", "/v1/tokens", `{}`),
		"revokeToken":        request("DELETE", "/v1/tokens/x", ""),
		"probeReachability":  request("GET", "/v1/reachability", ""),
		"listPeers":          request("GET", "/v1/raft/peers", ""),
		"listTokens":         request("GET", "/v1/tokens", ""),
		"showAlarm":          request("GET", "/v1/alarms/edge-2", ""),
		"settleAlarm":        request("POST", "/v1/alarms/edge-2", `{"keep":"cluster"}`),
		"readKeyring":        request("GET", "/v1/keyring", ""),
		"rotateKeys":         request("POST", "/v1/keyring/rotate", `{}`),
	}
	for name, change := range changes {
		all[name+" 200"] = change.with(clustered(nil))
		all[name+" 504"] = change.with(mute)
		all[name+" 404"] = change.with(clustered(&membership.NotFoundError{What: "node", Name: "x"}))
		all[name+" 409"] = change.with(clustered(&membership.RefusedError{Reason: "it must not be"}))
		all[name+" 503"] = change.with(clustered(quorumLost))
	}
	all["leave 504"] = request("POST", "/v1/leave?timeout=1ms", `{}`).with(mute) // it has a default limit of its own
	all["revokeToken 200"] = changes["revokeToken"].with(func(s *setup) {
		cluster := newTrio()
		cluster.tokens = []membership.Token{{ID: "x"}}
		cluster.in(s)
	})
	all["listTokens 200"] = changes["listTokens"].with(clustered(nil)).on(func(n *node) { n.socket.do("POST", "/v1/tokens", "") })
	create, revoke := request("POST", "/v1/access", `{"name":"ci","role":"read"}`), request("DELETE", "/v1/access/ci", "")
	created := func(n *node) { n.token(`{"name":"ci","role":"read"}`) }
	all["createAccess 200"], all["revokeAccess 200"] = create, revoke.on(created)
	all["listAccess 200"] = request("GET", "/v1/access", "").on(created)
	all["createAccess 400"], all["revokeAccess 400"] = request("POST", "/v1/access", `{}`), request("DELETE", "/v1/access/ci?timeout=x", "")
	all["createAccess 412"], all["revokeAccess 404"] = create.on(created), revoke
	prune, dismiss := request("POST", "/v1/tokens/prune", "{}"), request("POST", "/v1/problems/dismiss", `{"ids":["route:a"]}`)
	all["pruneTokens 200"], all["pruneTokens 400"] = prune, request("POST", "/v1/tokens/prune?timeout=x", "{}")
	all["dismissProblems 200"] = dismiss.with(func(s *setup) {
		s.Outages, _ = outageservice.New(&gatewaynode.Node{Node: service.Node{Router: new(peer.Router)}})
	})
	all["dismissProblems 400"] = request("POST", "/v1/problems/dismiss", `{}`)
	all["dismissProblems 404"] = request("POST", "/v1/problems/dismiss", `{"ids":["a"]}`)
	all["dismissProblems 409"] = dismiss
	end := request("POST", "/v1/revocations", `{"subject":"ann"}`)
	all["revokeSessions 200"], all["revokeSessions 202"], all["revokeSessions 400"] = end, end.with(slow), request("POST", "/v1/revocations", `{}`)
	all["purgeCache 200"], all["purgeCache 400"] = request("POST", "/v1/cache/purge", `{"tag":"news"}`), request("POST", "/v1/cache/purge", `{"route":"none"}`)
	all["purgeCache 202"] = request("POST", "/v1/cache/purge?wait=all", `{"prefix":"/"}`).with(func(s *setup) { s.WaitBound = 1 })
	ann := func(n *node) {
		n.socket.do("PUT", "/v1/kv/gateway/consumers/ann", `{"routes":["*"],"keys":["`+strings.Repeat("ab", 32)+`"]}`)
	}
	inStore := func(s *setup) { s.Store = storeWith("gateway/consumers/ann") }
	resetOn := func(nodes int) func(*setup) {
		return func(s *setup) {
			s.ResetQuotas = func(context.Context, string) (int64, operation.Applied) {
				return 1, operation.Applied{Nodes: nodes, Of: 2}
			}
		}
	}
	revokeKeys, reset := request("POST", "/v1/consumers/ann/revoke", "{}"), request("POST", "/v1/consumers/ann/reset", "{}")
	all["listConsumers 200"], all["listConsumers 400"] = request("GET", "/v1/consumers", "").on(ann), request("GET", "/v1/consumers?limit=0", "")
	all["getConsumer 200"], all["getConsumer 404"] = request("GET", "/v1/consumers/ann", "").on(ann), request("GET", "/v1/consumers/ann", "")
	all["listUsage 200"], all["listUsage 400"] = request("GET", "/v1/usage", "").on(ann), request("GET", "/v1/usage?order=age", "")
	all["resetConsumer 200"], all["resetConsumer 202"], all["resetConsumer 404"] = reset.on(ann).with(resetOn(2)), reset.on(ann).with(resetOn(1)), reset
	all["revokeConsumer 200"], all["revokeConsumer 202"], all["revokeConsumer 404"] = revokeKeys.on(ann), revokeKeys.on(ann).with(slow), revokeKeys
	all["revokeConsumer 400"] = request("POST", "/v1/consumers/ann/revoke", `{"key":1}`)
	all["listRevocations 200"] = request("GET", "/v1/revocations", "").on(func(n *node) { end.send(n) })
	block, unblock := request("POST", "/v1/blocks", `{"clients":["192.0.2.1"]}`), request("POST", "/v1/blocks/remove", `{"clients":["192.0.2.1"]}`)
	blocked := func(n *node) { block.send(n) }
	all["addBlocks 200"], all["addBlocks 202"], all["addBlocks 400"] = block, block.with(slow), request("POST", "/v1/blocks", `{}`)
	all["addBlocks 412"] = request("POST", "/v1/blocks", `{"clients":["::/0"]}`)
	all["removeBlocks 200"], all["removeBlocks 202"], all["removeBlocks 404"] = unblock.on(blocked), unblock.on(blocked).with(slow), unblock
	all["removeBlocks 400"] = request("POST", "/v1/blocks/remove", `{}`)
	all["listBlocks 200"], all["listBlocks 400"] = request("GET", "/v1/blocks", "").on(blocked), request("GET", "/v1/blocks?limit=x", "")
	for status, err := range map[string]error{
		" 409": &membership.RefusedError{Reason: "it must not be"}, " 503": quorumLost, " 504": &membership.UnknownOutcomeError{Err: kv.ErrClosed},
	} {
		all["addBlocks"+status] = block.with(failing(err))
		all["removeBlocks"+status] = unblock.with(func(s *setup) { s.Log, s.Store = refusing{err}, storeWith("gateway/blocks/192.0.2.1") })
		all["revokeSessions"+status] = end.with(failing(err))
		all["revokeConsumer"+status] = revokeKeys.with(func(s *setup) { inStore(s); failing(err)(s) })
		all["pruneTokens"+status] = prune.with(func(s *setup) {
			s.Log, s.Store = refusing{err}, storeWithValue("cluster/access/ci", `{"expires":"2001-01-01T00:00:00Z"}`)
		})
		all["createAccess"+status] = create.with(failing(err))
		all["revokeAccess"+status] = revoke.with(func(s *setup) { s.Log, s.Store = refusing{err}, storeWith("cluster/access/ci") })
	}
	// Not every operation has all of these responses.
	for _, name := range []string{
		"joinMembers 404", "joinMembers 503", "leave 404", "createToken 404",
		"probeReachability 404", "probeReachability 409", "probeReachability 503",
		"listPeers 404", "listPeers 409", "listTokens 404", "listTokens 409", "listTokens 503",
		"planRecovery 404", "planRecovery 503", "recover 404",
		"showAlarm 503", "readKeyring 404", "readKeyring 503", "rotateKeys 404",
	} {
		delete(all, name)
	}
	return all
}
