package gateway

import (
	"context"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/overload/pressure"
	"grapevine/gateway/telemetry/metric"
	"grapevine/internal/base/sleep"
)

// This file protects the node's memory (package pressure). The memory of each request is charged to an owner, which is the request's
// cluster or, until the cluster is known, its route. When memory runs short, new requests of the owners that fill it get 503, so that
// one slow service doesn't take the others down. The file also collects garbage for maxMemoryPercent, which is a separate limit.

var memoryFullDesc = prometheus.NewDesc("grapevine_memory_full_bytes",
	"Estimated bytes that the requests of a cluster, or else of a route, hold while they fill this node's memory and new ones are refused. Otherwise there is one series with 0.",
	[]string{"cluster", "route"}, nil)

var memoryLevelDesc = prometheus.NewDesc("grapevine_memory_pressure_level",
	"The level of this node's memory protection, from 0 to 4. From 1 on, some requests lose compression and mirrors. From 2 on, some may be refused.", nil, nil)

func (g *Gateway) memoryFeature() feature {
	g.memory = pressure.New(g.options.MemoryLimit, g.options.SocketMemory)
	g.budget.Memory = g.memory
	f := feature{metrics: metric.List{metric.Computed{Descs: []*prometheus.Desc{memoryFullDesc, memoryLevelDesc}, Send: g.collectMemory}}}
	if g.memory != nil {
		f.run = func(ctx context.Context) { g.memory.Run(ctx, g.logger) }
		f.install = func(t *Table) {
			protect := t.plan.Settings.Edge.ProtectMemory
			g.memory.Enable(protect == nil || *protect)
		}
	}
	return f
}

// MemoryGuard returns the guard that protects the node's memory, or nil without Options.MemoryLimit. The agent uses the guard to raise
// alarms and to change the limit.
func (g *Gateway) MemoryGuard() *pressure.Guard { return g.memory }

// LacksDescriptors reports whether connections have recently failed or waited because the process had no free file descriptor.
func (g *Gateway) LacksDescriptors() bool { return g.upstreams.Reserve.Exhausted() }

func (g *Gateway) collectMemory(ch chan<- prometheus.Metric) {
	ch <- prometheus.MustNewConstMetric(memoryLevelDesc, prometheus.GaugeValue, float64(g.memory.Level()))
	culprits := g.memory.Culprits()
	if len(culprits) == 0 {
		culprits = []pressure.Culprit{{}}
	}
	for _, c := range culprits {
		ch <- prometheus.MustNewConstMetric(memoryFullDesc, prometheus.GaugeValue, float64(c.Bytes), c.Cluster, c.Route)
	}
}

// serveWithinMemory runs the steps of the route r for a request. If earlier requests of the same owner fill the memory, the request gets
// 503 instead, and only the steps' handling of the response runs.
func (t *Table) serveWithinMemory(x *exchange.Exchange, r *route, steps exchange.Steps) {
	if t.gateway.admitMemory(x, r, t.firstOwner(r)) {
		steps.Serve(x)
		pressure.CountResponse(x)
		return
	}
	steps.Respond(x)
	x.Response.Routed = true
}

// firstOwner returns the owner to which a request's memory is charged until its cluster is chosen. That is the route's cluster if the
// request goes straight there. It is the route if the request may get another cluster or none, or may wait for something else first.
func (t *Table) firstOwner(r *route) pressure.Owner {
	isIndirect := r.auth != nil || r.firstFiles != nil || r.cache != nil
	if id := r.clusterID(); id != "" && t.tenancy == nil && !isIndirect {
		return pressure.Owner{Cluster: id}
	}
	return pressure.Owner{Route: r.id}
}

// clusterStep returns the step that chooses a request's cluster. The step also charges the request's memory to that cluster, or refuses
// the request if the cluster fills the memory. A route with a cache does that later, in admitCached.
func (g *Gateway) clusterStep(r *route) exchange.Step {
	return exchange.Step{Name: "cluster", Request: func(x *exchange.Exchange) bool {
		return r.chooseCluster(x) && (r.cache != nil || g.admitMemory(x, r, pressure.Owner{Cluster: x.Cluster}))
	}}
}

// admitCached charges the memory of a request on a route with a cache to its cluster, and returns true. If the cluster fills the memory,
// it responds with a stored response, or with 503 if there is none, and returns false.
func (g *Gateway) admitCached(x *exchange.Exchange, r *route) bool {
	owner := pressure.Owner{Cluster: x.Cluster}
	if g.memory.Refuses(owner) && r.serveStored(x, "memory") {
		return false
	}
	return g.admitMemory(x, r, owner)
}

// explainedSteps returns the steps of a route for a dry run. If serveWithinMemory would refuse the request, they begin with a step that
// shows the refusal.
func (t *Table) explainedSteps(x *exchange.Exchange, r *route) exchange.Steps {
	steps, owner := t.stepsFor(r), t.firstOwner(r)
	if !t.gateway.memory.Refuses(owner) {
		return steps
	}
	admit := func(x *exchange.Exchange) bool { return t.gateway.admitMemory(x, r, owner) }
	return exchange.JoinSteps(exchange.Steps{{Name: "memory", Request: admit}}, steps)
}

// admitMemory charges a request's memory to owner and returns true. If the requests of owner fill the memory, it responds with 503 and
// returns false.
func (g *Gateway) admitMemory(x *exchange.Exchange, r *route, owner pressure.Owner) bool {
	if !g.memory.On() || g.memory.Admit(x, owner, &r.consumers) {
		return true
	}
	if x.DryRun == nil {
		g.limitMetrics.Shed("memory")
	}
	x.DryRun.GovernedBy("the node's memory limit, and protectMemory in " + edgeKey)
	failure.Unavailable(x, errcode.Overloaded, "The gateway has no memory for further requests to this service.")
	return false
}

// collectWhileRefusing collects garbage while maxMemoryPercent is exceeded, until ctx is done. That limit uses the result of the
// last collection, and refused requests leave too little garbage to cause another one.
func (g *Gateway) collectWhileRefusing(ctx context.Context) {
	for ctx.Err() == nil {
		swapped := g.swapped.Next()
		percent := g.Table().lowestMemoryPercent()
		if percent == 0 {
			select {
			case <-swapped:
			case <-ctx.Done():
			}
			continue
		}
		began := time.Now()
		if pressure.LivePercent() > percent {
			runtime.GC()
		}
		sleep.For(ctx, max(time.Second, 4*time.Since(began)))
	}
}

// lowestMemoryPercent returns the lowest maxMemoryPercent of all listeners, or 0 if none has one.
func (t *Table) lowestMemoryPercent() int {
	lowest := t.plan.Settings.Edge.MaxMemoryPercent
	for _, l := range t.plan.Settings.Listeners {
		if l.Spec == nil || l.Spec.Edge == nil {
			continue
		}
		if own := l.Spec.Edge.MaxMemoryPercent; own > 0 && (lowest == 0 || own < lowest) {
			lowest = own
		}
	}
	return lowest
}
