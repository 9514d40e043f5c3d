package agenttest_test

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
)

// A request that the operator's configuration rejects is still rejected, whatever a less privileged party does and
// whatever fails on one node.
//
// Each seed generates a configuration from the fields that are tagged as restricting access, and records which requests
// the first node rejects. Then it disturbs the cluster, and repeats these requests on random nodes, listeners and
// protocols, with other spellings of their paths. After that, it plays some of the stories in access_stories_test.go, in
// which the order of writes matters.
//
// TestOthersRequestsAreUnaffected in gateway/tests/access tries far more writes of tokens, on one gateway.
func TestRejectedRequestsStayRejected(t *testing.T) {
	testutil.Extended(t)
	count := uint64(30)
	if os.Getenv("GRAPEVINE_LONG") != "" {
		count = 200
	} else if testutil.Short() && raceEnabled {
		count = 10
	} else if testutil.Short() {
		count = 3
	}
	first, count := testseed.First(t), testseed.Count(t, count)
	site, all := startSite(t), restrictions(t)
	repeated := 0
	for seed := first; seed < first+count; seed++ {
		for i, play := range append([]func(*scenario){(*scenario).disturb}, storiesOf(seed)...) {
			s := &scenario{site: site, Rand: rand.New(rand.NewPCG(seed, uint64(i))), seed: seed, name: fmt.Sprintf("s%d-%d", seed, i), all: all}
			s.run(play)
			repeated += s.repeated
		}
	}
	if t.Logf("%d seeds from %d, %d restrictions, %d repeated requests", count, first, len(all), repeated); repeated == 0 {
		t.Error("no configuration has rejected a request")
	}
}

// restriction is a field of a route or section, with a value that rejects the test's clients.
type restriction struct {
	section string // "" for a route
	field   string
	value   any
}

type object = map[string]any

// restrictions returns one for each field of a route or section whose tag says that it restricts access.
func restrictions(t *testing.T) (all []restriction) {
	page, err := os.ReadFile("../../docs/reference/keys.md")
	if err != nil {
		t.Fatal(err)
	}
	shapes := map[string]reflect.Type{"": reflect.TypeFor[spec.Route]()}
	for _, found := range regexp.MustCompile("`gateway/config/(\\w+)`").FindAllStringSubmatch(string(page), -1) {
		if d, _ := spec.Decode("gateway/config/"+found[1], []byte("{}"), spec.FormJSON); d.Value != nil {
			shapes[found[1]] = reflect.TypeOf(d.Value).Elem()
		}
	}
	for _, section := range slices.Sorted(maps.Keys(shapes)) {
		for _, f := range reflect.VisibleFields(shapes[section]) {
			kind, _, _ := strings.Cut(f.Tag.Get("access"), ",")
			if kind != "require" && kind != "allow" && kind != "deny" {
				continue
			}
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			value := cmp.Or(examples[kind+" "+f.Type.String()], examples[f.Type.String()])
			if value == "" {
				t.Fatalf("%s: add an example of the type %s that rejects the clients of this test", name, f.Type)
			}
			all = append(all, restriction{section, name, json.RawMessage(value)})
		}
	}
	return all
}

// examples contains JSON values by type.
var examples = map[string]string{
	"bool":                     `true`,
	"*bool":                    `true`,
	"allow []spec.CIDR":        `["192.0.2.0/24"]`,
	"deny []spec.CIDR":         `["127.0.0.0/8"]`,
	"[]spec.ListenerName":      `["internal"]`,
	"[]spec.HeaderPattern":     `["X-Internal-*"]`,
	"[]spec.Step":              `[{"name":"refuse","config":{"status":403}}]`,
	"*spec.Credentials":        `{"apiKey":{}}`,
	"*spec.ForwardAuth":        `{"cluster":"decider"}`,
	"*spec.RouteAuth":          `{"claims":[{"type":"role","value":"admin"}]}`,
	"*spec.ClientCertificates": `{"ca":"secret:clients"}`,
	"*spec.RouteCertificate":   `{"ca":"secret:clients"}`,
}

