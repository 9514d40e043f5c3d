package upstream

import (
	"maps"
	"slices"
	"sync"

	"grapevine/gateway/plan"
	"grapevine/gateway/upstream/balance"
	"grapevine/kv"
)

// unlisted has the destinations that may have requests, although no live cluster has them.
type unlisted struct {
	mu    sync.Mutex // guards loads
	loads map[*balance.Load]former
}

// former says what an unlisted destination was.
type former struct {
	cluster  string
	instance *plan.Instance // nil for a configured destination
}

// noteUse must follow each rise of the load of d, and each fall of d.listed.
func (c *Cluster) noteUse(d *Destination) {
	if d.listed.Load() > 0 || d.load.Now() == 0 {
		return
	}
	u := &c.registry.unlisted
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.loads == nil {
		u.loads = map[*balance.Load]former{}
	}
	u.loads[d.load] = former{cluster: c.ID, instance: d.instance}
}

// list adds n to the number of live clusters that have the destinations.
func (c *Cluster) list(n int32) {
	for _, d := range c.destinations {
		d.listed.Add(n)
		c.noteUse(d)
	}
}

func (u *unlisted) dropIdle() {
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.loads, func(l *balance.Load, _ former) bool { return l.Now() == 0 })
}

// InFlight counts the requests and streams at the current and former destinations of a cluster, or with "" of all clusters.
func (r *Registry) InFlight(id string) int64 { return r.countInFlight(id, (*balance.Load).Now) }

// countInFlight adds up the results of a function for the loads of the destinations that InFlight covers.
func (r *Registry) countInFlight(id string, count func(*balance.Load) int64) (n int64) {
	busy := map[*balance.Load]int64{} // successive versions of a destination share a load
	r.eachBusy(id, func(d *Destination, _ int64) { busy[d.load] = count(d.load) })
	// These come second, because a destination is added here before its cluster leaves the monitor.
	r.unlisted.mu.Lock()
	defer r.unlisted.mu.Unlock()
	for load, of := range r.unlisted.loads {
		if id == "" || id == of.cluster {
			busy[load] = count(load)
		}
	}
	for _, now := range busy {
		n += now
	}
	return n
}

// InFlightAtFormer counts the requests and streams that an instance has received while it was a destination, but that live
// doesn't count. live is the instance's cluster in the live table, or nil.
func (r *Registry) InFlightAtFormer(instance kv.Key, live *Cluster) (n int64) {
	r.o.AwaitTable()
	r.unlisted.mu.Lock()
	defer r.unlisted.mu.Unlock()
	for load, of := range r.unlisted.loads {
		if of.instance != nil && of.instance.Key == instance && !live.hasLoad(load) {
			n += load.Now()
		}
	}
	return n
}

// IsBusy reports whether a present or former load of an instance is busy, see balance.Busy. live is the instance's
// destination in the live table, or nil.
func (r *Registry) IsBusy(instance kv.Key, live *Destination) bool {
	r.unlisted.mu.Lock()
	defer r.unlisted.mu.Unlock()
	for load, of := range r.unlisted.loads {
		if of.instance != nil && of.instance.Key == instance && load.Busy.DelaysStop() {
			return true
		}
	}
	return live != nil && live.load.Busy.DelaysStop()
}

// hasLoad reports whether one of the destinations has taken over a load. c may be nil.
func (c *Cluster) hasLoad(load *balance.Load) bool {
	if c == nil || c.isDelayed() {
		return false
	}
	return slices.ContainsFunc(c.destinations, func(d *Destination) bool { return d.load == load })
}

// InFlightByAddress counts the requests and streams at each busy destination of a cluster.
func (r *Registry) InFlightByAddress(id string) map[string]int64 {
	busy := map[string]int64{}
	r.eachBusy(id, func(d *Destination, load int64) { busy[d.address] = load })
	return busy
}

// eachBusy calls visit, under the monitor's lock, for each live destination of a cluster that has requests or streams.
func (r *Registry) eachBusy(id string, visit func(*Destination, int64)) {
	for _, m := range r.monitors(id) {
		m.mu.Lock()
		for _, c := range m.live {
			for _, d := range c.destinations {
				if load := d.load.Now(); load > 0 {
					visit(d, load)
				}
			}
		}
		m.mu.Unlock()
	}
}

func (r *Registry) monitors(id string) (list []*clusterMonitor) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.states[id]; s != nil {
		return []*clusterMonitor{s.monitor}
	}
	if id == "" {
		for _, s := range r.states {
			list = append(list, s.monitor)
		}
	}
	return list
}
