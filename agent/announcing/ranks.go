package announcing

import (
	"bytes"
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"
	"time"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// This file computes ranks. A rank is the position of a service among the services that announce the same host and path, in the order
// of their arrival. The lowest rank gets the requests. The announcing node stores the ranks in the instance's value, so all gateways
// agree without comparing clocks.
//
// For example, shop announces a host first, and blog announces the same host and path later. The instances of shop store nothing,
// which means rank 0. The instances of blog store "shop 0, blog 1". So shop gets its rank back even if all its instances restart. While
// shop is down or under maintenance, its stored record states its rank too. See docs/design/services.md#ranks.

const (
	// maxRanks limits the ranks of other services in an instance's value.
	maxRanks = 8
	// catchUpEvery is how often awaitOthers checks whether the node has caught up.
	catchUpEvery = 20 * time.Millisecond
)

// awaitOthers delays a new instance while this node has just started, and may not have the instances of other nodes yet. Without them,
// it would compute wrong ranks.
func (l *Leases) awaitOthers(ctx context.Context, key kv.Key) {
	if _, known := l.o.Store.View().Get(key); known || l.o.CatchingUp == nil {
		return
	}
	for l.o.CatchingUp() && sleep.For(ctx, catchUpEvery) {
	}
}

// ranksFor returns the ranks of an announcement, or nil if no service comes before it.
func (l *Leases) ranksFor(a *Announcement) (ranks spec.Ranks) {
	if a.Instance.Starting {
		return nil
	}
	l.rivals.follow(l.o.Store.View())
	own := spec.RouteID(a.Route)
	for _, at := range matchesOf(a.Instance.Hosts, a.Instance.Path) {
		for _, r := range l.rivals.upTo(own, at) {
			i := slices.IndexFunc(ranks, func(other spec.Rank) bool { return other.Route == r.Route && other.Rank == r.Rank })
			if i >= 0 {
				ranks[i].Hosts = append(ranks[i].Hosts, at.host)
			} else if r.Route == own || len(ranks) < maxRanks {
				ranks = append(ranks, spec.Rank{Route: r.Route, Rank: r.Rank, Hosts: []spec.Host{at.host}})
			}
		}
	}
	for i, r := range ranks {
		if len(r.Hosts) >= len(a.Instance.Hosts) {
			ranks[i].Hosts = nil
		}
	}
	return ranks
}

// match is what services compete for: a host, or "" for any host, and the shape of a path (spec.Template.Shape).
type match struct {
	host spec.Host
	path string
}

func matchesOf(hosts []spec.Host, path spec.Path) (all []match) {
	if len(hosts) == 0 {
		hosts = []spec.Host{""}
	}
	for _, host := range hosts {
		all = append(all, match{host, path.Template().Shape()})
	}
	return all
}

// statedRank is a rank as one instance has stored it.
type statedRank struct {
	by, route spec.RouteID // the service of that instance, and the service that has the rank
	rank      int
}

// rivals is an index of the ranks that the instances of all nodes and the records of services state, by host and path. It is built
// from the store, because a node without a gateway has no route table to ask.
type rivals struct {
	view  kv.View // the state of the store that ranks reflects
	ranks map[match][]statedRank
}

// follow updates the index with the instances and records that have changed since the last call.
func (x *rivals) follow(view kv.View) {
	for _, key := range slices.Concat(view.OwnedChangedSince(x.view), changedRecords(x.view, view)) {
		for at, r := range statedRanks(x.view, key) {
			i := slices.Index(x.ranks[at], r)
			x.ranks[at] = slices.Delete(x.ranks[at], i, i+1)
			if len(x.ranks[at]) == 0 {
				delete(x.ranks, at)
			}
		}
		for at, r := range statedRanks(view, key) {
			x.ranks[at] = append(x.ranks[at], r)
		}
	}
	x.view = view
}

// changedRecords returns the keys of the services' records that differ between two views.
func changedRecords(before, now kv.View) (keys []kv.Key) {
	if before.Rev() == now.Rev() {
		return nil
	}
	for _, views := range [][2]kv.View{{before, now}, {now, before}} {
		for entry := range views[0].Under(plan.ServicePrefix) {
			if other, _ := views[1].Get(entry.Key); !bytes.Equal(entry.Value, other.Value) {
				keys = append(keys, entry.Key)
			}
		}
	}
	return xslices.Distinct(keys)
}

// announcementAt returns the service of the instance or record at a key, and what it announces. The latter is nil if it holds no rank.
func announcementAt(view kv.View, key kv.Key) (spec.RouteID, *spec.Instance) {
	entry, there := view.Get(key)
	if id, isRecord := strings.CutPrefix(string(key), plan.ServicePrefix); isRecord {
		if route, ranks := plan.ExpectedBack(key, entry.Value); route != nil {
			return spec.RouteID(id), &spec.Instance{Hosts: route.Hosts, Path: route.Path, Ranks: ranks}
		}
	}
	ids, isInstance := strings.CutPrefix(string(key), prefix)
	if !there || !isInstance {
		return "", nil
	}
	decoded, err := spec.DecodeStored(string(key), entry.Value)
	i, _ := decoded.Value.(*spec.Instance)
	if err != nil || i == nil || i.Starting {
		return "", nil
	}
	id, _, _ := strings.Cut(ids, "/")
	return spec.RouteID(id), i
}

// statedRanks yields the ranks that the instance or record at a key states for each of its hosts. The rank of its own service is always among them.
func statedRanks(view kv.View, key kv.Key) iter.Seq2[match, statedRank] {
	return func(yield func(match, statedRank) bool) {
		by, i := announcementAt(view, key)
		if i == nil {
			return
		}
		for _, at := range matchesOf(i.Hosts, i.Path) {
			for _, r := range append(i.Ranks, spec.Rank{Route: by}) {
				if r.AppliesTo(at.host) && !yield(at, statedRank{by, r.Route, r.Rank}) {
					return
				}
			}
		}
	}
}

// upTo returns, in order, the ranks of the services that come before the given one for a host and path, followed by its own rank
// unless that is 0. If no instance states a rank for the given service, it comes last. A service without instances is included only if
// its record or an instance of the given service still states its rank.
func (x *rivals) upTo(own spec.RouteID, at match) (ranks spec.Ranks) {
	known, named := map[spec.RouteID]int{}, map[spec.RouteID]bool{}
	last := 0
	for _, r := range x.ranks[at] {
		known[r.route] = max(known[r.route], r.rank)
		named[r.route] = named[r.route] || r.by == r.route || r.by == own
		last = max(last, r.rank+1)
	}
	rank, isKnown := known[own]
	if !isKnown {
		rank = last
	}
	order := func(a, b spec.Rank) int { return cmp.Or(cmp.Compare(a.Rank, b.Rank), cmp.Compare(a.Route, b.Route)) }
	self := spec.Rank{Route: own, Rank: rank}
	for route, rank := range known {
		if other := (spec.Rank{Route: route, Rank: rank}); named[route] && order(other, self) < 0 {
			ranks = append(ranks, other)
		}
	}
	slices.SortFunc(ranks, order)
	if rank > 0 {
		ranks = append(ranks, self)
	}
	return ranks
}
