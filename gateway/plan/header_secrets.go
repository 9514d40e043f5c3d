package plan

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
)

// This file handles secrets that a route sends to its backends in request headers. For example, with
//
//	transforms: {request: {set: {Authorization: "Bearer secret:shop-key"}}}
//
// the reference secret:shop-key is replaced by the text of gateway/secrets/shop-key.
//
// Destinations that an operator has listed may receive every secret. Announced or discovered instances, and the cluster of a tenant,
// may receive a secret only if the field allowSecrets of their cluster lists it.

// maxSecretInHeader is the maximum size of a secret in a header, in bytes. Few servers accept a longer header.
const maxSecretInHeader = 16 << 10

// headerSecretFaults returns a fault for each secret that the route can't send in a header.
func (p *planner) headerSecretFaults(key string, r *spec.Route) (faults spec.Faults) {
	headers := r.SecretHeaders()
	// The mirror receives the secrets too. Record the dependency here, so that possibleUsers finds the route even if it is invalid.
	if headers != nil && r.Mirror != nil {
		p.depends(string(r.Mirror.Cluster))
	}
	return p.faultsOfHeaders(key, headers)
}

// faultsOfHeaders returns a fault of key for each secret in headers that can't be sent. It also records that the key depends on
// these secrets, so that it is validated again when one of them changes.
func (p *planner) faultsOfHeaders(key string, headers []spec.SecretHeader) (faults spec.Faults) {
	for _, h := range headers {
		for _, ref := range h.Secrets {
			p.depends(spec.TLSRef(ref).Key())
			if problem := p.headerSecretProblem(spec.TLSRef(ref)); problem != "" {
				faults = append(faults, valueFault(key, h.Field, ref, problem))
			}
		}
	}
	return faults
}

// headerSecretProblem returns why a secret can't be sent in a header, or "". The reason quotes no part of the secret.
func (p *planner) headerSecretProblem(ref spec.TLSRef) string {
	material, problem := p.material(ref) // secrets and certificates share a type, so the field PEM holds any secret's bytes
	if problem != "" {
		return problem
	}
	switch text := userinput.SecretText(material.PEM); {
	case text == "":
		return ref.Key() + " is empty"
	case len(text) > maxSecretInHeader:
		return fmt.Sprintf("%s is too long for a header: the limit is %d bytes", ref.Key(), maxSecretInHeader)
	case new(spec.HeaderValue).UnmarshalText([]byte(text)) != nil: // parsed only to validate it
		return ref.Key() + " has a line break or another control character, which a header can't contain"
	}
	return ""
}

// SecretHeaders returns the headers with secrets that the route sends. It returns nil for an invalid route.
func (r *Route) SecretHeaders() []spec.SecretHeader {
	if r.Invalid {
		return nil
	}
	return r.parts().secrets
}

// HeaderSecret returns the text of the secret ref, as it is sent in a header. ref must come from a route or a cluster that is
// served, because only their secrets are known to be usable.
func (p *Plan) HeaderSecret(ref spec.SecretRef) string {
	return userinput.SecretText(p.Material(spec.TLSRef(ref)))
}

// ClosedToTenantOf returns why c must not receive the requests of the route r as a tenant's cluster, which replaces one of the
// route's clusters for that tenant. It returns "" if c may receive them. Beyond the checks of ClosedTo, c must list all the route's
// secrets in allowSecrets, even if an operator has listed its destinations.
func (c *Cluster) ClosedToTenantOf(r *Route) string {
	if why := c.ClosedTo(r); why != "" {
		return why
	}
	return c.unlistedSecret(r, true, c.destinationSource(true))
}

// unlistedSecret returns a message about the first secret that the route r would send to c, but that c's allowSecrets doesn't list.
// It returns "" if there is none, or if source says that an operator has listed the destinations of c. Headers that only the route's
// mirror receives are checked only if withMirror is true.
func (c *Cluster) unlistedSecret(r *Route, withMirror bool, source destinationSource) string {
	if source == byOperator {
		return ""
	}
	for _, h := range r.parts().secrets {
		for _, ref := range h.Secrets {
			isSent := withMirror || !h.Mirror
			if isSent && c.lacksSecret(ref) {
				return fmt.Sprintf("%s, and receives %s only if allowSecrets in %s%s lists it", sourceTexts[source], ref, ClusterPrefix, c.ID)
			}
		}
	}
	return ""
}

// lacksSecret reports whether ref is missing from the cluster's allowSecrets.
func (c *Cluster) lacksSecret(ref spec.SecretRef) bool {
	return !slices.ContainsFunc(c.Policy.AllowSecrets, func(listed spec.SecretRef) bool { return strings.EqualFold(string(listed), string(ref)) })
}

// possibleUsers yields the id and the configuration of each route that may send requests to a cluster, now or later. For a route in
// the store that depends on the cluster, it yields both the current version and the version that is served. It also yields all
// routes of the static file, whatever their clusters are: a route in the store may hide such a route now, and be deleted later.
func (p *Plan) possibleUsers(cluster string) iter.Seq2[string, *spec.Route] {
	return func(yield func(string, *spec.Route) bool) {
		for user := range p.Users.Under(cluster + " " + RoutePrefix) {
			key := strings.TrimPrefix(user, cluster+" ")
			for _, version := range []*Version{p.Versions.Get(key), p.Results.Get(key).Good} {
				if version == nil {
					continue
				}
				if r, _ := version.Value.(*spec.Route); r != nil && !yield(IDOf(key), r) {
					return
				}
			}
		}
		maps.All(p.Static.Routes)(yield)
	}
}

// secretsFor returns the secrets that the route with the given id sends to a cluster.
func secretsFor(r *spec.Route, id string, cluster spec.ClusterID) (refs []spec.SecretRef) {
	mirrors := r.Mirror != nil && r.Mirror.Cluster == cluster
	forwards := r.Cluster == cluster || ((len(r.Backends) > 0 || r.IsSettings()) && id == string(cluster))
	for _, share := range r.Split {
		forwards = forwards || share.Cluster == cluster
	}
	for _, h := range r.SecretHeaders() {
		if mirrors || (forwards && !h.Mirror) {
			refs = append(refs, h.Secrets...)
		}
	}
	return refs
}
