package backends_test

import (
	"net/netip"
	"strings"
	"testing"

	"grapevine/gateway/discovery"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

const inConsul = `"discover":{"consul":{"service":"shop"}}`

// found returns an instance whose backend and version are named after it.
func found(t *testing.T, id string, status discovery.Status) discovery.Instance {
	address := netip.MustParseAddrPort(strings.TrimPrefix(gatewaytest.Backend(t, id), "http://"))
	return discovery.Instance{ID: id, Host: address.Addr().String(), Port: address.Port(), Weight: 1, Status: status, Version: id}
}

// discover stores a list for inConsul, and waits until it is live.
func discover(a *gatewaytest.Announcer, stamp int64, instances ...discovery.Instance) {
	a.T.Helper()
	list, err := discovery.NewList(instances, func(netip.AddrPort) bool { return false })
	if err != nil {
		a.T.Fatal(err)
	}
	head := discovery.Copy{Owner: gatewaytest.OwnNode, List: list.At(stamp), Current: true}.Entries("consul shop")[0]
	a.Do(a.Own.Put(head.Key, head.Value))
}

func TestDiscoveredInstancesAreUsedByStatus(t *testing.T) {
	f := gatewaytest.Start(t, `{routes: {r: {path: /r, cluster: shop}}, clusters: {shop: {discover: {consul: shop}, versions: on}}}`)
	a := gatewaytest.AnnounceTo(t, f)
	f.Get("/r").WantProblem(t, 503, "no_destination")
	list := []discovery.Instance{found(t, "a", discovery.Healthy), found(t, "b", discovery.Degraded), found(t, "c", discovery.Draining), found(t, "d", discovery.Unhealthy)}
	for i, want := range list[:3] {
		discover(a, int64(i+1), list[i:]...)
		for range 4 {
			if got := f.Get("/r").Seen(t).Backend; got != want.ID {
				t.Errorf("got instance %s, want %s", got, want.ID)
			}
		}
	}
	discover(a, 4, list[3])
	f.Get("/r").WantProblem(t, 503, "no_destination")

	discover(a, 5, list[0], found(t, "e", discovery.Healthy))
	a.Do(a.Own.WithdrawAll()) // as a node that leaves does
	for range 4 {
		if got := f.Get("/r", "X-Api-Version: e").Seen(t).Backend; got != "e" {
			t.Errorf("got instance %s for version e", got)
		}
	}
}

func TestAnnouncementDoesNotReachADiscoveringCluster(t *testing.T) {
	f := gatewaytest.Start(t, `routes: {shop: {path: /shop, respond: {body: file}}}`)
	a := gatewaytest.AnnounceTo(t, f)
	a.Announce("shop/x", "/open", gatewaytest.Backend(t, "announced"))
	f.Get("/open").Seen(t)
	f.Put("gateway/clusters/shop", `{`+inConsul+`}`)
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"shop"}`)
	discover(a, 1, found(t, "a", discovery.Healthy))
	if open, file, got := f.Get("/open").StatusCode, f.Get("/shop").StatusCode, f.Get("/r").Seen(t).Backend; open != 404 || file != 200 || got != "a" {
		t.Errorf("got %d for the announced route, %d for that of the file, and instance %s; want 404, 200 and a", open, file, got)
	}
	testutil.Contains(t, f.Gateway.Instances()[0].Why, "cluster shop discovers its instances")
	f.Put("gateway/clusters/shop", `{}`)
	f.Get("/open").Seen(t)
}

func TestSecretIsSentOnlyToListedDiscoveringClusters(t *testing.T) {
	f := gatewaytest.StartWithSecret(t, `clusters: {shop: {discover: {consul: shop}}}`)
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"shop",`+gatewaytest.WithSecret+`}`)
	discover(gatewaytest.AnnounceTo(t, f), 1, found(t, "a", discovery.Healthy))
	f.Get("/r").WantProblem(t, 503, "route_quarantined")
	f.Put("gateway/clusters/shop", `{`+inConsul+`,"allowSecrets":["secret:api"]}`)
	if got := f.Get("/r").Seen(t); got.Header.Get("X-Key") != "hunter2" {
		t.Errorf("got %+v", got)
	}
}

func TestPrioritiesAreUsedInOrder(t *testing.T) {
	f := gatewaytest.Start(t, `{routes: {r: {path: /r, cluster: shop}}, clusters: {shop: {discover: {consul: shop}}}}`)
	list := []discovery.Instance{found(t, "a", discovery.Healthy), found(t, "b", discovery.Healthy), found(t, "c", discovery.Healthy)}
	list[0].Priority, list[1].Priority, list[2].Priority = 30, 20, 30
	for _, id := range []string{"x", "y", "z", "zz"} { // enough for a panic
		dead := netip.MustParseAddrPort(porttest.Reserve(t))
		list = append(list, discovery.Instance{ID: id, Host: dead.Addr().String(), Port: dead.Port(), Weight: 1, Priority: 10})
	}
	discover(gatewaytest.AnnounceTo(t, f), 1, list...)
	for range 30 {
		if got := f.Get("/r").Seen(t).Backend; got != "b" {
			t.Fatalf("got instance %s, want b", got)
		}
	}
}

func TestAffinityLeavesATerminatingInstance(t *testing.T) {
	f := gatewaytest.Start(t, `{routes: {r: {path: /r, cluster: shop}}, clusters: {shop: {discover: {consul: shop}, affinity: {cookie: c}}}}`)
	a, old := gatewaytest.AnnounceTo(t, f), found(t, "a", discovery.Healthy)
	discover(a, 1, old)
	cookie, _, _ := strings.Cut(f.Get("/r").Header.Get("Set-Cookie"), ";")
	next := found(t, "b", discovery.Healthy)
	for stamp, want := range []string{"a", "b"} {
		discover(a, int64(stamp+2), old, next)
		if got := f.Get("/r", "Cookie: "+cookie).Seen(t).Backend; got != want {
			t.Errorf("got instance %s, want %s", got, want)
		}
		old.Status = discovery.Draining
	}
}
