package controller

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/discovery"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

func TestKeysFollowResources(t *testing.T) {
	f := newFixture(t)
	f.o.PublishedService = kuberoutes.Name{Namespace: "shop", Name: "lb"}
	f.put("services", "lb", `{"status":{"loadBalancer":{"ingress":[{"ip":"192.0.2.7"}]}}}`)
	f.thing("a", route("a", "one"))
	f.run()
	f.awaitStatus("a", "accepted 192.0.2.7")
	if e, _ := f.o.Store.View().Get("gateway/routes/a"); e.By != kv.ByOn(Author, "a") || e.Message != "Thing shop/a" {
		t.Errorf("the history has %q and %q", e.By, e.Message)
	}
	f.thing("a", route("a", "two"))
	f.awaitKey("routes/a", "two")

	f.write(kv.Delete("gateway/routes/a"))
	f.awaitKey("routes/a", "two")
	f.write(kv.Put("gateway/routes/a", []byte(`{"managedBy":"Thing shop/a","path":"/x","respond":{}}`)))
	f.awaitKey("routes/a", "two")

	f.delete("a")
	f.awaitKey("routes/a", "")
}

func TestOnlyDifferencesAreWritten(t *testing.T) {
	f := newFixture(t)
	keys := route("a", "one") + `,"secrets/s":{"value":"hunter2"}`
	f.thing("a", keys)
	_, stop := f.run()
	f.awaitStatus("a", "accepted")
	sealed, rev := f.value("secrets/s"), f.o.Store.View().Rev()
	if strings.Contains(sealed, "hunter2") || !strings.Contains(sealed, "sealed/") {
		t.Errorf("the secret is stored as %s", sealed)
	}
	stop()
	f.thing("a", keys) // without its status
	f.run()
	f.awaitStatus("a", "accepted")
	if now := f.o.Store.View().Rev(); now != rev {
		t.Errorf("the second controller has written revision %s", now)
	}
	f.thing("a", `"secrets/s":{"value":"hunter3"}`)
	f.awaitKey("routes/a", "")
	if f.value("secrets/s") == sealed {
		t.Error("the secret has not changed")
	}
}

func TestInvalidResourceAffectsOnlyItself(t *testing.T) {
	f := newFixture(t)
	const own = `{"path":"/own","respond":{}}`
	f.write(kv.Put("gateway/routes/own", []byte(own)))
	f.write(kv.Put("gateway/clusters/private", []byte(`{"destinations":{"one":{"address":"http://127.0.0.1:1"}}}`)))
	f.thing("good", route("good", "hello"))
	f.thing("dangling", `"routes/dangling":{"path":"/d","cluster":"none"}`)
	f.thing("own", route("own", "taken"))
	f.thing("listener", `"routes/listener":{"path":"/l","backends":["http://localhost:9000"]}`)
	f.thing("cert", `"certs/c":{"cert":"-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----\n","key":"x"}`)
	f.put("things", "unreadable", `{"keys":1}`)
	f.run()
	for name, want := range map[string]string{
		"good": "accepted", "dangling": "no such cluster", "own": "an operator's key", "listener": "only an operator", "unreadable": "can't be read",
	} {
		f.awaitStatus(name, want)
	}
	for _, name := range []string{"dangling", "listener", "cert", "unreadable"} {
		f.awaitKey("routes/"+name, "503")
	}
	if f.value("routes/own") != own || strings.Contains(f.status("dangling"), "private") {
		t.Errorf("the operator's route is %s, and the status is %q", f.value("routes/own"), f.status("dangling"))
	}
	f.write(kv.Delete("gateway/routes/own"))
	f.awaitKey("routes/own", "taken")
}

func TestKeyThatAnOperatorUsesStays(t *testing.T) {
	f := newFixture(t)
	const cluster = `{"destinations":{"one":{"address":"http://127.0.0.1:1"}}}`
	f.thing("a", route("a", "one")+`,"clusters/used":`+cluster+`,"clusters/other":`+cluster)
	f.run()
	f.awaitStatus("a", "accepted")
	f.write(kv.Put("gateway/routes/own", []byte(`{"path":"/own","cluster":"used"}`)))
	f.delete("a")
	f.awaitKey("routes/a", "")
	if f.value("clusters/used") == "" || f.value("clusters/other") != "" {
		t.Errorf("the clusters are %q and %q", f.value("clusters/used"), f.value("clusters/other"))
	}
	f.write(kv.Delete("gateway/routes/own"))
	f.awaitKey("clusters/used", "")
}

