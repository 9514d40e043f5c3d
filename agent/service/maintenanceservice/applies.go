package maintenanceservice

import (
	"slices"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/maintenance"
	"grapevine/gateway/spec"
	"grapevine/kv"
	"grapevine/kv/keyscope"
)

// Applies reports whether a cluster, or the whole gateway, is under a maintenance that also refuses reads on this node. table is nil
// on a node without a gateway, which knows only the stored maintenances.
func Applies(cluster string, view kv.View, table *gateway.Table, now time.Time) bool {
	isStored := func(key string) bool {
		entry, _ := view.Get(kv.Key(key))
		decoded, err := spec.DecodeStored(key, entry.Value)
		m, isWindow := decoded.Value.(*spec.Maintenance)
		return err == nil && isWindow && m.IsOn(now) && !m.AllowReads
	}
	for _, planned := range []bool{false, true} {
		if isStored(keyscope.WindowKey("", planned)) || isStored(keyscope.WindowKey(cluster, planned)) {
			return true
		}
	}
	return table != nil && slices.ContainsFunc(table.Maintenance(), func(m maintenance.MaintenanceStatus) bool {
		return m.State == maintenance.On && !m.AllowReads && Overlap(m.Cluster, cluster)
	})
}
