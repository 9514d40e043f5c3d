package analysis

import (
	"cmp"
	"net/url"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/action"
)

// maxRedirects is the number after which browsers give up (Fetch Standard, HTTP-redirect fetch).
const maxRedirects = 20

func redirects(r *plan.Route) bool {
	return r != nil && !r.Invalid && (r.Spec.Redirect != nil || r.Spec.Redirects != nil)
}

// redirectLoops follows the redirects of changed routes, and of those that get the requests of a deleted one.
func redirectLoops(c *Change) []effect {
	s := newSampler(c)
	for _, change := range c.edits() {
		if r := change.Now.GetRoute(); redirects(r) {
			s.findLoop(r, ruleOf(r))
		} else if r == nil {
			old := ruleOf(change.Old.GetRoute())
			for _, r := range s.near(c.RoutesAfter.Served, old, func(r *routing.Rule) bool { return redirects(routeOf(r)) }) {
				s.findLoop(r, old)
			}
		}
	}
	return s.found
}

// findLoop records a finding if a request that r receives is redirected without an end. The samples also match within.
func (s *sampler) findLoop(r *plan.Route, within *routing.Rule) {
	paths := samplePaths(ruleOf(r), within)
	for _, each := range r.Spec.Redirects {
		paths = append(paths, samplePaths(within, &routing.Rule{Regex: each.PathRegex.Whole()})[0])
	}
	if s.receives(r, r, s.loops, paths...) {
		s.add(r, r, "redirects in a loop, because its target is redirected again", "")
	}
}

// loops reports whether a request is redirected without an end. It changes q.
func (s *sampler) loops(q *routing.Request) bool {
	at := &url.URL{Scheme: "https", Host: cmp.Or(string(q.Host), "host.invalid"), Path: string(q.Path), RawQuery: string(q.Query[1:])}
	first := at.Host
	q.Method = cmp.Or(q.Method, "GET")
	for range maxRedirects {
		r := routeOf(s.RoutesAfter.Served.Match(q).Rule)
		if !redirects(r) || (at.Host != first && len(r.Spec.Hosts) == 0) { // another host is ours only if a route names it
			return false
		}
		x := &exchange.Exchange{Request: exchange.Request{Scheme: at.Scheme, Authority: []byte(at.Host), Target: []byte(at.RequestURI())}}
		exchange.NewSteps(action.NewRedirects(r.Spec), action.NewAnswer(r.Spec)).Serve(x)
		location := string(x.Response.Fields.Get("Location"))
		next, err := at.Parse(location)
		if location == "" || err != nil {
			return false
		}
		if location[0] != '/' { // a load balancer's headers, such as X-Forwarded-Proto, may differ too
			q.Listener, q.Fields = spec.ListenerName(next.Scheme), nil
		}
		at = next
		q.Host = []byte(at.Host)
		q.Path = []byte(cmp.Or(at.EscapedPath(), "/"))
		q.Query = []byte("?" + at.RawQuery)
	}
	return true
}
