package plan

import (
	"strings"

	"grapevine/gateway/spec"
)

// This file reads requirements. A requirement says how certain requests must be authenticated, whichever route they take. Its
// selectors, the fields clusters, hosts, tenants, paths and exceptPaths, say which requests it applies to, and authenticatedBy says
// who must have authenticated them.

// RequirementPrefix is the prefix of the keys of requirements.
const RequirementPrefix = "gateway/requirements/"

// Requirement is a requirement of the store or of a file.
type Requirement struct {
	spec.Requirement
	Key string
	// Invalid means that the stored value has faults, so that no request meets the requirement. It then has only the selectors
	// without faults.
	Invalid bool
}

// validateRequirement returns the result for the key of a requirement, or nil if it doesn't exist. It never falls back to an earlier
// version of an invalid value, because that may protect less.
func (p *planner) validateRequirement(key string) *Result {
	current, static := p.versionEdit.Get(key), p.Static.Requirements[IDOf(key)]
	if current == nil && static == nil {
		return nil
	}
	v := &Result{Sum: digestOf("requirement %s %s", key, spec.Encode(static))}
	if current == nil {
		return v
	}
	v.Sum.xor(digestOf("stored requirement %s %s", key, current.value))
	v.Faults, v.Quarantined = current.Faults, len(current.Faults) > 0
	if !v.Quarantined {
		v.Good = current
	}
	return v
}

// Requirements returns the requirements by key. Unlike other keys, a requirement in the store doesn't replace the file's requirement.
func (p *Plan) Requirements() (all []*Requirement) {
	for key := range p.Results.Under(RequirementPrefix) {
		if static := p.Static.Requirements[IDOf(key)]; static != nil {
			all = append(all, &Requirement{Requirement: *static, Key: key})
		}
		if stored := p.Versions.Get(key); stored != nil {
			all = append(all, readRequirement(key, stored))
		}
	}
	return all
}

// readRequirement returns the requirement of a stored version. If the version has faults, the selectors with faults are dropped, so
// that the requirement applies to more requests rather than fewer.
func readRequirement(key string, v *Version) *Requirement {
	r := &Requirement{Key: key, Invalid: len(v.Faults) > 0}
	if value, _ := v.Value.(*spec.Requirement); value != nil {
		r.Requirement = *value
	}
	if !r.Invalid {
		return r
	}
	r.Requirement = spec.Requirement{
		Clusters: unlessFaulty(r.Clusters, v, "clusters"),
		Hosts:    unlessFaulty(r.Hosts, v, "hosts"),
		Tenants:  unlessFaulty(r.Tenants, v, "tenants"),
		// The clusters decide which paths are meant.
		Paths:       unlessFaulty(r.Paths, v, "paths", "clusters"),
		ExceptPaths: unlessFaulty(r.ExceptPaths, v, "exceptPaths", "clusters"),
		Mode:        r.Mode,
	}
	return r
}

// unlessFaulty returns list, or nil if one of the fields has a fault.
func unlessFaulty[T any](list []T, v *Version, fields ...string) []T {
	if mentions(v.Faults, fields...) {
		return nil
	}
	return list
}

// Names returns the clusters, token providers and certificate authorities that the requirement refers to.
func (r *Requirement) Names() (names []spec.NameUse) {
	for _, id := range r.Clusters {
		names = append(names, spec.NameUse{Field: "clusters", Kind: spec.RefersToCluster, Name: string(id)})
	}
	for _, a := range r.AuthenticatedBy {
		use := spec.NameUse{Field: "authenticatedBy"}
		kind, name := a.Split()
		cluster, _, _ := strings.Cut(name, "/")
		switch {
		case kind == "provider":
			use.Kind, use.Name = spec.RefersToProvider, name
		case kind == "certificate":
			use.Kind, use.Name = spec.RefersToSecret, spec.TLSRef(name).Key()
		case kind == "forwardAuth" && !strings.HasSuffix(cluster, ":"):
			use.Kind, use.Name = spec.RefersToCluster, cluster
		default:
			continue
		}
		names = append(names, use)
	}
	return names
}

// Defines reports whether the store or the file defines the cluster, provider or certificate authority that use refers to. use is an
// element of Requirement.Names.
func (p *Plan) Defines(use spec.NameUse) bool {
	switch use.Kind {
	case spec.RefersToProvider:
		return p.Settings.Auth != nil && p.Settings.Auth.Providers[spec.Name(use.Name)] != nil
	case spec.RefersToSecret:
		return p.Results.Get(use.Name) != nil
	}
	return p.isConfigured(ClusterPrefix+use.Name) || p.ListedAddresses(use.Name) != nil
}

// ListedAddresses returns the addresses that any version of a cluster lists, even if they are not in use. If there are none, it
// returns the backends of the route with the same id.
func (p *Plan) ListedAddresses(id string) (addresses []spec.Address) {
	for _, key := range []string{ClusterPrefix + id, RoutePrefix + id} {
		v := p.Results.Get(key)
		if v == nil || addresses != nil {
			continue
		}
		values := p.valuesOf(key, v)
		for _, value := range values[:3] { // without the announced one
			for _, use := range spec.NameUses(value, spec.RefersToAddress) {
				if strings.HasPrefix(use.Field, "destinations") || strings.HasPrefix(use.Field, "backends") {
					addresses = append(addresses, spec.Address(use.Name))
				}
			}
		}
	}
	return addresses
}

// lostByRequirements returns a fault for each cluster, provider or certificate authority that a change deletes while a requirement
// refers to it. Somebody else could otherwise take the name, and a cluster's addresses would lose their protection.
func lostByRequirements(before, after *Plan) (faults spec.Faults) {
	for _, r := range after.Requirements() {
		for _, use := range r.Names() {
			if !after.Defines(use) && before.Defines(use) {
				faults = append(faults, valueFault(r.Key, use.Field, use.Name, "can't be deleted while the requirement names it; change the requirement first"))
			}
		}
	}
	return faults
}
