package upgrade

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"grapevine/gateway/identity"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/hostlocal"
	"grapevine/kv"
)

const (
	clusters    = "gateway/clusters/"
	tenants     = "gateway/tenants/"
	edgeKey     = "gateway/config/edge"
	tenancyKey  = "gateway/config/tenancy"
	routes      = "gateway/routes/"
	identityKey = "gateway/config/identity"
	authKey     = "gateway/config/auth"
)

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

type provider struct {
	AllowUncheckedBinding bool
	Login                 struct{ Claims []string }
}

func withProvider(v Values, matches func(provider) bool) []string {
	return matching(v, authKey, func(a struct{ Providers map[string]provider }) bool {
		return slices.ContainsFunc(slices.Collect(maps.Values(a.Providers)), matches)
	})
}

func uncheckedBindings(v Values) []string {
	return withProvider(v, func(p provider) bool { return p.AllowUncheckedBinding })
}

func policiesWithQuota(v Values) []string {
	type policy struct{ Quota object }
	return matching(v, "gateway/policies/", func(p policy) bool { return p.Quota != nil })
}

// announcedClusters returns the clusters that have both destinations and announced instances.
func announcedClusters(v Values) []string {
	announced := Values{}
	for key := range v {
		if instance, ok := strings.CutPrefix(key, "gateway/instances/"); ok {
			id, _, _ := strings.Cut(instance, "/")
			announced[clusters+id] = v[clusters+id]
		}
	}
	return matching(announced, clusters, func(c struct{ Destinations object }) bool { return len(c.Destinations) > 0 })
}

type sendFile struct{ AllowFrom []string }

// downloads returns the routes with sendFile that match with one of their clusters.
func downloads(v Values, matches func(s *sendFile, clusterID string) bool) []string {
	type share struct{ Cluster string }
	type route struct {
		SendFile *sendFile
		Cluster  string
		Split    []share
	}
	keys := matching(v, routes, func(r route) bool { return r.SendFile != nil })
	return slices.DeleteFunc(keys, func(key string) bool {
		r := decode[route](v, key)
		if r.Split == nil { // backends form a cluster with the route's id
			return !matches(r.SendFile, cmp.Or(r.Cluster, strings.TrimPrefix(key, routes)))
		}
		return !slices.ContainsFunc(r.Split, func(s share) bool { return matches(r.SendFile, s.Cluster) })
	})
}

func filesNamedByOthers(v Values) []string {
	announced, replaced := announcedClusters(v), object{}
	for key := range v {
		if strings.HasPrefix(key, tenants) {
			maps.Copy(replaced, decode[struct{ Clusters object }](v, key).Clusters)
		}
	}
	return downloads(v, func(s *sendFile, id string) bool {
		return s.AllowFrom == nil && (replaced[id] != nil || slices.Contains(announced, clusters+id))
	})
}

type cluster struct {
	MaxConnections, MaxConcurrent int
	Queue                         *struct{ Overflow bool }
}

func limitedDownloads(v Values) []string {
	return downloads(v, func(_ *sendFile, id string) bool {
		c := decode[cluster](v, clusters+id)
		return c.MaxConnections > 0 || c.MaxConcurrent > 0
	})
}

func clustersWithQueue(v Values) []string {
	return matching(v, clusters, func(c cluster) bool { return c.Queue != nil && !c.Queue.Overflow })
}

func waitingBesideGlobalLimit(v Values) []string {
	if decode[struct{ GlobalConcurrencyLimit int }](v, edgeKey).GlobalConcurrencyLimit == 0 {
		return nil
	}
	return slices.Concat(
		matching(v, clusters, func(c cluster) bool { return c.Queue != nil }),
		matching(v, routes, func(r object) bool { return r["hold"] != nil }),
	)
}

