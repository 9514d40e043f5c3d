package upgrade

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"grapevine/gateway/identity"
	"grapevine/gateway/spec"
)

const (
	fourth = "ea05ba83"
	third  = "1518b88f"

	routes      = "gateway/routes/"
	identityKey = "gateway/config/identity"
	authKey     = "gateway/config/auth"
)

// Rows returns the rows of the last release that a configuration can show, and those of earlier ones that admit more.
func Rows() []Row {
	return []Row{
		{
			From: fourth, IfYou: "cache a route that adds", keys: cachedWithOwnCredential,
			Then: "requests with cookies stop sharing cached responses that lack public and s-maxage, because the route adds a credential; " +
				"list harmless cookies in cache.cookies or cache.ignoreCookies",
		},
		{
			From: fourth, IfYou: "have an Ingress whose path is no valid expression", keys: closedForExpressions,
			Then: "a path that is no valid expression is taken literally and served, unless its own Ingress has use-regex or rewrite-target; " +
				"if it is meant as an expression, write it in RE2 syntax",
		},
		{
			From: fourth, IfYou: "have an Ingress that restricts access, on a host", keys: restrictedAmongExpressions,
			Then: "open Ingresses without use-regex or rewrite-target stop taking this route's requests with paths that are read as expressions; " +
				"add use-regex where an expression is meant",
		},
		{
			From: fourth, IfYou: "serve files below the path of a service", keys: filesBesideEndpoints,
			Then: "the route's files below the path of a service with endpoints are also served after its last instance has left, in place of 503",
		},
		{
			From: fourth, IfYou: "have a provider with `allowUncheckedBinding`", keys: uncheckedBindings,
			Then: "a provider with allowUncheckedBinding also accepts its tokens with the scheme DPoP; " +
				"make sure that backends receive and check the proof",
		},
		{
			From: fourth, IfYou: "have `sendFile` on a route", keys: filesNamedByOthers,
			Then: "downloads get 404 if a tenant's own cluster names the file, or an instance that replaces the destinations in a file; " +
				"if it may read all these files, set sendFile.allowFrom",
		},
		{
			From: fourth, IfYou: "have [quotas]", keys: policiesWithQuota,
			Then: "requests that reach no backend become free, and those that announced routes take, or that identified callers send below /.well-known, " +
				"begin to count; check that the limit still fits",
		},
		{
			From: fourth, IfYou: "have a cluster with a `queue`", keys: clustersWithQueue,
			Then: "requests wait for a busy destination, in place of using a degraded one or one in another region; " +
				"set preferRegion to false if other regions should share the load",
		},
		{
			From: third, IfYou: "cache a route that sends its own", keys: cachedWithOwnCredential,
			Then: "anonymous requests begin to share cached responses although the route adds a credential; " +
				"let the backend send private for those that must not be stored",
		},
		{
			From: third, IfYou: "have `trustHeaders`, and a listener with its own `trustedProxies`", keys: trustingListeners,
			Then: "the listener's trustedProxies can send identity headers such as X-User-Id, because of trustHeaders; " +
				"make sure that these proxies set or remove them",
		},
	}
}

// object is a JSON object whose values don't matter.
type object = map[string]json.RawMessage

type identitySection struct {
	TrustHeaders    bool
	Headers         object
	ReservedHeaders []string
}

func cachedWithOwnCredential(v Values) []string {
	section := decode[identitySection](v, identityKey)
	names := slices.Concat([]string{"Authorization", "X-API-Key"}, new(spec.Identity).Reserved(), section.ReservedHeaders)
	for name := range section.Headers {
		names = append(names, name)
	}
	credentials := identity.NewNames(names...)
	hasCredential := func(fields object) bool {
		for name := range fields {
			if credentials.Has([]byte(name)) {
				return true
			}
		}
		return false
	}
	type route struct {
		Cache      *struct{ Enabled *bool }
		Transforms struct {
			Request struct{ Set, Append object }
		}
	}
	return matching(v, routes, func(r route) bool {
		cached := r.Cache != nil && (r.Cache.Enabled == nil || *r.Cache.Enabled)
		return cached && (hasCredential(r.Transforms.Request.Set) || hasCredential(r.Transforms.Request.Append))
	})
}

