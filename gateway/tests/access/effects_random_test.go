package access_test

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"grapevine/gateway/analysis"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
	"grapevine/internal/testing/exempt"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

var (
	warningsExemptions exempt.Set

	exemptPublicRoute     = warningsExemptions.Add("public route", "a route with allowAnonymous may be narrower than its guard")
	exemptFixedResponse   = warningsExemptions.Add("fixed response", "a fixed response inside a guard reveals nothing, and reaches no backend")
	exemptDefaultToken    = warningsExemptions.Add("default token", "a guard's check replaces the default provider's token, and a notice names both routes")
	exemptMetRequirement  = warningsExemptions.Add("met requirement", "the route now checks the token that a requirement asks for")
	exemptPublicHalf      = warningsExemptions.Add("public half", "a route with allowAnonymous for GET is no longer narrower than a guard that has lost POST")
	exemptStrictFinding   = warningsExemptions.Add("strict finding", "with a requirement, allowAnonymous or a closed path, a strict finding replaces the warning")
	exemptSameChecks      = warningsExemptions.Add("same checks", "a closed path is served again with all checks of the route that closed it")
	exemptFirstAudience   = warningsExemptions.Add("first audience", "a provider without an audience gets one, and so accepts the tokens for it")
	exemptSameRequirement = warningsExemptions.Add("same requirement", "a closed path is served again under a requirement, to a request that the closing route would admit")
)

// Whatever a change does to real requests, it has a warning if one is opened, leaves its quota or loses its certificate. With a
// requirement or allowAnonymous, a strict finding is enough.
func TestEveryHarmfulChangeHasAWarning(t *testing.T) {
	testutil.Extended(t)
	warningsExemptions.Report(t)
	w := newChangingGateway(t)
	testseed.Check(t, func(rt *rapid.T) {
		w.random = rand.New(rand.NewPCG(rapid.Uint64().Draw(rt, "seed"), 0))
		w.reset(rt)
		requests := w.requests(100)
		before, secured := w.send(requests), w.securedHosts()
		for range 6 {
			ops := w.change(rt)
			if ops == nil {
				continue
			}
			earlier := w.Gateway.Table()
			found := reviewedWrite(w.Fixture, ops...)
			change := w.Gateway.Table().ChangeSince(earlier)
			w.checkTinyBudget(rt, change, found)
			// A warning must name the route that now has the request, or a written key that is no route. For the announced
			// service and a route with inheritAccess, it names a route from which that inherits.
			hasFinding := func(route, topic string, strict bool) bool {
				planned := change.After.Results.Get(plan.RoutePrefix + route).GetRoute()
				inherits := route == "service" || (planned != nil && planned.InheritsAccess())
				return slices.ContainsFunc(found, func(f finding.Finding) bool {
					counts := f.Severity != finding.Info || (strict && f.Code == "demands_reduced")
					return counts && topicOf(f) == topic && slices.ContainsFunc(f.Keys, func(key string) bool {
						return key == plan.RoutePrefix+route || inherits || !strings.HasPrefix(key, plan.RoutePrefix)
					})
				})
			}
			strict := false
			warned := func(route, topic string) bool {
				return hasFinding(route, topic, false) || exemptStrictFinding.If(hasFinding(route, topic, strict))
			}
			after := w.send(requests)
			for i, now := range after {
				old := before[i]
				if now.status != 200 {
					continue
				}
				stored, _ := w.Store.View().Get(kv.Key(plan.RoutePrefix + now.route))
				required, hasRequirement := w.Store.View().Get("gateway/requirements/q")
				isPublic := strings.Contains(string(stored.Value), "allowAnonymous")
				closer := requests[i].closer(&change.RoutesBefore)
				strict = hasRequirement || isPublic || closer != nil
				if closer != nil && !warned(now.route, "access") {
					taker := change.RoutesAfter.Effective(requests[i].decide(&change.RoutesAfter).Decision)
					old.refused = !exemptSameChecks.If(!change.After.MoreOpen(taker, closer)) &&
						!exemptSameRequirement.If(hasRequirement && w.wouldAdmit(closer, requests[i]))
				}
				isNarrow := isPublic && !isForEverything(stored.Value)
				meetsRequirement := old.byRequirement && strings.Contains(requests[i].head, "Bearer") && strings.Contains(string(required.Value), "provider")
				hasNewAudience := old.status == 401 && strings.Contains(requests[i].head, "Bearer") && getsFirstAudience(change, now.route)
				isOpened := old.refused && !warned(now.route, "access")
				for guard := range requests[i].decide(&change.RoutesBefore).Guards() { // a warning may name the route that protected the path
					isOpened = isOpened && !hasFinding(guard.ID, "access", false)
				}
				losesQuota := old.status == 200 && !strings.Contains(now.quota, old.quota) && !warned(now.route, "quota")
				hadGuard := requests[i].decide(&change.RoutesBefore).Guard != nil
				if (isOpened || losesQuota) && exemptFixedResponse.If(strings.Contains(string(stored.Value), "respond") && (hadGuard || old.route != now.route)) {
					continue
				}
				hasNotice := slices.ContainsFunc(found, func(f finding.Finding) bool {
					return f.Code == "access_inherited" && f.Keys[0] == plan.RoutePrefix+now.route
				})
				isOpened = isOpened && !exemptDefaultToken.If(old.status == 401 && !hadGuard && old.route == now.route && hasNotice)
				if isOpened && !exemptPublicRoute.If(isNarrow) && !exemptMetRequirement.If(meetsRequirement) && !exemptFirstAudience.If(hasNewAudience) {
					rt.Fatalf("opened: %q was %+v and is %+v; findings: %+v", requests[i], old, now, found)
				}
				if losesQuota {
					rt.Fatalf("left its quota: %q was %+v and is %+v; findings: %+v", requests[i], old, now, found)
				}
			}
			stillSecured := w.securedHosts()
			for _, host := range secured {
				if !slices.Contains(stillSecured, host) && !warned("secure", "certificate") {
					rt.Fatalf("%s has lost its certificate; findings: %+v", host, found)
				}
			}
			before, secured = after, stillSecured
		}
		w.checkRenamesAndSplits(rt)
	})
}

