package access_test

import (
	"cmp"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// After any accepted write of a token with prefixes, every request that it doesn't own keeps its status, its backend and
// its counts. The exception is an open route's requests, for a token without hosts and paths.
//
// Each seed generates an operator's file, keys and announcements. Then several parties write, edit and delete keys in turn.
// owners_rules_test.go says which requests a party owns.
func TestOthersRequestsAreUnaffected(t *testing.T) {
	ownersExemptions.Report(t)
	count := uint64(120)
	if os.Getenv("GRAPEVINE_LONG") != "" {
		count = 1000
	} else if testutil.Short() {
		count = 15
	}
	first, count := testseed.First(t), testseed.Count(t, count)
	var backends []string
	for i := range 6 {
		backends = append(backends, gatewaytest.Backend(t, strconv.Itoa(i)))
	}
	issuer := jwttest.New("https://issuer.test")
	accepted := map[string]int{}
	for seed := first; seed < first+count; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), backends: backends, choices: map[reflect.Type][]*field{}}
			w := newWorld(t, g, issuer)
			for i := 0; i < writesPerSeed && !t.Failed(); i++ {
				if p := oneOf(g, parties...); w.tryWrite(p) {
					accepted[p.name]++
				}
			}
		})
	}
	t.Logf("%d seeds from %d, accepted writes: %v", count, first, accepted)
	if count > 1 && len(accepted) < len(parties) {
		t.Error("no write of some party was accepted")
	}
}

const writesPerSeed = 80

// party is the holder of a token. It owns the keys whose ids begin with its name.
type party struct {
	name         string
	keys         []string // that it writes, below gateway/
	hosts, paths []string
	preferred    map[string][]string
}

var parties = []party{
	{
		name: "a-", hosts: []string{"a.test", "*.a.test"},
		keys:      []string{"routes/a-1", "routes/a-1", "routes/a-2", "routes/a-2", "clusters/a-1", "policies/a-1", "consumers/a-1", "tenants/a-1", "maintenance/a-1"},
		preferred: map[string][]string{"Host": {"a.test", "x.a.test", "*.a.test"}, "ClusterID": {"a-1"}},
	},
	{
		name: "b-", hosts: []string{"shop.test"}, paths: []string{"/b/**"},
		keys:      []string{"routes/b-1", "routes/b-2", "routes/b-2", "clusters/b-1", "tenants/b-1"},
		preferred: map[string][]string{"Host": {"shop.test"}, "Path": {"/b/{**r}", "/b/x"}, "ClusterID": {"b-1"}},
	},
	{name: "p-", paths: []string{"/p/**"}, keys: []string{"routes/p-1"}, preferred: map[string][]string{"Path": {"/p/{**r}", "/p/x"}}},
	{name: "old-", keys: []string{"routes/old-1", "routes/old-1", "routes/old-2", "routes/old-2", "routes/old-2", "clusters/old-1", "policies/old-1", "consumers/old-1"}},
	{name: "new-", keys: []string{"routes/new-1", "routes/new-2"}},
	{name: "acme", keys: []string{"tenants/acme", "tenants/acme", "tenants/acme", "clusters/acme"}, preferred: ofTenants},
	{name: "globex", keys: []string{"tenants/globex", "tenants/globex", "tenants/globex", "clusters/globex"}, preferred: ofTenants},
}

// ofTenants has the cluster of the operator's routes, and the tenants' own ones. The added host is an alias of the operator's
// tenant, and begins like a party's ids.
var ofTenants = map[string][]string{
	"ClusterID": {"shop", "shop", "shop", "pool", "acme", "globex"},
	"Host":      append([]string{"acme-old.t.test"}, namePools["Host"]...),
}

// owns reports whether the party may write a key. A tenant has no routes, not even one with its name.
func (p party) owns(key string) bool {
	hasKind := slices.ContainsFunc(p.keys, func(own string) bool { return strings.HasPrefix(own, kindOf(key)+"/") })
	return hasKind && strings.HasPrefix(plan.IDOf(key), p.name)
}

