package keyset

import (
	"net/url"
	"strings"

	"grapevine/gateway/spec"
)

// Provider is an issuer of tokens.
type Provider struct {
	// Authority is the URL of the issuer.
	Authority string
	// MetadataURL is the address of the provider's metadata; "": the well-known path below Authority.
	MetadataURL string
	// OnlyKeys means that the provider has no metadata, and MetadataURL is the address of its keys.
	OnlyKeys bool
	// Issuers are the issuers that are accepted besides Authority, separated by spaces. They may contain
	// spec.AnyTenant.
	Issuers string
	// AllowHTTP allows requests without TLS to the hosts of Authority and MetadataURL.
	AllowHTTP bool
	// CA contains the certificate authorities, in PEM, that issue the provider's certificate; "": the system's.
	CA string
	// Unreachable is why this gateway can't fetch from the provider; "": it can.
	Unreachable string
}

// NewProvider returns the Provider with these settings. The caller sets CA, whose content is not in the settings.
func NewProvider(s *spec.Provider) Provider {
	return Provider{
		Authority: string(s.Authority), MetadataURL: string(s.MetadataURL) + string(s.KeysURL), OnlyKeys: s.KeysURL != "", Issuers: strings.Join(s.Issuers, " "),
		AllowHTTP: s.RequireHTTPSMetadata != nil && !*s.RequireHTTPSMetadata,
	}
}

// Accepts reports whether issuer is one of the provider's issuers. d is the provider's Document, or nil.
func (p Provider) Accepts(d *Document, issuer string) bool {
	_, ok := p.Tenant(d, issuer)
	return ok
}

// Tenant is like Accepts. If the issuer is only accepted because of spec.AnyTenant, it also returns the tenant in its
// place.
func (p Provider) Tenant(d *Document, issuer string) (tenant string, accepted bool) {
	if issuer == "" || strings.Contains(issuer, spec.AnyTenant) {
		return "", false
	}
	if d == nil && issuer == p.Authority || d != nil && issuer == d.Issuer {
		return "", true
	}
	for listed := range strings.FieldsSeq(p.Issuers) {
		if listed == issuer {
			return "", true
		}
		if tenant == "" {
			tenant = tenantIn(listed, issuer)
		}
	}
	return tenant, tenant != ""
}

// maxTenant is the maximum length of a tenant's id. Entra ID uses GUIDs, which have 36 characters.
const maxTenant = 64

// tenantIn returns what issuer has in the place of spec.AnyTenant in template, or "" if it doesn't match.
func tenantIn(template, issuer string) string {
	before, after, isTemplate := strings.Cut(template, spec.AnyTenant)
	tenant, begins := strings.CutPrefix(issuer, before)
	tenant, ends := strings.CutSuffix(tenant, after)
	if !isTemplate || !begins || !ends || len(tenant) > maxTenant || strings.ContainsFunc(tenant, func(r rune) bool {
		return r != '-' && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
	}) {
		return ""
	}
	return tenant
}

const wellKnown = "/.well-known/"

// discovery returns the URL of the provider's metadata.
func (p Provider) discovery() string {
	if p.MetadataURL != "" {
		return p.MetadataURL
	}
	return strings.TrimSuffix(p.Authority, "/") + wellKnown + "openid-configuration"
}

// internal returns the address at which the gateway reaches an endpoint. If MetadataURL is a well-known path of another
// server than the authority's, that server also has the endpoints that the metadata locates at the authority's.
func (p Provider) internal(endpoint string) string {
	base, name, isWellKnown := strings.Cut(p.MetadataURL, wellKnown)
	if slash := strings.IndexByte(name, '/'); slash >= 0 { // RFC 8414 §3.1 puts the issuer's path at the end
		base += name[slash:]
	}
	public, inner, at := parse(strings.TrimSuffix(p.Authority, "/")), parse(base), parse(endpoint)
	if !isWellKnown || sameServer(public, inner) || !sameServer(public, at) {
		return endpoint
	}
	// What remains without the common end of both paths is the prefix that a proxy adds or removes.
	from, to := public.Path, inner.Path
	for from != "" {
		last := from[strings.LastIndexByte(from, '/'):]
		if !strings.HasSuffix(to, last) {
			break
		}
		from, to = strings.TrimSuffix(from, last), strings.TrimSuffix(to, last)
	}
	if rest, below := strings.CutPrefix(at.Path, from+"/"); below {
		at.Path = to + "/" + rest
	}
	at.Scheme, at.Host = inner.Scheme, inner.Host
	return at.String()
}

// parse returns an empty URL for an invalid one.
func parse(text string) *url.URL {
	u, err := url.Parse(text)
	if err != nil {
		return new(url.URL)
	}
	return u
}

func sameServer(a, b *url.URL) bool { return a.Scheme == b.Scheme && strings.EqualFold(a.Host, b.Host) }