// getsFirstAudience reports whether a change sets the audience of a route's provider, which had none.
func getsFirstAudience(change analysis.Change, route string) bool {
	before, after := change.Before.Settings.Auth, change.After.Settings.Auth
	if before == nil || after == nil {
		return false
	}
	name := after.Default() // for a route that inherits its rule
	if r := change.After.Results.Get(plan.RoutePrefix + route).GetRoute(); r != nil && r.Tokens != nil {
		name = spec.Name(r.Tokens.Provider)
	}
	was, is := before.Providers[name], after.Providers[name]
	return was != nil && is != nil && was.Audience == "" && is.Audience != ""
}

// wouldAdmit reports whether a request has the address and the kind of credential that a generated route asks for.
func (w *changingGateway) wouldAdmit(r *plan.Route, request listenerRequest) bool {
	has := func(text string) bool { return strings.Contains(request.head, text) }
	isFrom := func(network spec.CIDR) bool {
		start, _, _ := strings.Cut(string(network), ".0")
		return has("X-Forwarded-For: " + start + ".")
	}
	s := r.Spec
	needsToken := r.Tokens != nil && r.Tokens.Mode == spec.ModeRequired
	adminToken := w.credentials[len(w.credentials)-1]
	refusals := []bool{
		s.HTTPSOnly,
		s.Respond != nil && s.Respond.Status == 403,
		s.IPAllowList != nil && !slices.ContainsFunc(s.IPAllowList, isFrom),
		slices.ContainsFunc(s.IPDenyList, isFrom),
		s.Credentials != nil && !has("X-Key"),
		s.ForwardAuth != nil && !has("Cookie"),
		needsToken && !has("Bearer"),
		needsToken && r.Tokens.Claims != nil && !has(adminToken),
	}
	return !slices.Contains(refusals, true)
}

func isForEverything(route []byte) bool {
	has := func(text string) bool { return strings.Contains(string(route), `"`+text+`"`) }
	return has("/{**r}") && !slices.ContainsFunc([]string{"hosts", "methods", "headers", "query", "clients"}, has)
}

// checkTinyBudget requires that a review either has all findings, or says that it is unfinished.
func (w *changingGateway) checkTinyBudget(rt *rapid.T, change analysis.Change, all []finding.Finding) {
	change.Budget = 1 + w.random.IntN(30)
	found := analysis.Review(change).Findings()
	for _, wanted := range all {
		covers := func(f finding.Finding) bool {
			strictUnfinished := analysis.IsStrict(f.Code) && f.Keys[0] == ""
			return f.Code == analysis.NotReviewed || f.Keys[0] == wanted.Keys[0] || (strictUnfinished && analysis.IsStrict(wanted.Code))
		}
		if !slices.ContainsFunc(found, covers) {
			rt.Fatalf("a budget of %d loses %+v in silence: %+v", change.Budget, wanted, found)
		}
	}
}

