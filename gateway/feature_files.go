package gateway

import (
	"grapevine/gateway/exchange"
	"grapevine/gateway/files"
	"grapevine/gateway/files/errorpages"
	"grapevine/gateway/httpcache"
	"grapevine/gateway/plan"
	"grapevine/gateway/steps/action"
)

func (g *Gateway) filesFeature() feature {
	return feature{
		begin: func(c *compiler) { c.static, c.pageRoutes = c.previous.static, c.previous.pageRoutes },
		route: func(c *compiler, r, _ *route) {
			if s := r.planned.Spec; !r.planned.Invalid && (s.Static != nil || s.StaticFirst != nil || s.SendFile != nil) {
				locate := c.locate(r.planned.Layer)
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

// noteEndpoints prepares an announced route for Table.filesInstead.
func (c *compiler) noteEndpoints(r *route) {
	if len(c.plan.Resolve(r.planned.Cluster).Destinations) == 0 {
		r.formerEndpoints = c.plan.Results.Get(plan.InstancePrefix + r.id).GetService().FormerEndpoints()
	}
	if r.formerEndpoints != nil || r.planned.Cluster.HasSubsets {
		r.endpointPath = action.NewTarget(r.planned.Spec)
	}
}

// lacksEndpoint reports whether the service of an announced route has no endpoint for a request, or had none before its last
// instance left.
func (t *Table) lacksEndpoint(r *route, matched *exchange.Request, forwarded []byte) bool {
	if r.formerEndpoints == nil {
		return r.planned.Cluster.HasSubsets && r.cluster.in(t).LacksEndpoint(matched, forwarded)
	}
	e, _, err := r.formerEndpoints.Match(matched.Method, forwarded)
	return e == nil && err == nil
}

// isOfService reports whether a service announces the route, or the route replaces that one and sends to the service.
func (t *Table) isOfService(r *route) bool {
	c := r.planned.Cluster
	return r.planned.Layer == plan.LayerAnnounced || (c != nil && c.ID == r.id && t.plan.Resolve(c).Layer == plan.LayerAnnounced)
}

// filesInstead returns the route with files that takes a request from the route r, or nil. That is the case if services
// announce r but no endpoint for the request, the files would receive it without announcements, and they have a file or
// a page for it. With pageViewsFirst, they also take the page views that have an endpoint. matched is the request by which r was chosen.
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

// locate returns a function that converts the path of a file or directory to a Location. layer is the layer of
// the configuration that contains the path. It determines which directories are allowed (see plan.FileRoot).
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
				r.pages = errorpages.New(r.planned.Spec.ErrorPages, c.locate(r.planned.Layer), g.logger)
			}
		},
	}
}