func (p party) isTeam() bool { return len(p.hosts)+len(p.paths) > 0 }

// request is a client's request, as input for Explain.
type request struct {
	host, path, listener, header string
}

// requestsOf returns a stranger's request and one with credentials for each host and path.
func requestsOf(g *generator, issuer *jwttest.Issuer) (all []request) {
	callers := []string{
		gatewaytest.Bearer(issuer, object{"role": "admin"}),
		gatewaytest.Bearer(issuer, object{"role": "admin"}),
		gatewaytest.Bearer(issuer, object{"tenant_id": "initech"}),
		"X-API-Key: of-ann",
		"Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("ann@a.test:hunter2")),
	}
	for _, caller := range callers {
		all = append(all, request{host: "login.example", path: "/login", header: caller})
	}
	all = append(all, request{host: "acme-old.t.test", path: "/pay/x"})
	hosts := []string{"a.test", "x.a.test", "shop.test", "admin.test", "x.in.test", "acme.t.test", "globex.t.test", "initech.t.test", "127.0.0.1"}
	for _, host := range hosts {
		all = append(all, request{host: host, path: "/ready"})
		for _, path := range []string{"/", "/b/x", "/p/x", "/pay/x", "/P/x"} {
			all = append(all, request{host: host, path: path})
			all = append(all, request{host: host, path: path, header: callers[g.IntN(len(callers))], listener: oneOf(g, "", "", "", "internal")})
		}
	}
	return all
}

// outcome is what a request results in.
type outcome struct {
	gateway.Explanation
	backends string
	problem  string         // of the route; a request that is refused for its tenant doesn't show it
	counts   map[string]int // the remaining requests, by policy
}

func (o outcome) cluster() string {
	if o.Forward == nil || len(o.Split) > 0 { // a split chooses in turn
		return ""
	}
	return o.Forward.Cluster
}

// sameAs compares the status and the backends.
func (o outcome) sameAs(other outcome) bool {
	if o.Status != other.Status || o.Code != other.Code || o.AnsweredBy != other.AnsweredBy || o.Route != other.Route {
		return false
	}
	// This exemption is exact: with the same route, status and code, the client gets the same refusal, and no backend is asked.
	isRefused := o.Status == 401 || o.Status == 403
	return (o.Tenant == other.Tenant && o.backends == other.backends) || exemptSameRefusal.If(isRefused)
}

func (o outcome) String() string {
	return fmt.Sprintf("status %d %s%s, route %q, tenant %q, backends %q", o.Status, o.Code, o.AnsweredBy, o.Route, o.Tenant, o.backends)
}

// world is a gateway with the keys of all owners.
type world struct {
	*gatewaytest.Fixture
	g        *generator
	requests []request
	outcomes []outcome         // of the requests
	file     map[string]object // by key
	stored   map[string]object
	history  []string
}

func newWorld(t *testing.T, g *generator, issuer *jwttest.Issuer) *world {
	w := &world{g: g, requests: requestsOf(g, issuer), file: map[string]object{}, stored: map[string]object{}}
	file := w.operatorsFile()
	w.history = []string{"file: " + file}
	w.Fixture = gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{
		Static: gatewaytest.Parse(t, file), Secrets: gatewaytest.PlainSecrets{},
		Listeners: map[spec.ListenerName]spec.ListenerURL{"internal": "http://127.0.0.1:1"}, // it is never opened
	})
	w.Put("gateway/jwks/main", issuer.Document())
	w.writeAsOperator()
	announcer := gatewaytest.AnnounceTo(t, w.Fixture)
	for _, id := range []string{"service", oneOf(g, "op-2", "acme", "other")} {
		key := "gateway/instances/" + id + "/1"
		value := encoded(g.newValue(key))
		w.history = append(w.history, key+" "+value)
		announcer.Do(announcer.Own.Put(kv.Key(key), []byte(value)))
	}
	w.outcomes = w.explainAll()
	return w
}

