package gateway

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/analysis"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/telemetry/metric"
	"grapevine/gateway/upstream"
	"grapevine/kv"
)

// This file reports on announced instances, which are running copies of a service that have registered with a node. It tells operators
// and services whether an instance gets requests and, if not, why. It also has the log lines and metrics about instances. Package plan
// decides which instances serve; nothing here changes how a request is routed.

// InstanceStatus describes an announced instance in the live table.
type InstanceStatus struct {
	Key        kv.Key     `json:"key" doc:"key of its announcement"`
	RouteID    string     `json:"routeId" doc:"route that it serves"`
	InstanceID string     `json:"instanceId" doc:"its own id"`
	Address    string     `json:"address" doc:"its address"`
	Owner      kv.OwnerID `json:"owner" doc:"node that it announced itself to"`
	Draining   bool       `json:"draining,omitempty" doc:"it is draining: it should get no new requests"`
	Orphaned   bool       `json:"orphaned,omitempty" doc:"its node can't be reached, so its state is unknown"`
	Serves     bool       `json:"serves" doc:"it is a destination of a live route"`
	Use        string     `json:"use" doc:"yes: it gets requests; last: it gets them only if no other destination can be reached; no: it gets none"`
	Why        string     `json:"why,omitempty" doc:"why it serves no route, or why other destinations are preferred"`

	Endpoints []spec.Endpoint `json:"endpoints,omitempty" doc:"the endpoints that it announced"`
}

// Instances lists all announced instances in the live table by key, including those that get no requests.
func (g *Gateway) Instances() []InstanceStatus {
	list := []InstanceStatus{}
	t := g.Table()
	if t == nil {
		return list
	}
	for _, v := range t.plan.Results.Under(plan.InstancePrefix) {
		unused, uses, preceded := t.unused(v.Service), t.clusters.Get(plan.ClusterPrefix+v.Service.ID).Usages(), t.preceded(v.Service.ID)
		for _, m := range v.Service.Members {
			s := instanceStatusOf(m)
			if list := v.Service.EndpointsOf(m.Instance); list != nil {
				s.Endpoints = list.Endpoints
			}
			s.Why = cmp.Or(s.Why, unused)
			if s.Serves = s.Why == ""; s.Serves {
				s.Use, s.Why = uses[m.ID].Use, uses[m.ID].Why
				if preceded != "" {
					s.Use, s.Why = upstream.UseNo, preceded
				}
			}
			standsIn := m.Why != "" && uses[m.ID].Use == upstream.UseYes && preceded == ""
			if (standsIn || (m.HasSideRoute && uses[m.ID].Use != upstream.UseNo)) && unused == "" {
				s.Serves, s.Use = true, upstream.UseYes
			}
			s.Use = cmp.Or(s.Use, upstream.UseNo)
			list = append(list, s)
		}
	}
	slices.SortFunc(list, func(a, b InstanceStatus) int { return strings.Compare(string(a.Key), string(b.Key)) })
	return list
}

// StateBehind returns the state of the announced service that gets the requests of the route routeID or, if routeID is empty, of the
// cluster clusterID. The route or cluster need not be in the table any more. It returns "" if there is no such service, as when
// configured destinations get the requests.
func (t *Table) StateBehind(routeID, clusterID string) plan.ServiceState {
	id := cmp.Or(routeID, clusterID)
	c := t.plan.Results.Get(plan.ClusterPrefix + id).GetCluster()
	if r := t.plan.Results.Get(plan.RoutePrefix + routeID).GetRoute(); r != nil && r.Layer != plan.LayerAnnounced {
		if r.Cluster == nil {
			return ""
		}
		c, id = t.plan.Resolve(r.Cluster), r.Cluster.ID
	}
	if c != nil && c.Layer != plan.LayerAnnounced && len(c.Destinations) > 0 {
		return ""
	}
	s, _ := t.Service(id)
	return s.State
}

// preceded returns a message if the announced route id gets no requests because another route comes first and matches all of them. The
// message names the other route. It returns "" if there is no such route, or if anything else in the configuration also uses the
// instances.
func (t *Table) preceded(id string) string {
	key := plan.RoutePrefix + id
	r := t.routes.Get(key)
	if r == nil || r.planned.Layer != plan.LayerAnnounced {
		return ""
	}
	for name := range t.plan.Users.Under(id + " ") {
		if name != id+" "+key {
			return ""
		}
	}
	by := t.shadowing(r)
	if by == nil {
		return ""
	}
	return fmt.Sprintf("route %q comes first and matches all requests of route %q; to share them, announce all instances with the same route id", by.ID, id)
}

