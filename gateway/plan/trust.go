package plan

import (
	"slices"

	"grapevine/gateway/spec"
)

// chooser says who has chosen the destinations that get a route's request. It decides which secrets they receive, and
// whether they may name files. See docs/design/security.md#trust-in-backends.
type chooser int

const (
	byOperator     chooser = iota // they are listed in a key or a file
	byDiscovery                   // they are in a registry that the operator has named
	byAnnouncement                // the operator has listed none
	byReplacement                 // announced instances replace the destinations of a file or a controller
	byTenant                      // a tenant's own cluster replaces the route's
)

var chooserTexts = map[chooser]string{
	byDiscovery:    "discovers its instances",
	byAnnouncement: "has announced instances",
	byReplacement:  "has announced instances",
	byTenant:       "is a tenant's own",
}

// chooser takes whether the cluster replaces one of the route's for a tenant.
func (c *Cluster) chooser(ofTenant bool) chooser {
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

// MayNameFiles reports whether the cluster's responses may name the files of a route's sendFile, which must not be nil.
// ofTenant is set if the cluster replaces one of the route's for a tenant.
func (c *Cluster) MayNameFiles(s *spec.SendFile, ofTenant bool) bool {
	switch c.chooser(ofTenant) {
	case byTenant:
		return slices.Contains(s.AllowFrom, spec.FromTenants)
	case byReplacement:
		return slices.Contains(s.AllowFrom, spec.FromAnnounced)
	}
	return true
}

// Succeeds reports whether a request of a route that waits for the cluster before may move to c, a newer version of it. The
// request has passed the checks of an older table, and already has its secrets. r is nil for the gateway's own requests.
func (c *Cluster) Succeeds(before *Cluster, r *Route) bool {
	if r == nil {
		return true
	}
	files := r.Spec.SendFile
	if files != nil && before.MayNameFiles(files, false) && !c.MayNameFiles(files, false) {
		return false
	}
	return c.ClosedTo(r) == "" && c.KeepsPrefix(before, r)
}