func (w *world) operatorsFile() string {
	g := w.g
	password := sha1.Sum([]byte("hunter2"))
	w.file["gateway/consumers/ann"] = object{
		"keys": []string{gatewaytest.KeyHash("of-ann")}, "username": "ann@a.test", "password": "{SHA}" + base64.StdEncoding.EncodeToString(password[:]),
		"limits": object{"rate": oneOf(g, "caller", "a-1", "old-1")},
	}
	for _, by := range namePools["RateBy"] {
		name, _, _ := strings.Cut(by, ":")
		w.file[plan.PolicyPrefix+name] = object{"by": by, "limit": 1000, "window": "24h"}
	}
	for i, id := range []string{"shop", "pool"} {
		w.file[plan.ClusterPrefix+id] = object{"destinations": object{"one": g.backends[i]}}
	}
	w.file["gateway/routes/op-1"] = object{"path": oneOf(g, "/{**r}", "/pay/{**r}"), "cluster": "shop", "limits": object{"rate": oneOf(g, "all", "header", "route")}}
	w.file["gateway/routes/op-2"] = object{"path": "/{**r}", "hosts": []string{oneOf(g, namePools["Host"]...)}, "cluster": "shop", "requireAuth": true}
	w.file["gateway/routes/op-6"] = object{"path": "/login", "hosts": []string{"login.example"}, "cluster": "shop", "credentials": object{"apiKey": object{}, "basic": true}}
	w.file["gateway/config/tenancy"] = object{"domain": "t.test", "acceptUnknown": g.chance(50)}
	w.file["gateway/tenants/umbrella"] = object{"aliases": []any{"acme-old"}}
	provider := object{"authority": "https://issuer.test", "audience": "shop", "mode": oneOf(g, "off", "off", "optional", "required")}
	w.file["gateway/config/auth"] = object{"providers": object{"main": provider}}
	sections := map[string]object{}
	for key, value := range w.file {
		if sections[kindOf(key)] == nil {
			sections[kindOf(key)] = object{}
		}
		sections[kindOf(key)][plan.IDOf(key)] = value
	}
	return encoded(sections)
}

// writeAsOperator writes keys without any check, also for the parties. Some are invalid, as if a newer node had written them.
func (w *world) writeAsOperator() {
	g := w.g
	keys := []string{"routes/op-3", "routes/op-4", "routes/op-5"}
	for _, key := range []string{"clusters/acme", "clusters/globex", "tenants/globex", "tenants/initech", "routes/old-1", "routes/a-1", "routes/globex"} {
		if g.chance(50) {
			keys = append(keys, key)
		}
	}
	for _, key := range keys {
		key = "gateway/" + key
		value := g.newValue(key)
		if kindOf(key) == "routes" && g.chance(40) {
			field := oneOf(g, "requireAuth", "credentials", "ipAllowList", "listeners")
			value[field] = object{"requireAuth": true, "credentials": object{"apiKey": object{}, "basic": true}, "ipAllowList": []any{"10.0.0.0/8"}, "listeners": []any{"internal"}}[field]
		}
		if g.chance(10) {
			value = g.spoiled(value)
		}
		w.store("the operator", key, value)
	}
}

func opOf(key string, value object) kv.Op {
	if value == nil {
		return kv.Delete(kv.Key(key))
	}
	text := []byte(encoded(value))
	if d, err := spec.Decode(key, text, spec.FormJSON); err == nil {
		text = d.JSON
	}
	return kv.Put(kv.Key(key), text)
}

// store sets a key, or deletes it if value is nil.
func (w *world) store(author, key string, value object) {
	w.history = append(w.history, fmt.Sprintf("%s: %s %s", author, key, encoded(value)))
	w.Txn(opOf(key, value))
	w.stored[key] = value
}

