package outage

import (
	"time"

	"grapevine/gateway/spec"
)

// Dependencies are the parts of the configuration that a route uses.
type Dependencies struct {
	Keys          []string // including its own, but not the sections for all routes
	Clusters      []string
	Hosts         []spec.Host // none: any host
	Authenticates bool
	HiddenBy      string // the route that gets all its requests, or ""
	// Stopped is the id of an announced service that the route uses, and whose last instance drained at StoppedAt, or "".
	Stopped   string
	StoppedAt time.Time
}

// Stop returns a further clause for the description of a failure that says which service has stopped, or "".
func (d Dependencies) Stop() string {
	if d.Stopped == "" {
		return ""
	}
	return "; the last instance of service " + d.Stopped + " stopped serving at " + d.StoppedAt.UTC().Format(time.RFC3339)
}
