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

// maxSecretInHeader is the maximum size of a secret in a header, in bytes. Few servers accept a longer header.
const maxSecretInHeader = 16 << 10

// headerSecretFaults returns a fault for each secret that the route can't send in a header.
func (p *planner) headerSecretFaults(key string, r *spec.Route) (faults spec.Faults) {
	headers := r.SecretHeaders()
	if headers != nil && r.Mirror != nil { // for possibleUsers, even if the route is invalid
		p.depends(string(r.Mirror.Cluster))
	}
	return p.faultsOfHeaders(key, headers)
}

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
	material, problem := p.material(ref)
	if problem != "" {
		return problem
	}
	switch text := userinput.SecretText(material.PEM); {
	case text == "":
		return ref.Key() + " is empty"
	case len(text) > maxSecretInHeader:
		return fmt.Sprintf("%s is too long for a header: the limit is %d bytes", ref.Key(), maxSecretInHeader)
	case new(spec.HeaderValue).UnmarshalText([]byte(text)) != nil:
		return ref.Key() + " has a line break or another control character, which a header can't contain"
	}
	return ""
}

// SecretHeaders returns the headers with secrets that the route sends. A route that is not served has none.
func (r *Route) SecretHeaders() []spec.SecretHeader {
	if r.Invalid {
		return nil
	}
	return r.parts().secrets
}

// HeaderSecret returns the text that replaces a reference of a route that is served.
func (p *Plan) HeaderSecret(ref spec.SecretRef) string {
	return userinput.SecretText(p.Material(spec.TLSRef(ref)))
}

// ClosedToTenantOf is like ClosedTo, for a cluster that replaces one of the route's clusters for a tenant.
func (c *Cluster) ClosedToTenantOf(r *Route) string {
	if why := c.ClosedTo(r); why != "" {
		return why
	}
	return c.unlistedSecret(r, true, c.chooser(true))
}

// unlistedSecret returns why the cluster must not receive the route's secrets, or "". copies includes the secrets
// for the mirror.
func (c *Cluster) unlistedSecret(r *Route, copies bool, by chooser) string {
	if by == byOperator {
		return ""
	}
	for _, h := range r.parts().secrets {
		for _, ref := range h.Secrets {
			isSent := copies || !h.Mirror
			if isSent && c.lacksSecret(ref) {
				return fmt.Sprintf("%s, and receives %s only if allowSecrets in %s%s lists it", chooserTexts[by], ref, ClusterPrefix, c.ID)
			}
		}
	}
	return ""
}

// lacksSecret reports whether allowSecrets doesn't list a secret.
func (c *Cluster) lacksSecret(ref spec.SecretRef) bool {
	return !slices.ContainsFunc(c.Policy.AllowSecrets, func(listed spec.SecretRef) bool { return strings.EqualFold(string(listed), string(ref)) })
}

// possibleUsers yields, by id, the versions of routes that may use a cluster now or later. That includes all routes of
// the files, because a route that hides one of them can be deleted.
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
	copies := r.Mirror != nil && r.Mirror.Cluster == cluster
	forwards := r.Cluster == cluster || (len(r.Backends) > 0 && id == string(cluster))
	for _, share := range r.Split {
		forwards = forwards || share.Cluster == cluster
	}
	for _, h := range r.SecretHeaders() {
		if copies || (forwards && !h.Mirror) {
			refs = append(refs, h.Secrets...)
		}
	}
	return refs
}
