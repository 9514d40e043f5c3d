package gateway

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/auth/identity"
	"grapevine/gateway/exchange"
	"grapevine/gateway/httpcache"
	"grapevine/gateway/httpcache/purge"
	"grapevine/gateway/overload/pressure"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/telemetry/metric"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/xslices"
)

// This file connects the response cache (package httpcache) to routes. A node has one cache, and each route that enables caching has a
// policy (httpcache.Policy), which has the route's rules and leads to its stored responses.
//
// A write, such as a POST, can outdate stored responses even if it arrives on a route without a cache that has the same backend. To find
// a policy for such a write, Table.cached indexes the policies by backend, which is a cluster's id or a destination's address. Its keys
// begin with the backend and a space.

// PurgeCache removes the responses that p selects from this gateway's cache. Matching responses that are being fetched won't be stored.
func (g *Gateway) PurgeCache(p purge.Purge) { g.responses.Purge(p) }

// OnCacheInvalidation sets the function to call with each URL whose responses a write has removed from the cache, on a route with
// cache.invalidateAllNodes. share should pass the URL to PurgeCache on the other gateways. It must not block, because the response to
// the write waits for it.
func (g *Gateway) OnCacheInvalidation(share func(url string)) { g.responses.OnInvalidation(share) }

// CacheUsed returns a channel that is closed when the first route uses the cache.
func (g *Gateway) CacheUsed() <-chan struct{} { return g.responses.Used() }

var (
	cacheRequestsDesc = prometheus.NewDesc("grapevine_cache_requests_total",
		"Requests to routes with a cache, by result: hit, stale, collapsed (it got the response for another request), revalidated, miss or bypass.", []string{"route", "result"}, nil)
	cacheEntriesDesc = prometheus.NewDesc("grapevine_cache_entries", "Entries in the response cache, including the notes on responses that were not stored.", nil, nil)
	cacheBytesDesc   = prometheus.NewDesc("grapevine_cache_bytes", "Size of these entries. Its maximum is half to two thirds of --cache-size.", nil, nil)
)

func (g *Gateway) cacheFeature() feature {
	g.responses = httpcache.New(g.options.CacheSize, g.logger)
	return feature{
		route:  (*compiler).useCache,
		begin:  func(c *compiler) { c.cached, c.recached = c.previous.cached, map[string]bool{} },
		finish: (*compiler).indexCachedAddresses,
		count:  (*compiler).indexCache,
		run:    func(ctx context.Context) { g.responses.Run(ctx, g.cachePolicy) },
		close:  g.responses.Close,
		metrics: metric.List{metric.Computed{Descs: []*prometheus.Desc{cacheEntriesDesc, cacheBytesDesc}, Send: func(ch chan<- prometheus.Metric) {
			entries, size := g.responses.Usage()
			ch <- prometheus.MustNewConstMetric(cacheEntriesDesc, prometheus.GaugeValue, float64(entries))
			ch <- prometheus.MustNewConstMetric(cacheBytesDesc, prometheus.GaugeValue, float64(size))
		}}},
	}
}

// cachePolicy returns the cache policy of a live route, or nil.
func (g *Gateway) cachePolicy(id string) *httpcache.Policy {
	if r := g.Table().routes.Get(plan.RoutePrefix + id); r != nil {
		return r.cache
	}
	return nil
}

// CacheAlarms returns an alarm for each route whose cache has no hits because of a header.
func (g *Gateway) CacheAlarms() finding.Alarms { return g.responses.Alarms(g.cachePolicy) }

// useCache gives the route r a cache policy if r enables caching. r keeps the stored responses of before, its previous version or nil,
// unless the route has changed in a way that may affect responses.
func (c *compiler) useCache(r, before *route) {
	s := r.planned.Spec
	if r.planned.Invalid || !s.Cache.IsEnabled() {
		return
	}
	var same *httpcache.Policy
	hadCache := before != nil && before.cache != nil
	if hadCache && (before.planned.Spec == s || bytes.Equal(contentOf(before.planned.Spec), contentOf(s))) {
		same = before.cache
	}
	r.cache = c.newCachePolicy(r, same)
}

