package gateway

import (
	"reflect"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// Defaults returns gateway/config/defaults, or nil. t may be nil. The caller must not modify the result.
func (t *Table) Defaults() *spec.Defaults {
	if t == nil {
		return nil
	}
	return t.plan.Settings.Defaults
}

// eachWithOldDefaults visits the keys under a prefix that must be built again only because the defaults have changed.
// It skips idle routes, which would otherwise need more memory afterwards.
func (c *compiler) eachWithOldDefaults(prefix string, do func(key string, now *plan.Result)) {
	if c.rebuildAll || reflect.DeepEqual(c.previous.Defaults(), c.Defaults()) {
		return
	}
	for key, now := range c.plan.Results.Under(prefix) {
		if now == c.previous.plan.Results.Get(key) && !c.previous.routes.Get(key).isIdle() {
			do(key, now)
		}
	}
}

// isIdle reports whether the route's only cluster is a lazy one that has not been built. r may be nil.
func (r *route) isIdle() bool {
	if !r.lazyCluster().IsIdle() {
		return false
	}
	return r.planned.Auth == nil && r.planned.Spec.Mirror == nil && r.replaced == nil
}