func instanceStatusOf(m plan.Member) InstanceStatus {
	return InstanceStatus{
		Key: m.Key, RouteID: plan.IDOf(plan.ServiceKey(m.Key)), InstanceID: m.ID, Address: string(m.Address()), Owner: m.Ownership.Owner,
		Draining: m.Draining(), Orphaned: m.Ownership.Orphaned, Why: m.Why,
	}
}

// unused returns why the valid instances of a service get no requests, or "" if they do.
func (t *Table) unused(f *plan.Service) string {
	return t.whyUnused(f, func(r *plan.Route) string { return r.Problem })
}

// whyUnused returns why the valid instances of the service f get no requests, or "" if they do. If the reason is an invalid route,
// problemOf supplies the text about that route.
func (t *Table) whyUnused(f *plan.Service, problemOf func(*plan.Route) string) string {
	c := t.plan.Results.Get(plan.ClusterPrefix + f.ID).GetCluster()
	switch {
	case c == nil:
		return ""
	case c.Invalid:
		return "cluster " + f.ID + " has no good version"
	case c.Layer != plan.LayerAnnounced:
		return "an operator has set the destinations of cluster " + f.ID
	}
	why, refused := "no route uses cluster "+f.ID, false
	for name := range t.plan.Users.Under(f.ID + " ") {
		user := t.plan.Results.Get(strings.TrimPrefix(name, f.ID+" "))
		r := user.GetRoute()
		switch {
		case user != nil && user.Tenant != nil && !user.Tenant.Invalid && t.tenancy != nil:
			return ""
		case r == nil || r.Cluster != c.Ref && !slices.Contains(r.Split, c.Ref):
		case r.Invalid:
			why = "route " + r.ID + " is not served: " + problemOf(r)
		case r.Cluster == c.Ref && t.requirements.Refuses(r):
			refused = true
		case r.Cluster == c.Ref || c.ClosedTo(r) == "":
			return ""
		}
	}
	if refused {
		return "its requests always receive 403, because its route can't meet a requirement; agent routes lint shows the reason to operators"
	}
	if r := t.plan.Results.Get(plan.RoutePrefix + f.ID).GetRoute(); r != nil && r.Layer == plan.LayerOperator {
		why = plan.HiddenByOperator + ", and does not name cluster " + f.ID
	} else if r != nil && r.Invalid {
		why = "route " + r.ID + " is not served: " + problemOf(r)
	}
	return why
}

// Effective returns the live route with this id as JSON, or nil, and notices about the route and its instances. The result is sent to an
// announcing service, which may not read the configuration. So the route has only the fields that visibleToServices selects, and the
// values of variables are hidden.
func (g *Gateway) Effective(routeID string) (route json.RawMessage, notices []string) {
	t := g.Table()
	if t == nil {
		return nil, nil
	}
	hide := strings.NewReplacer().Replace
	if r := t.routes.Get(plan.RoutePrefix + routeID); r != nil {
		if r.planned.Origin() == plan.LayerStatic {
			hide = t.plan.Static.HideVariables().Replace
		}
		route = spec.Encode(visibleToServices(r.planned, hide))
		if v := t.plan.Troubled.Get(r.planned.Key); r.planned.Problem != "" && (v == nil || len(v.Faults) == 0) {
			notices = append(notices, hide(r.planned.Problem))
		}
		if why := t.preceded(routeID); why != "" {
			notices = append(notices, why)
		}
	}
	if r := t.routes.Get(plan.RoutePrefix + routeID); r != nil && r.planned.Layer == plan.LayerAnnounced {
		for _, f := range analysis.HiddenByProbe(reviewer{t}, r.planned) {
			notices = append(notices, plan.Short(f))
		}
	}
	if r := t.routes.Get(plan.RoutePrefix + routeID); r != nil && r.planned.InheritsAccess() {
		notices = append(notices, analysis.TakenNotFound(t.ChangeSince(t), r.planned)...)
	}
	notices = append(notices, t.socketNotices(routeID)...)
	for _, prefix := range [...]string{plan.InstancePrefix, plan.ClusterPrefix, plan.RoutePrefix} {
		v := t.plan.Troubled.Get(prefix + routeID)
		if v == nil {
			continue
		}
		faults := v.Faults
		if len(faults) > 0 && prefix != plan.InstancePrefix { // they quote an operator's values
			faults = spec.Faults{{Problem: prefix + routeID + " is invalid; agent status shows the reason to operators"}}
		}
		for _, f := range slices.Concat(faults, v.Notices) {
			if text := hide(plan.Short(f)); !slices.Contains(notices, text) {
				notices = append(notices, text)
			}
		}
	}
	return route, notices
}

