package announcing_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"grapevine/agent/announcing"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// ranked announces ROUTE/INSTANCE for some hosts, and checks its stored ranks.
func (n *node) ranked(name, hosts, want string) *announcing.Lease {
	n.t.Helper()
	route, id, _ := strings.Cut(name, "/")
	list, _ := json.Marshal(strings.Fields(hosts))
	a, err := announcing.Parse(fmt.Appendf(nil, `{"routeId":%q,"instanceId":%q,"hosts":%s,"path":"/x/{**%s}","address":"http://10.0.0.5:80"}`, route, id, list, route))
	if err != nil {
		n.t.Fatal(err)
	}
	lease, _, err := n.Announce(n.t.Context(), a, "")
	if err != nil {
		n.t.Fatal(err)
	}
	entry, _ := n.store.View().Get(a.Key)
	decoded, err := spec.DecodeStored(string(a.Key), entry.Value)
	if err != nil {
		n.t.Fatal(err)
	}
	var got []string
	for _, r := range decoded.Value.(*spec.Instance).Ranks {
		got = append(got, strings.TrimSuffix(fmt.Sprintf("%s=%d%s", r.Route, r.Rank, r.Hosts), "[]"))
	}
	if got := strings.Join(got, " "); got != want {
		n.t.Errorf("%s has the ranks %q, want %q", name, got, want)
	}
	return lease
}

// restartWith replaces the leases, as a restart of the agent does.
func (n *node) restartWith(o announcing.Options) {
	n.Leases.Close()
	o.Node, o.Own, o.Store, o.Gateways, o.Logger = self, n.own, n.store, n.gateways, quiet()
	n.Leases = announcing.New(o)
	n.t.Cleanup(n.Leases.Close)
}

func TestRanksOutlastDeploysAndRestarts(t *testing.T) {
	for _, hosts := range []string{"", "a.test", "a.test *.b.test"} {
		bubble(t, func(t *testing.T, n *node) {
			shop := n.ranked("shop/1", hosts, "")
			wiki := n.ranked("wiki/1", hosts, "shop=0 wiki=1")
			billing := n.ranked("billing/1", hosts, "shop=0 wiki=1 billing=2")
			next := n.ranked("shop/2", hosts, "")
			shop.Close()
			next.Close()
			wiki.Close()
			n.ranked("billing/2", hosts, "shop=0 wiki=1 billing=2")
			billing.Close()
			n.ranked("blog/1", hosts, "billing=2 blog=3")
			n.ranked("wiki/2", hosts, "wiki=1")
			n.ranked("shop/3", hosts, "")
		})
	}
}

func TestRanksAreForOneHostAndPath(t *testing.T) {
	bubble(t, func(t *testing.T, n *node) {
		n.announce("other-path", `,"hosts":["a.test"]`)
		n.ranked("wiki/1", "a.test", "")
		n.ranked("blog/1", "b.test", "")
		n.ranked("billing/1", "a.test", "wiki=0 billing=1")
		n.ranked("wiki/2", "a.test b.test", "blog=0[b.test] wiki=1[b.test]")
	})
}

func TestRanksOfOtherServicesAreLimited(t *testing.T) {
	bubble(t, func(t *testing.T, n *node) {
		var earlier []string
		n.ranked("s0/1", "", "")
		for i := 1; i < 12; i++ {
			earlier = append(earlier, fmt.Sprintf("s%d=%[1]d", i-1))
			n.ranked(fmt.Sprintf("s%d/1", i), "", fmt.Sprintf("%s s%d=%[2]d", strings.Join(earlier[:min(i, 8)], " "), i))
		}
	})
}

func TestNewInstanceWaitsWhileTheNodeCatchesUp(t *testing.T) {
	bubble(t, func(t *testing.T, n *node) {
		n.ranked("wiki/1", "a.test", "")
		began := time.Now()
		n.restartWith(announcing.Options{CatchingUp: func() bool { return time.Since(began) < time.Second }})
		n.ranked("wiki/1", "a.test", "")
		if waited := time.Since(began); waited > 0 {
			t.Errorf("a known instance has waited for %s", waited)
		}
		time.AfterFunc(time.Second/2, func() { _ = n.own.Put("gateway/instances/shop/1", []byte(`{"path":"/x/{**r}","tunnel":true}`)) })
		n.ranked("billing/1", "", "shop=0 billing=1")
	})
}

func TestInvalidRanksAndPlaceholders(t *testing.T) {
	for more, want := range map[string]string{`"ranks":[{"route":"shop"}]`: "can only be set by the agent", `"starting":true`: "neither an address nor a tunnel"} {
		_, err := announcing.Parse([]byte(`{"routeId":"shop","path":"/shop","address":"http://10.0.0.5:80",` + more + `}`))
		testutil.Contains(t, fmt.Sprint(err), want)
	}
}

func TestRecordKeepsTheRankOfAServiceThatIsExpectedBack(t *testing.T) {
	for state, want := range map[string]string{"down": "shop=0 blog=1", "maintained": "shop=0 blog=1", "referenced": ""} {
		bubble(t, func(t *testing.T, n *node) {
			const key = plan.ServicePrefix + "shop"
			n.ranked("other/1", "b.test", "")
			gatewaytest.Apply(t, n.store, kv.Put(key, fmt.Appendf(nil, `{"route":{"hosts":["a.test"],"path":"/x/{**r}","cluster":"shop"},%q:true}`, state)))
			n.ranked("blog/1", "a.test", want).Close()
			gatewaytest.Apply(t, n.store, kv.Put(key, []byte(`{"ended":1}`)))
			n.ranked("blog/2", "a.test", "")
		})
	}
}