func trustingListeners(v Values) []string {
	if !decode[identitySection](v, identityKey).TrustHeaders {
		return nil
	}
	type listener struct{ TrustedProxies json.RawMessage } // a debug bundle has a text in place of the list
	return matching(v, "gateway/listeners/", func(l listener) bool { return len(l.TrustedProxies) > len("[]") })
}

// closedForExpressions reads the reason that the controller has recorded in a closed route.
func closedForExpressions(v Values) []string {
	type route struct{ ManagedBy, Description string }
	return matching(v, routes, func(r route) bool {
		return r.ManagedBy != "" && strings.HasPrefix(r.Description, "it must be a regular expression")
	})
}

// restrictedAmongExpressions relies on the controller, which ignores case only on hosts with expressions.
func restrictedAmongExpressions(v Values) []string {
	type route struct {
		ManagedBy                                         string
		CaseInsensitive                                   bool
		IPAllowList, IPDenyList, Credentials, ForwardAuth json.RawMessage
		Respond                                           struct{ Status int }
	}
	return matching(v, routes, func(r route) bool {
		restricts := r.IPAllowList != nil || r.IPDenyList != nil || r.Credentials != nil || r.ForwardAuth != nil || r.Respond.Status == http.StatusForbidden
		return strings.HasPrefix(r.ManagedBy, "Ingress ") && r.CaseInsensitive && restricts
	})
}

func filesBesideEndpoints(v Values) []string {
	type selection struct {
		Path, EndpointsDigest string
		Static                json.RawMessage
	}
	services := map[string]bool{}
	for key := range v {
		if !strings.HasPrefix(key, "gateway/instances/") {
			continue
		}
		if instance := decode[selection](v, key); instance.EndpointsDigest != "" {
			services[literalBeginning(instance.Path)] = true
		}
	}
	return matching(v, routes, func(r selection) bool {
		if r.Static == nil {
			return false
		}
		files := literalBeginning(r.Path)
		for service := range services {
			if strings.HasPrefix(service, files) || strings.HasPrefix(files, service) {
				return true
			}
		}
		return false
	})
}

// literalBeginning returns a template up to its first parameter, in lower case.
func literalBeginning(template string) string {
	literal, _, _ := strings.Cut(template, "/{")
	return strings.ToLower(literal)
}

func filesNamedByOthers(v Values) []string {
	replaced := map[string]bool{}
	for key := range v {
		if instance, ok := strings.CutPrefix(key, "gateway/instances/"); ok {
			id, _, _ := strings.Cut(instance, "/")
			hasDestinations := len(decode[struct{ Destinations object }](v, "gateway/clusters/"+id).Destinations) > 0
			replaced[id] = replaced[id] || hasDestinations
		}
		if strings.HasPrefix(key, "gateway/tenants/") {
			for id := range decode[struct{ Clusters object }](v, key).Clusters {
				replaced[id] = true
			}
		}
	}
	type share struct{ Cluster string }
	type route struct {
		SendFile *struct{ AllowFrom []string }
		Cluster  string
		Split    []share
	}
	return matching(v, routes, func(r route) bool {
		isReplaced := replaced[r.Cluster] || slices.ContainsFunc(r.Split, func(s share) bool { return replaced[s.Cluster] })
		return r.SendFile != nil && r.SendFile.AllowFrom == nil && isReplaced
	})
}

func uncheckedBindings(v Values) []string {
	type auth struct {
		Providers map[string]struct{ AllowUncheckedBinding bool }
	}
	return matching(v, authKey, func(a auth) bool {
		for _, provider := range a.Providers {
			if provider.AllowUncheckedBinding {
				return true
			}
		}
		return false
	})
}

func clustersWithQueue(v Values) []string {
	type cluster struct{ Queue object }
	return matching(v, "gateway/clusters/", func(c cluster) bool { return c.Queue != nil })
}

func policiesWithQuota(v Values) []string {
	type policy struct{ Quota object }
	return matching(v, "gateway/policies/", func(p policy) bool { return p.Quota != nil })
}
