package access_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"testing"

	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/exempt"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

var (
	billExemptions     exempt.Set
	exemptSharedStream = billExemptions.Add("shared stream", "the request has joined the cache's fetch of an earlier stream, which the backend then aborts")
)

// A request is billed once if its route's backend has seen it, or if its client has seen a response that is no error of the
// gateway. Each seed combines a quota with other features, and with backends and clients that fail.
func TestABillEqualsWhatWasServed(t *testing.T) {
	billExemptions.Report(t)
	count := uint64(100)
	if os.Getenv("GRAPEVINE_LONG") != "" {
		count = 5000
	} else if testutil.Short() {
		count = 60
	}
	first, count := testseed.First(t), testseed.Count(t, count)
	const gateways = 10 // they mostly wait until they notice that a client has left
	var all sync.WaitGroup
	for i := range min(gateways, count) {
		all.Go(func() {
			t.Run(fmt.Sprint(i), func(t *testing.T) {
				m := startMarket(t)
				for seed := first + i; seed < first+count && !t.Failed(); seed += gateways {
					r := &billRun{market: m, Rand: rand.New(rand.NewPCG(seed, 80)), name: fmt.Sprint("s", seed), want: map[string]int64{}}
					r.play()
				}
			})
		})
	}
	all.Wait()
}

// billRun is the run of one seed.
type billRun struct {
	*market
	*rand.Rand
	name string // of its hosts, cluster and policy

	by, identity string
	limit        int64
	down         bool // no destination accepts connections
	queued       bool
	backendless  bool
	unlimited    bool // the route exempts the client from its plan

	ops      []kv.Op
	requests int
	want     map[string]int64 // by the name in the quota
	history  []string
}

func (r *billRun) choose(choices ...string) string { return choices[r.IntN(len(choices))] }

func (r *billRun) sometimes(text string) string { return r.choose("", "", text) }

func (r *billRun) put(key, value string) {
	r.history = append(r.history, key+" = "+value)
	r.ops = append(r.ops, kv.Put(kv.Key("gateway/"+key), []byte(value)))
}

func (r *billRun) play() {
	r.configure()
	for range 12 {
		switch n := r.IntN(12); {
		case n == 0 && r.queued && !r.down:
			r.crowd()
		case n == 1 && !r.backendless:
			r.Maintain(r.name, `{"enabled":true}`)
			r.send(r.newPurchase("ok"))
			r.Maintain(r.name, `{"enabled":false}`)
		default:
			r.send(r.newPurchase(r.choose("ok", "ok", "ok", "404", "500", "reset", "broken", "hold", "hold", "stream")))
		}
		if got := r.billed(r.name); !maps.Equal(got, r.want) {
			r.t.Fatalf("%s: billed %v, want %v\n%s", r.name, got, r.want, strings.Join(r.history, "\n"))
		}
	}
}

func (r *billRun) configure() {
	r.by = r.choose("caller", "caller", "caller", "tenant", "route", "all")
	r.identity = r.choose("key", "token", "session", "service", "token by default")
	planOfTokens := ""
	if r.by == "caller" && r.IntN(4) == 0 { // the plan counts the token's user, whatever the service calls it
		r.identity = r.choose("token", "both")
		planOfTokens = r.name
	}
	r.put("config/auth", r.auth(r.identity == "token by default", planOfTokens))
	r.limit = []int64{2, 5, 100, 100}[r.IntN(4)]
	r.put("policies/"+r.name, fmt.Sprintf(`{"by":%q,"quota":{"limit":%d}%s}`, r.by, r.limit, r.sometimes(`,"headers":true`)))
	r.configureCluster()

	route := `"path":"/{**rest}"`
	service := fmt.Sprintf(`,"forwardAuth":{"url":%q,"principalHeader":"Remote-User"}`, r.decider)
	route += map[string]string{
		"key": `,"credentials":{"apiKey":{}}`, "token": `,"requireAuth":true`, "session": `,"auth":{"provider":"web","login":true}`,
		"service": service, "both": `,"requireAuth":true` + service,
	}[r.identity]
	r.backendless = r.IntN(10) == 0
	if r.backendless {
		route += `,"respond":{"body":"own"}`
		r.queued, r.down = false, false
	} else {
		route += fmt.Sprintf(`,"cluster":%q`, r.name) + r.choose("", `,"cache":{}`) + r.sometimes(`,"retry":{"attempts":1,"on":["connect","reset","500"]}`) +
			r.sometimes(`,"mirror":{"cluster":"sink","percent":100}`) + r.sometimes(`,"compression":{"minSize":"1B"}`) +
			r.sometimes(`,"errorPages":{"backends":true,"pages":{"404":{"html":"<p>gone"}}}`)
	}
	plan, ofTenant := "", ""
	switch limits := fmt.Sprintf(`"limits":{"rate":%q}`, r.name); {
	case r.by == "tenant" && r.IntN(2) == 0:
		ofTenant = "," + limits
	case r.by == "caller" && r.identity == "key" && r.IntN(2) == 0:
		plan, route = ","+limits, route+r.sometimes(","+limits)
	case planOfTokens != "":
		route += r.sometimes("," + limits)
	default:
		route += "," + limits
	}
	r.unlimited = (plan != "" || planOfTokens != "") && r.IntN(3) == 0
	if r.unlimited {
		route += `,"unlimitedClients":["127.0.0.0/8"]`
	}
	for _, name := range []string{"ann", "bob"} {
		r.put("consumers/"+name, `{"keys":["`+gatewaytest.KeyHash(name)+`"]`+plan+`}`)
	}
	r.put("tenants/acme", fmt.Sprintf(`{"hosts":["%[1]s.acme.test","v2.%[1]s.acme.test"]%[2]s}`, r.name, ofTenant))
	r.put("tenants/globex", fmt.Sprintf(`{"hosts":["%[1]s.test","v2.%[1]s.test"]%[2]s}`, r.name, ofTenant))
	r.put("routes/sold", "{"+route+"}")
	gatewaytest.MustSucceed(r.t, r.Check(r.ops...))
	r.Txn(r.ops...)
	if r.IntN(2) == 0 {
		r.Announce("service/1", "/{**rest}", r.backends["http"], "hosts", fmt.Sprintf(`["v2.%[1]s.test","v2.%[1]s.acme.test"]`, r.name))
	}
}

