package api_test

import (
	"testing"

	"grapevine/agent/api"
	"grapevine/agent/membership"
	"grapevine/gateway/spec"
)

// needsUpgrade is the error of a cluster in which one node is too old for a write.
var needsUpgrade = &membership.UpgradeError{Faults: spec.Faults{{
	Key: "gateway/routes/x", Field: "new", Problem: "needs feature level 1; node edge-2 (d12cb4c) has 0: upgrade it first",
}}}

func TestWriteThatNeedsAnUpgrade(t *testing.T) {
	n := startNode(t, failing(needsUpgrade))
	fault := needsUpgrade.Faults[0]
	p := problem(t, n.tcp.do("PUT", "/v1/kv/gateway/routes/x", booking), 409, "needs_upgrade")
	if p.Detail != fault.Error() || p.Key != fault.Key || len(p.Faults) != 1 || p.Faults[0] != fault || !p.NothingWritten {
		t.Errorf("%+v", p)
	}
	result := want[api.Validity](t, n.tcp.do("POST", "/v1/validate", `{"values":{"gateway/routes/x":`+booking+`}}`), 200)
	if len(result.Faults) != 1 || result.Faults[0] != fault {
		t.Errorf("%+v", result)
	}
}