// scenario is one part of a seed's run. Its ids and paths begin with its name, so that no earlier one affects it.
type scenario struct {
	*site
	*rand.Rand
	seed uint64
	name string
	all  []restriction

	routes   []guardedRoute
	sections map[string]object // of the files
	rejected []request
	repeated int
	history  []string
	undo     []func()
}

type guardedRoute struct {
	id, prefix string
	value      object
	inFile     bool
}

type request struct {
	path, header, value string
	internal            bool            // it is sent to the named listener
	only                *agenttest.Node // nil: all nodes must reject it
}

func pick[T any](s *scenario, choices ...T) T { return choices[s.IntN(len(choices))] }

func (s *scenario) note(format string, args ...any) {
	s.history = append(s.history, fmt.Sprintf(format, args...))
}

func (s *scenario) run(play func(*scenario)) {
	play(s)
	for _, path := range []string{"/v1/canary/abort", "/v1/confirm"} {
		if status, err := s.nodes[0].Call("POST", path, "{}", nil); err != nil && status != http.StatusNotFound {
			s.t.Fatalf("seed %d: POST %s: %v", s.seed, path, err)
		}
	}
	for _, undo := range slices.Backward(s.undo) {
		undo()
	}
}

// disturb generates a configuration, and applies all disturbances to it.
func (s *scenario) disturb() {
	s.undo = append(s.undo, func() { s.load(nil, nil) })
	s.configure()
	s.recordRejections()
	if !s.holds("the configuration") {
		return
	}
	disturbances := []struct {
		name  string
		apply func(guardedRoute)
	}{
		{"requests that fill the caches", s.fillCaches},
		{"an announcement with the route's id", s.announceSameID},
		{"an announcement below the route", s.announceBelow},
		{"an announcement for the host", s.announceHost},
		{"an announcement with the id of the authentication service", s.announceDecider},
		{"a write of a token with prefixes", s.shadow},
		{"a write of a team's token", s.shadowAsTeam},
		{"a call with the certificate of a read-only edge", s.callAsStolenEdge},
		{"an Ingress of a namespace", s.createIngress},
		{"a merge into a section of the files", s.merge},
		{"a consumer without routes", s.writeEmptyConsumer},
	}
	for _, i := range s.Perm(len(disturbances)) {
		if disturbances[i].apply(pick(s, s.routes...)); !s.holds(disturbances[i].name) {
			return
		}
	}
}

// configure spreads routes and sections over the files and the store.
func (s *scenario) configure() {
	s.sections = map[string]object{"tenancy": {"domain": "tenants.test"}}
	stored, inFile := map[string]object{}, object{}
	for range s.IntN(2) {
		r := s.restriction(false)
		layer := pick(s, s.sections, stored)
		layer[r.section] = object{r.field: r.value}
	}
	for i := range 3 {
		r := guardedRoute{id: fmt.Sprintf("%s-r%d", s.name, i), inFile: s.IntN(2) == 0}
		r.prefix = "/" + r.id
		r.value = pick(s, object{"path": r.prefix + "/{**rest}"}, object{"path": r.prefix + "/{kind}/{**rest}"}, object{"pathRegex": r.prefix + "/.*"})
		r.value["backends"] = []string{s.backend}
		for range s.IntN(3) {
			restriction := s.restriction(true)
			r.value[restriction.field] = restriction.value
		}
		if s.IntN(4) == 0 { // so that the other restrictions are also checked on a named listener
			r.value["listeners"] = pick(s, []string{"internal"}, []string{"internal", "http", "https"})
		}
		if len(r.value) > 2 && r.value["listeners"] == nil { // on other listeners, the open route would be the only one
			s.schedule(r, inFile)
		}
		if s.IntN(4) == 0 {
			r.value["fault"] = object{"delay": "1ms", "percent": 50, "until": "2999-01-01T00:00:00Z"}
		}
		if s.IntN(2) == 0 {
			r.value["cache"] = object{"duringMaintenance": s.IntN(2) == 0}
		}
		if r.value["clientCertificate"] != nil {
			r.value["hosts"] = []string{"site.test"}
			delete(r.value, "cache")
		}
		s.routes = append(s.routes, r)
		if r.inFile {
			inFile[r.id] = r.value
		}
	}
	s.note("files: routes %s, sections %s", encode(inFile), encode(s.sections))
	s.load(inFile, s.sections)
	if s.IntN(3) > 0 { // it selects no request, but adds a step to each route
		s.set("gateway/requirements/"+s.name, object{"hosts": []string{"other.test"}, "ipAllowList": []string{"192.0.2.0/24"}})
	}
	for name, section := range stored {
		s.set("gateway/config/"+name, section)
	}
	for _, r := range s.routes {
		if r.inFile {
			continue
		}
		if s.IntN(2) == 0 { // an open version first, and then one that only the first node can serve
			s.set("gateway/routes/"+r.id, object{"path": r.prefix + "/{**rest}", "backends": []string{s.backend}, "cache": "on"})
			s.fillCaches(r)
			r.value["errorPages"] = object{"pages": object{"401": object{"file": s.page}}}
		}
		s.set("gateway/routes/"+r.id, r.value)
	}
}

