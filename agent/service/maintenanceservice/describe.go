package maintenanceservice

import (
	"cmp"
	"fmt"
	"time"

	"grapevine/gateway/maintenance"
)

// Conflict says whose running window prevents the creation of another, and how to take it over.
func Conflict(running maintenance.MaintenanceStatus) string {
	const text = "a maintenance of %s (reason %q) is running until %s; wait for its end, or take it over with agent maintenance on without --create"
	if running.From != nil { // on would begin a second one beside it
		return describe("the planned maintenance of %s (reason %q) is running until %s; wait for its end, or change it with agent maintenance on --merge", running)
	}
	return describe(text, running)
}

// Replaced is the notice for a write that replaces a running window.
func Replaced(running maintenance.MaintenanceStatus) string {
	const text = "this replaces the running maintenance of %s (reason %q), which was to last until %s; when yours ends, requests are served again"
	return describe(text, running)
}

func describe(format string, m maintenance.MaintenanceStatus) string {
	end := "it is switched off"
	if m.Until != nil && !m.Until.IsZero() {
		end = m.Until.Format(time.RFC3339)
	}
	return fmt.Sprintf(format, cmp.Or(m.By, "an unknown user"), m.Reason, end)
}