// checkRenamesAndSplits requires that neither has a warning or a strict finding. The new ids keep the order of the routes.
func (w *changingGateway) checkRenamesAndSplits(rt *rapid.T) {
	// These values would otherwise depend on the ids of routes.
	w.Txn(putOrDelete("consumers/ann", `{}`), putOrDelete("policies/each", w.values["policies/each"][0]))
	before := w.Store.View()
	for entry := range before.Under(plan.RoutePrefix) {
		writes := [][]kv.Op{{kv.Delete(entry.Key), kv.Put(entry.Key+"x", entry.Value)}}
		if head, tail, has := strings.Cut(string(entry.Value), `"GET","POST"`); has {
			writes = append(writes, []kv.Op{kv.Put(entry.Key, []byte(head+`"GET"`+tail)), kv.Put(entry.Key+"x", []byte(head+`"POST"`+tail))})
		}
		for _, ops := range writes {
			commit, _, err := before.Resolve(kv.Txn{Then: ops})
			gatewaytest.MustSucceed(w.T, err)
			after, err := before.Apply(commit)
			gatewaytest.MustSucceed(w.T, err)
			for _, f := range analysis.Review(w.Gateway.Table().Change(before, after)).Findings() {
				_, isSplit := after.Get(entry.Key)
				isReported := f.Severity != finding.Info || analysis.IsStrict(f.Code)
				if isReported && !exemptPublicHalf.If(isSplit && isAboutPublicReads(f, entry.Key, after)) {
					rt.Fatalf("%s = %q and %s = %s: %+v", ops[0].Key, ops[0].Value, ops[1].Key, ops[1].Value, f)
				}
			}
		}
	}
}

// isAboutPublicReads reports whether a strict finding says that a route with allowAnonymous, which is only for GET, bypasses guard.
func isAboutPublicReads(f finding.Finding, guard kv.Key, view kv.View) bool {
	if f.Code != "demands_reduced" || len(f.Keys) != 2 || f.Keys[1] != string(guard) {
		return false
	}
	open, _ := view.Get(kv.Key(f.Keys[0]))
	return strings.Contains(string(open.Value), "allowAnonymous") && strings.Contains(string(open.Value), `"methods":["GET"]`)
}

func topicOf(f finding.Finding) string {
	for _, topic := range []string{"quota", "certificate", "redirect", "tenant", "refuses"} {
		if strings.Contains(f.Code, topic) {
			return topic
		}
	}
	return "access"
}

// reviewedWrite returns the findings of a write, and checks that its preview has the same.
func reviewedWrite(f *gatewaytest.Fixture, ops ...kv.Op) []finding.Finding {
	before, earlier := f.Store.View(), f.Gateway.Table()
	commit, _, err := before.Resolve(kv.Txn{Then: ops})
	gatewaytest.MustSucceed(f.T, err)
	candidate, err := before.Apply(commit)
	gatewaytest.MustSucceed(f.T, err)
	previewed := analysis.Review(earlier.Change(before, candidate)).Findings()
	f.Txn(ops...)
	written := analysis.Review(f.Gateway.Table().ChangeSince(earlier)).Findings()
	if !reflect.DeepEqual(previewed, written) {
		f.T.Errorf("the preview has %+v, but the write %+v", previewed, written)
	}
	return written
}

// changingGateway is a gateway with generators for its keys and its requests.
type changingGateway struct {
	*gatewaytest.Fixture
	random      *rand.Rand
	values      map[string][]string // by key, except for routes; the first is the initial one, and "" deletes
	fields      [][]string          // of routes: one of each list
	routes      map[string][]string // the chosen fields
	credentials []string
	conns       map[string]*bufio.ReadWriter // by listener
	tlsAddress  string
	authority   *certstest.Authority
}

