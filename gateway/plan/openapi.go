package plan

import (
	"cmp"
	"slices"

	"golang.org/x/mod/semver"

	"grapevine/gateway/spec"
)

const openAPIKey = configPrefix + "openapi"

// openAPIRoute returns the built-in route for the merged OpenAPI document, or nil if it is disabled.
func (p *planner) openAPIRoute() *Route {
	s := p.Settings.OpenAPI
	if !s.IsEnabled() {
		return nil
	}
	// No other route has this id, because ids contain no colon.
	r := &Route{ID: "config:openapi", Key: openAPIKey, Layer: LayerOperator, Spec: &spec.Route{
		Path: "/{document}", Hosts: s.Hosts, RequireAuth: s.RequireAuth, RequireTenant: new(false),
	}}
	r.Problem = p.setTokens(r)
	r.Invalid = r.Problem != ""
	r.Restricted = r.Spec.RestrictsAccess()
	return r
}

// Documented returns the destinations that serve an OpenAPI document, as indexes. They all have the default version of
// the cluster, if it exists, and otherwise the highest version. The instance that started last comes first.
func (c *Cluster) Documented() (indexes []int) {
	for i, d := range c.Destinations {
		if d.Standby != nil {
			continue
		}
		if d.Instance != nil && d.Instance.Spec.OpenAPI != "" {
			indexes = append(indexes, i)
		}
	}
	if indexes == nil {
		return nil
	}
	rank := func(d *Destination) (n int) {
		if v := c.Policy.Versions; v.HeaderName() != "" && v.Default != "" && d.Version != v.Default {
			n = 2
		}
		if d.Status == StatusDraining || d.Weight == 0 {
			n++
		}
		return n
	}
	slices.SortStableFunc(indexes, func(i, j int) int {
		a, b := &c.Destinations[i], &c.Destinations[j]
		return cmp.Or(
			cmp.Compare(rank(a), rank(b)), semver.Compare(versionOf(b.Instance), versionOf(a.Instance)),
			b.Instance.Spec.StartedAt.Compare(a.Instance.Spec.StartedAt.Time),
		)
	})
	version := c.Destinations[indexes[0]].Version
	return slices.DeleteFunc(indexes, func(i int) bool { return c.Destinations[i].Version != version })
}
