package api_test

import (
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	promtest "github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/prometheus/common/expfmt"

	"grapevine/agent/announcing"
	"grapevine/agent/service/instanceservice"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// announce announces the instance SERVICE/ID with further fields.
func (n *node) announce(name, fields string) *announcing.Lease {
	n.t.Helper()
	service, id, _ := strings.Cut(name, "/")
	a, err := announcing.Parse([]byte(`{"routeId":"` + service + `","instanceId":"` + id + `","path":"/` + service + `",` + fields + `}`))
	if err != nil {
		n.t.Fatal(err)
	}
	lease, _, err := n.leases.Announce(n.t.Context(), a, "")
	if err != nil {
		n.t.Fatal(err)
	}
	return lease
}

func TestTargets(t *testing.T) {
	n := startNode(t)
	n.announce("search-web/a", `"address":"https://[2001:db8::1]","version":"1.2.0","region":"eu"`)
	n.announce("shop/b", `"address":"http://127.0.0.1:9000","status":"unhealthy"`)
	n.announce("shop/c", `"address":"http://app.test"`)
	n.announce("shop/d", `"tunnel":true`)
	n.announce("shop/e", `"starting":true`)
	want[instanceservice.DrainResult](t, n.socket.do("POST", "/v1/instances/shop/c/drain", ""), 200)

	var got []string
	targets := want[[]instanceservice.Target](t, n.tcp.do("GET", "/targets", ""), 200)
	for _, target := range targets {
		got = append(got, strings.Join(target.Targets, ",")+" "+target.Labels["__meta_grapevine_state"])
	}
	if want := []string{"[2001:db8::1]:443 healthy", "127.0.0.1:9000 unhealthy", "app.test:80 draining"}; !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
	labels := map[string]string{
		"__scheme__": "https", "__meta_grapevine_service": "search-web", "__meta_grapevine_instance": "a", "__meta_grapevine_node": "test",
		"__meta_grapevine_version": "1.2.0", "__meta_grapevine_region": "eu", "__meta_grapevine_state": "healthy",
	}
	if !maps.Equal(targets[0].Labels, labels) {
		t.Errorf("got %v, want %v", targets[0].Labels, labels)
	}
	for _, token := range []string{searchTeam, `{"name":"plain","role":"read","prefixes":["gateway/routes/search-*"]}`} {
		if own := want[[]instanceservice.Target](t, n.tcp.do("GET", "/targets", "", n.token(token)), 200); len(own) != 1 || !maps.Equal(own[0].Labels, labels) {
			t.Errorf("%s gets %v", token, own)
		}
	}
}

func TestTargetsOfOtherNodes(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	other, err := store.Own("other")
	if err != nil {
		t.Fatal(err)
	}
	for id, address := range map[kv.Key]string{"a": "http://10.0.0.6:81", "b": "http://localhost:82", "c": "http://[::1]:83", "d": "unix:///run/shop.sock"} {
		if err := other.Put("gateway/instances/shop/"+id, []byte(`{"path":"/shop","address":"`+address+`"}`)); err != nil {
			t.Fatal(err)
		}
	}
	n := startNode(t, func(s *setup) { s.Store = store })
	if targets := want[[]instanceservice.Target](t, n.tcp.do("GET", "/targets", ""), 200); len(targets) != 1 || targets[0].Targets[0] != "10.0.0.6:81" {
		t.Errorf("got %v", targets)
	}
}

func wantInstances(t *testing.T, c prometheus.Collector, want ...string) {
	t.Helper()
	text, err := promtest.CollectAndFormat(c, expfmt.TypeTextPlain, "grapevine_service_instances")
	var got []string
	for line := range strings.Lines(string(text)) {
		if series, found := strings.CutPrefix(line, "grapevine_service_instances"); found {
			got = append(got, strings.TrimSpace(series))
		}
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestInstancesAreCountedWithinTheLimit(t *testing.T) {
	n := startNode(t, newTrio().in, func(s *setup) { s.bare = true })
	collector := n.api.Instances().Collector(1, slog.New(slog.DiscardHandler))
	first := n.announce("shop/a", `"tunnel":true,"status":"unhealthy"`)
	n.announce("stock/a", `"starting":true`)
	wantInstances(t, collector, `{service="shop",state="healthy"} 0`, `{service="shop",state="unhealthy"} 1`)

	// New services don't take the label, although they come first in the alphabet.
	n.announce("a/a", `"address":"http://10.0.0.1"`)
	n.announce("b/a", `"address":"http://10.0.0.2"`)
	wantInstances(t, collector, `{service="(other)",state="healthy"} 2`, `{service="shop",state="healthy"} 0`, `{service="shop",state="unhealthy"} 1`)

	first.Withdraw()
	n.announce("c/a", `"address":"http://10.0.0.3"`)
	wantInstances(t, collector, `{service="(other)",state="healthy"} 2`, `{service="c",state="healthy"} 1`)
}

func TestServiceWithoutInstancesIsCountedAsZero(t *testing.T) {
	n := startNode(t)
	lease := announced(n)
	testutil.Eventually(t, "the service", func() bool { return len(n.gateway.Table().Services()) == 1 })
	lease.Withdraw()
	wantInstances(t, n.api.Instances().Collector(0, slog.New(slog.DiscardHandler)), `{service="shop",state="healthy"} 0`)
}