// visibleToServices returns a copy of a route with only the fields that a service may see: those that say which requests the service
// gets, and those that services have announced. The fields are copied one by one, so that a new field is hidden by default. hide removes
// the values of variables from a text.
func visibleToServices(r *plan.Route, hide func(string) string) *spec.Route {
	s := r.Spec
	visible := &spec.Route{
		Order: s.Order, Path: spec.Path(hide(string(s.Path))), PathRegex: s.PathRegex, Methods: s.Methods, Cluster: s.Cluster,
		PathRemovePrefix: spec.Path(hide(string(s.PathRemovePrefix))), PathPrefix: spec.Prefix(hide(string(s.PathPrefix))),
		RequireAuth: s.RequireAuth, AllowAnonymous: s.AllowAnonymous,
	}
	for _, host := range s.Hosts {
		visible.Hosts = append(visible.Hosts, spec.Host(hide(string(host))))
	}
	if r.Layer == plan.LayerAnnounced {
		s = r.AsAnnounced()
		visible.Meta = s.Meta
		if s.Auth != nil && len(s.Auth.Claims) > 0 {
			visible.Auth = &spec.RouteAuth{Claims: s.Auth.Claims}
		}
	}
	return visible
}

// logService logs when instances stop getting requests for a new reason, and when the last instance is gone.
func (g *Gateway) logService(c plan.Change) {
	var before spec.Faults
	if c.Old != nil {
		before = c.Old.Notices
	}
	for _, n := range c.Now.Notices {
		if !slices.Contains(before, n) {
			g.logger.Warn("instances get no requests", "route", c.Now.Service.ID, "problem", n.Problem)
		}
	}
	if f := c.Now.Service; f.Lingers() && len(f.Members) == 0 && !c.Old.GetService().Lingers() {
		until := "the end of the maintenance"
		if f.IsProtected() {
			until = "its settings are deleted"
		} else if !f.Until.IsZero() {
			until = f.Until.UTC().Format(time.RFC3339)
		}
		g.logger.Info("the last instance is gone", "route", f.ID, "keptUntil", until)
	}
}

// These metrics are computed from the live table at each scrape, so a route's metrics disappear with the route.
var (
	announcedInstances = prometheus.NewDesc("grapevine_announced_instances",
		"Announced instances known to this node, by state: serving, draining, orphaned, or excluded (gets no requests).", []string{"state"}, nil)
	announcedExcluded = prometheus.NewDesc("grapevine_announced_excluded_instances",
		"Instances that get no requests because they conflict with other instances, or their announcement is invalid. Only routes with such instances have this metric.",
		[]string{"route"}, nil)
)

// announcedFeature returns the feature that exports the metrics about announced instances. It has no other hooks.
func (g *Gateway) announcedFeature() feature {
	return feature{metrics: metric.List{metric.Computed{Descs: []*prometheus.Desc{announcedInstances, announcedExcluded}, Send: g.collectAnnounced}}}
}

func (g *Gateway) collectAnnounced(ch chan<- prometheus.Metric) {
	t := g.Table()
	if t == nil {
		return
	}
	counts := map[string]int{"serving": 0, "draining": 0, "orphaned": 0, "excluded": 0}
	for _, v := range t.plan.Results.Under(plan.InstancePrefix) {
		excluded := 0
		for _, m := range v.Service.Members {
			if m.Why != "" && !m.HasSideRoute {
				excluded++
			}
			counts[instanceState(m)]++
		}
		if excluded > 0 {
			ch <- prometheus.MustNewConstMetric(announcedExcluded, prometheus.GaugeValue, float64(excluded), v.Service.ID)
		}
	}
	for state, n := range counts {
		ch <- prometheus.MustNewConstMetric(announcedInstances, prometheus.GaugeValue, float64(n), state)
	}
}

// instanceState returns the value of the label state with which grapevine_announced_instances counts an instance.
func instanceState(m plan.Member) string {
	switch {
	case m.Why != "" && !m.HasSideRoute:
		return "excluded"
	case m.Draining():
		return "draining"
	case m.Ownership.Orphaned:
		return "orphaned"
	default:
		return "serving"
	}
}
