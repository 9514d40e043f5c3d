package headers

import (
	"grapevine/gateway/auth/identity"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// Some identity headers are reserved without any configuration. As long as nothing sets or trusts one of them, it says
// nothing about the caller, and conditions may see the client's value. See exchange.Request.Withheld.

// builtIn are these headers, and userHeaders those that a route sets when it knows the caller.
var (
	builtIn     = [len(Setters{})]string(new(spec.Identity).Reserved())
	userHeaders = []string{"X-User-Id", "X-User-Roles"}
)

// Setters counts, for each of builtIn, the parts of the configuration that set or trust it.
type Setters [4]int

// add adds n to the counts of the headers with the names, which may have wildcards.
func (s *Setters) add(n int, names ...string) {
	set := identity.NewNames(names...)
	for i, name := range builtIn {
		if set.Has([]byte(name)) {
			s[i] += n
		}
	}
}

// AddRoute adds n for the headers that a route sets.
func (s *Setters) AddRoute(n int, p *plan.Route) {
	switch {
	case p.Invalid && p.Restricted: // it may be meant to set any of them
		s.add(n, builtIn[:]...)
	case p.Spec.ForwardAuth != nil:
		for _, name := range p.Spec.ForwardAuth.ResponseHeaders {
			s.add(n, string(name))
		}
		s.add(n, userHeaders...)
	case p.Spec.Credentials != nil:
		s.add(n, userHeaders...)
	}
}

// addSections counts the headers that the sections of gateway/config/ set or trust. An invalid section may be meant to
// set any of them.
func (s *Setters) addSections(settings *plan.Settings, hasAuth bool) {
	id := &settings.Identity
	if id.Faulty || id.TrustHeaders || settings.TenancyBroken {
		s.add(1, builtIn[:]...)
	}
	if id.Signed != nil {
		s.add(1, spec.IdentityHeader)
	}
	if hasAuth {
		s.add(1, userHeaders...)
	}
	s.add(1, reservedNames(settings)[len(builtIn):]...)
}

// unclaimed returns the headers of builtIn that neither the routes nor the sections set or trust.
func unclaimed(counts Setters, settings *plan.Settings, hasAuth bool) *identity.Names {
	counts.addSections(settings, hasAuth)
	var names []string
	for i, name := range builtIn {
		if counts[i] == 0 {
			names = append(names, name)
		}
	}
	return identity.NewNames(names...)
}