func policiesNamedTwice(v Values) []string {
	type rates struct{ Rate, SecondRate string }
	type limited struct{ Limits rates }
	counted := map[string]bool{decode[rates](v, edgeKey).Rate: true}
	repeats := func(l limited) bool {
		first, second := l.Limits.Rate, l.Limits.SecondRate
		return (first != "" && counted[first]) || (second != "" && (counted[second] || second == first))
	}
	keys := matching(v, tenants, repeats)
	for key := range v { // a tenant's requests can reach any route
		if strings.HasPrefix(key, tenants) {
			limits := decode[limited](v, key).Limits
			counted[limits.Rate], counted[limits.SecondRate] = true, true
		}
	}
	return append(keys, matching(v, routes, repeats)...)
}

func keptTenantPaths(v Values) []string {
	return matching(v, tenancyKey, func(t struct{ KeepPath bool }) bool { return t.KeepPath })
}

func loginsWithoutTenant(v Values) []string {
	claim := cmp.Or(decode[struct{ Claim string }](v, tenancyKey).Claim, "tenant_id")
	return withProvider(v, func(p provider) bool {
		return v[tenancyKey] != nil && p.Login.Claims != nil && !slices.Contains(p.Login.Claims, claim)
	})
}

func loopbackAmongHosts(v Values) (keys []string) {
	hosts := map[netip.Addr]bool{}
	for key, value := range v {
		if hostlocal.AnnouncesLoopback(kv.Key(key), value) {
			keys = append(keys, key)
		}
		if !strings.HasPrefix(key, hostlocal.NodePrefix) {
			continue
		}
		if ip := decode[struct{ Address netip.AddrPort }](v, key).Address.Addr(); ip.IsValid() && !ip.IsLoopback() {
			hosts[ip] = true
		}
	}
	if len(hosts) < 2 {
		return nil
	}
	slices.Sort(keys)
	return keys
}

// placedRoute has the fields that decide whether a route reserves its path, or lifts a reservation.
type placedRoute struct {
	Path, ActiveFrom, ActiveUntil, ManagedBy string
	Listeners                                []string
	Respond                                  struct{ Status int }
}

// template assumes that a regular expression matches all paths.
func (r placedRoute) template() spec.Template {
	t, _ := spec.ParseTemplate(cmp.Or(r.Path, "/{**rest}"))
	return t
}

// besidePrivate returns the routes that count, and share a path with a route on other listeners. It doesn't compare hosts.
func besidePrivate(v Values, counts func(placedRoute) bool) []string {
	var private []placedRoute
	for _, key := range matching(v, routes, func(r placedRoute) bool { return len(r.Listeners) > 0 && r.ManagedBy == "" }) {
		private = append(private, decode[placedRoute](v, key))
	}
	return matching(v, routes, func(r placedRoute) bool {
		return counts(r) && slices.ContainsFunc(private, func(other placedRoute) bool {
			return !slices.Equal(r.Listeners, other.Listeners) && r.template().Overlaps(other.template())
		})
	})
}

func scheduledBesidePrivate(v Values) []string {
	return besidePrivate(v, func(r placedRoute) bool { return r.ActiveFrom != "" || r.ActiveUntil != "" })
}

// errorsBesidePrivate leaves out 401 and 403, which services have inherited before.
func errorsBesidePrivate(v Values) []string {
	return besidePrivate(v, func(r placedRoute) bool {
		status := r.Respond.Status
		wasOpen := status >= http.StatusBadRequest && status != http.StatusUnauthorized && status != http.StatusForbidden
		isCatchAll := r.Path != "" && r.template().Literals() == 0
		return wasOpen && !isCatchAll && r.ManagedBy == ""
	})
}

// thresholdOfProfile leaves out a section with retry, which was written for a later release.
func thresholdOfProfile(v Values) []string {
	type section struct {
		Profile    string
		Retry      object
		Resilience struct {
			CircuitBreaker struct{ FailureThreshold float64 }
		}
	}
	return matching(v, spec.DefaultsKey, func(s section) bool {
		return s.Profile != "" && s.Retry == nil && s.Resilience.CircuitBreaker.FailureThreshold == 0
	})
}