// newCachePolicy returns a cache policy for the route r. The new policy shares the stored responses of the policy same, which may be
// nil.
func (c *compiler) newCachePolicy(r *route, same *httpcache.Policy) *httpcache.Policy {
	s := r.planned.Spec
	o := httpcache.Route{ID: r.id, Cluster: r.target, ProtectedAs: r.protectedAs, FileHeader: s.SendFile.HeaderName(), Send: r.sendForCache}
	c.describeCallers(&o, r.planned)
	c.describeOwnFields(&o, r.planned)
	if t := c.plan.Settings.Tenancy; t != nil {
		o.TenantHeader = t.HeaderName()
	}
	return c.gateway.responses.NewPolicy(s.Cache, o, same)
}

// guardedCache returns the cache policy for a derived route: a copy of a route that also has the access checks of other routes, its
// guards (restricted.go). The guards may identify callers. The result is nil if the route has no cache, or if the guards read a
// credential from another query parameter than the original route, because the keys of the stored responses depend on that name.
func (c *compiler) guardedCache(r *route) *httpcache.Policy {
	if r.cache == nil {
		return nil
	}
	guarded := c.newCachePolicy(r, r.cache)
	if guarded.KeyQuery != r.cache.KeyQuery || guarded.TokenQuery != r.cache.TokenQuery {
		return nil
	}
	return guarded
}

// sendForCache sends a request of the cache to the route's backend, and counts it in the metrics as such.
func (r *route) sendForCache(x *exchange.Exchange) {
	r.metrics.Load().countOnFinish(x, x.Cluster, kindCache)
	r.send(x)
}

// indexCache adds the policy of a route with a cache to Table.cached if n is 1, and removes it if n is -1. The policy is listed under
// the ids of the route's clusters, and under the addresses in the route's backends. For each backend, routes with invalidateAllNodes
// sort first.
func (c *compiler) indexCache(r *route, n int) {
	if r.cache == nil {
		return
	}
	edit := c.cached.Edit()
	for _, ref := range r.planned.Forwards() {
		backends := []string{ref.ID}
		if ref.Named {
			c.recached[plan.ClusterPrefix+ref.ID] = true
		} else {
			backends = append(backends, addressesOf(c.plan.Resolve(ref))...)
		}
		for _, backend := range backends {
			key := fmt.Sprintln(backend, !r.planned.Spec.Cache.InvalidateAllNodes, r.id)
			if n > 0 {
				edit.Set(key, r.cache)
			} else {
				edit.Del(key)
			}
		}
	}
	c.cached = edit.Now()
}

// indexCachedAddresses updates Table.cached for the named clusters that have changed, or whose routes have. Each address of such a
// cluster gets the policy of the cluster's first route with a cache.
func (c *compiler) indexCachedAddresses() {
	if c.previous.cached.Len()+c.cached.Len() == 0 {
		return
	}
	c.each(plan.ClusterPrefix, func(key string, _ *plan.Result) { c.recached[key] = true })
	edit := c.cached.Edit()
	for key := range c.recached {
		entries, _ := c.previous.addressEntries(key)
		for _, entry := range entries {
			edit.Del(entry)
		}
		entries, policy := c.addressEntries(key)
		for _, entry := range entries {
			edit.Set(entry, policy)
		}
	}
	c.cached = edit.Now()
}

// addressEntries returns the keys in Table.cached for the addresses of a named cluster, and the policy that belongs under those keys.
// key is the cluster's key in the configuration. The results are nil if no route of the cluster has a cache.
func (t *Table) addressEntries(key string) (entries []string, policy *httpcache.Policy) {
	id := plan.IDOf(key)
	for first, policy := range t.cached.Under(id + " ") {
		for _, address := range addressesOf(t.plan.Results.Get(key).GetCluster()) {
			entries = append(entries, address+strings.TrimPrefix(first, id)+id)
		}
		return entries, policy
	}
	return nil, nil
}

