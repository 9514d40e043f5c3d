// Package tenancy determines the tenant of a request, and applies the tenant's settings.
package tenancy

import (
	"bytes"
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"grapevine/gateway/auth/credentials"
	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
)

// Policy determines the tenants of requests as the section gateway/config/tenancy defines. It is immutable, except for
// claimRefusals.
type Policy struct {
	sources []string
	// others lists the sources of a tenant's name with which a caller can select another tenant than the one in its
	// claim.
	others []string
	// own lists the sources of the caller's own tenant, which the caller can't influence.
	own          []string
	claim        string
	domain       []byte // with a leading dot
	excluded     []string
	pathPrefix   []byte // with a slash at both ends
	keepPath     bool
	header       string
	trustHeader  bool
	unknown      bool // accept tenants without a key
	admin        *spec.Claim
	allowlist    bool
	allowedClaim string
	required     bool
	// claimRefusals are the requests that refuseWithoutClaim has refused.
	claimRefusals finding.Episode

	Options
	mayLack, mustHave, stamp exchange.Step
}

// Options are what a Policy needs in addition to its section.
type Options struct {
	// Tenants returns the tenants for a request.
	Tenants func(*exchange.Exchange) *Tenants
	// FromProxy reports whether a request comes from a trusted proxy of its listener.
	FromProxy func(*exchange.Exchange) bool
	// Rate counts a request against a rate limit. If it exceeds the limit, Rate responds and returns false.
	Rate func(x *exchange.Exchange, policy string) bool
	// Logger gets a line for each request whose caller selects another tenant, and one when an alarm begins.
	Logger *slog.Logger
}

// selectedByHeader is another source of the tenant's name: the tenant header from any sender, not only from a trusted
// proxy. It is only used for callers who may select a tenant.
const selectedByHeader = "selected by header"

// grantedByService is the part of the source header that a service for forward authentication sets.
const grantedByService = "granted by service"

// New returns the policy of a section. For nil it returns nil.
func New(s *spec.Tenancy, o Options) *Policy {
	if s == nil {
		return nil
	}
	p := &Policy{
		sources: s.Sources(), claim: cmp.Or(s.Claim, "tenant_id"), domain: []byte("." + string(s.Domain)),
		pathPrefix: []byte(strings.TrimSuffix(string(cmp.Or(s.PathPrefix, "/t")), "/") + "/"), keepPath: s.KeepPath,
		header: s.HeaderName(), trustHeader: s.TrustHeader, unknown: s.AcceptUnknown, admin: s.AdminClaim,
		allowlist: s.Override == "allowlist", allowedClaim: cmp.Or(s.AllowedClaim, "allowed_tenants"), required: s.Required,
		Options: o,
	}
	for _, name := range s.ExcludedSubdomains {
		p.excluded = append(p.excluded, strings.ToLower(string(name)))
	}
	for _, source := range p.sources {
		if source != spec.TenantByClaim && source != spec.TenantByHeader {
			p.others = append(p.others, source)
		}
	}
	p.others, p.own = append(p.others, selectedByHeader), []string{spec.TenantByClaim}
	if slices.Contains(p.sources, spec.TenantByHeader) {
		p.own = append(p.own, grantedByService)
	}
	p.mayLack = exchange.Step{Name: "tenant", Request: func(x *exchange.Exchange) bool { return p.apply(x, false) }}
	p.mustHave = exchange.Step{Name: "tenant", Request: func(x *exchange.Exchange) bool { return p.apply(x, true) }}
	p.stamp = exchange.Step{Name: "tenant header", Request: p.setHeader}
	return p
}

// Claim returns the name of the claim with the caller's tenant.
func (p *Policy) Claim() string { return p.claim }

// Header returns the step that tells the backend the tenant, or the zero Step if p is nil.
func (p *Policy) Header() exchange.Step {
	if p == nil {
		return exchange.Step{}
	}
	return p.stamp
}

func (p *Policy) setHeader(x *exchange.Exchange) bool {
	if x.Tenant == "" {
		x.Request.Fields.Del(p.header)
	} else {
		x.Request.Fields.Set(p.header, x.Keep(append(x.Scratch(), x.Tenant...)))
	}
	return true
}

// Step returns the step of a route, or the zero Step if p is nil.
func (p *Policy) Step(r *spec.Route) exchange.Step {
	switch {
	case p == nil:
		return exchange.Step{}
	case r.RequireTenant != nil && *r.RequireTenant, r.RequireTenant == nil && p.required:
		return p.mustHave
	default:
		return p.mayLack
	}
}

