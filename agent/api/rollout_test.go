package api_test

import (
	"encoding/json"
	"strings"
	"testing"

	"grapevine/agent/membership"
	"grapevine/gateway/rollout"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// withRollouts stores a canary, an unconfirmed change and their outcomes, as a leader would.
func withRollouts(n *node) {
	record, _ := json.Marshal(rollout.Record{ID: "a", Nodes: []rollout.Node{{ID: "1", Name: "one", Region: "eu"}}})
	change := kv.Effect{Entry: kv.Entry{Key: "gateway/routes/shop", Value: []byte(`{"path":"/shop","respond":{}}`)}}
	var ops []kv.Op
	for kind, result := range map[rollout.Kind]string{rollout.Canary: rollout.Aborted, rollout.Unconfirmed: rollout.Reverted} {
		outcome := rollout.Outcome{ID: result, Result: result, Keys: []kv.Key{change.Entry.Key}, Comparisons: []rollout.Comparison{{Subject: rollout.AllRequests}}}
		ops = append(append(ops, kv.Put(kind.Key(), record), kind.Stage(change)), outcome.Store(kv.View{})...)
	}
	commit, _, _ := n.store.View().Resolve(kv.Txn{Then: ops})
	_ = n.store.Merge(commit) // otherwise the status differs
}

func rolloutContracts() map[string]contract {
	all := map[string]contract{}
	for name, path := range map[string]string{"showCanary": "/v1/canary", "showUnconfirmed": "/v1/unconfirmed"} {
		all[name+" 200"] = request("GET", path+"?wait=local", "").on(withRollouts)
		all[name+" 400"] = request("GET", path+"?wait=some", "")
		all[name+" 503"] = request("GET", path+"?consistency=linearizable", "").with(clustered(quorumLost))
		all[name+" 504"] = request("GET", path+"?atLeast=9&timeout=1ms", "")
	}
	for name, path := range map[string]string{"promoteCanary": "/v1/canary/promote", "abortCanary": "/v1/canary/abort", "confirm": "/v1/confirm"} {
		end := request("POST", path, "{}").on(withRollouts)
		all[name+" 200"], all[name+" 202"] = end, end.with(slow)
		all[name+" 400"], all[name+" 404"] = request("POST", path, "{"), request("POST", path, "{}")
		for status, err := range map[string]error{
			" 422": spec.Faults{{Key: "gateway/routes/shop", Problem: "no such cluster"}},
			" 503": kv.ErrReadOnly, " 504": &membership.UnknownOutcomeError{Err: kv.ErrClosed}, " 507": kv.ErrDiskFull,
		} {
			all[name+status] = end.with(failing(err))
		}
	}
	return all
}

// Without the leader's part, the change would be served everywhere and never be undone.
func TestRolloutNeedsADecider(t *testing.T) {
	n := startNode(t)
	for _, query := range []string{"canary=10%25", "confirmWithin=1m"} {
		p := problem(t, n.tcp.do("PUT", "/v1/kv/app/x?"+query, "1"), 409, "refused")
		if !strings.Contains(p.Detail, "can't start") || n.store.View().Len() > 0 {
			t.Errorf("%s: %+v, %d keys", query, p, n.store.View().Len())
		}
	}
}
