package spec

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Tenant defines a tenant's own clusters, hosts and limits. Its key is gateway/tenants/{tenantId}.
type Tenant struct {
	Meta
	Enabled  *bool                   `json:"enabled,omitzero" access:"grant" owner:"none" default:"true" doc:"false refuses the tenant's requests"`
	Clusters map[ClusterID]ClusterID `json:"clusters,omitzero" access:"require" owner:"refers:cluster" doc:"clusters that replace others for this tenant: booking=acme-pool sends its requests to acme-pool wherever a route has chosen booking; a route with backends has a cluster with the route's id"`
	Aliases  []TenantID              `json:"aliases,omitzero" access:"exact" owner:"claims:tenant" doc:"further names of the tenant, such as its id at the issuer of tokens"`
	Hosts    []Host                  `json:"hosts,omitzero" access:"exact" owner:"claims:host" doc:"hosts that belong to this tenant, or *.example.com for all names below example.com"`
	Limits   *Limits                 `json:"limits,omitzero" access:"none" owner:"none" doc:"limits for all requests of this tenant together, on each node"`
}

// IsEnabled reports whether the tenant is enabled, which is the default.
func (t *Tenant) IsEnabled() bool { return onByDefault(t.Enabled) }

func (t *Tenant) check(c *checks) {
	unique(c, "aliases", t.Aliases)
	unique(c, "hosts", t.Hosts)
	if t.Limits != nil && t.Limits.MaxConcurrentPerClient > 0 {
		c.fault("limits.maxConcurrentPerClient", "is only for routes: move it there")
	}
	if t.Limits != nil && t.Limits.SecondRate != "" {
		c.fault("limits.secondRate", "is only for routes: move it there")
	}
}

// Sources of a tenant's name, in their default order of precedence.
const (
	TenantByClaim     = "claim"
	TenantByHost      = "host"
	TenantBySubdomain = "subdomain"
	TenantByPath      = "path"
	TenantByHeader    = "header"
)

// Tenancy is gateway/config/tenancy: how the tenant of a request is determined.
type Tenancy struct {
	Meta
	Enabled   *bool    `json:"enabled,omitzero" access:"require" owner:"none" default:"true" bare:"true" doc:"false disables the section; on and off can be written in place of all fields"`
	Resolvers []string `json:"resolvers,omitzero" access:"exact" owner:"none" enum:"claim|host|subdomain|path|header" doc:"sources of the tenant's name; the first that has one wins: claim of the caller's token or session, host (the tenants' own hosts), subdomain of domain, path after pathPrefix, header; default: this order, with subdomain only if domain is set, and path only if pathPrefix is set. A token or session without the claim gets 403 where a later host, subdomain or path names a tenant"`
	Required  bool     `json:"required,omitzero" access:"require" owner:"none" doc:"refuse requests without a tenant, except on routes with requireTenant: false"`

	Claim              string     `json:"claim,omitzero" access:"exact" owner:"none" default:"tenant_id" doc:"claim with the tenant's name"`
	Domain             Host       `json:"domain,omitzero" access:"exact" owner:"claims:host" doc:"domain whose subdomains are tenants"`
	ExcludedSubdomains []Name     `json:"excludedSubdomains,omitzero" access:"exact" owner:"none" doc:"subdomains of domain that are not tenants, such as www"`
	PathPrefix         Prefix     `json:"pathPrefix,omitzero" access:"exact" owner:"claims:path" default:"/t" doc:"path before the tenant's name: with /t, requests for /t/acme/shop are of the tenant acme"`
	KeepPath           bool       `json:"keepPath,omitzero" access:"exact" owner:"none" doc:"choose routes by the whole path, and forward it; by default, the prefix and the tenant's name are removed before a route is chosen"`
	Header             HeaderName `json:"header,omitzero" access:"exact" owner:"none" default:"X-Tenant-Id" doc:"header with the tenant's name for the backend; a client's own is removed"`
	TrustHeader        bool       `json:"trustHeader,omitzero" access:"grant" owner:"none" doc:"accept the header from the trustedProxies of the listener, or else of gateway/config/headers; from a service for forward authentication, it is always accepted if it is among its responseHeaders"`

	AcceptUnknown bool `json:"acceptUnknown,omitzero" access:"grant" owner:"none" doc:"accept tenants without a key under gateway/tenants/"`

	AdminClaim   *Claim `json:"adminClaim,omitzero" access:"grant" owner:"none" doc:"callers with this claim may select any tenant with the header"`
	Override     string `json:"override,omitzero" access:"exact" owner:"none" enum:"off|allowlist" default:"off" doc:"what happens if a caller with a token or a session asks for a tenant other than its claim's tenant by host, subdomain, path or header; off: the order of resolvers decides, and a client's header is ignored; allowlist: the caller gets the other tenant if allowedClaim contains it, else 403"`
	AllowedClaim string `json:"allowedClaim,omitzero" access:"exact" owner:"none" default:"allowed_tenants" doc:"claim with the tenants that the caller may select with override: allowlist"`
}

// IsEnabled reports whether the section is enabled, which is the default.
func (t *Tenancy) IsEnabled() bool { return onByDefault(t.Enabled) }

// HeaderName returns the name of the header for backends.
func (t *Tenancy) HeaderName() string { return cmp.Or(string(t.Header), "X-Tenant-Id") }

// Sources returns the sources of the tenant's name, in order of precedence.
func (t *Tenancy) Sources() []string {
	if t.Resolvers != nil {
		return t.Resolvers
	}
	sources := []string{TenantByClaim, TenantByHost}
	if t.Domain != "" {
		sources = append(sources, TenantBySubdomain)
	}
	if t.PathPrefix != "" {
		sources = append(sources, TenantByPath)
	}
	return append(sources, TenantByHeader)
}

// BindsCallers reports whether a caller's token determines its tenant, so that callers are not meant to choose one. t may be nil.
func (t *Tenancy) BindsCallers() bool { return t != nil && slices.Contains(t.Sources(), TenantByClaim) }

func (t *Tenancy) check(c *checks) {
	unique(c, "resolvers", t.Resolvers)
	unique(c, "excludedSubdomains", t.ExcludedSubdomains)
	i := slices.Index(t.Resolvers, TenantBySubdomain)
	if i >= 0 && t.Domain == "" && !c.failed("domain") {
		c.fault(fmt.Sprintf("resolvers[%d]", i), "needs domain: whose subdomains are tenants")
	}
	if i := slices.Index(t.Resolvers, TenantByHeader); i >= 0 && !t.TrustHeader {
		c.notice(fmt.Sprintf("resolvers[%d]", i), "is only used if a service for forward authentication sets the header; trustHeader: true accepts it from trusted proxies too")
	}
	if t.Override == "allowlist" && !slices.Contains(t.Sources(), TenantByClaim) && !c.failed("resolvers") {
		c.fault("override", "allowlist needs claim in resolvers: it compares the tenant with that of the caller's claim")
	}
	if t.Domain.isWildcard() {
		c.fault("domain", "must be the domain itself, without *.")
	}
	if len(t.ExcludedSubdomains) > 0 && t.Domain == "" && !c.failed("domain") {
		c.fault("excludedSubdomains", "needs domain")
	}
	if t.PathPrefix.hasQuery() {
		c.fault("pathPrefix", "must not have a query")
	}
	if name := string(t.Header); isHopHeader(name) || isHost(name) || strings.EqualFold(name, "authorization") {
		c.fault("header", "can't contain a tenant's name")
	}
	if t.AllowedClaim != "" && t.Override != "allowlist" && !c.failed("override") {
		c.fault("allowedClaim", "needs override: allowlist")
	}
}
