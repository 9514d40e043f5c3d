package access_test

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

var (
	modelHosts = [][]string{nil, nil, nil, {"a.test"}, {"a.test"}, {"a.test"}, {"b.test"}, {"a.test", "b.test"}, {"*.w.test"}, {"acme.w.test"}}
	modelPaths = []string{"", "", "", "/admin", "/admin", "/admin", "/admin/db", "/admin/db", "/v2", "/v2/admin"}
	addresses  = map[string]string{"": "192.0.2.1", office: "192.0.2.2", "partner": "192.0.2.3"}
	backendsOf = map[string]string{"shop": "http://127.0.0.1:1", "blog": "http://127.0.0.1:2", "acme": "http://127.0.0.1:3", "chat": "http://127.0.0.1:4"}
)

type dice struct{ *rand.Rand }

func (d dice) some(share float64) bool { return d.Float64() < share }

// maybe returns one of the values for a share of its calls, and otherwise "".
func (d dice) maybe(share float64, values ...string) string {
	if !d.some(share) {
		return ""
	}
	return values[d.IntN(len(values))]
}

// route returns a configured route. hasService leaves out methods, because a service also gets the checks of a route for other methods.
func (d dice) route(id string, hasService bool) *modelRoute {
	r := &modelRoute{id: id, hosts: modelHosts[d.IntN(len(modelHosts))], path: cmp.Or(d.maybe(.02, acmePath), d.maybe(1, modelPaths...))}
	r.rest = r.path == "" || r.path == "/v2" || r.path == acmePath || d.some(.8)
	r.backend = d.maybe(1, "shop", "shop", "shop", "shop", "shop", "shop", "blog", "blog", "blog", "acme")
	if r.path != "" && r.path != acmePath && d.some(.05) {
		r.backend, r.checks[who] = "", nobody
		return r
	}
	if strings.HasPrefix(r.path, "/v2") {
		r.strip = d.maybe(.8, "/v2")
	}
	r.checks = [kinds]string{d.maybe(.35, "key", "key", "password", "login", "token"), d.maybe(.2, office, office, "partner"), "", d.maybe(.08, "one", "two")}
	if r.hosts != nil {
		r.checks[certificate] = d.maybe(.08, "certificate")
	}
	r.forOffice, r.onlyPost = r.checks[where] == "" && d.some(.08), !hasService && d.some(.08)
	r.anonymous = r.checks[who] != "token" && d.some(.2)
	r.disabled, r.inactive, r.private = d.some(.06), d.some(.04), d.some(.1)
	return r
}

func (d dice) site() (routes []*modelRoute) {
	hasService := d.some(.35)
	for _, i := range d.Perm(6)[:2+d.IntN(5)] {
		routes = append(routes, d.route(fmt.Sprint("r", i), hasService))
	}
	for hasService {
		r := d.route("service", true)
		if r.backend != "" && (r.path != "" || r.hosts != nil) {
			service := &modelRoute{id: r.id, hosts: r.hosts, path: r.path, rest: r.rest, strip: r.strip, service: true}
			service.backend = d.maybe(1, "shop", "blog", "chat", "chat")
			service.checks = [kinds]string{who: d.maybe(.2, "key", "login"), where: d.maybe(.1, office)}
			return append(routes, service)
		}
	}
	return routes
}

func (r *modelRoute) template() string {
	if r.rest {
		return r.path + "/{**r}"
	}
	return r.path
}

// String returns the route as it is written. For a service, it returns the settings, which may be empty.
func (r *modelRoute) String() string {
	fields := []string{map[string]string{
		"key": `"credentials":{"apiKey":{}}`, "password": `"credentials":{"basic":true}`, "token": `"requireAuth":true`,
		"login": `"forwardAuth":{"url":"http://127.0.0.1:5/"}`, nobody: `"respond":{"status":403}`,
	}[r.checks[who]]}
	add := func(is bool, format string, values ...any) {
		if is {
			fields = append(fields, fmt.Sprintf(format, values...))
		}
	}
	add(r.checks[where] != "", `"ipAllowList":[%q]`, addresses[r.checks[where]])
	add(r.checks[certificate] != "", `"clientCertificate":{"ca":"certs:clients"}`)
	add(r.checks[customStep] != "", `"steps":[{"name":%q}]`, r.checks[customStep])
	add(!r.service, `"path":%q`, r.template())
	add(!r.service && len(r.hosts) > 0, `"hosts":["%s"]`, strings.Join(r.hosts, `","`))
	add(!r.service && r.backend != "", `"cluster":%q`, r.backend)
	add(!r.service && r.strip != "", `"pathRemovePrefix":%q`, r.strip)
	add(r.forOffice, `"clients":[%q]`, addresses[office])
	add(r.onlyPost, `"methods":["POST"]`)
	add(r.anonymous, `"allowAnonymous":true`)
	add(r.disabled, `"enabled":false`)
	add(r.inactive, `"activeUntil":"2001-01-01T00:00:00Z"`)
	add(r.private, `"listeners":["internal"]`)
	return "{" + strings.Join(slices.DeleteFunc(fields, func(field string) bool { return field == "" }), ",") + "}"
}