func TestNothingIsDeletedWithoutAllLists(t *testing.T) {
	for _, c := range []struct {
		resource string
		status   int
	}{{"things", 403}, {"things", 401}, {"things", 503}, {"things", 429}, {"things", 404}, {"services", 404}, {customGroup, 403}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			f := newFixture(t)
			f.thing("a", route("a", "one"))
			_, stop := f.run()
			f.awaitStatus("a", "accepted")
			f.with(func() { f.refuse[c.resource] = c.status })
			f.await(http.StatusText(c.status), f.problem)
			f.delete("a")
			stop()
			f.run()
			f.await(http.StatusText(c.status), f.problem)
			if f.value("routes/a") == "" {
				t.Error("the route was deleted")
			}
			f.with(func() { clear(f.refuse) })
			f.awaitKey("routes/a", "")
			f.await("", f.problem)
		})
	}
}

func TestKindIsInstalledLater(t *testing.T) {
	f := newFixture(t)
	f.version = ""
	c, _ := f.run()
	f.await("true", func() string { return fmt.Sprint(c.Working()) })
	f.thing("a", route("a", "one"))
	f.with(func() { f.version = "v1" })
	f.awaitKey("routes/a", "one")
}

func TestWaitsUntilPrepared(t *testing.T) {
	f := newFixture(t)
	var ready atomic.Bool
	f.o.Prepare = func(context.Context) error {
		if !ready.Load() {
			return errors.New("an old node")
		}
		return nil
	}
	f.thing("a", route("a", "one"))
	f.run()
	if f.await("an old node", f.problem); f.value("routes/a") != "" {
		t.Error("the route was written")
	}
	ready.Store(true)
	f.awaitKey("routes/a", "one")
}

func TestStaleControllerUndoesNothing(t *testing.T) {
	f := newFixture(t)
	wanted := func(names ...string) []kuberoutes.Key {
		var keys []kuberoutes.Key
		for _, name := range names {
			keys = append(keys, kuberoutes.Key{Key: "gateway/routes/" + name, Value: &spec.Route{Meta: spec.Meta{ManagedBy: "x"}, Path: spec.Path("/" + name), Respond: &spec.Respond{}}})
		}
		return keys
	}
	stale, current := newKeys(&f.o), newKeys(&f.o)
	if err := current.write(t.Context(), wanted("new"), nil); err != nil {
		t.Fatal(err)
	}
	if err := stale.write(t.Context(), nil, nil); !errors.Is(err, errOvertaken) || f.value("routes/new") == "" {
		t.Errorf("after the write of another: %v", err)
	}

	// The other one creates and deletes a key while the write is on its way.
	slow := f.o
	slow.Propose = func(ctx context.Context, txn kv.Txn) (kv.Result, error) {
		if err := errors.Join(current.write(ctx, wanted("new", "gone"), nil), current.write(ctx, wanted("new"), nil)); err != nil {
			t.Error(err)
		}
		return f.o.Propose(ctx, txn)
	}
	if err := newKeys(&slow).write(t.Context(), wanted("new", "gone"), nil); !errors.Is(err, errConflict) || f.value("routes/gone") != "" {
		t.Errorf("during the writes of another: %v", err)
	}
}

func TestRouteWaitsForInstances(t *testing.T) {
	f := newFixture(t)
	discover := &spec.Discover{Kubernetes: &spec.KubernetesService{Service: "web"}}
	f.thing("a", `"routes/a":{"path":"/a","cluster":"c"},"clusters/c":`+string(spec.Encode(&spec.Cluster{Discover: discover})))
	f.run()
	f.awaitKey("clusters/c", "web")
	own, _ := f.o.Store.Own("a")
	if err := own.Put(discovery.Locate(discover.String()).Head("a"), []byte("{}")); err != nil {
		t.Fatal(err)
	}
	f.awaitKey("routes/a", "/a")
	route, _ := f.o.Store.View().Get("gateway/routes/a")
	if cluster, _ := f.o.Store.View().Get("gateway/clusters/c"); cluster.ModRev.Compare(route.ModRev) >= 0 {
		t.Errorf("the cluster has revision %s, and the route %s", cluster.ModRev, route.ModRev)
	}
}

