package requirement

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// Route is a planned route, with the facts about its authentication that rules are checked against.
type Route struct {
	*plan.Route
	// AuthTarget is the path and the query that it requests from its authentication service.
	AuthTarget []byte

	service            string // as in authenticatedBy; "" if the route has none, or its decision doesn't count
	caveat             string // why the service's decision may not count
	changesPath        bool
	mayHaveCertificate bool
	verifiesProofs     bool
}

// NewRoute takes a route that is not invalid.
func NewRoute(p *plan.Plan, planned *plan.Route) *Route {
	r, settings := &Route{Route: planned}, p.Settings
	if settings.Auth != nil {
		provider := settings.Auth.Providers[spec.Name(r.provider())]
		r.verifiesProofs = provider != nil && provider.DPoP
	}
	r.mayHaveCertificate = r.Spec.ClientCertificate != nil || settings.HTTPS.ClientCertificates != nil
	for _, name := range r.Spec.ServedOn() {
		l := settings.Listeners[name].Spec
		r.mayHaveCertificate = r.mayHaveCertificate || (l != nil && (l.ClientCertificates != nil || l.Hosts != nil))
	}
	auth := r.Spec.ForwardAuth
	if auth == nil {
		return r
	}
	address, target := auth.URL.Split()
	r.AuthTarget = []byte(cmp.Or(string(auth.Path), target))
	origin := originOf(p.Resolve(planned.Auth), string(auth.FromRequest["Host"]))
	field := misstatingField(r.Spec, origin != "")
	if field == "" {
		r.service = cmp.Or(origin, string(address)+string(auth.Cluster)) + string(r.AuthTarget)
	}
	r.changesPath = r.Spec.Rewrite != nil || r.Spec.PathPrefix != "" || r.Spec.PathRemovePrefix != ""
	if field != "" || r.changesPath {
		r.caveat = " (with " + cmp.Or(field, "a changed path") + ", forwardAuth decides about another request than the backend receives)"
	}
	return r
}

// truthful has the values of forwardAuth.fromRequest that describe the request as it is, by header.
var truthful = map[string]spec.RequestText{
	"x-original-uri": "{uri}", "x-original-url": "{scheme}://{host}{uri}", "x-original-method": "{method}",
	"x-forwarded-uri": "{uri}", "x-forwarded-host": "{host}", "x-forwarded-method": "{method}", "x-forwarded-proto": "{scheme}",
	"x-forwarded-for": "{client}", "x-real-ip": "{client}", "x-scheme": "{scheme}", "x-auth-request-redirect": "{uri}",
}

// forgeable matches the headers with which a client could describe another request.
var forgeable = regexp.MustCompile(`(?i)^x[-_](forwarded|original|rewrite)[-_]`)

// misstatingField returns the forwardAuth field that could make the authentication service see a different request than
// the backend does, or "". hostIsTrue means that the configured Host header names the service's real origin.
func misstatingField(r *spec.Route, hostIsTrue bool) string {
	for name, text := range r.ForwardAuth.FromRequest {
		if name == "Host" && hostIsTrue {
			continue
		}
		if text == "" || text != truthful[strings.ToLower(string(name))] {
			return "forwardAuth.fromRequest"
		}
	}
	switch {
	case slices.ContainsFunc(xslices.Strings(r.ForwardAuth.RequestHeaders), forgeable.MatchString):
		return "forwardAuth.requestHeaders"
	case !onlyReads(r.ForwardAuth):
		return "forwardAuth.method"
	}
	return ""
}

func onlyReads(auth *spec.ForwardAuth) bool {
	return auth.Method == "" || auth.Method == "GET" || auth.Method == "HEAD"
}

// NeedsOnlyStatus reports whether the route works if it learns nothing but the status from its authentication service.
func (r *Route) NeedsOnlyStatus() bool {
	auth := r.Spec.ForwardAuth
	return onlyReads(auth) && len(auth.ResponseHeaders) == 0 && auth.PrincipalHeader == ""
}

// NamesServiceOf reports whether a rule names the route's authentication service, whose answers are then meant for anyone.
func (s *Set) NamesServiceOf(r *Route) bool { return s.services[r.service] }

// provider returns the provider with which the route identifies callers, or "".
func (r *Route) provider() string {
	if r.Tokens == nil || r.Tokens.Mode == spec.ModeObserve {
		return ""
	}
	return r.Tokens.Provider
}

// Relation says how a rule concerns a route.
type Relation struct {
	*Rule
	// All is set if the rule selects all requests that the route sends to one of its clusters, or answers itself.
	All bool
	// ByAddress is set if the rule doesn't name that cluster.
	ByAddress bool
}

// Of returns the rules that may select requests of a route. It doesn't consider the clusters of tenants.
func (s *Set) Of(route *plan.Route) (found []Relation) {
	if s == nil || route.Invalid {
		return nil
	}
	if route.Spec.Redirect != nil || route.Spec.OnlyRedirects() {
		return nil
	}
	sent, forwarded := pathsOf(route.Spec)
	var named, protected []string
	for _, c := range s.plan.ClustersOf(route) {
		named = append(named, c.ID)
		protected = append(protected, s.ProtectedAs(c)...)
	}
	for _, r := range s.rules {
		someHosts, allHosts := r.selectsHosts(route.Spec.Hosts)
		if !someHosts || !r.hasCluster(protected) {
			continue
		}
		paths := sent
		if r.Clusters != nil {
			paths = forwarded
		}
		if somePaths, allPaths := r.selectsPaths(paths); somePaths {
			all := allHosts && allPaths && r.Tenants == nil
			found = append(found, Relation{r, all, !r.hasCluster(named)})
		}
	}
	return found
}

// pathsOf returns two patterns: sent matches every path that clients can send to the route, and forwarded every path
// that its backend can receive.
func pathsOf(r *spec.Route) (sent, forwarded pattern) {
	sent = newPattern(r.Path.Template())
	sent.below = sent.below || r.PathRegex != ""
	if r.Rewrite != nil {
		return sent, pattern{below: true}
	}
	prefix, _, _ := strings.Cut(string(r.PathPrefix), "?")
	kept := sent.segments[min(len(sent.segments), len(r.PathRemovePrefix.Template().Segments)):]
	return sent, pattern{append(newPattern(spec.Path(prefix).Template()).segments, kept...), sent.below}
}

func (r *Rule) selectsPaths(p pattern) (some, all bool) {
	folded := p.fold()
	some = r.paths == nil || slices.ContainsFunc(r.paths, folded.overlaps)
	all = r.paths == nil || slices.ContainsFunc(r.paths, folded.isIn)
	return some && !slices.ContainsFunc(r.exceptPaths, p.isIn), all && !slices.ContainsFunc(r.exceptPaths, p.overlaps)
}

func (r *Rule) selectsHosts(hosts []spec.Host) (some, all bool) {
	if r.hosts == nil || len(hosts) == 0 {
		return true, r.hosts == nil
	}
	for _, host := range hosts {
		for _, own := range r.hosts {
			some = some || isHostIn(string(host), own) || isHostIn(own, strings.TrimPrefix(string(host), "*"))
		}
	}
	return some, some && spec.Grant{Hosts: r.Hosts}.CoversHosts(hosts...)
}
