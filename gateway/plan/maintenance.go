package plan

import (
	"strings"
	"time"

	"grapevine/gateway/spec"
)

// MaintenanceKey is the key of the maintenance of the whole gateway. The maintenance of a cluster has a key below it, such as
// gateway/maintenance/shop.
const MaintenanceKey = "gateway/maintenance"

func isMaintenance(key string) bool {
	rest, ok := strings.CutPrefix(key, MaintenanceKey)
	return ok && (rest == "" || rest[0] == '/')
}

// MaintainedCluster returns the cluster that a maintenance key is for, or "" for the whole gateway.
func MaintainedCluster(key string) string {
	return strings.TrimPrefix(strings.TrimPrefix(key, MaintenanceKey), "/")
}

func (p *planner) validateMaintenance(key string) *Result {
	if p.versionEdit.Get(key) == nil {
		return nil
	}
	v := &Result{}
	if use := p.validateKey(key, v, nil); use != nil {
		v.Sum = digestOf("maintenance %s %s", key, use.JSON)
	}
	return v
}

// maintenanceEnd reports in on whether a cluster is under maintenance. The cluster "" stands for the whole gateway. end is the next
// time at which the answer may change, by this node's clock, or zero if no window ends by itself.
func (p *planner) maintenanceEnd(cluster string) (end time.Time, on bool) {
	now := p.now
	if p.Now != nil {
		now = p.Now()
	}
	for _, m := range p.windowsOf(cluster) {
		switch {
		case m == nil || !m.Enabled:
		case m.Until.IsZero():
			on = true
		case now.Before(m.Until.Time):
			on = true
			end = earliest(end, p.now.Add(m.Until.Sub(now)))
		}
	}
	return end, on
}

// windowsOf returns the local maintenance of a cluster, which may be nil, followed by its shared maintenance if there is one.
func (p *planner) windowsOf(cluster string) []*spec.Maintenance {
	windows := []*spec.Maintenance{p.LocalMaintenance[cluster]}
	if v := p.resultEdit.Get(strings.TrimSuffix(MaintenanceKey+"/"+cluster, "/")); v != nil && v.Good != nil {
		windows = append(windows, v.Good.Value.(*spec.Maintenance))
	}
	return windows
}
