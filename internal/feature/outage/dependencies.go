package outage

import "grapevine/gateway/spec"

// Dependencies are the parts of the configuration that a route uses.
type Dependencies struct {
	Keys          []string // including its own, but not the sections for all routes
	Clusters      []string
	Hosts         []spec.Host // none: any host
	Authenticates bool
}
