package wiring

import (
	"bytes"
	"context"
	"maps"
	"math/rand/v2"
	"time"

	"grapevine/agent/service"
	"grapevine/gateway"
	"grapevine/gateway/plan"
	"grapevine/internal/base/notify"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// The route of an announced service must outlive its instances, for example while the service is down or under maintenance.
// Instances are ephemeral keys, so the leader stores a record of each such service's definition below cluster/services/. A node
// that starts later can then serve the same route. If the leader has missed a service, another node stores its record.

const (
	// definitionsRetry is how often a node whose records differ from the stored ones checks again. It is also the least time
	// that the other nodes leave the leader for storing a definition.
	definitionsRetry    = 2 * time.Second
	definitionsPerWrite = 64
)

// definitionService returns the service that keeps the stored records up to date, after each new route table.
func (s *Set) definitionService() service.Service {
	var swapped notify.Signal
	return service.Service{
		OnTable: func(*gateway.Table) { swapped.Notify() },
		Run: func(ctx context.Context) error {
			offers := definitionOffers{}
			for ctx.Err() == nil {
				next := swapped.Next()
				var retry <-chan time.Time
				if outdated := s.updateDefinitions(ctx, offers); outdated {
					// At different times, so that a large cluster needs few writes for one missing definition.
					retry = time.After(definitionsRetry + rand.N(definitionsRetry/2))
				}
				select {
				case <-next:
				case <-retry:
				case <-ctx.Done():
				}
			}
			return nil
		},
	}
}

// updateDefinitions compares the stored records with those that this node's table needs, and reports whether they differ. It
// makes at most one write. The leader adds, changes and deletes records. Other nodes only add missing ones.
func (s *Set) updateDefinitions(ctx context.Context, offers definitionOffers) (outdated bool) {
	table, view := s.Gateway.Table(), s.Store.View()
	if table.Rev() != view.Rev() { // another table follows
		return false
	}
	wanted := table.ServiceRecords()
	due := offers.update(wanted, view)
	ops := definitionChanges(wanted, view)
	switch {
	case ops == nil:
		return false
	case s.Leads():
		s.storeDefinitions(ctx, kv.Txn{Then: xslices.First(ops, definitionsPerWrite)})
	case due != nil && !s.ReadOnly():
		s.offerDefinition(ctx, due[0], wanted[due[0]], offers)
	}
	return true
}

// definitionChanges returns the changes that the stored definitions need.
func definitionChanges(wanted map[string][]byte, view kv.View) (ops []kv.Op) {
	for entry := range view.Under(plan.ServicePrefix) {
		if wanted[plan.IDOf(string(entry.Key))] == nil {
			ops = append(ops, kv.Delete(entry.Key))
		}
	}
	for id, value := range wanted {
		if entry, _ := view.Get(definitionKey(id)); !bytes.Equal(entry.Value, value) {
			ops = append(ops, kv.Put(definitionKey(id), value))
		}
	}
	return ops
}

func definitionKey(id string) kv.Key { return kv.Key(plan.ServicePrefix + id) }

// definitionOffers maps the id of each service whose record this node needs to the time from which the node stores a missing
// record itself. The time is zero once the record has been stored. So if the leader deletes it later, this node doesn't store it
// again.
type definitionOffers map[string]time.Time

// update returns the services whose definitions this node should store now.
func (o definitionOffers) update(wanted map[string][]byte, view kv.View) (due []string) {
	maps.DeleteFunc(o, func(id string, _ time.Time) bool { return wanted[id] == nil })
	for id := range wanted {
		_, stored := view.Get(definitionKey(id))
		switch from, known := o[id]; {
		case stored:
			o[id] = time.Time{}
		case !known:
			o[id] = time.Now().Add(definitionsRetry)
		case !from.IsZero() && !time.Now().Before(from):
			due = append(due, id)
		}
	}
	return due
}

// offerDefinition stores a definition, unless another node does so first.
func (s *Set) offerDefinition(ctx context.Context, id string, value []byte, offers definitionOffers) {
	key := definitionKey(id)
	if s.storeDefinitions(ctx, kv.Txn{Compare: []kv.Compare{kv.IfAbsent(key)}, Then: []kv.Op{kv.Put(key, value)}}) {
		offers[id] = time.Time{}
	}
}

func (s *Set) storeDefinitions(ctx context.Context, t kv.Txn) (stored bool) {
	limited, cancel := context.WithTimeout(ctx, clearEvery)
	defer cancel()
	t.By = "node:" + s.Name
	t.Message = "definitions of announced services"
	result, err := s.Propose(limited, t)
	if err != nil && ctx.Err() == nil {
		s.Logger.Warn("can't store the definitions of services, so a node that starts now may lack their routes; trying again", "err", err)
	}
	return err == nil && result.Succeeded
}
