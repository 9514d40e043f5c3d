package gateway

import (
	"bytes"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/action"
	"grapevine/gateway/steps/tenancy"
	"grapevine/gateway/telemetry/metric"
)

// This file connects tenants (package tenancy) to routes. A tenant is a customer to which a request belongs, and gateway/config/tenancy
// says how a request names its tenant, for example in the path. A tenant can have limits, and clusters that replace those of routes.

// tenantTable is the part of a Table that concerns tenants.
type tenantTable struct {
	tenancy     *tenancy.Policy // nil: none
	tenants     *tenancy.Tenants
	tenantRates map[string]exchange.Step // the rate limits that tenants can refer to, by name
}

func (g *Gateway) tenantsFeature() feature {
	shed := prometheus.NewCounter(prometheus.CounterOpts{Name: "grapevine_tenant_shed_total", Help: "Requests refused with 503 because their tenant had reached limits.maxConcurrent or limits.maxLongLived. The access log has the tenants."})
	return feature{
		begin:   func(c *compiler) { c.useTenancy(shed.Inc) },
		metrics: metric.List{shed},
	}
}

// useTenancy gives the new table its tenants, their rate limits, and the policy that finds a request's tenant. shed is called for each
// request that is refused because its tenant has reached a limit.
func (c *compiler) useTenancy(shed func()) {
	var changes []tenancy.Change
	c.each(plan.TenantPrefix, func(key string, now *plan.Result) {
		change := tenancy.Change{ID: plan.IDOf(key)}
		if now != nil {
			change.Now = now.Tenant
		}
		changes = append(changes, change)
	})
	c.tenants = c.previous.tenants.With(changes, shed)
	c.tenantRates = map[string]exchange.Step{}
	for name, policy := range c.plan.TenantPolicies() {
		c.tenantRates[name] = c.gateway.rates.Step(spec.Name(name), policy)
	}
	c.tenancy = c.previous.tenancy
	if c.rebuildAll {
		c.tenancy = tenancy.New(c.plan.Settings.Tenancy, tenancy.Options{
			Tenants: func(x *exchange.Exchange) *tenancy.Tenants { return tableOf(x).tenants }, Logger: c.gateway.logger,
			FromProxy: fromListedProxy,
			Rate: func(x *exchange.Exchange, policy string) bool {
				step, there := tableOf(x).tenantRates[policy]
				return !there || step.Request(x) // if the policy is invalid, requests are not limited
			},
		})
	}
}

// tenantStep returns the step that finds and checks a request's tenant. If the tenancy settings are invalid, the step refuses requests.
func (c *compiler) tenantStep(r *spec.Route) exchange.Step {
	if c.plan.Settings.TenancyBroken {
		return tenancy.Refuse()
	}
	return c.tenancy.Step(r)
}

// takeTenant reads the tenant's name from a request's path into x.PathTenant, before a route is chosen. It then removes the name and the
// prefix before it from path and from the request's target, unless the settings say that routes see the whole path.
func (t *Table) takeTenant(x *exchange.Exchange, path *requestPath, query []byte) {
	if t.tenancy == nil {
		return
	}
	name, removed := t.tenancy.InPath(path.Canonical)
	x.PathTenant = name
	if removed == 0 {
		return
	}
	prefix := path.Canonical[:removed:removed]
	before := path.raw
	path.cut(removed)
	if at := len(before) - len(path.raw); at > 0 && &before[at:][0] == &path.raw[0] {
		x.Request.Target = x.Request.Target[at:]
	} else {
		x.Request.Target = x.Keep(append(append(x.Scratch(), path.raw...), query...))
	}
	x.PathPrefix = prefix
	action.AppendPrefix(x, prefix)
}

// evadesByTenantName reports whether a request gets the route r instead of a stricter route only because its path spells the tenant's
// name differently: in capitals, or as an alias. It returns false if the path of r itself has that spelling, because r is then meant for
// such requests.
func (t *Table) evadesByTenantName(q *routing.Request, r *route) bool {
	if t.tenancy == nil || r == nil {
		return false
	}
	sent := q.Path
	defer func() { q.Path = sent }()
	name, paths := t.tenancy.OtherSpellings(sent, t.tenants)
	for _, path := range paths {
		q.Path = path
		other, err := t.routeFor(q, t.trie.Match(q))
		if err != nil || (other != nil && other != r && t.plan.MoreOpen(r.planned, other.planned)) {
			meant, _ := t.tenancy.InPath([]byte(r.planned.Spec.Path))
			return !bytes.Equal(meant, name)
		}
	}
	return false
}

var root = []byte("/")

// cut removes whole segments from the beginning of a path. removed is their length in the canonical path.
func (p *requestPath) cut(removed int) {
	segments := bytes.Count(p.Canonical[:removed], root)
	if p.Canonical = p.Canonical[removed:]; len(p.Canonical) == 0 {
		p.Canonical = root
	}
	if p.Marks&routing.DotSegment != 0 {
		p.raw = p.Canonical
		return
	}
	for range segments {
		next := bytes.IndexByte(p.raw[1:], '/')
		if next <= 0 { // the end, or an empty segment
			p.raw = p.Canonical
			return
		}
		p.raw = p.raw[1+next:]
	}
}

// useTenantCluster sends a request to the tenant's cluster with this key instead of the route's cluster. If the tenant's cluster can't
// be used, it refuses the request and returns false, because the route's cluster could have other tenants' data.
func (r *route) useTenantCluster(x *exchange.Exchange, key string) bool {
	own := tableOf(x).clusters.Get(key)
	if x.DryRun != nil {
		x.DryRun.Replaced = x.Cluster
		x.DryRun.Note(fmt.Sprintf("%s instead of %s, for tenant %s", plan.IDOf(key), x.Cluster, x.Tenant))
	}
	x.Cluster = plan.IDOf(key)
	why := "does not exist, or has no good version"
	if own != nil {
		why = own.Planned.ClosedToTenantOf(r.planned)
	}
	if why != "" {
		if x.DryRun != nil {
			x.DryRun.GovernedBy("clusters" + errcode.InTenant)
			errcode.RouteQuarantined.Predict(x, fmt.Sprintf("Tenant %s has its own cluster %s, which %s.", x.Tenant, x.Cluster, why))
		}
		failure.Unavailable(x, errcode.RouteQuarantined, fmt.Sprintf("The cluster %s of tenant %s has no valid configuration.", x.Cluster, x.Tenant))
		return false
	}
	x.OwnCluster = own
	return true
}

// CallerSettings returns gateway/config/auth and gateway/config/tenancy, each of which may be nil. The caller must not
// modify them.
func (t *Table) CallerSettings() (*spec.Auth, *spec.Tenancy) {
	return t.plan.Settings.Auth, t.plan.Settings.Tenancy
}