// addressesOf returns the addresses of a cluster, which may be nil.
func addressesOf(c *plan.Cluster) []string {
	if c == nil {
		return nil
	}
	return xslices.Map(c.Destinations, func(d plan.Destination) string { return string(d.Address) })
}

// invalidateElsewhere removes the stored responses that a write has outdated, if the write's route r has no cache but another route with
// the same backend has one. It does nothing for reads, or if no attempt was made to reach a backend.
func (t *Table) invalidateElsewhere(x *exchange.Exchange, r *route) {
	if r.cache != nil || x.Attempts == 0 || httpcache.Reads(x) {
		return
	}
	keyQuery := ""
	if own := r.planned.Spec.Credentials; own != nil && own.APIKey != nil {
		keyQuery = own.APIKey.Query
	}
	for _, backend := range [...]string{x.Destination, cmp.Or(r.clusterID(), x.Cluster)} {
		for _, policy := range t.cached.Under(backend + " ") {
			policy.InvalidateFor(x, keyQuery)
			return
		}
	}
}

// describeCallers records in o how the route r identifies its callers: the headers, query parameters and cookies that carry credentials.
func (c *compiler) describeCallers(o *httpcache.Route, r *plan.Route) {
	s, carriers := r.Spec, []string{"Authorization", "X-API-Key"}
	o.Identifies = s.ForwardAuth != nil || len(s.Steps) > 0 // these steps may check callers without naming them
	o.IdentityHeaders = identity.NewNames(slices.Concat(c.plan.Settings.Identity.Reserved(), carriers, backendCredentials(s.Cache))...)
	if o.Consumers = s.Credentials != nil; o.Consumers && s.Credentials.APIKey != nil {
		carriers, o.KeyQuery = append(carriers, s.Credentials.APIKey.HeaderName()), s.Credentials.APIKey.Query
	}
	o.CredentialHeaders = identity.NewNames(append(carriers, "DPoP")...)
	if s.Auth != nil {
		o.TokenQuery = s.Auth.TokenQuery
	}
	if usesLogin(s) {
		for _, p := range c.logins() {
			o.Sessions = append(o.Sessions, []byte(p.Cookie))
		}
	}
	o.RemovesFields = o.Identifies || o.Consumers || r.Tokens != nil || len(r.Steps) > 0 || s.ForwardAuthorization != nil || s.Changes != nil && s.Changes.Request != nil
}

// backendCredentials returns further headers by which backends commonly recognize callers. It omits the headers in the cache key,
// which keep callers apart already.
func backendCredentials(cache *spec.Cache) []string {
	names := []string{"Api-Key", "Apikey", "Private-Token", "X-Access-Token", "X-Api-Token", "X-Auth-Token", "X-Authorization", "X-Session-Token"}
	for _, inKey := range cache.Headers {
		names = slices.DeleteFunc(names, func(name string) bool { return strings.EqualFold(name, string(inKey)) })
	}
	return names
}

// describeOwnFields records in o the names of the headers that the route r adds to requests, and a hash of their configured values.
func (c *compiler) describeOwnFields(o *httpcache.Route, r *plan.Route) {
	if r.Spec.Changes == nil || r.Spec.Changes.Request == nil {
		return
	}
	var values []string
	for _, own := range []map[spec.HeaderName]spec.HeaderValue{r.Spec.Changes.Request.Set, r.Spec.Changes.Request.Append} {
		for _, name := range slices.Sorted(maps.Keys(own)) {
			o.OwnFields, values = append(o.OwnFields, string(name)), append(values, own[name].WithSecrets(c.plan.HeaderSecret))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.Spec.Changes.Request.FromRequest)) {
		o.FromRequest = append(o.FromRequest, string(name))
	}
	o.Secrets = sha256.Sum256(fmt.Appendf(nil, "%q", values))
}

// contentOf encodes a route without the fields that are known not to change its responses. Two versions of a route with equal results
// can share their stored responses.
func contentOf(s *spec.Route) []byte {
	r := *s
	r.Meta, r.Split, r.SplitOn, r.Mirror, r.Fault = spec.Meta{}, nil, "", nil, nil
	r.Timeout, r.IdleTimeout, r.Hold, r.Retry, r.Limits = 0, 0, 0, nil, nil
	r.BufferRequestBody = 0
	return spec.Encode(&r)
}