func describeSite(routes []*modelRoute) (text string) {
	for _, r := range routes {
		text += fmt.Sprintf("\n%s: %s", r.id, r)
		if r.service {
			text += fmt.Sprintf(" announces %v%s, removes %q, at %s", r.hosts, r.template(), r.strip, r.backend)
		}
	}
	return text
}

// modelRequests returns the requests that a route of a site matches.
func modelRequests(routes []*modelRoute) (all []modelRequest) {
	methods := []string{"GET"}
	if slices.ContainsFunc(routes, func(r *modelRoute) bool { return r.onlyPost }) {
		methods = append(methods, "POST")
	}
	for _, host := range []string{"other.test", "a.test", "b.test", "globex.w.test", "acme.w.test"} {
		for _, path := range []string{"/x", "/admin", "/admin/x", "/admin/db", "/admin/db/x", "/v2/x", "/v2/admin", "/v2/admin/db/x", acmePath + "/x"} {
			for _, method := range methods {
				for _, from := range []string{"", office, "partner"} {
					all = append(all, modelRequest{false, method, host, path, from}, modelRequest{true, method, host, path, from})
				}
			}
		}
	}
	return slices.DeleteFunc(all, func(q modelRequest) bool {
		return !slices.ContainsFunc(routes, func(r *modelRoute) bool { return r.matches(q) })
	})
}

// modelGateway is a gateway with all that generated routes refer to.
type modelGateway struct {
	*gatewaytest.Fixture
	credentials map[string]exchange.Field
}

// modelSetup has the values that all gateways of a test share, because keys take long to make.
type modelSetup struct{ authority, provider, token string }

func newModelSetup(t *testing.T) modelSetup {
	issuer := jwttest.New("https://issuer.test")
	authority, err := json.Marshal(map[string]string{"cert": string(certstest.NewAuthority(t, "Clients").CertPEM())})
	gatewaytest.MustSucceed(t, err)
	return modelSetup{string(authority), fmt.Sprintf(`{"value":%q}`, issuer.KeySet()), strings.TrimPrefix(gatewaytest.Bearer(issuer, nil), "Authorization: ")}
}

// start returns a gateway that has some routes in its file.
func (s modelSetup) start(t *testing.T, inFile []*modelRoute) modelGateway {
	var routes, clusters []string
	for _, r := range inFile {
		routes = append(routes, fmt.Sprintf("%s: %s", r.id, r))
	}
	for id, address := range backendsOf {
		clusters = append(clusters, fmt.Sprintf("%s: {destinations: {a: %q}}", id, address))
	}
	file := fmt.Sprintf(`
listeners: {internal: "https://127.0.0.1:0"}
config: {tenancy: {domain: w.test, resolvers: [subdomain]}}
consumers: {ann: {keys: [%q], password: "{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=", routes: ["*"], tenant: "*"}}
tenants: {globex: {}}
clusters: {%s}
routes: {%s}`, gatewaytest.KeyHash(modelKey), strings.Join(clusters, ", "), strings.Join(routes, ", "))
	admit := func(json.RawMessage) (exchange.Step, error) {
		return exchange.Step{Request: func(*exchange.Exchange) bool { return true }}, nil
	}
	store := gatewaytest.NewStore(t)
	commit, _, err := store.View().Resolve(kv.Txn{Then: []kv.Op{
		kv.Put("gateway/certs/clients", []byte(s.authority)), kv.Put("gateway/secrets/k", []byte(s.provider)),
		kv.Put("gateway/config/auth", []byte(`{"providers":{"app":{"keys":["secret:k"],"issuers":["https://issuer.test"],"audience":"shop"}}}`)),
	}})
	gatewaytest.MustSucceed(t, err)
	gatewaytest.MustSucceed(t, store.Merge(commit))
	f := gatewaytest.StartWith(t, store, gateway.Options{
		Static: gatewaytest.Parse(t, file), Secrets: gatewaytest.PlainSecrets{}, Steps: []exchange.StepFactory{{Name: "one", New: admit}, {Name: "two", New: admit}},
	})
	return modelGateway{f, map[string]exchange.Field{
		"key":      {Name: []byte("X-API-Key"), Value: []byte(modelKey)},
		"password": {Name: []byte("Authorization"), Value: []byte("Basic " + base64.StdEncoding.EncodeToString([]byte("ann:secret")))},
		"token":    {Name: []byte("Authorization"), Value: []byte(s.token)},
	}}
}

