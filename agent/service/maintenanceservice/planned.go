package maintenanceservice

import (
	"time"

	"grapevine/agent/operation"
	"grapevine/gateway/spec"
	"grapevine/kv"
	"grapevine/kv/keyscope"
)

// This file decides which of a cluster's two keys a request concerns: that of the planned maintenance, or the other one. A request
// without at or planned=1 ignores a planned maintenance until it has begun, and afterwards while the other one is running.

// plansMaintenance reports whether a request has the parameter at. An empty one counts, so that it can't begin a maintenance at once.
func plansMaintenance(c *operation.Call) bool {
	_, given := c.Query["at"]
	return given
}

// key returns the key of the maintenance that is changed.
func (done *MaintenanceChange) key() kv.Key {
	return kv.Key(keyscope.WindowKey(done.Cluster, done.Planned))
}

// chooseWindow sets done.Planned if a request without at or planned=1 concerns the planned maintenance in a view. It then returns the
// condition that the other key has not changed since.
func chooseWindow(done *MaintenanceChange, view kv.View, now time.Time) []kv.Compare {
	key, plannedKey := done.key(), keyscope.WindowKey(done.Cluster, true)
	entry, _ := view.Get(kv.Key(plannedKey))
	planned := ReadWindow(plannedKey, entry.Value)
	other, hasOther := view.Get(key)
	switch {
	case !planned.Enabled || planned.IsAhead(now):
		return nil
	case !hasOther:
		done.Planned = true
		return []kv.Compare{kv.IfAbsent(key)}
	case planned.IsOn(now) && !isRunning(key, other.Value, now):
		done.Planned = true
		return []kv.Compare{kv.IfModRev(key, other.ModRev)}
	}
	return nil
}

// checkPlan returns a conflict if a request with the parameter at may not replace the present entry of the planned maintenance's key.
func checkPlan(c *operation.Call, present kv.Entry) error {
	key := string(present.Key)
	m := ReadWindow(key, present.Value)
	author, _ := kv.AuthorOf(present.By)
	switch now := c.Node.Now(); {
	case m.IsOn(now): // another start would end it
		const text = "%s: the planned maintenance of %s is running until %s; plan the next one after its end, or extend it with merge=1 (--merge) alone"
		return operation.CodeConflict.Errorf(text, key, author, m.Until.Format(time.RFC3339)).About(key)
	case m.IsAhead(now) && c.Query.On("create"):
		const text = "%s: %s has already planned a maintenance for %s (reason %q); change it with merge=1 (--merge), or cancel it with planned=1 (off --planned)"
		return operation.CodeConflict.Errorf(text, key, author, m.From.Format(time.RFC3339), m.Reason).About(key)
	}
	return nil
}

// startOf returns the time in the parameter at.
func startOf(c *operation.Call, now time.Time) (start spec.Time, err error) {
	given := c.Query["at"]
	if err := start.UnmarshalText([]byte(given)); err != nil {
		return start, operation.CodeBadRequest.Errorf("at %.80q: %v", given, err)
	}
	switch start.Time = start.Truncate(time.Second); {
	case !start.After(now):
		return start, operation.CodeBadRequest.Errorf("at %.80q: has passed: it is %s in the cluster", given, now.UTC().Format(time.RFC3339))
	case start.Sub(now) > maxFor:
		return start, operation.CodeBadRequest.Errorf("at %.80q: must be within 366 days", given)
	}
	return start, nil
}
