package wiring

import (
	"bytes"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/agent/service"
	"grapevine/gateway"
	"grapevine/gateway/plan"
	"grapevine/internal/base/notify"
	"grapevine/internal/base/peer"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// An announced service must outlive its instances, for example while it is down or under maintenance. Instances are ephemeral keys,
// so the leader stores a record of each such service below cluster/services/, which all nodes then follow. If the leader has missed
// a service or its end, another node stores the record. No write replaces a record that its node has not seen.

const (
	// definitionsRetry is how often a node whose records differ from the stored ones checks again. It is also the least time
	// that the other nodes leave the leader for storing a record.
	definitionsRetry = 2 * time.Second
	// definitionsReview is how often the records are checked without a new table, because services are forgotten as time passes.
	definitionsReview   = time.Minute
	definitionsPerWrite = 64
)

// callMissedRequests returns the result of gateway.Table.MissedRequests.
var callMissedRequests = peer.Post[peer.None, map[string]time.Duration]("/node/services/requests").Within(definitionsRetry).ToReadOnly()

// recorder keeps the stored records up to date. Only one goroutine uses it.
type recorder struct {
	*Set
	offers map[string]offer // by the ids of the services
	asked  time.Time        // when it last asked the other nodes for their requests
}

// offer is what a node that doesn't lead remembers about a record that it needs.
type offer struct {
	from time.Time // from then on, the node stores the record itself; zero if it has no reason to
	// defined is set once the store has had the definition. So if the leader deletes it later, this node doesn't store it again.
	defined bool
}

// definitionService returns the service that keeps the stored records up to date, after each new route table.
func (s *Set) definitionService() service.Service {
	callMissedRequests.Serve(s.Router, func(context.Context, peer.None) (map[string]time.Duration, error) {
		return s.Gateway.Table().MissedRequests(), nil
	})
	var swapped notify.Signal
	return service.Service{
		OnSwap: swapped.Notify,
		Run: func(ctx context.Context) error {
			r := &recorder{Set: s, offers: map[string]offer{}}
			for ctx.Err() == nil {
				next, review := swapped.Next(), sleep.After(definitionsReview)
				if outdated := r.update(ctx); outdated {
					// At different times, so that a large cluster needs few writes for one missing record.
					review = time.After(definitionsRetry + rand.N(definitionsRetry/2))
				}
				select {
				case <-next:
				case <-review:
				case <-ctx.Done():
				}
			}
			return nil
		},
	}
}

// update compares the stored records with those that this node's table needs, and reports whether they differ. It makes at most one
// write. The leader adds, changes and deletes records. Other nodes only store what the leader has missed.
func (r *recorder) update(ctx context.Context) (outdated bool) {
	table, view := r.Gateway.Table(), r.Store.View()
	if table.Rev() != view.Rev() { // another table follows
		return false
	}
	wanted := table.ServiceRecords()
	due := r.dueOffers(table.Plan(), wanted, view)
	changed := changedRecords(wanted, view)
	forgetsCrash := func(id string) bool {
		s, _ := table.Service(id)
		return s.State == plan.ServiceDown && !plan.HasDefinition(wanted[id])
	}
	switch {
	case changed == nil:
		return false
	case r.Leads() && r.Peers != nil && time.Since(r.asked) >= definitionsRetry && slices.ContainsFunc(changed, forgetsCrash):
		r.collectRequests(ctx, table)
		return r.update(ctx)
	case r.Leads():
		r.store(ctx, xslices.First(changed, definitionsPerWrite), wanted, view)
	case due != nil && !r.ReadOnly() && r.store(ctx, due[:1], wanted, view):
		r.offers[due[0]] = offer{defined: true}
	}
	return true
}

// collectRequests tells the table for which missed services the clients of the other gateways have asked. A node that doesn't
// answer counts as one without clients.
func (r *recorder) collectRequests(ctx context.Context, table *gateway.Table) {
	others := xslices.Without(slices.Collect(r.Peers.Members()), func(m peer.Member) bool { return m.Self || !m.Alive || !m.Gateway })
	peer.Each(others, peer.AllNodes, func(_ int, m peer.Member) {
		if ago, err := callMissedRequests.Ask(ctx, r.Peers, m.ID, peer.None{}); err == nil {
			table.NoteMissedRequests(ago)
		}
	})
	r.asked = time.Now()
}

// changedRecords returns the ids of the services whose stored records are not the wanted ones.
func changedRecords(wanted map[string][]byte, view kv.View) (ids []string) {
	for entry := range view.Under(plan.ServicePrefix) {
		if id := plan.IDOf(string(entry.Key)); wanted[id] == nil {
			ids = append(ids, id)
		}
	}
	for id, value := range wanted {
		if entry, _ := view.Get(definitionKey(id)); !bytes.Equal(entry.Value, value) {
			ids = append(ids, id)
		}
	}
	return ids
}

func definitionKey(id string) kv.Key { return kv.Key(plan.ServicePrefix + id) }

// dueOffers returns the services whose records this node should store now, if it doesn't lead.
func (r *recorder) dueOffers(p *plan.Plan, wanted map[string][]byte, view kv.View) (due []string) {
	maps.DeleteFunc(r.offers, func(id string, _ offer) bool { return wanted[id] == nil })
	for id, value := range wanted {
		entry, _ := view.Get(definitionKey(id))
		o, needsDefinition := r.offers[id], plan.HasDefinition(value)
		o.defined = needsDefinition && (o.defined || plan.HasDefinition(entry.Value))
		hasNews := !bytes.Equal(entry.Value, value) && p.HasSeenEnd(id) && r.cluster != nil
		switch {
		case !hasNews && (o.defined || !needsDefinition):
			o.from = time.Time{}
		case o.from.IsZero():
			o.from = time.Now().Add(definitionsRetry)
		case !time.Now().Before(o.from):
			due = append(due, id)
		}
		r.offers[id] = o
	}
	return due
}

// store writes the wanted records of some services, unless one of them has changed since the given view.
func (r *recorder) store(ctx context.Context, ids []string, wanted map[string][]byte, view kv.View) (stored bool) {
	t := kv.Txn{By: "node:" + r.Name, Message: "records of announced services"}
	for _, id := range ids {
		key := definitionKey(id)
		unchanged, op := kv.IfAbsent(key), kv.Delete(key)
		if entry, there := view.Get(key); there {
			unchanged = kv.IfModRev(key, entry.ModRev)
		}
		if wanted[id] != nil {
			op = kv.Put(key, wanted[id])
		}
		t.Compare, t.Then = append(t.Compare, unchanged), append(t.Then, op)
	}
	limited, cancel := context.WithTimeout(ctx, clearEvery)
	defer cancel()
	result, err := r.Propose(limited, t)
	if err != nil && ctx.Err() == nil {
		r.Logger.Warn("can't store the records of services, so a node that starts now may lack their routes; trying again", "err", err)
	}
	return err == nil && result.Succeeded
}
