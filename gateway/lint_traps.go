package gateway

import (
	"slices"
	"strings"
	"sync"

	"grapevine/gateway/ipfilter"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// trap is a way in which another setting cancels or closes a setting of a route.
type trap struct {
	// others has the keys with the other setting, or their prefixes. A write to one of them searches all routes. The
	// route's own clusters need no entry.
	others []string
	// possible spares a write that search by returning false. It is optional.
	possible func(*plan.Plan) bool
	// find returns the zero finding if the trap doesn't apply.
	find func(*trapSearch, *route) finding
}

// finding becomes a notice about the route's key. Its problem must not name another route, tenant or consumer,
// because the route's owner may not be allowed to know them.
type finding struct {
	field, problem string
	value          string   // of the field; optional
	causes         []string // the keys with the other setting; nil: those of trap.others
}

const (
	accessKey   = "gateway/config/access"
	headersKey  = "gateway/config/headers"
	timeoutsKey = "gateway/config/timeouts"
)

var traps = []trap{
	{find: (*trapSearch).closedWhileInactive, others: []string{plan.RoutePrefix}, possible: hasRestricted},
	{find: (*trapSearch).closedWithoutTenant, others: []string{plan.TenancyKey}}, // for writes of tenants, see NewlyClosed
	{find: (*trapSearch).belowTenantPrefix, others: []string{plan.TenancyKey}},
	{find: (*trapSearch).closedToTenant, others: []string{plan.TenantPrefix, plan.ClusterPrefix}, possible: hasTenancy},
	{find: (*trapSearch).filesClosedToTenant, others: []string{plan.TenantPrefix}, possible: hasTenancy},
	{find: (*trapSearch).closedToAllowedClients, others: []string{accessKey}},
	{find: (*trapSearch).closedToSocket, others: []string{accessKey}},
	{find: (*trapSearch).closedToConsumers, others: []string{plan.ConsumerPrefix}, possible: hasRestricted},
	{find: (*trapSearch).openWithoutCertificate, others: []string{plan.ListenerPrefix}},
	{find: (*trapSearch).removedProof, others: []string{authKey, plan.IdentityKey}},
	{find: (*trapSearch).unusedLifetime, others: []string{authKey}},
	{find: (*trapSearch).cappedBody, others: []string{edgeKey}},
	{find: (*trapSearch).cappedTimeout, others: []string{timeoutsKey}},
	{find: (*trapSearch).lateRetry, others: []string{timeoutsKey}},
	{find: (*trapSearch).lateComments, others: []string{timeoutsKey}},
}

func hasRestricted(p *plan.Plan) bool { return p.Counts.Restricted > 0 }

func hasTenancy(p *plan.Plan) bool { return p.Settings.Tenancy != nil }

// trapSearch has what the traps compute only once, and only if a route needs it. It reads the plan and the rules, so it
// also works for the result of with.
type trapSearch struct {
	*Table
	access        func() *ipfilter.Filter
	tenantHosts   func() tenantHosts
	passwordUsers func() map[string][]string
	ownClusters   func() map[string][]ownCluster
	compared      int // pairs of a route and a tenant
}

func (t *Table) searchTraps() *trapSearch {
	return &trapSearch{
		Table:         t,
		access:        sync.OnceValue(t.accessFilter),
		tenantHosts:   sync.OnceValue(t.hostsOfTenants),
		passwordUsers: sync.OnceValue(t.consumersWithPasswords),
		ownClusters:   sync.OnceValue(t.clustersOfTenants),
	}
}

// lintTraps checks all routes for all traps.
func (t *Table) lintTraps() (found []spec.Fault) {
	s := t.searchTraps()
	for _, r := range t.routes.Under("") {
		for _, trap := range traps {
			if f := s.try(trap, r); f.problem != "" {
				found = append(found, f.about(r))
			}
		}
	}
	return found
}

// lintWrittenTraps finds the traps of which a write has one of the two settings. written has the same keys.
func (t *Table) lintWrittenTraps(keys []kv.Key, written map[string]bool) (found []spec.Fault) {
	s := t.searchTraps()
	own := t.routesOf(keys)
	for _, trap := range traps {
		for r := range own {
			if f := s.try(trap, r); f.problem != "" {
				found = append(found, f.about(r))
			}
		}
		if slices.ContainsFunc(keys, trap.dependsOn) && (trap.possible == nil || trap.possible(t.plan)) {
			found = append(found, s.causedBy(written, trap, own)...)
		}
	}
	return found
}

// causedBy returns up to maxHidden findings of a trap that the written keys cause in other routes than those in skip.
func (s *trapSearch) causedBy(written map[string]bool, trap trap, skip map[*route]bool) (found []spec.Fault) {
	for _, r := range s.routes.Under("") {
		f := s.try(trap, r)
		if f.problem == "" || skip[r] {
			continue
		}
		if f.causes == nil || slices.ContainsFunc(f.causes, func(key string) bool { return written[key] }) {
			found = append(found, f.about(r))
		}
		if len(found) == maxHidden {
			break
		}
	}
	return found
}

func (s *trapSearch) try(trap trap, r *route) finding {
	if r.planned.Blocked {
		return finding{}
	}
	return trap.find(s, r)
}

func (t trap) dependsOn(key kv.Key) bool {
	return slices.ContainsFunc(t.others, func(prefix string) bool { return strings.HasPrefix(string(key), prefix) })
}

func (f finding) about(r *route) spec.Fault {
	return spec.Fault{Key: r.planned.Key, Field: f.field, Value: f.value, Problem: f.problem}
}
