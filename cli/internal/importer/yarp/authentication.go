package yarp

import (
	"cmp"
	"strings"

	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

// requireToken converts ASP.NET Core's default policy, which requires a user of the default scheme. It returns false
// unless that scheme is for bearer tokens of an authority.
func (c *converter) requireToken(r *importer.Route, policy *source.Node) bool {
	section := c.root.Get("Authentication")
	var scheme *source.Node
	if name := cmp.Or(section.Get("DefaultAuthenticateScheme").Text(), section.Get("DefaultScheme").Text()); name != "" {
		scheme = section.Get("Schemes", name)
	} else if all := section.Get("Schemes").Peek(); len(all) == 1 {
		scheme = section.Get("Schemes", all[0].Name)
	}
	authority := scheme.Get("Authority").Text()
	texts := func(names ...string) (all []string) {
		for _, name := range names {
			all = append(all, source.Texts[string](scheme.Get(name))...)
		}
		return importer.Unique(all)
	}
	audiences := texts("ValidAudiences", "ValidAudience", "Audience")
	if authority == "" || audiences == nil {
		return false
	}
	p := &spec.Provider{
		Authority: spec.URL(strings.TrimSpace(authority)), MetadataURL: spec.URL(scheme.Get("MetadataAddress").Text()),
		Issuers: texts("ValidIssuers", "ValidIssuer"),
	}
	if !scheme.Get("RequireHttpsMetadata").Bool(true) {
		p.RequireHTTPSMetadata = new(false)
	}
	auth := &spec.RouteAuth{Provider: "main"}
	if len(audiences) == 1 {
		p.Audience = audiences[0]
	} else {
		auth.Claims = []spec.Claim{{Type: "aud", AllowedValues: audiences}}
	}
	for _, name := range []string{"SaveToken", "IncludeErrorDetails", "MapInboundClaims", "RefreshOnIssuerKeyNotFound"} {
		scheme.Get(name).Skip()
	}
	if config := (&spec.Auth{Providers: map[spec.Name]*spec.Provider{"main": p}}); !c.Add("config", "auth", config, scheme) || config.Providers == nil {
		return false
	}
	r.RequireAuth, r.Auth = true, auth
	r.CloseIfUnread(scheme)
	c.Note(policy, "route %s accepts every valid token of %s; if the program's code sets DefaultPolicy, add its claims to auth", r.ID, authority)
	return true
}