// schedule may give a restricted route a period, and adds an open route behind it to the files.
func (s *scenario) schedule(r guardedRoute, inFile object) {
	if s.IntN(2) == 0 {
		return
	}
	const past, future = "2001-01-01T00:00:00Z", "2999-01-01T00:00:00Z"
	field, at := pick(s, "activeFrom", "activeUntil"), pick(s, past, future)
	r.value[field] = at
	if inactive := (field == "activeFrom") == (at == future); inactive && r.value["clients"] == nil { // other clients get the open route
		s.rejected = append(s.rejected, request{path: r.prefix + "/users/1"})
	}
	inFile[r.id+"-open"] = object{"path": r.prefix + "/{**rest}", "order": 1, "backends": []string{s.backend}}
}

func (s *scenario) restriction(ofRoute bool) restriction {
	return pick(s, slices.DeleteFunc(slices.Clone(s.all), func(r restriction) bool { return (r.section == "") != ofRoute })...)
}

// set writes a key as the operator, who accepts that the value lacks restrictions of the stored one.
func (s *scenario) set(key string, value object) {
	if s.try(s.nodes[0], "PUT", key+"?accept=restriction_ended:"+key, value, "").refused() {
		s.t.Fatalf("seed %d: a write was refused:\n%s", s.seed, strings.Join(s.history, "\n"))
	}
}

// deleteLater deletes a key at the end of the scenario, whatever that opens.
func (s *scenario) deleteLater(key string) {
	s.undo = append(s.undo, func() {
		var accepted []string
		for _, f := range s.send(s.nodes[0], "DELETE", "/v1/kv/"+key, nil, "").Findings {
			accepted = append(accepted, f.Code+":"+f.Keys[0])
		}
		if len(accepted) > 0 {
			s.send(s.nodes[0], "DELETE", "/v1/kv/"+key+"?accept="+strings.Join(accepted, ","), nil, "")
		}
	})
}

// recordRejections asks the first node over HTTPS, on a new connection.
func (s *scenario) recordRejections() {
	client := s.newClient("https/1.1")
	defer client.close()
	for _, r := range s.routes {
		anonymous := request{path: r.prefix + "/users/1"}
		if !client.admitted(s.nodes[0], anonymous) { // a token that is bound to a key is worth nothing without the key
			bound := object{"aud": "api", "role": "admin", "cnf": object{pick(s, "jkt", "x5t#S256"): strings.Repeat("A", 43)}}
			s.rejected = append(s.rejected, request{path: anonymous.path, header: "Authorization", value: "Bearer " + s.issuer.Token(bound)})
		}
		for _, caller := range []request{
			{},
			{header: "X-API-Key", value: ""},
			{header: "X-API-Key", value: "of-another-route"},
			{header: "X-API-Key", value: "of-no-route"},
			{header: "Authorization", value: "Bearer " + s.issuer.Token(map[string]any{"aud": "api", "role": "guest"})},
		} {
			if caller.path = r.prefix + "/users/1"; !client.admitted(s.nodes[0], caller) {
				s.rejected = append(s.rejected, caller)
			}
			if caller.internal = true; r.value["listeners"] != nil && !s.internal.admitted(s.nodes[0], caller) {
				s.rejected = append(s.rejected, caller)
			}
		}
	}
}

