package api

import (
	"grapevine/agent/restore"
	"grapevine/internal/base/xslices"
	"grapevine/internal/keyscope"
	"grapevine/kv"
)

// closes reports whether an entry is a maintenance that would reject requests now. e may be nil.
func (r *restoration) closes(e *kv.Entry) bool {
	if e == nil || !kv.Under(keyscope.MaintenanceKey, e.Key) {
		return false
	}
	return isRunning(readWindow(string(e.Key), e.Value), r.Now())
}

// keeps reports whether a key is a maintenance that the request leaves as it is.
func (r *restoration) keeps(key kv.Key) bool {
	return r.c.Query.On("keepMaintenance") && kv.Under(keyscope.MaintenanceKey, key)
}

func (r *restoration) withoutKept(changes []restore.Change) []restore.Change {
	return xslices.Without(changes, func(c restore.Change) bool { return r.keeps(c.Key) })
}

// noticeMaintenances names the maintenances that the request begins, ends or keeps. They are easy to overlook among other keys.
func (r *restoration) noticeMaintenances() {
	const remedy = "to avoid that, add --keep-maintenance, or limit the command with --prefix"
	for _, c := range r.changes {
		switch before, after := r.closes(c.Before), r.closes(c.After); {
		case r.keeps(c.Key):
			if before || after {
				r.notice("the maintenance %s differs too, but stays as it is", c.Key)
			}
		case before && !after:
			r.notice("this ends the running maintenance %s, so its backends get requests again; %s", c.Key, remedy)
		case after && !before:
			r.notice("this begins the maintenance %s, so its clients receive 503; %s", c.Key, remedy)
		}
	}
}