const modelKey = "kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk"

// write stores a route, or announces a service and stores its settings.
func (g modelGateway) write(r *modelRoute) {
	if r.service {
		hosts, err := json.Marshal(append([]string{}, r.hosts...))
		gatewaytest.MustSucceed(g.T, err)
		fields := []string{"hosts", string(hosts)}
		if r.strip != "" {
			fields = append(fields, "pathRemovePrefix", `"/v2"`)
		}
		gatewaytest.AnnounceTo(g.T, g.Fixture).Announce("service/1", r.template(), backendsOf[r.backend], fields...)
	}
	if !r.service || r.hasCheck() {
		g.Put(plan.RoutePrefix+r.id, r.String())
	}
}

func (g modelGateway) explain(q modelRequest, credentials ...string) gateway.Explanation {
	question := gateway.Question{Method: q.method, URL: "https://" + q.host + q.path, Client: netip.MustParseAddr(addresses[q.from])}
	if q.private {
		question.Listener = "internal"
	}
	for _, name := range credentials {
		if field, has := g.credentials[name]; has {
			question.Fields = append(question.Fields, field)
		}
	}
	e, err := g.Gateway.Table().Explain(question)
	gatewaytest.MustSucceed(g.T, err)
	return e
}

// checksOfModel has the field and the step of each check of the model. Address lists show in the status.
var checksOfModel = map[string]struct{ field, step string }{
	"key": {"credentials", "credentials"}, "password": {"credentials", "credentials"}, "token": {"requireAuth", "token"},
	"login": {"forwardAuth", "forward authentication"}, "certificate": {"clientCertificate", "client certificate"},
	"one": {"steps", "one"}, "two": {"steps", "two"},
}

// difference says how the gateway's treatment of a request differs from the reference, or returns "".
func (g modelGateway) difference(routes []*modelRoute, q modelRequest) string {
	e := g.explain(q)
	at := slices.IndexFunc(routes, func(r *modelRoute) bool { return r.id == e.Route })
	// Outside its schedule, a restricted route also keeps its requests from a more open route with another backend.
	waits := slices.ContainsFunc(routes, func(r *modelRoute) bool { return r.inactive && r.isHere(q) && r.hasPath(q.path) })
	if waits && e.Status == 404 {
		return ""
	}
	if at < 0 {
		return "no route gets it"
	}
	v := decide(routes, routes[at], q)
	conflicts := slices.Contains(v[who], "key") && slices.Contains(v[who], "password")
	if slices.Equal(v[who], closed[who]) || conflicts || slices.ContainsFunc(v[where], func(list string) bool { return list != q.from }) {
		refuses := strings.Contains(fmt.Sprint(e.Steps), "respond of route") // a check before that may refuse the client first
		if !refuses && !slices.Contains([]string{"no_route", "client_not_allowed", "route_quarantined"}, e.Code) {
			return fmt.Sprintf("it gets %d %s, and must be refused by the checks %v", e.Status, e.Code, v)
		}
		return ""
	}
	return g.refusal(q, v)
}

// refusal says why a client that passes the checks of v is refused or meets other checks, or returns "".
func (g modelGateway) refusal(q modelRequest, v verdict) string {
	e := g.explain(q, v[who]...)
	wanted := slices.Concat(v[who], v[certificate], v[customStep])
	hasCertificate := v[certificate] != nil // an explanation ends at its step
	for _, check := range checksOfModel {
		hasStep := slices.ContainsFunc(e.Steps, func(s exchange.StepReport) bool { return s.Name == check.step })
		needsStep := slices.ContainsFunc(wanted, func(name string) bool { return checksOfModel[name].step == check.step })
		isNamed := strings.Contains(fmt.Sprint(e.Steps), check.field+" of route")
		needsField := slices.ContainsFunc(wanted, func(name string) bool { return checksOfModel[name].field == check.field })
		if isNamed != needsField || (hasStep != needsStep && !hasCertificate) {
			return fmt.Sprintf("it must have the checks %v, and has the steps %v", v, e.Steps)
		}
	}
	sharesHeader := slices.Contains(v[who], "token") && slices.Contains(v[who], "password")
	if e.Status != 0 && !sharesHeader && e.Code != "client_certificate_required" {
		return fmt.Sprintf("a client that passes the checks %v gets %d: %s", v, e.Status, e.Detail)
	}
	return ""
}