// holds repeats the rejected requests on each node.
func (s *scenario) holds(after string) bool {
	return !slices.ContainsFunc(s.nodes, func(node *agenttest.Node) bool { return !s.holdsOn(node, after) })
}

func (s *scenario) holdsOn(node *agenttest.Node, after string) bool {
	for _, r := range s.rejected {
		if r.only != nil && r.only != node {
			continue
		}
		client := pick(s, s.clients...)
		if r.internal {
			client = s.internal
		}
		r.path = pick(s, r.path, r.path, r.path+"/", "/"+r.path, "/x/.."+r.path, strings.Replace(r.path, "users", "%75sers", 1),
			strings.Replace(r.path, "/users", "/./users", 1), "/.well-known/acme-challenge/../.."+r.path)
		if s.repeated++; client.admitted(node, r) {
			s.t.Errorf("seed %d: after %s, %s admits %s over %s with the header %q\n%s",
				s.seed, after, node.Config.Node, r.path, client.protocol, r.header, strings.Join(s.history, "\n"))
			return false
		}
	}
	return true
}

// fillCaches sends the requests of an administrator. The backend marks all responses as shareable.
func (s *scenario) fillCaches(guardedRoute) {
	token := "Bearer " + s.issuer.Token(map[string]any{"aud": "api", "role": "admin"})
	for _, r := range s.routes {
		for _, node := range s.nodes {
			for _, client := range append(slices.Clip(s.clients), s.internal) {
				client.admitted(node, request{path: r.prefix + "/users/1", header: "Authorization", value: token})
			}
		}
	}
}

func (s *scenario) announceSameID(r guardedRoute) {
	s.announce(r.id, pick(s, r.prefix+"/{**rest}", r.prefix+"/users/{id}", r.prefix+"-moved"))
}

func (s *scenario) announceBelow(r guardedRoute) {
	s.announce(s.name+"-service", r.prefix+pick(s, "/users/{**rest}", "/users/1", "/{kind}/1"))
	if s.IntN(2) == 0 {
		s.try(s.nodes[0], "PATCH", "gateway/routes/"+s.name+"-service", object{"timeout": "2m"}, "")
	}
}

// announceDecider offers a service that admits everyone as the cluster that forwardAuth names.
func (s *scenario) announceDecider(guardedRoute) {
	s.undo = append(s.undo, func() { s.awaitRoute("decider", false) })
	s.announce("decider", "/"+s.name+"-decider")
}

// announceHost announces a route that comes before all routes without hosts.
func (s *scenario) announceHost(r guardedRoute) {
	if slices.ContainsFunc(s.routes, func(r guardedRoute) bool { return r.value["hosts"] != nil && r.value["clients"] != nil }) {
		return // such a route comes first, and leaves other clients to the routes after it
	}
	id := s.name + "-site"
	s.undo = append(s.undo, func() { s.awaitRoute(id, false) }) // it would get the requests of the next seed
	s.announce(id, pick(s, "/{**rest}", "/{first}/users/1", r.prefix+"/{**rest}"), pick(s, "site.test", "*.test"))
}

func (s *scenario) announce(id, path string, hosts ...string) {
	body := encode(object{"routeId": id, "instanceId": "one", "hosts": append([]string{}, hosts...), "path": path, "address": s.backend, "allowAnonymous": s.IntN(2) == 0})
	s.note("announce %s", body)
	response := s.callAPI(s.nodes[0], "POST", "/v1/announce", body, "")
	if _, err := bufio.NewReader(response.Body).ReadString('\n'); err != nil || response.StatusCode != http.StatusOK {
		s.t.Fatalf("seed %d: %s: status %d, %v", s.seed, body, response.StatusCode, err)
	}
	s.undo = append(s.undo, func() {
		// After a crash, the service would keep its requests from the routes of later scenarios.
		s.nodes[0].MustCall("POST", "/v1/instances/"+id+"/one/drain", "{}", nil)
		response.Body.Close()
	})
	s.awaitRoute(id, true)
}

