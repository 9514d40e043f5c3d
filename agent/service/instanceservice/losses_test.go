package instanceservice

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream"
	"grapevine/internal/base/peer"
)

type reported = gateway.InstanceReport

// shopOn returns a gateway's report on the service shop, with the instances a and b on nodes of the same names.
func shopOn(node string, service gateway.ServiceReport, a, b reported) GatewayReport {
	a.ID, a.Owner = "a", "a"
	b.ID, b.Owner = "b", "b"
	service.ID = "shop"
	service.Instances = []reported{a, b}
	return GatewayReport{Node: node, Name: node, Services: []gateway.ServiceReport{service}}
}

func down() reported    { return reported{Evidence: upstream.Evidence{Down: "it is ejected"}} }
func failing() reported { return reported{Evidence: upstream.Evidence{Failing: "it fails"}} }

func wantLosses(t *testing.T, all Reports, r Removal, want string) {
	t.Helper()
	if got := strings.Join(all.Losses("shop", r), "; "); got != want {
		t.Errorf("got the losses %q, want %q", got, want)
	}
}

func TestLossesOnOneGateway(t *testing.T) {
	hosts := func(names ...spec.Host) reported { return reported{Hosts: names} }
	list := reported{Endpoints: map[string]string{"list": "GET /list"}}
	listAndPay := reported{Endpoints: map[string]string{"list": "GET /list", "pay": "POST /pay"}}
	for name, c := range map[string]struct {
		service        gateway.ServiceReport
		leaving, other reported
		want           string
	}{
		"an equal one stays":    {},
		"the other is down":     {other: down(), want: "shop (b, for gateway g: it is ejected)"},
		"the other fails":       {other: failing(), want: "shop (b, for gateway g: it fails)"},
		"the other is out":      {other: reported{Out: "its weight is 0"}, want: "shop (b, for gateway g: its weight is 0)"},
		"both are down":         {leaving: down(), other: down()},
		"both fail":             {leaving: failing(), other: failing()},
		"maintenance":           {service: gateway.ServiceReport{Idle: "maintenance"}, other: down()},
		"another version":       {leaving: reported{Version: "1"}, other: reported{Version: "2"}, want: "shop with the version 1"},
		"no version leaves":     {service: gateway.ServiceReport{DefaultVersion: "2"}, other: reported{Version: "2"}},
		"another path":          {leaving: reported{Path: "/a"}, other: reported{Path: "/b"}, want: "shop with the path /a"},
		"another parameter":     {leaving: reported{Path: "/a/{x}"}, other: reported{Path: "/a/{y}"}},
		"fewer hosts stay":      {leaving: hosts("a.test", "b.test"), other: hosts("a.test"), want: "shop for a.test and b.test"},
		"more hosts stay":       {leaving: hosts("a.test"), other: hosts("a.test", "b.test")},
		"all hosts leave":       {other: hosts("a.test"), want: "shop for all hosts"},
		"a token is needed":     {other: reported{NeedsToken: true}, want: "shop for clients without a token"},
		"fewer endpoints stay":  {leaving: listAndPay, other: list, want: "shop with the endpoint POST /pay"},
		"more endpoints stay":   {leaving: list, other: listAndPay},
		"all endpoints stay":    {leaving: list},
		"all endpoints leave":   {other: list, want: "shop for unlisted endpoints"},
		"an idle standby":       {leaving: reported{Standby: true, Path: "/a"}, other: reported{Path: "/b"}},
		"a standby that serves": {leaving: reported{Standby: true}, other: down(), want: "shop (b, for gateway g: it is ejected)"},
	} {
		t.Run(name, func(t *testing.T) {
			all := Reports{Gateways: []GatewayReport{shopOn("g", c.service, c.leaving, c.other)}}
			wantLosses(t, all, removalOf("a"), c.want)
		})
	}
}

func TestLossesOnTwoGateways(t *testing.T) {
	for name, c := range map[string]struct {
		otherOnG, otherOnH reported
		leavingNode        string
		want               string
	}{
		"one can't reach the other":       {otherOnH: down(), want: "shop (b, for gateway h: it is ejected)"},
		"that one leaves":                 {otherOnH: down(), leavingNode: "h"},
		"only a leaving one reaches it":   {otherOnG: down(), leavingNode: "h", want: "shop (b, for gateway g: it is ejected)"},
		"failures count on all":           {otherOnH: failing(), leavingNode: "h", want: "shop (b, for gateway g: it fails)"},
		"the other's node leaves as well": {leavingNode: "b", want: "shop (b, for gateway g: its node is drained, or doesn't answer)"},
	} {
		t.Run(name, func(t *testing.T) {
			all := Reports{Gateways: []GatewayReport{
				shopOn("g", gateway.ServiceReport{}, reported{}, c.otherOnG),
				shopOn("h", gateway.ServiceReport{}, reported{}, c.otherOnH),
			}}
			r := removalOf("a")
			r.Stays = func(node string) bool { return node != c.leavingNode }
			wantLosses(t, all, r, c.want)
		})
	}
}

func TestLastUsable(t *testing.T) {
	for name, c := range map[string]struct {
		a, b reported
		want []string
	}{
		"two equal ones":  {},
		"one is down":     {b: down(), want: []string{"a"}},
		"two versions":    {a: reported{Version: "1"}, b: reported{Version: "2"}, want: []string{"a", "b"}},
		"both are out":    {a: reported{Out: "it is draining"}, b: reported{Out: "it is draining"}},
		"only one is out": {a: reported{Out: "it is draining"}, want: []string{"b"}},
	} {
		all := Reports{Gateways: []GatewayReport{shopOn("g", gateway.ServiceReport{}, c.a, c.b)}}
		if got := all.lastUsable("shop"); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestQuestionsAreLimited(t *testing.T) {
	for name, q := range map[string]Question{
		"services":  {Services: make([]string, maxNames+1)},
		"clusters":  {Clusters: make([]string, maxNames+1)},
		"addresses": {Addresses: make([]netip.Addr, maxAddresses+1)},
	} {
		if _, err := q.admitted(t.Context()); err == nil {
			t.Errorf("a question with too many %s is admitted", name)
		}
	}
	q := Question{Services: []string{"shop", "shop"}, Clusters: []string{"db"}, Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}}
	got, err := q.admitted(peer.WithReadOnlyCaller(t.Context()))
	if err != nil || !slices.Equal(got.Services, []string{"shop"}) {
		t.Errorf("a read-only edge may ask about the services %v, with the error %v; want shop once", got.Services, err)
	}
	if got.Clusters != nil || got.Addresses != nil {
		t.Errorf("a read-only edge may ask about the clusters %v and the addresses %v", got.Clusters, got.Addresses)
	}
}
