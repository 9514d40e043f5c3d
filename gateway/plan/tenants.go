package plan

import (
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// This file validates tenants. A request selects its tenant by a name: the tenant's id, one of its aliases, or one of its hosts.
// Each name must belong to one tenant only. For example, if acme has the host shop.example.com and a later write gives that host to
// globex too, the host stays with acme, and globex is invalid.

// TenantPrefix is the prefix of the tenants' keys.
const TenantPrefix = "gateway/tenants/"

// TenancyKey is the key of the section that defines how the tenant of a request is determined.
const TenancyKey = configPrefix + "tenancy"

// Tenant is a tenant of the plan. If its value is faulty, no earlier version is used, because the clusters of an
// earlier version may belong to another tenant by now.
type Tenant struct {
	ID   string
	Spec *spec.Tenant // nil if Invalid
	// Hosts and Aliases are the tenant's names, without those that belong to another tenant.
	Hosts   []spec.Host
	Aliases []spec.TenantID
	// Replacements has the key of each own cluster, by the id of the cluster that it replaces. It is nil if there is none.
	Replacements map[string]string
	// Invalid means that no version of the value can be served. All requests of the tenant are refused.
	Invalid bool
	// NamesUnknown means that the hosts or aliases of an invalid tenant are unreadable.
	NamesUnknown bool
}

func (s *Settings) hasTenancy() bool { return s.Tenancy != nil || s.TenancyBroken }

// validateTenants validates the tenants with these keys. It also validates all tenants that share a name with one of them, or
// shared one before the change.
func (p *planner) validateTenants(keys []string) {
	if len(keys) == 0 {
		return
	}
	touched := map[string]bool{}
	for _, key := range xslices.Distinct(keys) {
		if p.base != nil {
			for _, name := range tenantNames(p.tenantVersion(p.base.Versions.Get(key), key), key) {
				touched[name.text] = true
				p.nameEdit.Del(name.text + " " + key)
			}
		}
		for _, name := range tenantNames(p.tenantVersion(p.versionEdit.Get(key), key), key) {
			touched[name.text] = true
			p.nameEdit.Set(name.text+" "+key, struct{}{})
		}
	}
	if p.base != nil { // without a base plan, keys has all tenants already
		for name := range touched {
			keys = append(keys, p.tenantsCalled(name)...)
		}
	}
	for _, key := range xslices.Distinct(keys) {
		p.record(key, p.validateTenant(key))
	}
}

// tenantVersion returns current, the operators' version of a tenant, or else the file's, or nil.
func (p *planner) tenantVersion(current *Version, key string) *Version {
	if static := p.Static.Tenants[IDOf(key)]; current == nil && static != nil {
		return &Version{Decoded: spec.Decoded{Value: static, JSON: spec.Encode(static)}}
	}
	return current
}

// tenantName is a name that only one tenant can have. text is a host such as "shop.example.com", or an id or alias after an equals
// sign, such as "=acme". field is where the tenant's value has the name, and is "" for the id.
type tenantName struct{ text, field string }

// tenantNames returns the readable names of a tenant, first its id. version may be nil.
func tenantNames(version *Version, key string) []tenantName {
	if version == nil {
		return nil
	}
	names := []tenantName{{text: "=" + IDOf(key)}}
	t, ok := version.Value.(*spec.Tenant)
	if !ok || t == nil {
		return names
	}
	for i, alias := range t.Aliases {
		if alias != "" {
			names = append(names, tenantName{"=" + string(alias), fmt.Sprintf("aliases[%d]", i)})
		}
	}
	for i, host := range t.Hosts {
		if host != "" {
			names = append(names, tenantName{string(host), fmt.Sprintf("hosts[%d]", i)})
		}
	}
	return names
}

// tenantsCalled returns the keys of all tenants with the given name.
func (p *planner) tenantsCalled(name string) (keys []string) {
	prefix := name + " "
	for entry := range p.nameEdit.Now().Under(prefix) {
		keys = append(keys, strings.TrimPrefix(entry, prefix))
	}
	return keys
}

// validateTenant returns the result for the key of a tenant, or nil if it doesn't exist. Every fault makes the tenant invalid,
// except a missing cluster.
func (p *planner) validateTenant(key string) *Result {
	current := p.tenantVersion(p.versionEdit.Get(key), key)
	if current == nil {
		return nil
	}
	p.lookedUp = nil
	t := &Tenant{ID: IDOf(key)}
	faults := slices.Clone(current.Faults)
	var missing spec.Faults
	for _, name := range tenantNames(current, key)[1:] {
		alias, isAlias := strings.CutPrefix(name.text, "=")
		if owner := p.ownerOf(name.text, key); owner != key {
			faults = append(faults, valueFault(key, name.field, alias, fmt.Sprintf("belongs to tenant %q too", IDOf(owner))))
			continue
		}
		if isAlias {
			t.Aliases = append(t.Aliases, spec.TenantID(alias))
		} else {
			t.Hosts = append(t.Hosts, spec.Host(name.text))
		}
	}
	if len(current.Faults) == 0 {
		t.Spec = current.Value.(*spec.Tenant)
		faults = append(faults, p.tenantRateFaults(key, t.Spec)...)
		missing = p.missingClusters(key, t.Spec)
	}
	p.dependOnNamed(key)
	slices.Sort(p.lookedUp)
	v := &Result{Tenant: t, Looked: p.lookedUp, Faults: append(faults, missing...)}
	v.Quarantined = len(v.Faults) > 0
	if len(faults) > 0 {
		t.Spec, t.Invalid = nil, true
		t.NamesUnknown = current.Value == nil || mentions(current.Faults, "hosts", "aliases")
	} else { // requests for missing clusters are refused, others are served
		v.Good = p.versionEdit.Get(key)
		t.Replacements = replacementsOf(t.Spec)
	}
	v.Sum = digestOf("tenant %s %v %v %v %v %s", t.ID, t.Invalid, t.NamesUnknown, t.Hosts, t.Aliases, slices.Concat(current.JSON, current.value))
	return v
}

func replacementsOf(t *spec.Tenant) map[string]string {
	if len(t.Clusters) == 0 {
		return nil
	}
	keys := make(map[string]string, len(t.Clusters))
	for shared, own := range t.Clusters {
		keys[string(shared)] = ClusterPrefix + string(own)
	}
	return keys
}

// ownerOf returns the key of the tenant that a name belongs to. An id belongs to its own tenant. If several tenants
// have the same host or alias, it belongs to the tenant that was changed least recently, so that a new tenant can't
// take over the name of another tenant. Tenants of the file come first.
func (p *planner) ownerOf(name, key string) string {
	if id, ok := strings.CutPrefix(name, "="); ok && p.tenantVersion(p.versionEdit.Get(TenantPrefix+id), TenantPrefix+id) != nil {
		return TenantPrefix + id
	}
	rev := func(key string) (rev kv.Rev) {
		if version := p.versionEdit.Get(key); version != nil {
			rev = version.Rev
		}
		return rev
	}
	owner := key
	for _, other := range p.tenantsCalled(name) {
		order := rev(other).Compare(rev(owner))
		if order < 0 || (order == 0 && other < owner) {
			owner = other
		}
	}
	return owner
}

// missingClusters returns a fault for each replacement in the tenant's field clusters that doesn't exist.
func (p *planner) missingClusters(key string, t *spec.Tenant) (faults spec.Faults) {
	for from, to := range t.Clusters {
		if p.lookUp(string(to)) == nil {
			faults = append(faults, valueFault(key, "clusters."+string(from), to, noSuchCluster))
		}
	}
	xslices.SortBy(faults, func(f spec.Fault) string { return f.Field })
	return faults
}

// checkRequiredTenant returns a fault if a route has requireTenant, but tenancy is not configured.
func (p *planner) checkRequiredTenant(key string, r *spec.Route) spec.Faults {
	if r.RequireTenant == nil || !*r.RequireTenant {
		return nil
	}
	p.depends(TenancyKey)
	if p.Settings.hasTenancy() {
		return nil
	}
	return spec.Faults{valueFault(key, "requireTenant", "true", "needs "+TenancyKey+", which defines how the tenant of a request is determined")}
}