func newChangingGateway(t *testing.T) *changingGateway {
	f, issuer := gatewaytest.StartIssuer(t, `{listeners: {internal: "http://127.0.0.1:1"}, routes: {replaced: {path: "/a/f/{**r}", ipAllowList: [10.0.0.0/8], respond: {}}}}`)
	w := &changingGateway{Fixture: f, tlsAddress: f.ListenTLS(), authority: certstest.NewAuthority(t, "root"), conns: map[string]*bufio.ReadWriter{}}
	for _, name := range []spec.ListenerName{"http", "internal"} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		gatewaytest.MustSucceed(t, err)
		server := f.Gateway.ListenerServer(name)
		go server.Serve(listener)
		conn, err := net.Dial("tcp", listener.Addr().String())
		gatewaytest.MustSucceed(t, err)
		t.Cleanup(func() {
			conn.Close()
			server.Close()
		})
		w.conns[string(name)] = bufio.NewReadWriter(bufio.NewReader(conn), bufio.NewWriter(conn))
	}
	one, two := gatewaytest.Serve(t, func(http.ResponseWriter, *http.Request) {}), gatewaytest.Serve(t, func(http.ResponseWriter, *http.Request) {})
	f.Put("gateway/jwks/staff", issuer.Document())
	f.Put("gateway/clusters/one", `{"destinations":{"a":"`+one+`"}}`)
	f.Put("gateway/config/headers", `{"trustedProxies":["loopback"]}`)
	f.Put("gateway/routes/secure", `{"hosts":["a.secure","b.secure"],"path":"/","respond":{}}`)
	services := gatewaytest.AnnounceTo(t, f)
	services.Announce("service/1", "/a/s/{**r}", one)
	services.Announce("replaced/1", "/elsewhere", one)
	services.Announce("protected/1", "/a/p/{**r}", one, "requireAuth", "true")
	services.Announce("draining/1", "/a/v/{**r}", one, "requireAuth", "true", "status", `"draining"`)
	w.credentials = []string{
		"X-None: 1", "X-None: 1", "X-Key: ann", "X-Key: ann", "Cookie: user=ann", gatewaytest.Bearer(issuer, nil),
		gatewaytest.Bearer(issuer, map[string]any{"aud": "staff"}), gatewaytest.Bearer(issuer, map[string]any{"aud": "staff", "role": "admin"}),
	}
	certificate := func(more string, hosts ...string) string {
		pair := w.authority.Issue(t, hosts...)
		return fmt.Sprintf(`{"cert":%q,"key":%q%s}`, pair.CertPEM(), pair.KeyPEM(), more)
	}
	const staff = `{"providers":{"staff":{"authority":"https://issuer.test"`
	const quota = `"headers":true,"quota":{"limit":1000000000}}`
	ann := `{"keys":["` + gatewaytest.KeyHash("ann") + `"]`
	w.values = map[string][]string{
		"config/auth": {
			staff + `,"audience":"staff"}}}`, staff + `,"audience":"staff","mode":"required"}}}`, staff + `}}}`,
			staff + `,"audience":"staff"},"main":{"authority":"https://issuer.test","audience":"shop"}}}`,
		},
		"config/access":  {"", `{"ipAllowList":["10.0.0.0/8"]}`, `{"ipDenyList":["10.1.0.0/16"]}`},
		"config/tenancy": {"", `{"domain":"example.test"}`, `{"domain":"example.test","required":true}`},
		"requirements/q": {
			"", `{"hosts":["a.example.test"],"ipAllowList":["10.0.0.0/8"]}`, `{"hosts":["a.example.test"],"ipAllowList":["10.0.0.0/8"],"mode":"observe"}`,
			`{"clusters":["one"],"ipAllowList":["10.0.0.0/8"]}`, `{"paths":["/a/**"],"exceptPaths":["/a/b/**"],"authenticatedBy":["provider:staff"]}`,
		},
		"tenants/a":     {`{}`, `{"enabled":false}`},
		"consumers/ann": {ann + `}`, ann + `,"routes":["r0","r1"]}`},
		"policies/all":  {`{"by":"all",` + quota, `{"by":"all","limit":1000000000}`},
		"policies/each": {`{"by":"caller",` + quota, `{"by":"route",` + quota},
		"certs/one":     {certificate("", "a.secure", "b.secure"), certificate("", "a.secure"), certificate(`,"hosts":["a.secure"]`, "a.secure", "b.secure"), ""},
		"certs/two":     {"", certificate("", "b.secure"), certificate(`,"hosts":["b.secure"]`, "other.secure")},
	}
	rarely := func(absent int, fields ...string) []string { return append(make([]string, absent), fields...) }
	const key = `"credentials":{"apiKey":{"header":"X-Key"}}`
	w.fields = [][]string{
		{
			`"path":"/{**r}"`, `"path":"/{**r}"`, `"path":"/a/{**r}"`, `"path":"/a/{**r}","pathRemovePrefix":"/a"`, `"path":"/a"`, `"path":"/a/b/{**r}"`,
			`"path":"/{x}/b"`, `"path":"/a/{x}"`, `"path":"/a/","exactPath":true`, `"pathRegex":".*\\.js"`, `"pathRegex":"/(a|b)/[0-9]+"`, `"path":"/a/v/{**r}"`,
		},
		rarely(5, `"hosts":["a.example.test"]`, `"hosts":["*.example.test"]`, `"hosts":["a.example.test","b.example.test"]`),
		rarely(8, `"methods":["GET"]`, `"methods":["GET","POST"]`),
		rarely(12, `"headers":[{"name":"X-Beta","value":"1"}]`, `"headers":[{"name":"X-Beta","present":false}]`, `"headers":[{"name":"X-Beta","regex":"[0-9]+"}]`),
		rarely(14, `"query":[{"name":"v","values":["1","2"]}]`, `"query":[{"name":"v","present":true}]`),
		rarely(14, `"clients":["10.0.0.0/8"]`, `"clients":["10.1.0.0/16"]`),
		rarely(12, `"listeners":["internal"]`, `"listeners":["http","internal"]`),
		rarely(6, `"order":-1`, `"order":1`),
		rarely(6, `"caseInsensitive":true`),
		rarely(6, `"inheritAccess":true`),
		rarely(14, `"enabled":false`, `"activeUntil":"2001-01-01T00:00:00Z"`, `"activeFrom":"2099-01-01T00:00:00Z"`, `"activeUntil":"2099-01-01T00:00:00Z"`),
		rarely(5, key, key, `"requireAuth":true`, `"auth":{"claims":[{"type":"role","value":"admin"}]}`, `"allowAnonymous":true`,
			`"forwardAuth":{"url":"`+gatewaytest.StartAuthService(t).URL+`"}`),
		rarely(12, `"ipAllowList":["10.0.0.0/8"]`, `"ipAllowList":["10.1.0.0/16"]`, `"ipDenyList":["10.1.0.0/16"]`, `"httpsOnly":true`, `"requireTenant":false`),
		rarely(4, `"limits":{"rate":"all"}`, `"limits":{"rate":"each"}`, `"limits":{"rate":"all"},"unlimitedClients":["10.0.0.0/8"]`),
		{`"cluster":"one"`, `"cluster":"one"`, `"backends":["` + one + `"]`, `"backends":["` + two + `"]`, `"respond":{}`, `"respond":{"status":403}`},
	}
	return w
}

