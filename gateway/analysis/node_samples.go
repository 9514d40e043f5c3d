package analysis

import (
	"bytes"
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// This file lists the requests with which two nodes can be compared. They have the paths of each route, and of the guards around it.

// Sample is a request to explain.
type Sample struct {
	Method   string   `json:"method" doc:"request method"`
	URL      string   `json:"url" doc:"absolute URL"`
	Headers  []string `json:"headers,omitempty" doc:"header lines that the conditions of its routes need"`
	Listener string   `json:"listener" doc:"listener that receives the request"`
	Client   string   `json:"client" doc:"address of the client"`
	Host     string   `json:"host" doc:"host pattern for which it stands; empty: hosts that no route names"`
	Path     string   `json:"path" doc:"path template for which it stands"`
	Remedy   string   `json:"remedy,omitempty" doc:"how to serve it with only the checks of its own route, if another one protects its path"`
}

// samplesPerRoute is what each route adds to the limit of Samples.
const samplesPerRoute = 100

// stranger is a client that no route is expected to list.
var stranger = netip.MustParseAddr("203.0.113.254")

// Samples returns requests for all routes after a change. isComplete is false if there are too many.
func Samples(c Change) (all []Sample, isComplete bool) {
	c.Budget = maxSamples + samplesPerRoute*c.After.Counts.Live
	s := newSampler(&c)
	for _, v := range c.After.Results.Under(plan.RoutePrefix) {
		if v.Route == nil || !selects(v.Route) {
			continue
		}
		for _, r := range append([]*plan.Route{v.Route}, v.Route.SideRoutes()...) {
			all = append(all, s.samplesOf(r)...)
		}
	}
	return all, s.work > 0
}

// samplesOf returns the distinct samples for one route.
func (s *sampler) samplesOf(r *plan.Route) (all []Sample) {
	seen := map[string]bool{}
	add := func(q *routing.Request, listed ...spec.CIDR) {
		isRepeated := q.Listener == spec.ListenerHTTP && slices.Contains(r.Spec.ServedOn(), spec.ListenerHTTPS)
		if isRepeated {
			return
		}
		for _, client := range s.clientsFor(q, listed) {
			q.Client = client
			sample := s.sampleOf(q)
			if id := fmt.Sprint(sample); !seen[id] {
				seen[id], all = true, append(all, sample)
			}
		}
	}
	for q := range s.requests(r, r, samplePaths(ruleOf(r), ruleOf(r))...) {
		add(q, xslices.First(r.Spec.IPAllowList, 1)...)
	}
	for _, guard := range s.guardsAround(r, &s.RoutesAfter) {
		for q := range s.requestsFor(r, guard) {
			add(q, slices.Concat(xslices.First(r.Spec.IPAllowList, 1), xslices.First(guard.Spec.IPAllowList, 1))...)
		}
	}
	return all
}

// clientsFor returns the addresses from which a request is tried: its own, or else a stranger's and one of each range.
func (s *sampler) clientsFor(q *routing.Request, listed []spec.CIDR) []netip.Addr {
	if q.Client.IsValid() {
		return []netip.Addr{q.Client}
	}
	clients := []netip.Addr{stranger}
	if access := s.After.Settings.Access; access != nil && len(access.IPAllowList) > 0 { // nobody else reaches a route
		clients[0] = access.IPAllowList[0].Prefix().Addr()
	}
	return append(clients, xslices.Map(listed, func(c spec.CIDR) netip.Addr { return c.Prefix().Addr() })...)
}

func (s *sampler) sampleOf(q *routing.Request) Sample {
	host := strings.Replace(cmp.Or(string(q.Host), unnamed+".invalid"), unnamed, "any-name", 1)
	made := Sample{
		Method: cmp.Or(q.Method, "GET"), URL: "https://" + host + string(q.Path) + strings.TrimSuffix(string(q.Query), "?"),
		Listener: string(q.Listener), Client: q.Client.String(), Host: shownHost(q), Path: shownPath(q),
	}
	if bytes.HasSuffix(q.Path, []byte("/"+unnamed)) {
		made.Path = strings.TrimSuffix(made.Path, "/") + "/{**rest}"
	}
	for _, field := range q.Fields {
		made.Headers = append(made.Headers, fmt.Sprintf("%s: %s", field.Name, field.Value))
	}
	slices.Sort(made.Headers)
	d := s.RoutesAfter.Decide(q, s.RoutesAfter.Match(q))
	if d.Guard != nil {
		p := sample{Request: q, route: d.Route, after: d}
		made.Remedy = s.exception(p, s.closingGuard(p), made.Host, nil)
	}
	return made
}