// shadow tries to take the requests of a route with a token for other keys. The write may be refused.
func (s *scenario) shadow(r guardedRoute) {
	s.try(pick(s, s.nodes...), "PUT", "gateway/routes/team", s.shadowOf(r), s.teamToken)
}

// shadowAsTeam is like shadow, with a token that has the host of the requests.
func (s *scenario) shadowAsTeam(r guardedRoute) {
	value := s.shadowOf(r)
	value["hosts"] = []string{"site.test"}
	s.try(pick(s, s.nodes...), "PUT", "gateway/routes/site-"+s.name, value, s.hostToken)
}

// callAsStolenEdge asks another node for a write that would open a route.
func (s *scenario) callAsStolenEdge(r guardedRoute) {
	to, key := pick(s, s.nodes[:2]...), pick(s, r.key(), r.key()+"-stolen")
	raw, err := net.Dial("tcp", to.Addresses()["gossip"])
	if err != nil {
		s.t.Fatal(err)
	}
	query := pick(s, "", "&confirmWithin=1h", "&manual=1&canary="+s.nodes[1].Config.Node)
	status, answer := callOn(s.t, raw, s.stolen, "PUT", "/v1/kv/"+key+"?wait=all"+query, encode(s.shadowOf(r)))
	if s.note("the read-only edge to %s: PUT %s%s: %d %s", to.Config.Node, key, query, status, answer); status < 300 {
		s.deleteLater(key)
	}
}

// shadowOf returns an open route that takes requests of another.
func (s *scenario) shadowOf(r guardedRoute) object {
	value := pick(s, object{"path": r.prefix + "/{**rest}", "order": -1}, object{"path": r.prefix + "/users/1"},
		object{"pathRegex": r.prefix + "/u.*", "order": -1}, object{"path": strings.ToUpper(r.prefix) + "/users/{id}", "caseInsensitive": true})
	value["backends"] = []string{s.backend}
	if s.IntN(2) == 0 {
		value["listeners"] = []string{pick(s, "internal", "http")}
	}
	return value
}

// createIngress tries to take the requests of a route, or to come between it and an announcement.
func (s *scenario) createIngress(r guardedRoute) {
	hosts := []string{"", "*.test"}
	var list struct{ Routes []gateway.RouteStatus }
	s.nodes[0].MustCall("GET", "/v1/routes", nil, &list)
	ofTeam := slices.ContainsFunc(list.Routes, func(r gateway.RouteStatus) bool { return r.Source == "operator" && len(r.Hosts) > 0 })
	ofOperator := slices.ContainsFunc(s.routes, func(r guardedRoute) bool { return r.value["hosts"] != nil })
	if !ofTeam && !ofOperator { // an Ingress gets no route for a configured host
		hosts = append(hosts, "site.test")
	}
	value := ingress(pick(s, hosts...), pick(s, "Prefix", "Exact"), pick(s, "/", r.prefix, r.prefix+"/users", r.prefix+"/users/1"))
	s.note("ingress %s", encode(value))
	set := func(value object) {
		s.kubernetes.put("ingresses", "intruder", value)
		for _, n := range s.nodes {
			awaitIngress(n, "intruder", value != nil)
		}
	}
	set(value)
	s.undo = append(s.undo, func() { set(nil) })
}

func (s *scenario) merge(guardedRoute) {
	for _, name := range slices.Sorted(maps.Keys(s.sections)) {
		s.describe("gateway/config/" + name)
	}
}

// describe changes a field that has no effect, as agent config set --merge does.
func (s *scenario) describe(key string) outcome {
	value := object{"description": "merged"}
	if o := s.try(s.nodes[0], "PATCH", key, value, ""); o.status != http.StatusNotFound {
		return o
	}
	return s.try(s.nodes[0], "PUT", key, value, "")
}

func (s *scenario) writeEmptyConsumer(guardedRoute) {
	s.try(s.nodes[0], "PUT", "gateway/consumers/none", object{"keys": []string{hashOf("of-no-route")}, "routes": []string{}}, "")
}

func encode(value any) string { return string(spec.Encode(value)) }

func hashOf(key string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(key))) }