func (w *changingGateway) oneOf(list ...string) string { return list[w.random.IntN(len(list))] }

func putOrDelete(key, value string) kv.Op {
	if value == "" {
		return kv.Delete(kv.Key("gateway/" + key))
	}
	return kv.Put(kv.Key("gateway/"+key), []byte(value))
}

func (w *changingGateway) reset(rt *rapid.T) {
	var ops []kv.Op
	for id := range w.routes {
		ops = append(ops, putOrDelete("routes/"+id, ""))
	}
	for key, values := range w.values {
		ops = append(ops, putOrDelete(key, values[0]))
	}
	w.Txn(ops...)
	required := w.oneOf("", w.oneOf(w.values["requirements/q"]...))
	rt.Logf("requirements/q = %s", required)
	if required != "" {
		w.Txn(putOrDelete("requirements/q", required))
	}
	w.routes = map[string][]string{}
	for range 6 {
		if ops := w.change(rt); ops != nil {
			w.Txn(ops...)
		}
	}
}

// change returns a valid write of one or two keys, or nil.
func (w *changingGateway) change(rt *rapid.T) (ops []kv.Op) {
	for range 1 + w.random.IntN(2) {
		key, value := w.anyValue()
		op := putOrDelete(key, value)
		stored, _ := w.Store.View().Get(op.Key)
		if string(stored.Value) != value && (ops == nil || ops[0].Key != op.Key) && w.Check(append(ops, op)...) == nil {
			rt.Logf("%d: %s = %.400s", len(ops), key, value)
			ops = append(ops, op)
		}
	}
	return ops
}