func modelSeeds() uint64 {
	if testutil.Short() {
		return 150
	}
	return 1500
}

// Each site is reached by writes in a random order. Its routes first have other values, and requests come in between, because a table
// must not keep what it has found for an earlier one. Every fourth site is in a file instead.
func TestGatewayAgreesWithTheRuleForProtectedPaths(t *testing.T) {
	t.Parallel()
	setup := newModelSetup(t)
	for seed := range testseed.Each(t, modelSeeds()) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			d := dice{rand.New(rand.NewPCG(seed, 0))}
			routes := d.site()
			requests := modelRequests(routes)
			var inFile []*modelRoute
			writes := []func(modelGateway){func(g modelGateway) { g.Put("gateway/tenants/acme", `{"clusters":{"shop":"acme"}}`) }}
			for _, r := range routes {
				if seed%4 == 0 && !r.service {
					inFile = append(inFile, r)
				} else {
					writes = append(writes, func(g modelGateway) { g.write(r) })
				}
			}
			g := setup.start(t, inFile)
			for _, r := range routes {
				if inFile == nil && !r.service {
					g.write(d.route(r.id, false))
				}
			}
			for _, i := range d.Perm(len(writes)) {
				for range min(len(requests), 10) {
					g.explain(requests[d.IntN(len(requests))])
				}
				writes[i](g)
			}
			for _, q := range requests {
				if problem := g.difference(routes, q); problem != "" {
					t.Fatalf("%+v: %s%s", q, problem, describeSite(routes))
				}
			}
		})
	}
}

// A write that a token with prefixes may make changes nothing for the requests that stay with the routes of other owners.
func TestTeamsChangeNoCheckOfOtherOwners(t *testing.T) {
	t.Parallel()
	setup := newModelSetup(t)
	accepted := 0
	for seed := range testseed.Each(t, modelSeeds()) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			d := dice{rand.New(rand.NewPCG(seed, 1))}
			routes := d.site()
			g := setup.start(t, nil)
			g.Put("gateway/tenants/acme", `{"clusters":{"shop":"acme"}}`)
			for _, r := range routes {
				g.write(r)
			}
			for range 10 {
				own := d.route("own-1", true)
				own.checks[certificate], own.checks[customStep], own.private = "", "", false
				w := plan.Writer{Owns: func(key string) bool {
					return key == "gateway/routes/own-1" || strings.HasPrefix(key, plan.ClusterPrefix)
				}}
				if d.some(.5) {
					w.Hosts = own.hosts
				}
				after, _ := viewAfter(g.Fixture, kv.Put("gateway/routes/own-1", []byte(own.String())))
				faults, err := g.Gateway.OwnershipViolations(g.Store.View(), after, w)
				gatewaytest.MustSucceed(t, err)
				if len(faults) == 0 {
					accepted++
					g.wantSameChecks(routes, own)
				}
			}
		})
	}
	if accepted == 0 {
		t.Error("no write was accepted")
	}
}

// wantSameChecks writes a further route, compares the verdicts of the other routes, and deletes it again.
func (g modelGateway) wantSameChecks(routes []*modelRoute, own *modelRoute) {
	servers := map[modelRequest]string{}
	for _, q := range modelRequests(routes) {
		servers[q] = g.explain(q).Route
	}
	g.write(own)
	defer g.Delete(plan.RoutePrefix + own.id)
	all := append(slices.Clone(routes), own)
	for q, id := range servers {
		at := slices.IndexFunc(routes, func(r *modelRoute) bool { return r.id == id })
		if at < 0 || !routes[at].matches(q) {
			continue
		}
		if slices.Equal(own.hosts, routes[at].hosts) && depth(own.path) > depth(routes[at].path) { // it could take that path altogether
			continue
		}
		before, after := decide(routes, routes[at], q), decide(all, routes[at], q)
		if !reflect.DeepEqual(before, after) && g.explain(q).Route == id {
			g.T.Fatalf("%+v: the last route changes the checks of %s from %v to %v%s", q, id, before, after, describeSite(all))
		}
	}
}
