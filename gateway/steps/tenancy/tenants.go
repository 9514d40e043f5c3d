package tenancy

import (
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/limit"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/shardmap"
)

// Tenants is an immutable set of tenants. The zero Tenants is empty.
type Tenants struct {
	byID shardmap.Map[*tenant] // by id and by alias
	// byHost maps hosts to tenants. The key for *.example.com is .example.com.
	byHost shardmap.Map[*tenant]
	// nameless is the number of tenants whose hosts or aliases are unreadable.
	nameless int
}

// tenant contains a tenant's settings, and the counts of its requests in flight.
type tenant struct {
	planned *plan.Tenant
	name    []byte // the id
	limits  exchange.Step
	rate    string // name of the tenant's rate limit in lower case, or ""
	inside  *limit.Gates
}

// Change is a tenant that was added, changed or removed. In the last case, Now is nil.
type Change struct {
	ID  string
	Now *plan.Tenant
}

// With returns the tenants after the changes. t may be nil. shed is called for each request that is refused because its
// tenant has too many requests or connections.
func (t *Tenants) With(changes []Change, shed func()) *Tenants {
	if t == nil {
		t = new(Tenants)
	}
	if len(changes) == 0 {
		return t
	}
	byID, byHost, nameless := t.byID.Edit(), t.byHost.Edit(), t.nameless
	for _, c := range changes { // first, because names may move from one tenant to another
		old := t.get(c.ID)
		if old == nil {
			continue
		}
		nameless -= countIf(old.planned.NamesUnknown)
		byID.Del(c.ID)
		for _, alias := range old.planned.Aliases {
			byID.Del(string(alias))
		}
		for _, host := range old.planned.Hosts {
			byHost.Del(hostKey(host))
		}
	}
	for _, c := range changes {
		if c.Now == nil {
			continue
		}
		live := newTenant(c.Now, t.get(c.ID), shed)
		nameless += countIf(c.Now.NamesUnknown)
		byID.Set(c.ID, live)
		for _, alias := range c.Now.Aliases {
			byID.Set(string(alias), live)
		}
		for _, host := range c.Now.Hosts {
			byHost.Set(hostKey(host), live)
		}
	}
	return &Tenants{byID.Map, byHost.Map, nameless}
}

// get returns the tenant with the given id, or nil.
func (t *Tenants) get(id string) *tenant {
	if found := t.byID.Get([]byte(id)); found != nil && found.planned.ID == id {
		return found
	}
	return nil
}

// ClustersOf returns the replacements of the tenant with the given id, as in exchange.Exchange.Clusters. The caller must not modify them.
func (t *Tenants) ClustersOf(id string) map[string]string {
	if found := t.get(id); found != nil {
		return found.planned.Replacements
	}
	return nil
}

// canonical returns the id of the tenant with the given name, or the name itself if there is no such tenant.
func (t *Tenants) canonical(name []byte) []byte {
	if found := t.byID.Get(name); found != nil {
		return found.name
	}
	return name
}

func countIf(yes bool) int {
	if yes {
		return 1
	}
	return 0
}

func hostKey(host spec.Host) string {
	if domain, wildcard := host.Wildcard(); wildcard {
		return "." + domain
	}
	return string(host)
}

// newTenant returns a live tenant. It takes over the requests in flight of before, unless before is nil.
func newTenant(planned *plan.Tenant, before *tenant, shed func()) *tenant {
	t := &tenant{planned: planned, name: []byte(planned.ID)}
	if before != nil {
		t.inside = before.inside
	} else {
		t.inside = new(limit.Gates)
	}
	if planned.Invalid {
		return t
	}
	t.limits = limit.OfTenant(planned.Spec.Limits, t.inside, shed)
	if planned.Spec.Limits != nil {
		t.rate = strings.ToLower(string(planned.Spec.Limits.Rate))
	}
	return t
}

// at returns the tenant that a host belongs to, or nil. Exact hosts have precedence, then longer wildcards.
func (t *Tenants) at(host []byte) *tenant {
	if found := t.byHost.Get(host); found != nil {
		return found
	}
	for i, c := range host {
		if c == '.' {
			if found := t.byHost.Get(host[i:]); found != nil {
				return found
			}
		}
	}
	return nil
}
