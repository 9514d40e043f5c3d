package gateway

import (
	"cmp"

	"grapevine/gateway/auth/forwardauth"
	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/headers"
	"grapevine/gateway/upstream"
)

// This file connects forward authentication (package forwardauth) to routes. A route with the field forwardAuth asks an external service
// whether to allow a request, before it forwards the request to its backend.

func (g *Gateway) forwardAuthFeature() feature {
	return feature{
		route: (*compiler).useAuthService,
		count: func(c *compiler, r *route, n int) {
			if n < 0 {
				c.release(r.ownAuthCluster())
			}
			if n < 0 && !r.planned.IsSideRoute() { // those share r.replaced
				c.release(r.replaced.ownAuthCluster())
			}
		},
	}
}

// authService is the forward authentication service of a route. The gateway treats the service like a backend: the
// service has a cluster with connections, health checks and limits.
type authService struct {
	cluster *clusterHandle
	policy  upstream.Policy
	path    spec.Path // the path template of the route that uses the service
}

// useAuthService sets r.auth if the route r has forward authentication. before is the previous version of the route, or nil.
func (c *compiler) useAuthService(r, before *route) {
	planned := r.planned
	if planned.Invalid || planned.Auth == nil {
		return
	}
	s := &authService{path: planned.Spec.Path, cluster: c.handleOf(planned.Auth, before.configured().ownAuthCluster())}
	timeout := plan.FirstSet(spec.DefaultForwardAuthTimeout, planned.Spec.ForwardAuth.Timeout)
	s.policy = upstream.NewSidePolicy(c.plan.Settings, nil, planned.Auth.Policy, timeout, &spec.Retry{Attempts: 1, On: []spec.RetryOn{"reset"}})
	r.auth = s
}

// ownAuthCluster returns the cluster that exists only for the route's forward authentication, or nil. r may be nil.
func (r *route) ownAuthCluster() *upstream.Cluster {
	if r == nil || r.auth == nil {
		return nil
	}
	return r.auth.cluster.ownCluster()
}

// forwardAuth returns the steps of the route's forward authentication, or the zero value if the route has none.
func (r *route) forwardAuth(s *spec.Route, g *Gateway) forwardauth.Steps {
	if r.auth == nil {
		return forwardauth.Steps{}
	}
	o := forwardauth.Options{Target: []byte(cmp.Or(s.ForwardAuth.Path, "/")), Send: r.sendForAuth, Cache: &g.decisions}
	if s.ForwardAuth.URL != "" {
		address, target := s.ForwardAuth.URL.Split()
		o.Host, o.Target = []byte(address.URL().Host), []byte(target)
	}
	if texts := s.ForwardAuth.FromRequest; len(texts) > 0 {
		o.Complete = headers.NewFromRequest(texts, r.auth.path, nil).Set
	}
	o.Explain = r.auth.explain
	steps := forwardauth.New(s.ForwardAuth, o)
	steps.Check.Request = r.confined(steps.Check.Request)
	return steps
}

// explain makes a dry run predict a 503 if a request to the authentication service is expected to fail.
func (a *authService) explain(x *exchange.Exchange) {
	if p := a.cluster.in(tableOf(x)).Predict(&a.policy); p.Status != 0 {
		p.Status, p.Code, p.Setting = 503, errcode.ForwardAuthFailed.Name, ""
		p.Refuse(x, "Route "+x.Route+" needs the decision of a service, but "+p.Detail)
	}
}

// sendForAuth sends a request to the route's authentication service, and counts it in the metrics as such.
func (r *route) sendForAuth(x *exchange.Exchange) {
	r.metrics.Load().countOnFinish(x, r.auth.cluster.id, kindAuth)
	r.auth.cluster.in(tableOf(x)).Forward(x, &r.auth.policy)
}