// unlessCached adapts step, which enforces a maintenance, to a route with cache.duringMaintenance. The returned step lets GET and HEAD
// pass, so that they go through all access checks before forwardStep serves a stored response or enforces the maintenance. For any other
// route, it returns step unchanged.
func (r *route) unlessCached(step exchange.Step) exchange.Step {
	if r.cache == nil || !r.planned.Spec.Cache.DuringMaintenance {
		return step
	}
	return exchange.Step{Name: step.Name, Request: func(x *exchange.Exchange) bool { return httpcache.Reads(x) || step.Request(x) }}
}

// forwardStep returns the step that gets the backend's response, through the cache if the route has one.
func (r *route) forwardStep(g *Gateway) exchange.Step {
	m := g.maintenance
	if r.cache == nil {
		return exchange.Step{Name: "forward", Request: func(x *exchange.Exchange) bool { return r.forward(x, m) }}
	}
	return exchange.Step{Name: cacheStep, Request: func(x *exchange.Exchange) bool {
		switch {
		case m.RefusesSome(x):
			_, isKeptOut := m.Keeps(x, x.Cluster)
			if r.planned.Spec.Cache.DuringMaintenance && isKeptOut && r.serveStored(x, "maintenance") {
				return false
			}
			if !g.admitMemory(x, r, pressure.Owner{Cluster: x.Cluster}) {
				return false
			}
			// Admitted clients bypass the cache: they test the backend, and others must not see what they get.
			return m.OfGateway.Request(x) && m.OfCluster.Request(x) && r.forward(x, m)
		case !g.admitCached(x, r):
			return false
		case x.DryRun != nil:
			return !r.cache.Explain(x, r.target(x).Predict(r.anyPolicy()).Code != "") && r.forward(x, m)
		}
		passedCache.Set(x, true)
		r.cache.Serve(x)
		r.finishForward(x, r.target(x), m)
		return true
	}}
}

// cacheStep is the name of the step that forwardStep returns for a route with a cache.
const cacheStep = "cache"

// serveStored responds from the cache without asking the backend, and reports whether it could. why is the reason, such as
// "maintenance". In a dry run, it only explains what would happen.
func (r *route) serveStored(x *exchange.Exchange, why string) bool {
	if x.DryRun != nil {
		return r.cache.Explain(x, true)
	}
	return r.cache.ServeStored(x, why)
}

// invalidationStep returns the step that removes the stored responses which a request has changed.
func (r *route) invalidationStep() exchange.Step {
	if r.cache == nil {
		return exchange.Step{}
	}
	return exchange.Step{Name: "invalidation", Response: r.cache.InvalidateOthers}
}

// cacheNote returns a sentence for an Explanation on what the cache would do, with a leading space, or "" if steps has no such note.
func cacheNote(steps []exchange.StepReport) string {
	for _, step := range steps {
		if step.Name == cacheStep && !step.Custom && step.Note != "" {
			return " Cache " + step.Note + "."
		}
	}
	return ""
}

// cacheCounts counts the requests of a route by exchange.CacheResult.
type cacheCounts [exchange.CacheBypass + 1]uint64

// summary reduces the results to the three numbers in RequestCounts. A collapsed request, which got the response fetched for another
// request, counts as a hit, and a revalidated request as a miss. Bypasses are left out.
func (c cacheCounts) summary() (hits, stale, misses uint64) {
	return c[exchange.CacheHit] + c[exchange.CacheCollapsed], c[exchange.CacheStale], c[exchange.CacheMiss] + c[exchange.CacheRevalidated]
}

func (c cacheCounts) collect(ch chan<- prometheus.Metric, route string) {
	if c == (cacheCounts{}) {
		return
	}
	for result := exchange.CacheHit; result <= exchange.CacheBypass; result++ {
		ch <- prometheus.MustNewConstMetric(cacheRequestsDesc, prometheus.CounterValue, float64(c[result]), route, result.String())
	}
}
