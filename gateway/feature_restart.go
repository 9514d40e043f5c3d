package gateway

import (
	"net/netip"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/restart"
	"grapevine/gateway/upstream"
	"grapevine/kv"
)

// ForRestart returns what the agent needs to replace its process.
func (g *Gateway) ForRestart() restart.Gateway { return forRestart{g} }

// formerServices returns nil once there is a table.
func (g *Gateway) formerServices() map[string][]byte {
	if g.Table() != nil {
		return nil
	}
	return g.options.Predecessor.State().Services
}

// withOldExchanges adds a part of restart.Report.Destinations, because operators stop a server when its count is 0.
func withOldExchanges(c upstream.LiveCluster, byAddress map[string]int64) upstream.LiveCluster {
	for i, d := range c.Destinations {
		c.Destinations[i].InFlight += byAddress[d.Address]
		c.InFlight += byAddress[d.Address]
	}
	return c
}

type forRestart struct{ g *Gateway }

func (r forRestart) Maintenance() []restart.Window { return r.g.maintenance.Export() }

func (r forRestart) Blocks() (map[netip.Prefix]time.Time, <-chan struct{}) {
	return r.g.blocks.Export()
}

func (r forRestart) Memory() restart.Memory {
	monitor := r.g.upstreams.Health
	m := restart.Memory{Unhealthy: monitor.Unhealthy(), Ejections: monitor.Ejections(), Services: r.g.Table().plan.ServiceHistories()}
	part, t := r.g.canary.Current(), r.g.Table()
	takesPart := part != nil && !part.Until.IsZero()
	if !takesPart || t.meter == nil || t.meter.Canary != part.ID {
		return m
	}
	if t.inLead {
		t.meter.KeepBaseline(r.g.failedOrAvoided(part.Rollout))
	}
	m.CanaryPart = t.meter.Handover(t.inLead)
	return m
}

func (forRestart) Waiting(abort restart.Abort) (n int) {
	abort(func(by any, _ netip.Addr) bool {
		if upstream.IsWaiting(by) {
			n++
		}
		return false
	})
	return n
}

func (r forRestart) Obey(o restart.Orders, abort restart.Abort) restart.Report {
	g := r.g
	if o.Blocks != nil {
		g.blocks.Import(o.Blocks)
	}
	if g.maintenance.Import(o.Maintenance) {
		g.upstreams.Queues.Changed()
	}
	report := countExchanges(abort)
	report.NonReads = map[string]int64{}
	for _, window := range o.Maintenance { // this count also has mirrored copies and cache refreshes
		report.Clusters[window.Cluster] = g.upstreams.InFlight(window.Cluster)
		report.NonReads[window.Cluster] = g.upstreams.NonReadsInFlight(window.Cluster)
	}
	report.Destinations = map[string]map[string]int64{}
	for id := range report.Clusters {
		if id != "" {
			report.Destinations[id] = g.upstreams.InFlightByAddress(id)
		}
	}
	for _, instance := range o.Unsubscribe {
		r.unsubscribe(kv.Key(instance), abort)
	}
	for _, instance := range o.Draining {
		report.Instances[instance] = r.drain(kv.Key(instance))
		if g.isBusy(kv.Key(instance)) {
			report.Busy = append(report.Busy, instance)
		}
	}
	return report
}

func (r forRestart) drain(instance kv.Key) int64 {
	c, d := r.g.Table().destinationOf(instance)
	if d != nil {
		c.Shut(d)
	}
	return r.g.inUse(instance, d)
}

func countExchanges(abort restart.Abort) restart.Report {
	report := restart.Report{Clusters: map[string]int64{}, Instances: map[string]int64{}}
	abort(func(by any, _ netip.Addr) bool {
		cluster, isStream := upstream.ClusterOf(by)
		if isStream {
			report.Streams++
		} else {
			report.Requests++
		}
		if cluster != "" {
			report.Clusters[cluster]++
			report.Clusters[""]++
		}
		return false
	})
	return report
}

// unsubscribe ends the subscriptions to an instance at once.
func (r forRestart) unsubscribe(instance kv.Key, abort restart.Abort) {
	i := r.g.Table().plan.Instance(instance)
	abort(func(by any, _ netip.Addr) bool {
		s, is := by.(*exchange.Subscription)
		ends := is && i != nil && s.Cluster == plan.IDOf(plan.ServiceKey(instance)) && s.Destination == string(i.Address())
		if ends {
			s.End()
		}
		return ends
	})
}
