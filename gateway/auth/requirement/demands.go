package requirement

import (
	"crypto/x509"
	"slices"
	"strings"

	"grapevine/gateway/auth/credentials"
	"grapevine/gateway/auth/dpop"
	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// way is an element of authenticatedBy.
type way struct {
	kind, name string
	forBackend bool                           // the rule has clusters
	verifies   func([]*x509.Certificate) bool // for a certificate
}

// unmet describes the first demand that a request fails, or returns "". The text has no value of the configuration.
func (r *Rule) unmet(x *exchange.Exchange, route *Route) string {
	client := x.Request.Client.Unmap().WithZone("")
	isUnknown := x.DryRun != nil && !client.IsValid()
	switch {
	case r.Invalid:
		return "it is invalid, see agent status"
	case r.Listeners != nil && !slices.Contains(r.Listeners, spec.ListenerName(x.Request.Listener)):
		return "the request has not arrived on one of its listeners"
	case r.IPAllowList != nil && !isUnknown && !r.clients.Accepts(client):
		return "the client's address is not in its ipAllowList"
	case r.IPAllowList != nil && !x.Request.Forwarded.Within(r.clients.Allows):
		if r.Enforced() {
			x.Request.Forwarded.RefusedBy = "ipAllowList"
		}
		return "the client " + x.Request.Forwarded.Explain(client, "its ipAllowList")
	case r.ways != nil && !slices.ContainsFunc(r.ways, func(w way) bool { return w.hasAuthenticated(x, route) }):
		return "the route has not authenticated the caller with one of its authenticatedBy" + route.caveat
	case r.Claims != nil && (x.Identity == nil || !r.trustsClaimsOf(x.Identity.Provider)):
		return "its claims need a token or a session of its providers"
	case r.RequireProof && (!dpop.Proven(x) || !r.trustsClaimsOf(x.Identity.Provider)):
		return "its requireProof needs a token of its providers with a DPoP proof"
	}
	for i := range r.Claims {
		if !jwtauth.Meets(x.Identity, &r.Claims[i]) {
			return "the caller lacks one of its claims"
		}
	}
	return ""
}

func (r *Rule) trustsClaimsOf(provider string) bool {
	namesNone := true
	for _, w := range r.ways {
		if w.kind == "provider" && w.name == provider {
			return true
		}
		namesNone = namesNone && w.kind != "provider"
	}
	return namesNone
}

// hasAuthenticated assumes in a dry run that services accept the request, and that certificates are valid.
func (w way) hasAuthenticated(x *exchange.Exchange, route *Route) bool {
	switch w.kind {
	case "provider":
		return x.Identity != nil && x.Identity.Provider == w.name
	case "forwardAuth":
		return w.isPossibleOn(route) && (x.Granted != nil || x.DryRun != nil)
	case "step":
		return x.Realm == exchange.Realm{Kind: "step", Name: w.name} && x.Principal != ""
	case "certificate":
		if x.DryRun != nil {
			return x.Request.Scheme == "https" && route.mayHaveCertificate
		}
		wasChecked := route.Spec.ClientCertificate != nil || x.Request.Certificate != nil
		return wasChecked && x.Request.TLS != nil && w.verifies(x.Request.TLS.PeerCertificates)
	}
	name, _ := credentials.ConsumerOf(x)
	owner, _, isUser := strings.Cut(name, ":")
	return name != "" && isUser == (w.kind == "users") && spec.RoutePattern(w.name).Matches(owner)
}

// isPossibleOn reports whether a route can authenticate callers in this way.
func (w way) isPossibleOn(route *Route) bool {
	c := route.Spec.Credentials
	switch w.kind {
	case "provider":
		return route.provider() == w.name
	case "forwardAuth":
		return route.service == w.name && !(w.forBackend && route.changesPath)
	case "step":
		return slices.ContainsFunc(route.Steps, func(s plan.Step) bool { return s.Factory.Name == w.name })
	case "certificate":
		return route.mayHaveCertificate
	case "users":
		return c != nil && c.Users != "" && route.ID == w.name
	}
	return c != nil && (c.Users == "" || c.APIKey != nil)
}

// NeverMetBy names a demand that no request of a route can meet, or "".
func (r *Rule) NeverMetBy(route *Route) string {
	s := route.Spec
	switch {
	case r.Listeners != nil && !slices.ContainsFunc(s.ServedOn(), func(l spec.ListenerName) bool { return slices.Contains(r.Listeners, l) }):
		return "listeners"
	case s.IPAllowList != nil && r.clients.RefusesAll(s.IPAllowList):
		return "ipAllowList"
	case r.ways != nil && !slices.ContainsFunc(r.ways, func(w way) bool { return w.isPossibleOn(route) }):
		return "authenticatedBy" + route.caveat
	case r.Claims != nil && (route.provider() == "" || !r.trustsClaimsOf(route.provider())):
		return "claims"
	case r.RequireProof && (!route.verifiesProofs || !r.trustsClaimsOf(route.provider())):
		return "requireProof"
	}
	return ""
}
