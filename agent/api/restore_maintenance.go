package api

import (
	"grapevine/internal/keyscope"
	"grapevine/kv"
)

// closes reports whether an entry is a maintenance that would reject requests now. e may be nil.
func (r *restoration) closes(e *kv.Entry) bool {
	if e == nil || !kv.Under(keyscope.MaintenanceKey, e.Key) {
		return false
	}
	m := readWindow(string(e.Key), e.Value)
	return m.Enabled && (m.Until.IsZero() || m.Until.After(r.Now()))
}

// noticeMaintenances names the maintenances that the changes begin or end. They are easy to overlook among other keys.
func (r *restoration) noticeMaintenances() {
	const remedy = "to avoid that, limit the command with --prefix, as in --prefix gateway/routes"
	for _, c := range r.changes {
		switch before, after := r.closes(c.Before), r.closes(c.After); {
		case before && !after:
			r.notice("this ends the running maintenance %s, so its backends get requests again; %s", c.Key, remedy)
		case after && !before:
			r.notice("this begins the maintenance %s, so its clients receive 503; %s", c.Key, remedy)
		}
	}
}
