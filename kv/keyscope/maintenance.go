package keyscope

import (
	"cmp"
	"strings"
)

// A planned maintenance has a key of its own, so that the deploys before it leave it alone: gateway/maintenance/shop/planned, or
// gateway/maintenance/_gateway/planned for the whole gateway. No cluster can have the id _gateway.
const plannedSuffix, wholeGateway = "/planned", "_gateway"

// WindowKey returns the key of a cluster's maintenance, or of its planned one. The cluster "" is the whole gateway.
func WindowKey(cluster string, planned bool) string {
	if planned {
		return MaintenanceKey + "/" + cmp.Or(cluster, wholeGateway) + plannedSuffix
	}
	return strings.TrimSuffix(MaintenanceKey+"/"+cluster, "/")
}

// Unplanned returns the key of the same cluster's maintenance if key is that of a planned one, and otherwise key itself. Whoever may use
// the result may use key.
func Unplanned(key string) string {
	rest, isWindow := strings.CutPrefix(key, MaintenanceKey+"/")
	cluster, isPlanned := strings.CutSuffix(rest, plannedSuffix)
	switch {
	case !isWindow || !isPlanned:
		return key
	case cluster == wholeGateway:
		return MaintenanceKey
	}
	return strings.TrimSuffix(key, plannedSuffix)
}
