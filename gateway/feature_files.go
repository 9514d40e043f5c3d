package gateway

import (
	"grapevine/gateway/errorpages"
	"grapevine/gateway/files"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

func (g *Gateway) filesFeature() feature {
	return feature{
		begin: func(c *compiler) { c.static = c.previous.static },
		route: func(c *compiler, r, _ *route) {
			if !r.planned.Blocked && r.planned.Spec.Static != nil {
				r.files = files.New(r.planned.Spec, c.locate(r.planned.Layer))
			}
		},
		count: func(c *compiler, r *route, n int) {
			if r.files == nil {
				return
			}
			edit := c.static.Edit()
			if n > 0 {
				edit.Set(r.planned.Key, r)
			} else {
				edit.Del(r.planned.Key)
			}
			c.static = edit.Now()
		},
		lintRoute: func(_ *Table, r *route) []spec.Fault {
			if r.files == nil {
				return nil
			}
			if fault := r.files.Lint(); fault != nil {
				return []spec.Fault{onThisNode(r.planned.Key, "static.", *fault, "requests get 404")}
			}
			return nil
		},
	}
}

// locate returns a function that converts the path of a file or directory to a Location. layer is the layer of
// the configuration that contains the path. It determines which directories are allowed (see plan.FileRoot).
func (c *compiler) locate(layer string) func(path string) files.Location {
	roots := c.gateway.options.FileRoots
	return func(path string) files.Location {
		return files.Location{Root: plan.FileRoot(layer, path, roots), Path: path}
	}
}

// onThisNode completes a fault about a file: it sets the key, and adds the consequence to the problem. above is the
// prefix for the name of the field, such as "errorPages.". The problem mentions this node, because the file may exist
// on other nodes.
func onThisNode(key, above string, fault spec.Fault, consequence string) spec.Fault {
	fault.Key, fault.Field = key, above+fault.Field
	fault.Problem += " (" + consequence + " on this node)"
	return fault
}

func (g *Gateway) errorPagesFeature() feature {
	return feature{
		begin: func(c *compiler) {
			c.pages = errorpages.New(c.plan.Settings.ErrorPages, c.locate(c.plan.Settings.ErrorPagesLayer), g.logger)
		},
		route: func(c *compiler, r, _ *route) {
			if r.pages = c.pages; r.planned.Spec.ErrorPages != nil && !r.planned.Blocked {
				r.pages = errorpages.New(r.planned.Spec.ErrorPages, c.locate(r.planned.Layer), g.logger)
			}
		},
		lint: func(t *Table) []spec.Fault { return lintPages(plan.ErrorPagesKey, "", t.pages) },
		lintRoute: func(t *Table, r *route) []spec.Fault {
			if r.pages == t.pages {
				return nil
			}
			return lintPages(r.planned.Key, "errorPages.", r.pages)
		},
	}
}

// lintPages finds error pages that can't be read.
func lintPages(key, above string, pages *errorpages.Pages) (found []spec.Fault) {
	for _, fault := range pages.Lint() {
		found = append(found, onThisNode(key, above, fault, "browsers get the problem document instead"))
	}
	return found
}
