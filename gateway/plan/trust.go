package plan

import (
	"slices"

	"grapevine/gateway/spec"
)

// destinationSource says where the destinations of a cluster come from. It decides how far they are trusted: which secrets they
// receive, and whether their responses may name a file for the gateway to send, as with X-Accel-Redirect. See
// docs/design/security.md#trust-in-backends.
type destinationSource int

const (
	byOperator     destinationSource = iota // they are listed in a key or a file
	byDiscovery                             // they are in a registry that the operator has named
	byAnnouncement                          // they are announced instances, and the operator has listed no destinations
	byReplacement                           // announced instances replace the destinations of a file or a controller
	byTenant                                // they belong to a tenant's cluster, which replaces the route's cluster
)

// sourceTexts describes a cluster by the source of its destinations, for messages.
var sourceTexts = map[destinationSource]string{
	byDiscovery:    "discovers its instances",
	byAnnouncement: "has announced instances",
	byReplacement:  "has announced instances",
	byTenant:       "is a tenant's own",
}

// destinationSource returns where the destinations of c come from. ofTenant is true if c replaces a route's cluster for a tenant.
func (c *Cluster) destinationSource(ofTenant bool) destinationSource {
	switch {
	case ofTenant:
		return byTenant
	case c.Replaced():
		return byReplacement
	case c.Layer == LayerAnnounced && len(c.Destinations) > 0:
		return byAnnouncement
	case c.Discovery != nil:
		return byDiscovery
	}
	return byOperator
}

// MayNameFiles reports whether a response from the cluster may name a file for the gateway to send. s is the route's sendFile,
// and must not be nil. ofTenant is true if c replaces a route's cluster for a tenant.
//
// The destinations that the operator has chosen may, also if these are the instances of an announced service. Destinations that
// have taken the place of the operator's choice, which are a tenant's or announced ones, must be listed in allowFrom.
func (c *Cluster) MayNameFiles(s *spec.SendFile, ofTenant bool) bool {
	switch c.destinationSource(ofTenant) {
	case byTenant:
		return slices.Contains(s.AllowFrom, spec.FromTenants)
	case byReplacement:
		return slices.Contains(s.AllowFrom, spec.FromAnnounced)
	}
	return true
}

// MayReplace reports whether a waiting request of the route r may be sent to c, a newer version of its cluster. before is the
// version for which the request began to wait, in a queue or during a maintenance. r is nil for a request that the gateway itself
// makes.
//
// The request has passed the checks of the older table, and its secrets and its path are already set. So c must not need further
// checks, must be allowed to receive these secrets, and must expect the same path prefix.
func (c *Cluster) MayReplace(before *Cluster, r *Route) bool {
	if r == nil {
		return true
	}
	files := r.Spec.SendFile
	if files != nil && before.MayNameFiles(files, false) && !c.MayNameFiles(files, false) {
		return false
	}
	return c.ClosedTo(r) == "" && c.KeepsPrefix(before, r)
}
