package plan

import (
	"strings"
	"time"

	"grapevine/gateway/spec"
	"grapevine/kv/keyscope"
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
	return strings.TrimPrefix(strings.TrimPrefix(keyscope.Unplanned(key), MaintenanceKey), "/")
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
	now := p.maintenanceTime()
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

// maintenanceTime returns the time with which the starts and ends of maintenances are compared.
func (p *planner) maintenanceTime() time.Time {
	if p.Now == nil {
		return p.now
	}
	return p.Now()
}

// hasPassedStart reports whether the start of a planned maintenance lies between the base plan and this one.
func (p *planner) hasPassedStart() bool {
	for _, v := range p.base.Results.Under(MaintenanceKey) {
		if m := v.Window(); m != nil && m.IsAhead(p.base.Clock) != m.IsAhead(p.Clock) {
			return true
		}
	}
	return false
}

// Window returns the last valid value of a maintenance's key, or nil. v may be nil.
func (v *Result) Window() *spec.Maintenance {
	if v == nil || v.Good == nil {
		return nil
	}
	return v.Good.Value.(*spec.Maintenance)
}

// windowsOf returns the local and the shared maintenance of a cluster, which may be nil, and its planned one while that is running.
func (p *planner) windowsOf(cluster string) []*spec.Maintenance {
	windows := []*spec.Maintenance{p.LocalMaintenance[cluster], p.resultEdit.Get(keyscope.WindowKey(cluster, false)).Window()}
	if m := p.resultEdit.Get(keyscope.WindowKey(cluster, true)).Window(); m != nil && m.IsOn(p.Clock) {
		windows = append(windows, m)
	}
	return windows
}
