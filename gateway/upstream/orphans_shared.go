package upstream

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"

	"grapevine/gateway/plan"
	"grapevine/gateway/upstream/health"
	"grapevine/kv"
)

// A node that starts after an address has got its new owner sees only an open port. So the others report vacated instances,
// in the form of a shared check that no node makes.

func (o *orphan) reportPrefix() string {
	i := o.instance
	question := sha256.Sum256(fmt.Appendln(nil, "vacated", i.Key, i.Ownership.Owner, i.Ownership.Mark.Incarnation, i.Ownership.Mark.Seq))
	return fmt.Sprintf("%s%s/%x/", healthPrefix, plan.IDOf(plan.ServiceKey(i.Key)), question[:12])
}

func (r *Registry) reportKey(o *orphan) kv.Key {
	self, _, _ := r.o.Peers.Gateways()
	return kv.Key(o.reportPrefix() + self)
}

// enoughReports is the number of reports after which further nodes add none.
const enoughReports = 3

func (r *Registry) countReports(o *orphan) (n int) {
	for entry := range r.o.Source.View().Under(o.reportPrefix()) {
		if entry.Own != nil && !entry.Own.Mark.ReadOnly() {
			n++
		}
	}
	return n
}

// isReported reports whether this node must rely on another one that has found the instance vacated.
func (r *Registry) isReported(o *orphan) bool {
	return r.o.Peers != nil && !o.witnessed.Load() && !o.reporting.Load() && r.countReports(o) > 0
}

func (r *Registry) reportVacated(o *orphan) {
	if r.countReports(o) >= enoughReports {
		return
	}
	value, _ := json.Marshal(healthReport{Address: string(o.instance.Address()), State: health.Unhealthy.String(), Why: errVacated.Error()})
	o.reporting.Store(r.o.Peers.Put(r.reportKey(o), value) == nil) // if this node has no room, others report it
}

func (r *Registry) retract(o *orphan) {
	if o.reporting.Swap(false) {
		_ = r.o.Peers.Withdraw(r.reportKey(o))
	}
}
