package gateway

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"grapevine/gateway/announced/endpoints"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/kvtest"
	"grapevine/internal/testing/testseed"
	"grapevine/kv"
)

// sharedClusters has a route for each way to use a cluster.
const sharedClusters = `
config:
  auth: {providers: {main: {authority: 'https://issuer.test', audience: a}}}
secrets:
  key: {value: hidden}
clusters:
  app: {}
  listed: {destinations: {a: 'http://file:1'}}
routes:
  plain: {path: /plain, cluster: app}
  replaced: {path: /replaced, cluster: listed}
  split: {path: /split, split: [{cluster: app, weight: 1}, {cluster: listed, weight: 1}]}
  optional: {path: /optional, split: [{cluster: app, weight: 1, optional: true}, {cluster: listed, weight: 1}]}
  secret: {path: /secret, cluster: app, transforms: {request: {set: {X-Key: 'secret:key'}}}}
  cached: {path: /cached, cluster: app, cache: {}}
  asks: {path: /asks, backends: ['http://own:1'], forwardAuth: {cluster: app}}
  asks-listed: {path: /asks-listed, backends: ['http://own:1'], forwardAuth: {cluster: listed}}
  copies: {path: /copies, backends: ['http://own:1'], mirror: {cluster: app, percent: 100}}
  copies-listed: {path: /copies-listed, backends: ['http://own:1'], mirror: {cluster: listed, percent: 100}}
`

type failer interface {
	Helper()
	Fatal(...any)
}

