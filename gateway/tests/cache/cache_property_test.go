package cache_test

import (
	"cmp"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/httpcache/purge"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/exempt"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

var (
	hitExemptions exempt.Set

	exemptOwnResponse = hitExemptions.Add("own response", "the gateways' own responses can have random values, such as the state of a login")
	exemptNotModified = hitExemptions.Add("not modified", "a 304 may have Content-Type and Content-Encoding (RFC 9110 §15.4.5)")
)

// A gateway with the cache gives every caller the response that a gateway without it gives.
//
// Each seed generates a route from the fields of the schema, and sends the requests of random callers to both gateways.
// When the backend's content changes, the pages that may be older are purged, and the others must change at once.
func TestAHitEqualsAMiss(t *testing.T) {
	hitExemptions.Report(t)
	count := uint64(300)
	if os.Getenv("GRAPEVINE_LONG") != "" {
		count = 5000
	} else if testutil.Short() {
		count = 60
	}
	first, count := testseed.First(t), testseed.Count(t, count)
	pair, hits := startTwins(t), 0
	for seed := first; seed < first+count; seed++ {
		hits += pair.play(seed)
	}
	// A few seeds have most of the hits, so a run that has missed those goes on.
	for seed := first + count; hits < int(count)-1 && seed < first+4*count; seed++ {
		hits += pair.play(seed)
	}
	t.Logf("at least %d seeds from %d, %d hits", count, first, hits)
	if hits < int(count)-1 {
		t.Error("too few requests were served from the cache")
	}
}

// routeExamples has JSON values for the fields of a route. BACKEND and DECIDER stand for addresses.
var routeExamples = map[string][]string{
	"caseInsensitive": {`true`},
	"exactPath":       {`true`},
	"methods":         {`["GET","HEAD"]`},
	"backends":        {`["BACKEND"]`},
	"split":           {`[{"cluster":"shop","weight":1},{"cluster":"own","weight":0,"headers":[{"name":"X-Theme","value":"dark"}]}]`},
	"mirror":          {`{"cluster":"sink","percent":100}`},
	"rewrite":         {`{"regex":"^/app/(.*)$","to":"/v2/$1"}`},
	"transforms": {
		`{"restorePaths":true}`, `{"restorePaths":true,"forwardPrefix":true}`, `{"query":{"set":{"from":"gateway"}}}`,
		`{"request":{"set":{"Authorization":"Bearer secret:backend"}}}`, `{"request":{"remove":["Cookie","Authorization"]}}`,
		`{"request":{"set":{"Host":"inner.test"}},"restorePaths":true}`, `{"response":{"set":{"Cache-Control":"no-cache"},"append":{"X-Route":"r"}}}`,
		`{"request":{"fromRequest":{"Authorization":"{header:X-Key}"}}}`, `{"request":{"fromRequest":{"X-Theme":"{header:Cookie}"},"remove":["Cookie"]}}`,
		`{"response":{"fromRequest":{"X-Asked":"{uri} {header:X-Theme}"}}}`,
	},
	"replaceLocation":  {`[{"from":"/","to":"https://{host}/"}]`},
	"pathRemovePrefix": {`"/app"`},
	"pathPrefix":       {`"/inner"`},
	"ipAllowList":      {`["127.0.0.0/8"]`},
	"unlimitedClients": {`["127.0.0.0/8"]`},
	"ipDenyList":       {`["192.0.2.0/24"]`},
	"forwardAuth":      {`{"url":"DECIDER","responseHeaders":["Remote-User"],"principalHeader":"Remote-User"}`, `{"url":"DECIDER","responseHeaders":["Remote-User"]}`},
	"credentials": {
		`{"apiKey":{}}`, `{"apiKey":{"header":"X-Key","query":"key"}}`, `{"apiKey":{"query":"key"},"basic":true}`, `{"basic":true}`,
		`{"apiKey":{"query":"key"},"forward":true}`,
	},
	"requireAuth":    {`true`},
	"allowAnonymous": {`true`},
	"auth": {
		`{"mode":"optional"}`, `{"mode":"optional"}`, `{"tokenQuery":"access_token"}`, `{"provider":"web","login":true}`,
		`{"provider":"web","login":true,"mode":"optional"}`, `{"claims":[{"type":"role","value":"admin"}]}`,
	},
	"forwardAuthorization": {`false`, `true`},
	"requireTenant":        {`false`},
	"steps":                {`[{"name":"staff"}]`},
	"timeout":              {`"5m"`},
	"bufferRequestBody":    {`"1MiB"`},
	"idleTimeout":          {`"5m"`},
	"keepAliveComments":    {`"1m"`},
	"askBackend":           {`true`},
	"limits":               {`{"maxConcurrent":100}`},
	"hold":                 {`"1s"`},
	"retry":                {`{"attempts":2}`},
	"fault":                {`{"delay":"1ms","percent":5,"until":"2999-01-01T00:00:00Z"}`},
	"cors":                 {`{"origins":["https://page.test"]}`},
	"securityHeaders":      {`{"enabled":true}`},
	"errorPages":           {`{"backends":true,"pages":{"4xx":{"html":"<p>sorry: {status}"}}}`},
	"compression":          {`{"minSize":"1B"}`},
}

// notGenerated has the fields that the test sets itself, that only select requests, or with which nothing is forwarded.
const notGenerated = `- schema managedBy description labels routeId enabled order type path pathRegex hosts headers query clients activeFrom activeUntil
	listeners serveProbePaths inheritAccess within pathPolicy cluster splitOn redirect redirects respond static staticFirst sendFile httpsOnly upgrades cache clientCertificate`

// cacheExamples is like routeExamples for the fields of cache.
var cacheExamples = map[string][]string{
	"enabled":              {`true`},
	"lifetime":             {`"1h"`},
	"staleWhileRevalidate": {`"1h"`},
	"staleIfError":         {`"1h"`},
	"duringMaintenance":    {`true`},
	"maxResponseBytes":     {`"150B"`},
	"query":                {`["page","key","access_token"]`, `["page"]`},
	"ignoreQuery":          {`["utm_*"]`},
	"headers":              {`["X-API-Key"]`, `["X-Key"]`, `["Authorization"]`, `["X-Theme"]`},
	"cookies":              {`["user"]`, `["lang"]`, `["lang"]`, `["user","lang"]`},
	"ignoreCookies":        {`["_ga*"]`},
	"perCaller":            {`true`, `true`, `true`},
	"cdnCacheControl":      {`true`},
	"invalidateAllNodes":   {`true`},
}

// twinRun is the run of one seed.
type twinRun struct {
	*twins
	*rand.Rand
	// rarity is how many fields with one example there are for each that is chosen. Some faults need several fields, and
	// others are hidden by most fields.
	rarity int
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// play returns the number of hits.
func (p *twins) play(seed uint64) (hits int) {
	r := twinRun{p, rand.New(rand.NewPCG(seed, 0)), []int{12, 12, 40, 40}[seed%4]}
	route, cache := r.configure()
	site := &twinSite{seed: seed, cache: cache, sessions: oneOf(r.Rand, noSessions, noSessions, keptSessions, slidingSessions)}
	p.site.Store(site)
	callers := r.callersFor(route)
	if site.sessions != noSessions {
		for i := range callers[1:] {
			callers[i].fields = append(slices.Clip(callers[i].fields), fmt.Sprint("Cookie: sid=", i%2))
		}
	}
	var history []string
	for i := range 24 {
		if r.IntN(24) == 0 {
			// Tenants and routes with backends have other clusters.
			usesShop := route["cluster"] != nil && seed%5 == 0
			r.release(site, usesShop)
			history = append(history, "a new release")
		}
		target, fields := r.request(seed, oneOf(r.Rand, callers...))
		fields = append(fields, fmt.Sprintf("X-Correlation-Id: request-%d", i))
		asked, _, _ := strings.Cut(target, "?")
		if control, _, _ := site.page(path.Base(asked)); control == "no-store" { // a stored response may be compared by its Date
			fields = append(fields, "If-Modified-Since: Fri, 01 Jan 2100 00:00:00 GMT")
		}
		before := p.reached.Load()
		want := p.plain.Get(target, fields...)
		forwarded := p.reached.Load() > before
		got := p.cached.Get(target, fields...)
		status := got.Header.Get("Cache-Status")
		history = append(history, fmt.Sprintf("%.70s %.70q: %d, %s", target, fields, got.StatusCode, status))
		if strings.Contains(status, "; hit") {
			hits++
			if site.compresses() && got.StatusCode == http.StatusOK && slices.Contains(fields, "Accept-Encoding: gzip") {
				fields = append(fields, "Range: bytes=5-9")
				want, got = p.plain.Get(target, fields...), p.cached.Get(target, fields...)
			}
		}
		if got.StatusCode != want.StatusCode || (!sameContent(got, want) && !exemptOwnResponse.If(!forwarded)) {
			p.t.Errorf("seed %d: with the cache:\n%s\nwithout it:\n%s\nroute %s\n%s", seed, contentOf(got), contentOf(want), spec.Encode(route), strings.Join(history, "\n"))
			break
		}
	}
	return hits
}

// release changes the backend's content. With byCluster, it changes the cluster and restores it, in place of purges.
func (r twinRun) release(site *twinSite, byCluster bool) {
	site.version.Add(1)
	if byCluster {
		for _, id := range []string{"b", "a"} {
			r.cached.Put("gateway/clusters/shop", fmt.Sprintf(`{"destinations":{%q:%q}}`, id, r.backend))
		}
		return
	}
	for _, page := range []string{"a", "re(p)t"} {
		if control, _, _ := site.page(page); !strings.Contains(control, "no-cache") {
			for _, query := range []string{"?page=1", "?page=1&utm_source=mail"} {
				if site.seed%2 == 0 { // an operator needn't know what clients escape
					query = strings.Replace(query, "=1", "=%31", 1)
					page = strings.Replace(page, "(", "%28", 1)
				}
				for _, tenant := range []string{"", "/t/acme", "/t/globex", "/t/initech"} {
					r.cached.Gateway.PurgeCache(purge.Purge{URL: fmt.Sprintf("%s/app/%d/%s%s", tenant, site.seed, page, query)})
				}
			}
		}
	}
}

var traceID = regexp.MustCompile(`"traceId":"\w+"`)

func sameContent(a, b gatewaytest.Answer) bool {
	if contentOf(a) == contentOf(b) {
		return true
	}
	optional := []string{"Content-Type", "Content-Encoding"}
	return exemptNotModified.If(a.StatusCode == http.StatusNotModified && contentOf(a, optional...) == contentOf(b, optional...))
}

// contentOf returns a response without the fields that belong to the cache, to one request, or to the framing.
func contentOf(a gatewaytest.Answer, ignored ...string) string {
	header := a.Header.Clone()
	for _, name := range append([]string{"Age", "Cache-Status", "Date", "Content-Length"}, ignored...) {
		header.Del(name)
	}
	if unpacked, err := gzip.NewReader(strings.NewReader(a.Body)); err == nil {
		body, err := io.ReadAll(unpacked)
		a.Body = fmt.Sprintf("gzip of %s, %v", body, err)
	}
	return fmt.Sprintf("%s %q\n%q", a.Status, header, traceID.ReplaceAllString(a.Body, ""))
}

// configure gives both gateways a new route.
func (r twinRun) configure() (route map[string]json.RawMessage, cache *spec.Cache) {
	route = map[string]json.RawMessage{"path": []byte(`"/app/{**rest}"`), "cluster": []byte(`"shop"`)}
	isValid := func() bool { return r.cached.Check(kv.Put("gateway/routes/r", spec.Encode(route))) == nil }
	for field, value := range r.examples(reflect.TypeFor[spec.Route](), routeExamples) {
		before := maps.Clone(route)
		if route[field] = value; field == "backends" || field == "split" {
			delete(route, "cluster")
		}
		if !isValid() {
			route = before
		}
	}
	r.plain.Put("gateway/routes/r", string(spec.Encode(route)))
	settings := map[string]json.RawMessage{}
	for field, value := range r.examples(reflect.TypeFor[spec.Cache](), cacheExamples) {
		settings[field] = value
		if route["cache"] = spec.Encode(settings); !isValid() {
			delete(settings, field)
		}
	}
	route["cache"] = spec.Encode(settings)
	r.cached.Put("gateway/routes/r", string(spec.Encode(route)))
	if err := json.Unmarshal(fmt.Appendf(nil, `{"headers":%s,"cookies":%s}`, cmp.Or(string(settings["headers"]), "[]"), cmp.Or(string(settings["cookies"]), "[]")), &cache); err != nil {
		r.t.Fatal(err)
	}
	return route, cache
}

// examples yields values for some fields of a type. Fields with more examples are chosen more often, and so is auth, on which
// many checks depend.
func (r twinRun) examples(of reflect.Type, all map[string][]string) func(func(string, json.RawMessage) bool) {
	addresses := strings.NewReplacer("BACKEND", r.backend, "DECIDER", r.decider)
	return func(yield func(string, json.RawMessage) bool) {
		for _, f := range reflect.VisibleFields(of) {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			values := all[name]
			if values == nil && name != "" && !slices.Contains(strings.Fields(notGenerated), name) {
				r.t.Fatalf("add an example for the field %s of %s", name, of)
			}
			chosen := r.IntN(r.rarity) <= len(values) || name == "auth" && r.IntN(2) == 0
			if values != nil && chosen && !yield(name, []byte(addresses.Replace(oneOf(r.Rand, values...)))) {
				return
			}
		}
	}
}

// callersFor returns a few callers, most of which the route knows.
func (r twinRun) callersFor(route map[string]json.RawMessage) (callers []twinCaller) {
	text := string(spec.Encode(route))
	var kinds []string
	for _, kind := range slices.Sorted(maps.Keys(r.callers)) {
		// A credential in the query that the route doesn't know would make it another URL.
		if strings.Contains(text, kind) || r.IntN(8) == 0 && r.callers[kind]("ann").query == "" {
			kinds = append(kinds, kind)
		}
	}
	for _, name := range []string{"ann", "bob", "ann", "bob"} {
		var all twinCaller
		for _, kind := range kinds {
			if r.IntN(5) > 0 {
				one := r.callers[kind](name)
				all = twinCaller{all.query + one.query, append(all.fields, one.fields...)}
			}
		}
		callers = append(callers, all)
	}
	return append(callers, twinCaller{})
}

// languageCookies are spellings of one cookie, each of which some backend accepts.
var languageCookies = []string{"lang=de", "lang =de", "Lang=de", "x=1 lang=de", "x=1,lang=de", "lang\t=de", "LANG=de"}

var germanCookie = regexp.MustCompile(`(?i)\blang\s*=de`)

func (r twinRun) request(seed uint64, caller twinCaller) (target string, fields []string) {
	rarely := func(text string) string { return oneOf(r.Rand, "", "", "", "", "", text) }
	target = fmt.Sprintf("/app/%d/%s?page=1%s%s", seed, oneOf(r.Rand, "a", "re(p)t"), rarely("&utm_source=mail"), caller.query)
	host := "gateway.test"
	switch tenant := oneOf(r.Rand, "acme", "globex", "initech"); seed % 5 {
	case 1:
		host = "acme.tenants.test"
	case 2:
		host = tenant + ".tenants.test"
	case 3:
		target = "/t/" + tenant + target
	}
	language := languageCookies[seed%uint64(len(languageCookies))]
	fields = append(slices.Clip(caller.fields), "Host: "+host, oneOf(r.Rand, "Accept: text/html", "Accept: */*"),
		rarely("X-Theme: dark"), rarely("Cookie: _ga=1"), rarely("Cookie: "+language), rarely("Origin: https://page.test"), rarely("Accept-Encoding: gzip"), rarely(`If-None-Match: "v1"`))
	return target, slices.DeleteFunc(fields, func(field string) bool { return field == "" })
}

// twinSite determines the backend's responses in one seed.
type twinSite struct {
	seed    uint64
	cache   *spec.Cache
	version atomic.Int64
	control string // if set, it replaces the Cache-Control of all pages
	// sessions says how the backend uses its own cookie, sid.
	sessions int
}

// compresses reports whether the backend compresses while it sends. It then ignores Range, as nginx does.
func (s *twinSite) compresses() bool { return s.seed%3 == 0 }

// With keptSessions, pages that are not public depend on the cookie, and set it if it is missing. With slidingSessions, each of
// their responses sets it again.
const (
	noSessions = iota
	keptSessions
	slidingSessions
)

// useSession returns what a page shows of the backend's session, and sets the headers that RFC 9111 requires for that.
func (s *twinSite) useSession(h http.Header, r *http.Request) string {
	control := h.Get("Cache-Control")
	if s.sessions == noSessions || strings.Contains(control, "public") || strings.Contains(control, "s-maxage") {
		return ""
	}
	id := r.Header.Get("X-Correlation-Id")
	cookie, err := r.Cookie("sid")
	if err == nil {
		id = cookie.Value
	}
	if err != nil || s.sessions == slidingSessions {
		h.Set("Set-Cookie", "sid="+id)
		h.Set("Cache-Control", "no-store")
	} else if control == "max-age=3600" || control == "" {
		h.Add("Vary", "Cookie")
	}
	return "session " + id
}

// page returns the Cache-Control, the Vary and the status of a page.
func (s *twinSite) page(name string) (control, vary string, status int) {
	r := rand.New(rand.NewPCG(s.seed, uint64(len(name))))
	return cmp.Or(s.control, oneOf(r, "public, max-age=3600", "s-maxage=3600", "s-maxage=3600", "max-age=3600", "private, max-age=3600", "public, no-cache", "no-store", "")),
		oneOf(r, "", "", "X-Theme", "Authorization", "X-API-Key", "X-Key", "Cookie", "X-User-Id", "Accept-Encoding"), oneOf(r, 200, 200, 200, 301, 404)
}

// ServeHTTP responds with everything about the request that its headers and the route's key allow the response to depend on.
func (s *twinSite) ServeHTTP(response http.ResponseWriter, r *http.Request) {
	control, vary, status := s.page(path.Base(r.URL.Path))
	h, tag := response.Header(), fmt.Sprintf(`"v%d"`, s.version.Load()+1)
	h["Cache-Control"], h["Vary"], h["Etag"] = []string{control}, []string{vary}, []string{tag}
	h.Set("Content-Type", "text/plain")
	h.Set("X-Correlation-Id", r.Header.Get("X-Correlation-Id"))
	h.Set("Content-Location", "http://"+r.Host+r.URL.Path)
	if status == 301 {
		h.Set("Location", "http://"+r.Context().Value(http.LocalAddrContextKey).(fmt.Stringer).String()+r.URL.Path+"/")
	} else if status == 200 && r.Header.Get("If-None-Match") == tag {
		h.Del("Content-Type")
		status = http.StatusNotModified
	}
	session := s.useSession(h, r)
	var w io.Writer = response
	if s.compresses() {
		h.Add("Vary", "Accept-Encoding")
	}
	if s.compresses() && status == 200 && r.Header.Get("Accept-Encoding") == "gzip" {
		h.Set("Content-Encoding", "gzip")
		packer := gzip.NewWriter(response)
		defer packer.Close()
		w = packer
	}
	response.WriteHeader(status)
	fmt.Fprintln(w, tag, session, r.Host, r.URL.Path, r.URL.Query()["page"], r.URL.Query()["from"], r.Header.Get("X-Forwarded-Prefix"), r.Header.Get("X-Tenant-Id"))
	if slices.Contains(s.cache.Cookies, "lang") {
		fmt.Fprintln(w, slices.ContainsFunc(r.Header.Values("Cookie"), germanCookie.MatchString))
	}
	personal := !strings.Contains(control, "public") && !strings.Contains(control, "s-maxage")
	for _, name := range append([]spec.HeaderName{spec.HeaderName(vary)}, s.cache.Headers...) {
		if name == "Cookie" {
			fmt.Fprintln(w, r.CookiesNamed("lang"), r.CookiesNamed("user"))
		} else {
			// A route may copy the cookies into this header, and ignoreCookies promises that no response depends on _ga.
			values := strings.Split(strings.Join(r.Header.Values(string(name)), "; "), "; ")
			fmt.Fprintln(w, slices.DeleteFunc(values, func(value string) bool { return value == "_ga=1" }))
		}
		personal = personal || name == "Authorization" || name == "X-API-Key" // whichever credential the caller has used
	}
	if personal {
		fmt.Fprintln(w, r.Header.Values("X-User-Id"), r.Header.Values("Remote-User"), r.Header.Values("X-Known-As"))
	}
}