func TestRouteWaitsUntilOtherNodesHaveTheInstances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, err := kv.Open(kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		var asked []kv.OwnerID
		k := newKeys(&Options{Store: store, AwaitOwned: func(ctx context.Context, owner kv.OwnerID) {
			asked = append(asked, owner)
			<-ctx.Done() // a gateway hangs
		}})
		own, _ := store.Own("finder")
		at := discovery.Locate("web")
		time.AfterFunc(time.Second, func() { _ = own.Put(at.Head("finder"), []byte("{}")) })
		began := time.Now()
		k.awaitLists(t.Context(), []discovery.Location{at})
		if took := time.Since(began); !slices.Equal(asked, []kv.OwnerID{"finder"}) || took != discoverTime {
			t.Errorf("it has waited %v for the keys of %q, want %v for those of finder", took, asked, discoverTime)
		}
	})
}

func TestOrderOfLargeChanges(t *testing.T) {
	f := newFixture(t)
	open, closed := &spec.Route{Path: "/", Cluster: "c"}, &spec.Route{Path: "/", Cluster: "c", IPAllowList: []spec.CIDR{"10.0.0.0/8"}}
	var changes []change
	add := func(key string, value any, deleted bool) {
		c, entry := change{want: &kuberoutes.Key{Value: value}}, &kv.Entry{Value: spec.Encode(value)}
		if c.Key, c.After = kv.Key("gateway/"+key), entry; deleted {
			c.Before, c.After, c.want = entry, nil, nil
		}
		changes = append(changes, c)
	}
	add("clusters/old", &spec.Cluster{}, true)
	add("routes/old-closed", closed, true)
	add("routes/old-open", open, true)
	for i := range kv.MaxTxnOps / 2 {
		add(fmt.Sprint("routes/open", i), open, false)
	}
	add("routes/closed", closed, false)
	add("clusters/c", &spec.Cluster{}, false)
	var keys []string
	for _, txn := range transactions(changes) {
		txn.Compare, txn.Then = append(txn.Compare, txn.Compare[0]), append(slices.Clip(txn.Then), txn.Then[0]) // like the fence
		if _, _, err := f.o.Store.View().Resolve(txn); err != nil {
			t.Error(err)
		}
		for _, op := range txn.Then[:len(txn.Then)-1] {
			keys = append(keys, strings.TrimRight(strings.TrimPrefix(string(op.Key), "gateway/"), "0123456789"))
		}
	}
	if got, want := strings.Join(slices.Compact(keys), " "), "clusters/c routes/closed routes/open routes/old-open routes/old-closed clusters/old"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestStatusesDontDelayKeys(t *testing.T) {
	f := newFixture(t)
	f.refuse["status"] = 403
	f.thing("a", route("a", "one"))
	f.run()
	f.await("Forbidden", f.problem)
	f.thing("b", route("b", "two"))
	f.awaitKey("routes/b", "two")
	f.delete("a")
	f.delete("b")
	f.await("", f.problem)
}

func TestEventsAreSentOnce(t *testing.T) {
	f := newFixture(t)
	sent := func() string {
		f.mu.Lock()
		defer f.mu.Unlock()
		return strings.Join(f.events, " ")
	}
	f.put("things", "a", `{"warning":"odd"}`)
	f.run()
	f.awaitStatus("a", "accepted")
	f.put("things", "b", `{"warning":"odd"}`)
	if f.await("b.", sent); strings.Count(sent(), "a.") != 1 {
		t.Errorf("the events are %s", sent())
	}
}

func TestPanicOfATranslationIsAProblem(t *testing.T) {
	f := newFixture(t)
	f.o.NewTranslator = func() func(kuberoutes.Input) kuberoutes.Output {
		return func(kuberoutes.Input) kuberoutes.Output { panic("on purpose") }
	}
	f.run()
	f.await("internal error", f.problem)
}

func TestKnownValuesAreNotEncodedAgain(t *testing.T) {
	f := newFixture(t)
	encoded := 0
	f.o.Refuses = func(netip.AddrPort) bool { encoded++; return false }
	var wanted []kuberoutes.Key
	k := newKeys(&f.o)
	for i := range 5 {
		route := &spec.Route{Meta: spec.Meta{ManagedBy: "x"}, Path: "/", Backends: []spec.Address{"http://127.0.0.1:1"}}
		wanted = append(wanted, kuberoutes.Key{Key: fmt.Sprint("gateway/routes/r", i), Value: route})
		if err := k.write(t.Context(), wanted, nil); err != nil || encoded != len(wanted) {
			t.Fatalf("%d routes were encoded %d times: %v", len(wanted), encoded, err)
		}
	}
}