func noError(t failer, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// sharingNode is a gateway with sharedClusters, and the store to which its instances announce themselves.
type sharingNode struct {
	*Gateway
	store *kv.Store
	own   *kv.Own
}

func newSharingNode(t failer) sharingNode {
	static, err := spec.ParseFiles(spec.Input{Name: "f.yaml", Data: []byte(sharedClusters)})
	noError(t, err)
	store, err := kv.Open(kv.Options{})
	noError(t, err)
	own, err := store.Own("node1")
	noError(t, err)
	g := New(Options{Source: store, Keeper: store, Static: static})
	noError(t, g.Load())
	return sharingNode{g, store, own}
}

func (n sharingNode) close() {
	n.Close()
	n.store.Close()
}

// announce adds an instance with a number to a service. fields begins with a comma, or is empty.
func (n sharingNode) announce(service string, number int, fields string) error {
	return n.own.Put(instanceKey(service, number), fmt.Appendf(nil, `{"path":"/%s/{**rest}","address":"http://%[1]s:%d"%s}`, service, number, fields))
}

func instanceKey(service string, number int) kv.Key {
	return kv.Key(fmt.Sprint(plan.InstancePrefix, service, "/", number))
}

// Routes that a change of instances doesn't rebuild still equal routes that are built from nothing.
func TestSharedClustersFromChanges(t *testing.T) {
	t.Parallel()
	testseed.Check(t, func(t *rapid.T) {
		n := newSharingNode(t)
		defer n.close()
		for range rapid.IntRange(1, 16).Draw(t, "steps") {
			service, number := rapid.SampledFrom([]string{"app", "listed"}).Draw(t, "service"), rapid.IntRange(1, 3).Draw(t, "instance")
			switch rapid.IntRange(0, 8).Draw(t, "what") {
			case 0, 1:
				noError(t, n.announce(service, number, ""))
			case 2:
				noError(t, n.announce(service, number, rapid.SampledFrom([]string{
					`,"requireAuth":true`, `,"requireAuth":true,"claims":[{"type":"role"}]`, `,"pathRemovePrefix":"/` + service + `"`, `,"hosts":["a.test"]`,
					`,"weight":0`,
				}).Draw(t, "fields")))
			case 3:
				noError(t, n.announce(service, number, n.storeEndpoints(t, service, rapid.Bool().Draw(t, "protected"))))
			case 4:
				noError(t, kvtest.Drain(n.store, n.own, instanceKey(service, number)))
			case 5, 6:
				noError(t, n.own.Withdraw(instanceKey(service, number)))
			case 7:
				write(t, n.store, kv.Key(plan.MaintenanceKey+"/"+service), rapid.SampledFrom([]string{"", `{"enabled":true}`}).Draw(t, "maintenance"))
			case 8:
				write(t, n.store, kv.Key(plan.RoutePrefix+"a-"+service), rapid.SampledFrom([]string{
					"", `{"path":"/a","cache":{},"cluster":"` + service + `"}`,
				}).Draw(t, "route"))
			}
			n.refresh()
			anew := plan.New(n.live, new(*n.static), n.store.View(), n.environment()) // a new file causes a full rebuild
			samePlan(t, n.live, anew)
			table, _ := New(Options{}).compile(nil, anew)
			table.windows = n.Table().windows // they come from the store
			sameTable(t, n.Table(), table)
			checkRefs(t, n.live)
		}
	})
}

// storeEndpoints stores a list with one endpoint, and returns the field with which an instance refers to it.
func (n sharingNode) storeEndpoints(t failer, service string, protected bool) string {
	list := fmt.Appendf(nil, `[{"method":"GET","path":"/x","requireAuth":%t}]`, protected)
	at := endpoints.Location{Route: service, Digest: endpoints.Digest(list), Owner: "node1"}
	for _, part := range at.Split(list) {
		noError(t, n.own.Put(part.Key, part.Value))
	}
	return fmt.Sprintf(`,"endpointsDigest":%q`, at.Digest)
}

// checkRefs checks that the routes have the same references as their clusters, because callers compare them.
func checkRefs(t *rapid.T, p *plan.Plan) {
	for key, v := range p.Results.Under(plan.RoutePrefix) {
		for _, ref := range v.Route.Forwards() {
			if p.Resolve(ref).Ref != ref {
				t.Fatalf("%s refers to an earlier version of cluster %s", key, ref.ID)
			}
		}
	}
}

func TestInstancesAndMaintenancesRebuildNoOtherRoutes(t *testing.T) {
	n := newSharingNode(t)
	defer n.close()
	maintain := func(value string) error {
		commit, _, err := n.store.View().Resolve(kv.Txn{Then: []kv.Op{kv.Put(plan.MaintenanceKey+"/app", []byte(value))}})
		noError(t, err)
		return n.store.Merge(commit)
	}
	ofSource := []string{"app", "asks", "copies", "optional", "secret"}
	for _, step := range []struct {
		name      string
		change    func() error
		addresses []string
		rebuilt   []string
	}{
		{name: "first instance", change: func() error { return n.announce("app", 1, "") }, addresses: []string{"http://app:1"}, rebuilt: ofSource},
		{name: "second instance", change: func() error { return n.announce("app", 2, "") }, addresses: []string{"http://app:1", "http://app:2"}, rebuilt: []string{"app"}},
		{name: "maintenance on", change: func() error { return maintain(`{"enabled":true}`) }, addresses: []string{"http://app:1", "http://app:2"}},
		{name: "maintenance off", change: func() error { return maintain(`{"enabled":false}`) }, addresses: []string{"http://app:1", "http://app:2"}},
		{name: "one leaves", change: func() error { return n.own.Withdraw(instanceKey("app", 1)) }, addresses: []string{"http://app:2"}, rebuilt: []string{"app"}},
		{name: "the last leaves", change: func() error { return n.own.Withdraw(instanceKey("app", 2)) }, rebuilt: ofSource},
	} {
		addressesIn := func(table *Table) []string {
			return addressesOf(table.routes.Get(plan.RoutePrefix + "plain").liveCluster(table).Planned)
		}
		before := n.Table()
		earlier := addressesIn(before)
		noError(t, step.change())
		n.refresh()
		var rebuilt []string
		for key, r := range n.Table().routes.Under("") {
			if r != before.routes.Get(key) {
				rebuilt = append(rebuilt, r.id)
			}
		}
		if got := addressesIn(n.Table()); !slices.Equal(rebuilt, step.rebuilt) || !slices.Equal(got, step.addresses) {
			t.Errorf("%s: rebuilt %v, destinations %v; want %v and %v", step.name, rebuilt, got, step.rebuilt, step.addresses)
		}
		if got := addressesIn(before); !slices.Equal(got, earlier) {
			t.Errorf("%s: a request with the previous table now has the destinations %v; want %v", step.name, got, earlier)
		}
	}
}