func (r *billRun) configureCluster() {
	protocol := r.choose("http", "http", "h2c")
	destinations := fmt.Sprintf(`"a":%q`, r.backends[protocol])
	r.down = r.IntN(6) == 0
	if r.down {
		destinations = fmt.Sprintf(`"a":%q`, testutil.RefusingURL())
	}
	cluster := map[string]string{"h2c": `"http2":"on",`}[protocol]
	r.queued = r.IntN(3) == 0
	if r.queued {
		cluster += `"maxConnections":1,"queue":{"size":1,"timeout":"5m"},`
	} else {
		destinations += r.sometimes(fmt.Sprintf(`,"b":%q`, testutil.RefusingURL()))
	}
	r.put("clusters/"+r.name, "{"+cluster+`"destinations":{`+destinations+"}}")
}

// newPurchase returns a request for which the backend behaves in a way.
func (r *billRun) newPurchase(behaviour string) *purchase {
	r.requests++
	p := &purchase{id: fmt.Sprint(r.name, "-", r.requests), method: r.choose("GET", "GET", "POST")}
	user, tenant := r.choose("ann", "bob"), r.choose("acme", "globex")
	p.host = r.sometimes("v2.") + r.name + map[string]string{"acme": ".acme"}[tenant] + ".test"
	p.path = r.sometimes("/.well-known") + "/" + behaviour + r.choose("/1", "/2")
	p.account = map[string]string{"caller": user, "tenant": tenant, "route": "sold"}[r.by]
	if r.IntN(10) > 0 || strings.HasPrefix(p.path, "/.well-known") { // a provider requires no token there
		p.credential = r.credentials[strings.Fields(r.identity)[0]][user]
	}
	return p
}

// send sends a request alone. Its client leaves if the backend holds it.
func (r *billRun) send(p *purchase) {
	usedUp := r.want[p.account] >= r.limit
	r.begin(p)
	r.finish(p)
	if refused := p.reason == "quota_exceeded"; refused != usedUp && (refused || r.isBillable(p)) {
		r.t.Errorf("%s: the last request ends with %q, and the quota has %v of %d\n%s", r.name, p.reason, r.want, r.limit, strings.Join(r.history, "\n"))
	}
}

// crowd fills the backend and its queue. The client of the waiting request leaves before or after its turn.
func (r *billRun) crowd() {
	var all []*purchase
	for i := range 3 {
		p := r.newPurchase("hold")
		p.host, p.path = strings.TrimPrefix(p.host, "v2."), fmt.Sprint("/hold/crowd", i)
		if os.Getenv("GRAPEVINE_FRONT") == "nethttp" { // net/http notices that a client has left only after the body
			p.method = "GET"
		}
		r.begin(p)
		if i == 1 {
			r.awaitQueued(p, r.name)
		} else {
			r.awaitProgress(p)
		}
		all = append(all, p)
		if p.hasResponse() && i < 2 {
			break
		}
	}
	if len(all) == 3 && r.IntN(2) == 0 {
		r.leave(all[1])
	}
	for _, p := range all {
		r.finish(p)
	}
}

// finish adds a request to the expected bill when it has ended, and checks its outcome.
func (r *billRun) finish(p *purchase) {
	r.end(p)
	if r.isBillable(p) && !r.unlimited {
		r.want[p.account]++
	}
	r.history = append(r.history, fmt.Sprintf("%s %s%s for %q, with credentials: %t: %d %s, at the backend: %t",
		p.method, p.host, p.path, p.account, p.credential != "", p.status, p.reason, p.atBackend.Load()))
	want := exchange.OutcomeServed
	switch {
	case p.credential == "" || strings.Contains(" quota_exceeded maintenance queue_full ", " "+p.reason+" "):
		want = exchange.OutcomeRefused
	case p.status == 0 && p.left:
		want = exchange.OutcomeAbandoned
	case p.status >= 500 || p.broken:
		want = exchange.OutcomeFailed
	}
	sharesStream := strings.Contains(p.path, "/stream/") && p.status == 200 && !p.atBackend.Load() && !r.backendless
	if p.outcome != want && !exemptSharedStream.If(sharesStream && p.outcome == exchange.OutcomeFailed) {
		r.t.Errorf("%s: the last request is %s, want %s\n%s", r.name, p.outcome, want, strings.Join(r.history, "\n"))
	}
}

func (r *billRun) isBillable(p *purchase) bool {
	return p.atBackend.Load() || p.status/100 == 2 || p.status == 404 && p.reason == ""
}
