package gateway

import (
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/openapi"
	"grapevine/gateway/upstream"
)

func (g *Gateway) openAPIFeature() feature {
	g.documents = openapi.NewCache(g.logger)
	return feature{finish: (*compiler).compileOpenAPI}
}

// compileOpenAPI adds the built-in route for the merged document, unless it is disabled.
func (c *compiler) compileOpenAPI() {
	if planned := c.plan.Settings.OpenAPIRoute; planned != nil {
		before := &route{routeState: &noState}
		before.metrics.Store(c.unmatched)
		c.setOpenAPI(c.newRoute(planned, before))
	}
}

// setOpenAPI takes nil for no route.
func (t *Table) setOpenAPI(r *route) {
	t.openAPIRoute, t.openAPI = r, nil
	if r != nil {
		edit := t.openAPI.Edit()
		edit.Insert(r.rules[0])
		t.openAPI = edit.Done()
	}
}

// openAPIStep returns the step that responds with the merged document, or the zero Step for other routes.
func (c *compiler) openAPIStep(r *route) exchange.Step {
	if r.planned != c.plan.Settings.OpenAPIRoute || r.planned.Invalid {
		return exchange.Step{}
	}
	t, cache := c.Table, c.gateway.documents
	return exchange.Step{Name: "openapi", Request: func(x *exchange.Exchange) bool {
		switch {
		case x.Request.Method != "GET" && x.Request.Method != "HEAD":
			failure.Method(x, "Routes", []string{"GET", "HEAD"})
		case x.DryRun != nil:
			x.DryRun.Note(fmt.Sprintf("services with a document: %d", len(t.documentedServices(nil))))
			x.Response.Status = 200
		default:
			t.answerOpenAPI(x, cache)
		}
		return false
	}}
}

func (t *Table) answerOpenAPI(x *exchange.Exchange, cache *openapi.Cache) {
	// Neither call fails, because the request has matched a route.
	host, _ := routing.Hostname(x.Request.Authority, nil)
	path, _, _ := splitTarget(x.Request.Target)
	asked := openapi.Request{Table: t.hash, Host: t.trie.HostPattern(host), YAML: string(path.Canonical) == selection.OpenAPIYAML}
	response, err := cache.Response(x.Context(), asked, t.plan.Settings.OpenAPI, func() []openapi.Service { return t.documentedServices(host) })
	if err != nil {
		x.Reason = errcode.ClientGone.Name
		return
	}
	response.Serve(x)
}

// documentedServices returns the clusters whose instances announce a document, as clients of a host reach them.
func (t *Table) documentedServices(host []byte) (services []openapi.Service) {
	for _, c := range t.clusters.Under("") {
		indexes := slices.DeleteFunc(slices.Clone(c.Planned.Documented()), func(i int) bool {
			instance := c.Planned.Destinations[i].Instance
			return instance.Host.IsForeign() || t.protectsDocument(c.Planned, host, string(instance.Spec.OpenAPI))
		})
		if len(indexes) == 0 {
			continue
		}
		first := c.Planned.Destinations[indexes[0]].Instance
		s := openapi.Service{
			ID: c.ID, Revision: fmt.Sprintln(first.ID, first.Spec.StartedAt, first.Spec.Version, first.Spec.OpenAPI),
			VersionHeader: c.Planned.Policy.Versions.HeaderName(), Version: first.Spec.Version,
		}
		for _, i := range indexes {
			d := c.Planned.Destinations[i]
			s.Instances = append(s.Instances, openapi.Instance{ID: d.Instance.ID, Path: d.Instance.Spec.OpenAPI, Send: c.Destination(i).Send})
		}
		for _, r := range t.routesTo(c) {
			s.Routes = append(s.Routes, openapi.Route{ID: r.id, Spec: r.planned.Spec, Serves: documentedRoute{t, r, c, host, s.Version}.serves})
		}
		if s.Routes != nil {
			services = append(services, s)
		}
	}
	return services
}

// routesTo returns the routes of the default listeners that forward ordinary requests to a named cluster.
func (t *Table) routesTo(c *upstream.Cluster) (routes []*route) {
	hasShare := func(s spec.Share) bool { return string(s.Cluster) == c.ID && s.Weight > 0 }
	for name := range t.plan.Users.Under(c.ID + " " + plan.RoutePrefix) {
		r := t.routes.Get(strings.TrimPrefix(name, c.ID+" "))
		if r != nil && r.planned.Spec.OnDefaultListener() && (r.cluster.in(t) == c || r.split != nil && slices.ContainsFunc(r.planned.Spec.Split, hasShare)) {
			routes = append(routes, r)
		}
	}
	return routes
}

// documentedRoute is a route to a cluster with a document of this version.
type documentedRoute struct {
	table   *Table
	route   *route
	cluster *upstream.Cluster
	host    []byte
	version string
}

// serves implements openapi.Route.Serves. It matches the templates like paths, so a {parameter} matches no literal.
func (d documentedRoute) serves(method, public, received string) (access openapi.Access, ok bool) {
	path, err := routing.Canonical([]byte(public))
	q := &routing.Request{Method: method, Host: d.host, Path: path.Canonical, Clock: d.table.now}
	if err != nil || routeOf(d.table.trie.Match(q).Rule) != d.route {
		return access, false
	}
	if d.route.planned.InheritsAccess() && d.table.trie.Reserved(q) != nil {
		return access, false
	}
	planned := d.route.planned
	access.Credentials = planned.Spec.Credentials
	if rule := planned.Tokens; rule != nil && rule.Mode == spec.ModeRequired {
		access.Provider, access.Claims = rule.Provider, rule.Claims
	}
	e, ok := d.cluster.Endpoint(d.version, method, received)
	if e == nil || !e.NeedsToken() || planned.OverridesEndpoints() {
		return access, ok
	}
	if planned.Tokens == nil { // the endpoint responds with 503
		return access, false
	}
	access.Provider, access.Claims = planned.Tokens.Provider, slices.Concat(access.Claims, e.Claims)
	return access, true
}