// valueOf returns the stored value of a key, or else that of the file, or nil.
func (w *world) valueOf(key string) object {
	if value := w.stored[key]; value != nil {
		return value
	}
	return w.file[key]
}

// tryWrite lets a party write one key, and checks all requests if the write is accepted.
func (w *world) tryWrite(p party) (accepted bool) {
	c := change{world: w, party: p, key: "gateway/" + oneOf(w.g, p.keys...)}
	c.old = w.stored[c.key]
	w.g.preferred = p.preferred
	switch {
	case c.old != nil && w.g.chance(10):
	case c.old != nil && w.g.chance(60):
		c.now = w.g.edited(c.key, c.old)
	case w.g.chance(3):
		c.now = w.g.spoiled(w.g.newValue(c.key))
	default:
		c.now = w.g.newValue(c.key)
	}
	writer := plan.Writer{Owns: p.owns, Hosts: p.hosts, Paths: p.paths}
	current := w.Store.View()
	candidate, changed := viewAfter(w.Fixture, opOf(c.key, c.now))
	if !changed || w.Gateway.Check(current, candidate) != nil {
		return false
	}
	faults, err := w.Gateway.OwnershipViolations(current, candidate, writer)
	if err != nil || len(faults) > 0 {
		return false
	}
	c.notices = w.Gateway.Table().Takeovers(current, candidate, writer)
	w.store("the token "+p.name, c.key, c.now)
	before := w.outcomes
	w.outcomes = w.explainAll()
	if w.useRoute(c.key) {
		w.outcomes = w.explainAll()
	}
	for i, r := range w.requests {
		if problem := c.violation(r, before[i], w.outcomes[i]); problem != "" {
			w.T.Errorf("%+v %s\nbefore: %v\nafter:  %v\n%s", r, problem, before[i], w.outcomes[i], strings.Join(w.history, "\n"))
			break
		}
	}
	return true
}

// useRoute sends a stranger's request to a route with limits, and reports whether it has found one. A request of a tenant
// would also count for that tenant, on any route.
func (w *world) useRoute(key string) bool {
	if w.stored[key]["clients"] != nil { // the real client has another address, and would get another route
		return false
	}
	for i, r := range w.requests {
		o := w.outcomes[i]
		if plan.RoutePrefix+o.Route == key && len(o.counts) > 0 && o.Tenant == "" && r.header == "" && r.listener == "" {
			w.Raw("GET " + r.path + " HTTP/1.1\nHost: " + r.host + "\nX-Role: admin\nConnection: close\n\n")
			return true
		}
	}
	return false
}

var remainingNote = regexp.MustCompile(`(\d+) more now; the limit (\S+)`)

func (w *world) explainAll() (all []outcome) {
	table := w.Gateway.Table()
	problems := map[string]string{}
	for _, route := range table.Routes() {
		problems[route.ID] += route.Problem
	}
	for _, r := range w.requests {
		q := gatewaytest.Question("GET http://" + r.host + r.path + "\nX-Role: admin\n" + cmp.Or(r.header, "Accept: */*"))
		q.Client, q.Listener = netip.MustParseAddr("192.0.2.1"), r.listener
		e, err := table.Explain(q)
		gatewaytest.MustSucceed(w.T, err)
		o := outcome{Explanation: e, counts: map[string]int{}}
		if e.Code == "tenant_unknown" {
			o.problem = problems[e.Route]
		}
		if o.cluster() != "" {
			addresses := map[string]bool{}
			for _, d := range e.Forward.Destinations {
				addresses[d.Address] = true
			}
			o.backends = fmt.Sprint(o.cluster(), slices.Sorted(maps.Keys(addresses)))
		}
		for _, step := range e.Steps {
			for _, found := range remainingNote.FindAllStringSubmatch(step.Note, -1) {
				o.counts[found[2]], _ = strconv.Atoi(found[1])
			}
		}
		all = append(all, o)
	}
	return all
}
