package gatewayapi

import (
	"cmp"
	"maps"
	"slices"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

const (
	noValidAuthority = "NoValidCACertificate"
	maxAncestors     = 16 // in a status, as in the specification
)

// policy is what routes need to know of a BackendTLSPolicy. It is immutable.
type policy struct {
	tls *spec.TLS // nil if the policy is invalid
}

// attachedPolicy is a BackendTLSPolicy during its translation.
type attachedPolicy struct {
	*policy
	object              *backendTLSPolicy
	authorities         []kuberoutes.Key // none or one
	ancestors           map[kuberoutes.Ref]bool
	refused, unresolved problem
}

func (t *translation) translatePolicies() (all []*attachedPolicy) {
	for _, o := range kuberoutes.ByAge[*backendTLSPolicy](t.Objects, tlsPolicies) {
		p := &attachedPolicy{object: o, ancestors: map[kuberoutes.Ref]bool{}}
		p.policy = t.policies.keep(kuberoutes.NameOf(o), &policy{t.tlsOf(p)})
		if p.tls == nil && len(o.Spec.TargetRefs) == 0 { // it can't be read, so it may target any Service of its namespace
			t.secured[kuberoutes.Name{Namespace: o.Metadata.Namespace}] = []*attachedPolicy{p}
		}
		for _, r := range o.Spec.TargetRefs {
			if !r.is("", kuberoutes.Services.Name, "") {
				continue
			}
			service := kuberoutes.Name{Namespace: o.Metadata.Namespace, Name: r.Name}
			if older := t.targeting(service, r.SectionName); older != nil && older != p {
				p.refused = cmp.Or(p.refused, problemf("Conflicted", "The policy %s has the same target, and has precedence.", older.object.Metadata.Name))
			}
			t.secured[service] = append(t.secured[service], p)
		}
		all = append(all, p)
	}
	return all
}

// tlsOf returns the settings of a policy, or records why it is invalid and returns nil.
func (t *translation) tlsOf(p *attachedPolicy) *spec.TLS {
	const invalid = "Invalid"
	ref, v := kuberoutes.RefOf(tlsPolicies, p.object), &p.object.Spec.Validation
	s := &spec.TLS{ServerName: spec.Host(v.Hostname)}
	for _, name := range v.SubjectAltNames {
		if text := cmp.Or(name.Hostname, name.URI); !slices.Contains(s.SubjectAltNames, text) {
			s.SubjectAltNames = append(s.SubjectAltNames, text)
		}
	}
	var err error
	switch p.refused = t.rejection(invalid, ref); {
	case p.refused.exists():
	case len(p.object.Spec.Options) > 0:
		p.refused = problem{invalid, "options are not supported."}
	case v.Hostname == "":
		p.refused = problem{invalid, "validation.hostname is missing."}
	case v.WellKnownCACertificates == "":
		var c *spec.Certificate
		c, p.unresolved = t.authorities(ref, v.CACertificateRefs, "InvalidKind")
		if p.unresolved.exists() {
			p.refused = problem{noValidAuthority, p.unresolved.message}
			break
		}
		p.authorities, s.CA = make([]kuberoutes.Key, 1), spec.TLSRef("certs:"+idOf(ref))
		p.authorities[0], err = t.key(s.CA.Key(), c, ref)
	case v.WellKnownCACertificates != "System" || len(v.CACertificateRefs) > 0:
		p.refused = problem{invalid, "wellKnownCACertificates must be System, and can't be combined with caCertificateRefs."}
	}
	if err == nil {
		_, err = t.key(clusterPrefix+idOf(ref), &spec.Cluster{TLS: s}, ref) // only to check the settings
	}
	if err != nil {
		p.refused = cmp.Or(p.refused, problemf(invalid, "%v", err))
	}
	if p.refused.exists() {
		p.authorities = nil
		return nil
	}
	return s
}

// targeting returns the oldest policy for exactly this section of a Service, or nil.
func (t *translation) targeting(service kuberoutes.Name, section string) *attachedPolicy {
	for _, p := range t.secured[service] {
		for _, r := range p.object.Spec.TargetRefs {
			if r.Name == service.Name && r.SectionName == section && r.is("", kuberoutes.Services.Name, "") {
				return p
			}
		}
	}
	return nil
}

// policyOf returns the policy for a port of a Service, or nil.
func (t *translation) policyOf(service kuberoutes.Name, port string) *policy {
	if unreadable := t.secured[kuberoutes.Name{Namespace: service.Namespace}]; unreadable != nil {
		return unreadable[0].policy
	}
	if p := cmp.Or(t.targeting(service, port), t.targeting(service, "")); p != nil {
		return p.policy
	}
	return nil
}

// reportPolicy adds the status for the Gateways whose routes use the policy's Services, and its key if there are any.
func (t *translation) reportPolicy(p *attachedPolicy) {
	var wanted []parentStatus
	for _, g := range slices.SortedFunc(maps.Keys(p.ancestors), func(a, b kuberoutes.Ref) int { return cmp.Compare(a.String(), b.String()) }) {
		wanted = append(wanted, parentStatus{
			AncestorRef: &reference{Group: new(group), Kind: g.Kind, Namespace: g.Namespace, Name: g.Name},
			Conditions:  []condition{p.refused.denies(accepted), p.unresolved.denies(resolvedRefs)},
		})
	}
	if len(wanted) > 0 {
		t.out.Keys = append(t.out.Keys, p.authorities...)
	}
	all := t.parentStatuses(p.object, p.object.Status.Ancestors, wanted) // new entries come last
	t.setStatus(tlsPolicies, p.object, p.object.Status, policyStatus{xslices.First(all, maxAncestors)})
}
