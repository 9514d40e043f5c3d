package cluster

import (
	"grapevine/gateway/plan"
	"grapevine/gateway/upstream"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

// canWait reports whether gossip may hold back an encoded change of ephemeral keys for a batch. That is true for the steps of a deploy
// and for good results of health checks, whose delay fails no request. before is the store without the change.
func canWait(before kv.View, encoded []byte) bool {
	change, err := ephemeral.DecodeChange(encoded)
	if err != nil || change.From == 0 || change.Held > change.From { // a start or a restart of the owner
		return false
	}
	for _, op := range change.Ops {
		if !isDeployStep(before, change.Owner, op) && !upstream.IsHarmlessResult(op.Key, op.Value) {
			return false
		}
	}
	return true
}

// isDeployStep reports whether an operation adds an instance, drains one, or removes one that was draining. The owner of a drain waits
// for the gateways. The removal of any other instance may be a crash, and its other changes may report a failure.
func isDeployStep(before kv.View, owner kv.OwnerID, op ephemeral.Op) bool {
	if !plan.IsInstance(op.Key) {
		return false
	}
	entry, exists := before.Get(op.Key)
	if op.Deleted {
		return exists && entry.Own != nil && entry.Own.Owner == owner && entry.Own.Draining
	}
	return op.Draining || !exists
}