// InPath returns the tenant's name in a canonical path, such as acme in /t/acme/shop, and the length of the path
// before the part that routes see. That length is 0 if routes see the whole path. If the path names no tenant,
// name is nil.
func (p *Policy) InPath(path []byte) (name []byte, removed int) {
	if !slices.Contains(p.sources, spec.TenantByPath) {
		return nil, 0
	}
	rest, ok := bytes.CutPrefix(path, p.pathPrefix)
	if !ok {
		return nil, 0
	}
	name, _, _ = bytes.Cut(rest, []byte("/"))
	if len(name) == 0 {
		return nil, 0
	}
	if !p.keepPath {
		removed = len(p.pathPrefix) + len(name)
	}
	return name, removed
}

// OtherSpellings returns the tenant's name in a path that routes see whole, and the same path with that name in lower
// case and with the tenant's id, where they differ from it.
func (p *Policy) OtherSpellings(path []byte, tenants *Tenants) (name []byte, paths [][]byte) {
	name, removed := p.InPath(path)
	if name == nil || removed > 0 {
		return nil, nil
	}
	var buffer [maxName]byte
	lower := fold(buffer[:0], name)
	for _, other := range [...][]byte{lower, tenants.canonical(lower)} {
		if !bytes.Equal(other, name) && !bytes.Equal(other, invalid) {
			paths = append(paths, slices.Concat(p.pathPrefix, other, path[len(p.pathPrefix)+len(name):]))
		}
	}
	return name, paths
}

// apply determines the tenant of a request, and applies its settings.
func (p *Policy) apply(x *exchange.Exchange, required bool) bool {
	tenants := p.Tenants(x)
	var buffer [2 * maxName]byte
	var name []byte
	var source string
	var problem *exchange.Problem
	if consumer, tenant := credentials.TenantOf(x); !tenant.IsOne() {
		name, source, problem = p.resolve(x, tenants, &buffer)
	} else if name, source = p.resolveFor(x, tenant, tenants, &buffer), ofConsumer; name == nil {
		refuseConsumer(x, consumer)
		return false
	}
	if problem == nil && name != nil {
		found := tenants.byID.Get(name)
		if problem = p.refusal(found, name, source, tenants.nameless > 0); problem == nil {
			return p.enter(x, found, name, source)
		}
	}
	switch {
	case problem != nil:
	case tenants.nameless > 0 && slices.Contains(p.sources, spec.TenantByHost):
		problem = unavailable("A tenant has no valid configuration, and the request could belong to it.")
	case required:
		problem = new(errcode.TenantMissing.Problem("This route needs a tenant, and the request names none. " + p.howToName()))
	default:
		return true
	}
	x.Fail(*problem)
	return false
}

// resolve returns the tenant of a request and the source of its name, or nil if the request has none.
func (p *Policy) resolve(x *exchange.Exchange, tenants *Tenants, buffer *[2 * maxName]byte) (name []byte, source string, problem *exchange.Problem) {
	home, source := p.first(p.sources, x, tenants, buffer[:0:maxName])
	if x.Identity != nil && x.Request.TenantHeader != nil && p.admin != nil && jwtauth.Meets(x.Identity, p.admin) {
		if selected := p.name(selectedByHeader, x, tenants, buffer[maxName:maxName]); selected != nil {
			p.log("tenant selected by an administrator", x, home, selected)
			return selected, selectedByHeader, nil
		}
	}
	if !p.allowlist {
		if home != nil && p.replacesClaim(x, source) && !p.isVouchedFor(x, home, tenants, buffer[maxName:maxName]) {
			return nil, "", p.refuseWithoutClaim(x)
		}
		return home, source, nil
	}
	named := home != nil
	if home, source = p.first(p.own, x, tenants, buffer[:0:maxName]); home == nil && x.Identity == nil {
		// An anonymous client or a consumer has no claims that could list tenants.
		home, source = p.first(p.sources, x, tenants, buffer[:0:maxName])
		return home, source, nil
	}
	selected, from := p.first(p.others, x, tenants, buffer[maxName:maxName])
	switch {
	case selected == nil || bytes.Equal(selected, home):
		return home, source, nil
	case !p.allows(x.Identity, selected, tenants):
		p.log("tenant refused", x, home, selected)
		return nil, "", new(errcode.TenantOverrideForbidden.Problem("The caller may not use this tenant."))
	case !named: // only the client's header names a tenant, and it can only replace another one
		return nil, "", nil
	}
	p.log("tenant selected", x, home, selected)
	return selected, from, nil
}

// first returns the name from the first source that has one.
func (p *Policy) first(sources []string, x *exchange.Exchange, tenants *Tenants, buffer []byte) (name []byte, source string) {
	for _, source := range sources {
		if name := p.name(source, x, tenants, buffer); name != nil {
			return name, source
		}
	}
	return nil, ""
}

