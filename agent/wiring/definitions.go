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

const (
	// definitionsRetry is how often a node that misses a write checks whether it can make it. It is also the least time
	// that the other nodes leave the leader for storing a definition.
	definitionsRetry    = 2 * time.Second
	definitionsPerWrite = 64
)

// definitionService stores the definitions that announced services need without their instances.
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

// updateDefinitions makes at most one write, and reports whether the stored definitions differed from this node's. The
// leader's definitions count. Other nodes only add those that it lacks.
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

// definitionOffers has the services whose definitions this node needs, each with the time from which it stores a missing one
// itself. The time is zero once the definition has been stored, so that a deletion by the leader is final.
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
