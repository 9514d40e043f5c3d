package api

import (
	"slices"

	"grapevine/gateway/spec"
	"grapevine/internal/followers"
	"grapevine/kv"
)

// checkDefaults adds a notice to a cluster whose circuitBreaker: off the defaults override. It refuses new parts of
// followers.DefaultsLevel while a read-only edge is too old for them. Unlike a follower, such an edge gets values as they are
// stored, and would answer the cluster's requests with 503.
func (a *API) checkDefaults(d *spec.Decoded) error {
	if len(d.BreakersOff) > 0 && a.table().Defaults().HasBreaker() {
		d.Notices = append(d.Notices, d.BreakersOff...)
	}
	old, _ := a.Store.View().Get(kv.Key(d.Key))
	added := spec.AddedParts(d.Key, old.Value, d.JSON)
	added = slices.DeleteFunc(added, func(part spec.Newer) bool { return part.Level != followers.DefaultsLevel })
	if len(added) == 0 || a.Readable == nil {
		return nil
	}
	return a.Readable(d.Key, added...)
}