// allows reports whether the caller's claim contains a tenant.
func (p *Policy) allows(caller *exchange.Identity, tenant []byte, tenants *Tenants) bool {
	return caller != nil && slices.ContainsFunc(texts(caller.Claim(p.allowedClaim)), func(one string) bool {
		return bytes.Equal(tenants.canonical(fold(nil, one)), tenant)
	})
}

// log logs a message if a caller has selected another tenant than its own.
func (p *Policy) log(message string, x *exchange.Exchange, home, selected []byte) {
	if x.DryRun == nil && !bytes.Equal(home, selected) {
		p.Logger.Info("audit: "+message, "route", x.Route, "actor", actor(x), "home", string(home), "selected", string(selected), x.LogIDs())
	}
}

func actor(x *exchange.Exchange) string {
	if x.Identity != nil {
		return x.Identity.Subject
	}
	return x.Principal
}

// refusal returns why the gateway refuses requests of a tenant, or nil. found is nil if the tenant is unknown.
// nameless is true if the names of some tenants are unreadable. The unknown tenant could then be one of these
// tenants.
func (p *Policy) refusal(found *tenant, name []byte, source string, nameless bool) *exchange.Problem {
	switch {
	case found == nil && p.unknown && nameless:
		return unavailable("A tenant has no valid configuration, and the request could belong to it.")
	case found == nil && p.unknown && !bytes.Equal(name, invalid):
		return nil
	case found == nil && (source == spec.TenantByClaim || source == ofConsumer):
		return new(errcode.TenantUnknown.Problem("The caller's tenant is not known here."))
	case found == nil:
		return &exchange.Problem{Status: 404, Code: errcode.TenantUnknown.Name, Detail: "There is no such tenant. " + p.howToName()}
	case found.planned.Invalid:
		return unavailable(fmt.Sprintf("Tenant %s has no valid configuration.", found.planned.ID))
	case !found.planned.Spec.IsEnabled():
		return new(errcode.TenantDisabled.Problem(fmt.Sprintf("Tenant %s is disabled.", found.planned.ID)))
	}
	return nil
}

func unavailable(detail string) *exchange.Problem {
	return new(errcode.TenantQuarantined.Problem(detail, failure.RetryAfter))
}

// Refuse returns the step of all routes while the section is invalid. Without it, the gateway can't know whose
// requests it would forward.
func Refuse() exchange.Step {
	return exchange.Step{Name: "tenant", Request: func(x *exchange.Exchange) bool {
		x.Fail(*unavailable("gateway/config/tenancy has no valid configuration."))
		return false
	}}
}

// enter applies the settings of a tenant to its request. found is nil for a tenant without settings.
func (p *Policy) enter(x *exchange.Exchange, found *tenant, name []byte, source string) bool {
	if found == nil {
		x.Tenant = string(name)
	} else {
		x.Tenant, x.Clusters = found.planned.ID, found.planned.Replacements
	}
	if x.DryRun != nil {
		x.DryRun.Note(x.Tenant + ", " + p.describe(source))
	}
	switch {
	case found == nil:
		return true
	case found.limits.Request != nil && !found.limits.Request(x):
		return false
	}
	return found.rate == "" || p.Rate(x, found.rate)
}

// describe returns a description of a source for messages, such as "from the path".
func (p *Policy) describe(source string) string {
	switch source {
	case spec.TenantByClaim:
		return "from the claim " + p.claim
	case spec.TenantByHost:
		return "by its host"
	case spec.TenantBySubdomain:
		return "from the subdomain"
	case spec.TenantByPath:
		return "from the path"
	case ofConsumer:
		return "the tenant of the consumer"
	case selectedByHeader:
		return "selected with " + p.header
	default:
		return "from " + p.header + ", if a trusted proxy or an authentication service sends it"
	}
}

// howToName returns the ways in which a client can name its tenant, for error messages.
func (p *Policy) howToName() string {
	var ways []string
	for _, source := range p.sources {
		switch source {
		case spec.TenantByClaim:
			ways = append(ways, "the claim "+p.claim+" of the caller's token")
		case spec.TenantBySubdomain:
			ways = append(ways, "the host NAME"+string(p.domain))
		case spec.TenantByPath:
			ways = append(ways, "the path "+string(p.pathPrefix)+"NAME")
		case spec.TenantByHost:
			ways = append(ways, "the tenant's own host")
		}
	}
	if len(ways) == 0 {
		return "A trusted proxy must send its name."
	}
	return "Its name can be in: " + strings.Join(ways, ", ") + "."
}
