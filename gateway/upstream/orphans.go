package upstream

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/health"
	"grapevine/internal/base/netutil"
	"grapevine/internal/base/xslices"
)

// An instance whose node is dead is vacated once its address has stopped accepting connections: whatever listens there
// later may be another program. See docs/design/backends.md#addresses-with-a-new-owner.

const (
	// vacantAfter is how long a dial must have waited before it counts as unanswered.
	vacantAfter = time.Second
	// deathNoticedWithin is how long before an instance is orphaned a failed dial counts.
	deathNoticedWithin = 30 * time.Second
	// keepOrphans is how long an orphan is remembered that is neither in the table nor probed.
	keepOrphans = 10 * time.Minute
)

var errVacated = errors.New("its node is dead and its address has stopped accepting connections; it needs that node's return or a new announcement")

// orphan is the state of an orphaned announcement. It outlives tables, because a hidden key can return.
type orphan struct {
	instance  *plan.Instance
	vacated   atomic.Bool
	witnessed atomic.Bool // this node has had the instance while its node was alive
	reporting atomic.Bool // this node tells the others that it is vacated
	seen      time.Time   // orphans.mu guards it
}

func (o *orphan) is(i *plan.Instance) bool {
	return o.instance.Key == i.Key && o.instance.Ownership.Owner == i.Ownership.Owner &&
		o.instance.Ownership.Mark == i.Ownership.Mark && i.Ownership.Orphaned
}

func (o *orphan) isVacated() bool { return o != nil && o.vacated.Load() }

func (d *Destination) isVacated() bool { return d.orphan.isVacated() }

// orphans lists each orphan under its address, and under the address of its health checks.
type orphans struct {
	mu        sync.Mutex // guards byAddress, whose lists are immutable
	byAddress map[spec.Address][]*orphan
}

func (all *orphans) at(address spec.Address) []*orphan {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.byAddress[address]
}

// of returns the state of an orphaned instance, whose health checks go to checked.
func (all *orphans) of(i *plan.Instance, checked spec.Address) *orphan {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byAddress == nil {
		all.byAddress = map[spec.Address][]*orphan{}
	}
	o := &orphan{instance: i}
	for _, known := range all.byAddress[i.Address()] {
		if known.is(i) {
			o = known
		}
	}
	o.seen = time.Now()
	for _, address := range [...]spec.Address{i.Address(), checked} {
		if list := all.byAddress[address]; !slices.Contains(list, o) {
			all.byAddress[address] = append(slices.Clip(list), o)
		}
	}
	return o
}

// ForgetOrphans drops the state of instances that are announced again, whose node is back, or that are long gone. Call
// it with each plan that goes live.
func (r *Registry) ForgetOrphans(p *plan.Plan) {
	all := &r.orphans
	all.mu.Lock()
	defer all.mu.Unlock()
	isOver := func(o *orphan) bool {
		if i := p.Instance(o.instance.Key); i != nil {
			return !o.is(i)
		}
		return time.Since(o.seen) > keepOrphans
	}
	for address, list := range all.byAddress {
		for _, o := range list {
			if isOver(o) {
				r.retract(o)
			}
		}
		if slices.ContainsFunc(list, isOver) {
			all.byAddress[address] = xslices.Without(list, isOver)
		}
		if len(all.byAddress[address]) == 0 {
			delete(all.byAddress, address)
		}
	}
}

// trackOrphan sets the field orphan of a new destination that replaces old, which may be nil. A host stops responding
// some seconds before its node is found dead, so a failed dial before that counts too.
func (r *Registry) trackOrphan(d, old *Destination) {
	c := d.pool.created.Load()
	announced := d.instance != nil && !d.orphaned() && (old == nil || old.instance != d.instance)
	if announced && c != nil {
		c.vacantAt.Store(nil)
	}
	if !d.orphaned() || d.isForeign() { // this node's dials say nothing about another host's loopback
		return
	}
	d.orphan = r.orphans.of(d.instance, d.checked.key.address)
	if old != nil && !old.orphaned() {
		d.orphan.witnessed.Store(true)
	}
	if r.isReported(d.orphan) {
		d.orphan.vacated.Store(true)
	}
	if c == nil {
		return
	}
	if at := c.vacantAt.Load(); at != nil && time.Since(*at) < deathNoticedWithin {
		r.vacate(d.orphan)
	}
}

func (r *Registry) mayBeCutOff() bool {
	return r.o.Peers == nil || r.o.Peers.CutOff()
}

// vacate reports whether it has changed the orphan.
func (r *Registry) vacate(o *orphan) bool {
	if r.mayBeCutOff() || o.vacated.Swap(true) {
		return false
	}
	r.reportVacated(o)
	r.o.Logger.Warn("instance gets no more requests", "key", string(o.instance.Key), "destination", string(o.instance.Address()), "err", errVacated)
	return true
}

func (r *Registry) vacateAddress(address spec.Address) {
	for _, o := range r.orphans.at(address) {
		if o.instance.Address() == address && r.vacate(o) {
			r.updateClusterOf(o)
		}
	}
}

func (r *Registry) updateClusterOf(o *orphan) {
	for _, m := range r.monitors(plan.IDOf(plan.ServiceKey(o.instance.Key))) {
		m.selectDestinations()
	}
}

// ProbeOrphan connects to an orphaned instance, unless it is vacated. The agent calls it regularly, so it also takes the
// instance back if this node turns out to be cut off.
func (r *Registry) ProbeOrphan(ctx context.Context, i *plan.Instance) (vacated bool, err error) {
	o := r.orphans.of(i, i.Address())
	switch reported := r.isReported(o); {
	case reported && !o.vacated.Swap(true):
		r.updateClusterOf(o)
	case !reported && o.isVacated() && r.mayBeCutOff():
		r.retract(o)
		o.vacated.Store(false)
		r.updateClusterOf(o)
	}
	if o.isVacated() {
		return true, errVacated
	}
	began := time.Now()
	conn, err := r.DialContext(ctx, "tcp", net.JoinHostPort(HostPort(i.Address().URL())))
	if err == nil {
		_ = conn.Close() // opening a connection is the whole check
	} else if netutil.IsVacant(err, time.Since(began) >= vacantAfter) {
		r.vacateAddress(i.Address())
	}
	return o.isVacated(), err
}

// guarded returns a dial of c that notices when the address is vacated, and then connects no more. That stops health
// checks, and requests that began with an older table.
func (p *pool) guarded(c *poolClient, dial health.Dial) health.Dial {
	return func(ctx context.Context) (net.Conn, error) {
		if p.isVacated() {
			return nil, errVacated
		}
		began := time.Now()
		conn, err := dial(ctx)
		switch {
		case err == nil && p.isVacated(): // a repeated SYN may have reached the next owner
			conn.Close()
			return nil, errVacated
		case netutil.IsVacant(err, time.Since(began) >= vacantAfter):
			c.vacantAt.Store(new(time.Now()))
			p.registry.vacateAddress(p.key.address)
		}
		return conn, err
	}
}

// isVacated reports whether the pool has the address of a vacated instance, which no other destination needs.
func (p *pool) isVacated() bool {
	r := p.registry
	if p.vouched.Load() > 0 || !slices.ContainsFunc(r.orphans.at(p.key.address), (*orphan).isVacated) {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if p.refs > 0 {
		return true
	}
	for key, other := range r.pools { // a health check can outlive its pool, and serve the destinations of another
		if key.address == p.key.address && other.unreachable == nil && other.vouched.Load() > 0 {
			return false
		}
	}
	return true
}
