package gateway_test

import (
	"net/netip"
	"strings"
	"testing"

	"grapevine/internal/feature/discovery"
	"grapevine/internal/feature/discovery/lists"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

const inConsul = `"discover":{"consul":{"service":"shop"}}`

// found returns an instance whose backend and version are named after it.
func found(t *testing.T, id string, status discovery.Status) discovery.Instance {
	address := netip.MustParseAddrPort(strings.TrimPrefix(backend(t, id), "http://"))
	return discovery.Instance{ID: id, Host: address.Addr().String(), Port: address.Port(), Weight: 1, Status: status, Version: id}
}

// discover stores a list for inConsul, and waits until it is live.
func (a *announcer) discover(stamp int64, instances ...discovery.Instance) {
	a.t.Helper()
	list, err := lists.New(instances, func(netip.AddrPort) bool { return false })
	if err != nil {
		a.t.Fatal(err)
	}
	head := lists.Copy{Owner: ownNode, List: list.At(stamp), Current: true}.Entries("consul shop")[0]
	a.do(a.own.Put(head.Key, head.Value))
}

func TestDiscoveredInstancesAreUsedByStatus(t *testing.T) {
	f := start(t, `{routes: {r: {path: /r, cluster: shop}}, clusters: {shop: {discover: {consul: shop}, versions: on}}}`)
	a := announceTo(t, f)
	f.get("/r").wantProblem(t, 503, "no_destination")
	list := []discovery.Instance{found(t, "a", discovery.Healthy), found(t, "b", discovery.Degraded), found(t, "c", discovery.Draining), found(t, "d", discovery.Unhealthy)}
	for i, want := range list[:3] {
		a.discover(int64(i+1), list[i:]...)
		for range 4 {
			if got := f.get("/r").seen(t).Backend; got != want.ID {
				t.Errorf("got instance %s, want %s", got, want.ID)
			}
		}
	}
	a.discover(4, list[3])
	f.get("/r").wantProblem(t, 503, "no_destination")

	a.discover(5, list[0], found(t, "e", discovery.Healthy))
	a.do(a.own.WithdrawAll()) // as a node that leaves does
	for range 4 {
		if got := f.get("/r", "X-Api-Version: e").seen(t).Backend; got != "e" {
			t.Errorf("got instance %s for version e", got)
		}
	}
}

func TestAnnouncementDoesNotReachADiscoveringCluster(t *testing.T) {
	f := start(t, `routes: {shop: {path: /shop, respond: {body: file}}}`)
	a := announceTo(t, f)
	a.announce("shop/x", "/open", backend(t, "announced"))
	f.get("/open").seen(t)
	f.put("gateway/clusters/shop", `{`+inConsul+`}`)
	f.put("gateway/routes/r", `{"path":"/r","cluster":"shop"}`)
	a.discover(1, found(t, "a", discovery.Healthy))
	if open, file, got := f.get("/open").StatusCode, f.get("/shop").StatusCode, f.get("/r").seen(t).Backend; open != 404 || file != 200 || got != "a" {
		t.Errorf("got %d for the announced route, %d for that of the file, and instance %s; want 404, 200 and a", open, file, got)
	}
	testutil.Contains(t, f.gateway.Instances()[0].Why, "cluster shop discovers its instances")
	f.put("gateway/clusters/shop", `{}`)
	f.get("/open").seen(t)
}

func TestSecretIsSentOnlyToListedDiscoveringClusters(t *testing.T) {
	f := startWithSecret(t, `clusters: {shop: {discover: {consul: shop}}}`)
	f.put("gateway/routes/r", `{"path":"/r","cluster":"shop",`+withSecret+`}`)
	announceTo(t, f).discover(1, found(t, "a", discovery.Healthy))
	f.get("/r").wantProblem(t, 503, "route_quarantined")
	f.put("gateway/clusters/shop", `{`+inConsul+`,"allowSecrets":["secret:api"]}`)
	if got := f.get("/r").seen(t); got.Header.Get("X-Key") != "hunter2" {
		t.Errorf("got %+v", got)
	}
}

func TestPrioritiesAreUsedInOrder(t *testing.T) {
	f := start(t, `{routes: {r: {path: /r, cluster: shop}}, clusters: {shop: {discover: {consul: shop}}}}`)
	list := []discovery.Instance{found(t, "a", discovery.Healthy), found(t, "b", discovery.Healthy), found(t, "c", discovery.Healthy)}
	list[0].Priority, list[1].Priority, list[2].Priority = 30, 20, 30
	for _, id := range []string{"x", "y", "z", "zz"} { // enough for a panic
		dead := netip.MustParseAddrPort(porttest.Reserve(t))
		list = append(list, discovery.Instance{ID: id, Host: dead.Addr().String(), Port: dead.Port(), Weight: 1, Priority: 10})
	}
	announceTo(t, f).discover(1, list...)
	for range 30 {
		if got := f.get("/r").seen(t).Backend; got != "b" {
			t.Fatalf("got instance %s, want b", got)
		}
	}
}

func TestAffinityLeavesATerminatingInstance(t *testing.T) {
	f := start(t, `{routes: {r: {path: /r, cluster: shop}}, clusters: {shop: {discover: {consul: shop}, affinity: {cookie: c}}}}`)
	a, old := announceTo(t, f), found(t, "a", discovery.Healthy)
	a.discover(1, old)
	cookie, _, _ := strings.Cut(f.get("/r").Header.Get("Set-Cookie"), ";")
	next := found(t, "b", discovery.Healthy)
	for stamp, want := range []string{"a", "b"} {
		a.discover(int64(stamp+2), old, next)
		if got := f.get("/r", "Cookie: "+cookie).seen(t).Backend; got != want {
			t.Errorf("got instance %s, want %s", got, want)
		}
		old.Status = discovery.Draining
	}
}
