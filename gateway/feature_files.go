package gateway

import (
	"grapevine/gateway/exchange"
	"grapevine/gateway/files"
	"grapevine/gateway/files/errorpages"
	"grapevine/gateway/httpcache"
	"grapevine/gateway/plan"
	"grapevine/gateway/steps/action"
)

// This file connects routes to files on disk. A route can serve files (static), try files before its backend (staticFirst), or send a
// file that its backend names in a response header (sendFile). Error pages are files, too.
//
// A route with static files can also take requests from an announced service. For example, a service announces all paths but lists only
// the endpoint /api/orders. A GET of /logo.png then goes to the route with the files, if that route has the file: see filesInstead.

// filesFeature returns the hooks that open the files of each new route, and keep Table.static, the index of the routes with static
// files. The hook count is called with n = 1 for a route that enters the table, and with -1 for a route that leaves it.
func (g *Gateway) filesFeature() feature {
	return feature{
		begin: func(c *compiler) { c.static, c.pageRoutes = c.previous.static, c.previous.pageRoutes },
		route: func(c *compiler, r, _ *route) {
			if s := r.planned.Spec; !r.planned.Invalid && (s.Static != nil || s.StaticFirst != nil || s.SendFile != nil) {
				locate := c.locate(r.planned.Origin())
				r.files, r.firstFiles, r.namedFiles = files.New(s, locate), files.NewFirst(s, locate), files.NewNamed(s.SendFile, locate)
			}
			if r.planned.Layer == plan.LayerAnnounced && r.cluster != nil {
				c.noteEndpoints(r)
			}
		},
		count: func(c *compiler, r *route, n int) {
			if r.files == nil {
				return
			}
			if r.planned.Spec.Static.PageViewsFirst {
				c.pageRoutes += n
			}
			edit := c.static.Edit()
			if n > 0 {
				edit.Set(r.planned.Key, r)
			} else {
				edit.Del(r.planned.Key)
			}
			c.static = edit.Now()
		},
	}
}

// namedFileStep returns the step for sendFile, which replaces a backend's response with the file that the response names in a header. It
// returns the zero Step if the route has no sendFile.
func (r *route) namedFileStep() exchange.Step {
	if r.namedFiles == nil {
		return exchange.Step{}
	}
	step := r.namedFiles.Step(func(x *exchange.Exchange) bool {
		c := r.target(x)
		return c != nil && c.Planned.MayNameFiles(r.planned.Spec.SendFile, x.OwnCluster != nil)
	})
	replace, header := step.Response, r.planned.Spec.SendFile.HeaderName()
	step.Response = func(x *exchange.Exchange) {
		isNamed := len(x.Response.Fields.Get(header)) > 0 && x.Reason == "" && x.Response.Tunnel == nil
		replace(x)
		if c := r.target(x); isNamed && c != nil { // the backend is idle during the download
			x.FinishHooks(func(h exchange.Hook) bool { return c.OccupiesSlot(h) || httpcache.KeepsFetchOpen(h) })
		}
	}
	return step
}

// noteEndpoints stores in an announced route what Table.filesInstead needs to check a request against the service's endpoints: how the
// route rewrites paths and, if the service has no instance left, the endpoints that it last had.
func (c *compiler) noteEndpoints(r *route) {
	if len(c.plan.Resolve(r.planned.Cluster).Destinations) == 0 {
		r.formerEndpoints = c.plan.Results.Get(plan.InstancePrefix + r.id).GetService().FormerEndpoints()
	}
	if r.formerEndpoints != nil || r.planned.Cluster.HasSubsets { // HasSubsets is set if any instance lists endpoints
		r.endpointPath = action.NewTarget(r.planned.Spec)
	}
}

// lacksEndpoint reports whether the service of the announced route r lists endpoints, but none for a request. If the service has no
// instance left, its last endpoints count. forwarded is the request's path as the service would get it.
func (t *Table) lacksEndpoint(r *route, matched *exchange.Request, forwarded []byte) bool {
	if r.formerEndpoints == nil {
		return r.planned.Cluster.HasSubsets && r.cluster.in(t).LacksEndpoint(r.planned, matched, forwarded)
	}
	e, _, err := r.formerEndpoints.Match(matched.Method, forwarded)
	return e == nil && err == nil
}

// isOfService reports whether r is announced by a service, or is a configured route that replaces the announced route of the same id and
// still forwards to that service.
func (t *Table) isOfService(r *route) bool {
	c := r.planned.Cluster
	return r.planned.Layer == plan.LayerAnnounced || (c != nil && c.ID == r.id && t.plan.Resolve(c).Layer == plan.LayerAnnounced)
}

// filesInstead returns the route with static files that gets a GET or HEAD request instead of the service's route r, or nil. That route
// must be the route that the request would match without the service, and one of these must hold:
//
//   - The service lists no endpoint for the request, and the route has a file for it, or a fallback page such as index.html.
//   - The route with the files has pageViewsFirst, and a browser asks for a page outside the route's apiPrefixes.
//
// matched is the request by which r was chosen.
func (t *Table) filesInstead(x *exchange.Exchange, matched *exchange.Request, r *route, path requestPath, query []byte) *route {
	mayBePage := t.pageRoutes > 0 && t.isOfService(r)
	if (r.endpointPath == nil && !mayBePage) || t.static.Len() == 0 || (matched.Method != "GET" && matched.Method != "HEAD") {
		return nil
	}
	sent := path.raw
	if path.Restructured {
		sent = path.Canonical
	}
	isUnlisted := false
	if r.endpointPath != nil {
		forwarded, err := r.endpointPath.Apply(sent, nil)
		isUnlisted = err == nil && t.lacksEndpoint(r, matched, forwarded)
	}
	if !isUnlisted && !mayBePage {
		return nil
	}
	found, err := t.matchAs(matchOptions{method: matched.Method, withoutService: r.id}, matched, path, query)
	other := found.route
	if err != nil || other == nil || other.guard != nil || other.files == nil {
		return nil
	}
	if other.files.TakesPageView(x, sent) || (isUnlisted && other.files.Has(x, sent)) {
		return other
	}
	return nil
}

// locate returns a function that converts the path of a file or directory to a Location. layer says where the
// path is configured. A node's own file may name any directory, but a key in the store only those below Options.FileRoots.
func (c *compiler) locate(layer string) func(path string) files.Location {
	o := &c.gateway.options
	return func(path string) files.Location {
		o.OwnFiles.Watch()
		return files.Location{Root: plan.FileRoot(layer, path, o.FileRoots), Path: path, Own: o.OwnFiles}
	}
}

func (g *Gateway) errorPagesFeature() feature {
	return feature{
		begin: func(c *compiler) {
			c.pages = errorpages.New(c.plan.Settings.ErrorPages, c.locate(c.plan.Settings.ErrorPagesLayer), g.logger)
		},
		route: func(c *compiler, r, _ *route) {
			if r.pages = c.pages; r.planned.Spec.ErrorPages != nil && !r.planned.Invalid {
				r.pages = errorpages.New(r.planned.Spec.ErrorPages, c.locate(r.planned.Origin()), g.logger)
			}
		},
	}
}