func (w *changingGateway) anyValue() (key, value string) {
	if w.random.IntN(4) == 0 {
		key = w.oneOf(slices.Sorted(maps.Keys(w.values))...)
		return key, w.oneOf(w.values[key]...)
	}
	id := w.oneOf("r0", "r1", "r2", "r3", "r4")
	if w.random.IntN(6) == 0 {
		return "routes/" + id, ""
	}
	// Most routes are a variation of themselves or of another one.
	model := w.routes[w.oneOf(id, id, "r0", "none")]
	var fields []string
	for i, choices := range w.fields {
		if model != nil && w.random.IntN(4) > 0 {
			choices = model[i : i+1]
		}
		fields = append(fields, w.oneOf(choices...))
	}
	w.routes[id] = slices.Clone(fields)
	fields = slices.DeleteFunc(fields, func(field string) bool { return field == "" })
	return "routes/" + id, `{` + strings.Join(fields, ",") + `,"transforms":{"response":{"set":{"X-Route":"` + id + `"}}}}`
}

type listenerRequest struct{ listener, head string }

func (r listenerRequest) decide(t *selection.Table) selection.Result {
	request, _ := http.ReadRequest(bufio.NewReader(strings.NewReader(r.head)))
	q := &routing.Request{
		Method: request.Method, Host: []byte(request.Host), Path: []byte(request.URL.Path), Query: []byte("?" + request.URL.RawQuery),
		Client: netip.MustParseAddr(request.Header.Get("X-Forwarded-For")), Listener: spec.ListenerName(r.listener),
	}
	for name, values := range request.Header {
		q.Fields.Set(name, []byte(values[0]))
	}
	return t.Decide(q, t.Match(q))
}

// closer returns the inactive, replaced or vacated route that has the request, or nil. The responses don't tell.
func (r listenerRequest) closer(t *selection.Table) *plan.Route {
	switch d := r.decide(t); {
	case d.Closed == selection.Replaced:
		return d.Guard
	case d.Closed == selection.Inactive, d.Closed == selection.Open && d.Rule != nil && d.Rule.Vacant:
		return t.Effective(d.Decision)
	}
	return nil
}

func (w *changingGateway) requests(n int) (all []listenerRequest) {
	for range n {
		head := fmt.Sprintf("%s %s%s HTTP/1.1\r\nHost: %s\r\nX-Forwarded-For: %s\r\n%s\r\n%s\r\n\r\n",
			w.oneOf("GET", "GET", "POST", "DELETE"),
			w.oneOf("/", "/a", "/a/", "/A", "/A/b", "/a/b", "/a/b/c.js", "/a/7", "/b/7", "/b/b", "/a/x/y", "/x.js", "/a/x.js", "/a/s/x", "/a/f/x", "/a/p/x", "/a/v/x"),
			w.oneOf("", "?v=2", "?v=3"), w.oneOf("a.example.test", "a.example.test", "b.example.test", "c.example.test", "other.test"),
			w.oneOf("10.1.0.1", "10.2.0.1", "192.0.2.1"), w.oneOf("X-Other: 1", "X-Beta: 1", "X-Beta: 2"), w.oneOf(w.credentials...))
		all = append(all, listenerRequest{w.oneOf("http", "http", "http", "http", "internal"), head})
	}
	return all
}

type requestResult struct {
	status                 int
	refused, byRequirement bool
	route, quota           string
}

func (w *changingGateway) send(requests []listenerRequest) (results []requestResult) {
	for _, r := range requests {
		conn := w.conns[r.listener]
		conn.WriteString(r.head)
		gatewaytest.MustSucceed(w.T, conn.Flush())
		response, err := http.ReadResponse(conn.Reader, nil)
		gatewaytest.MustSucceed(w.T, err)
		body, _ := io.ReadAll(response.Body)
		response.Body.Close()
		quota, _, _ := strings.Cut(response.Header.Get("RateLimit-Policy"), ";")
		refused := slices.Contains([]int{302, 308, 401, 403}, response.StatusCode) || strings.Contains(string(body), "tenant_missing")
		byRequirement := strings.Contains(string(body), "requirement")
		results = append(results, requestResult{response.StatusCode, refused, byRequirement, cmp.Or(response.Header.Get("X-Route"), "service"), quota})
	}
	return results
}

// securedHosts returns the hosts whose handshake a client accepts.
func (w *changingGateway) securedHosts() (hosts []string) {
	for _, host := range []string{"a.secure", "b.secure"} {
		conn, err := tls.Dial("tcp", w.tlsAddress, &tls.Config{ServerName: host, RootCAs: w.authority.Pool(), CurvePreferences: []tls.CurveID{tls.X25519}})
		if err == nil {
			conn.Close()
			hosts = append(hosts, host)
		}
	}
	return hosts
}
