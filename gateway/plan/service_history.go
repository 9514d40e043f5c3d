package plan

import (
	"encoding/json"
	"sync/atomic"
	"time"
)

// serviceHistory is what a node knows only in memory about a service without destinations. A restart passes it to the next
// process, which may be of another release.
type serviceHistory struct {
	serviceRecord
	// These are the fields of life with the same names.
	State  ServiceState `json:"state"`
	Since  time.Time    `json:"since"`
	Left   time.Time    `json:"left"`
	Asked  int64        `json:"asked"`
	Ending ending       `json:"ending,omitzero"`
	// LingersUntil is zero unless its route lingers.
	LingersUntil time.Time `json:"lingersUntil,omitzero"`
}

// ServiceHistories returns the encoded history of each service without destinations, by id. The next process passes it to its
// first plan as Environment.FormerServices.
func (p *Plan) ServiceHistories() map[string][]byte {
	all := map[string][]byte{}
	for _, v := range p.Results.Under(InstancePrefix) {
		f := v.Service
		if f.isActive() || f.elected == nil || f.hasDestinations() {
			continue
		}
		h := serviceHistory{State: f.state, Since: f.since, Left: f.left, Asked: f.asked.Load(), Ending: f.ending, LingersUntil: f.Until}
		h.encode(f.elected)
		all[f.ID], _ = json.Marshal(h) // it has only valid JSON and plain values
	}
	return all
}

// previousService returns a service as it was in the previous plan, or in the previous process. It may return nil.
func (p *planner) previousService(id string) *Service {
	value := p.FormerServices[id]
	if value == nil {
		return p.before.serviceOf(id)
	}
	var h serviceHistory
	if json.Unmarshal(value, &h) != nil || !h.decode(id) {
		return nil
	}
	f := &Service{ID: id, Until: h.LingersUntil}
	f.life = life{state: h.State, since: h.Since, left: h.Left, asked: new(atomic.Int64), elected: h.definition, stored: noRecord, ending: h.Ending}
	f.asked.Store(h.Asked)
	if !h.LingersUntil.IsZero() {
		f.route = h.definition.route
	}
	return f
}
