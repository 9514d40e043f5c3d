package gatewayapi

import (
	"fmt"
	"slices"
	"testing"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
)

// newSharedFixture has no range, and the Service of the chart.
func newSharedFixture(t *testing.T) *fixture {
	f := newFixture(t)
	f.put(kuberoutes.Services, "grapevine/grapevine", `spec:{ports:[{name:'http',port:80},{name:'https',port:443}]}`)
	f.Addresses, f.Published = nil, []string{"lb.test", "192.0.2.2"}
	f.PublishedService = f.get(kuberoutes.Services, "grapevine/grapevine").(*kuberoutes.Service)
	f.secret("a/cert")
	f.secret("b/cert")
	return f
}

// own makes the generated routes, and more, the present owners of hosts.
func (f *fixture) own(more map[string]string) {
	owners := kuberoutes.OwnersOfHosts(slices.Values(values[*spec.Route](f)))
	for host, owner := range more {
		owners[host] = owner
	}
	f.HostOwners = func() map[string]string { return owners }
}

func namedListener(protocol, hostname string) string {
	fields := map[string]string{"HTTP": `port:80`, "HTTPS": `port:443,tls:{` + ownCertificate + `}`}[protocol]
	return fmt.Sprintf(`{name:'%s%s',protocol:'%[1]s',hostname:'%[2]s',%s,allowedRoutes:{namespaces:{from:'All'}}}`, protocol, hostname, fields)
}

// routeOfB adds an HTTPRoute of the Gateway b/g.
func (f *fixture) routeOfB(name, hostnames string) {
	f.put(httpRoutes, name, `spec:{parentRefs:[{name:'g'}],hostnames:[`+hostnames+`],rules:[{`+to("one")+`}]}`)
}

func TestSharedAddress(t *testing.T) {
	f := newSharedFixture(t)
	f.route("a/r", `'x.test'`, `{`+to("one")+`}`)
	f.route("a/any", ``, `{`+to("two")+`}`)
	f.translate()
	f.wantStatus(gateways, "a/g", `[{"type":"IPAddress","value":"192.0.2.2"},{"type":"Hostname","value":"lb.test"}]`, "Programmed=True")
	f.wantAnswers(80, "GET x.test/ -> a/one", "GET y.test/ -> a/two")
	f.wantAnswers(443, "GET x.test/ -> 404", "GET y.test/ -> closed")
	if !f.match(80, "GET x.test/health").ServeProbePaths || f.match(80, "GET y.test/health").ServeProbePaths {
		t.Error("exactly the route that names its host must receive probes")
	}
	if got := fmt.Sprint(f.out.GatewayHosts, values[*spec.Listener](f)); got != "map[:a x.test:a] []" {
		t.Errorf("got the hosts and listeners %s", got)
	}

	f.Published = nil
	f.translate()
	f.wantStatus(gateways, "a/g", "Programmed=False/AddressNotAssigned")
	f.wantAnswers(80, "GET x.test/ -> a/one")
	f.PublishedService = nil
	f.translate()
	f.wantStatus(gateways, "a/g", "Programmed=False/AddressNotAssigned", "--kubernetes-publish-service")
	f.wantAnswers(80, "GET x.test/ -> closed")
}

func TestSharedAddressRefuses(t *testing.T) {
	for _, test := range []struct{ listener, more, want string }{
		{`{name:'l',port:8080,protocol:'HTTP'}`, ``, "Accepted=False/PortUnavailable"},
		{`{name:'l',port:443,protocol:'HTTP'}`, ``, "Accepted=False/PortUnavailable"},
		{openListener, `,addresses:[{value:'192.0.2.3'}]`, "Programmed=False/AddressNotUsable"},
		{namedListener("HTTPS", "x.test"), `,tls:{frontend:{default:{validation:{caCertificateRefs:[{kind:'Secret',name:'cert'}]}}}}`, "Accepted=False/UnsupportedValue"},
	} {
		f := newSharedFixture(t)
		f.gateway("a/g", test.listener, test.more)
		f.route("a/r", `'x.test'`, `{`+to("one")+`}`)
		f.translate()
		f.wantStatus(gateways, "a/g", test.want, "Programmed=False")
		if len(values[*spec.Cluster](f))+len(values[*spec.Certificate](f)) > 0 {
			t.Errorf("%s%s is served", test.listener, test.more)
		}
	}
}

func TestSharedListenersConflict(t *testing.T) {
	for _, test := range []struct {
		present, owner, wanted string
		conflicts              bool
	}{
		{"x.test", "b", "x.test", true},
		{"x.test", "b", "*.test", true},
		{"*.test", "b", "y.x.test", true},
		{"*.test", "b", "*.x.test", true},
		{"x.test", kuberoutes.Operator, "x.test", true},
		{"*.x.test", kuberoutes.Operator, "*.test", true},
		{"x.test", kuberoutes.Operator, "*.test", false},
		{"x.test", "a", "*.test", false},
		{"x.test", "b", "*.x.test", false},
		{"", "b", "x.test", false},
	} {
		t.Run(fmt.Sprint(test), func(t *testing.T) {
			f := newSharedFixture(t)
			f.own(map[string]string{test.present: test.owner})
			f.gateway("a/g", namedListener("HTTPS", test.wanted), ``)
			f.translate()
			f.wantStatus(gateways, "a/g", map[bool]string{true: "Conflicted=True/HostnameConflict", false: "Conflicted=False"}[test.conflicts])
			if test.conflicts && len(f.out.Keys) > 0 {
				t.Errorf("got the keys %v", f.out.Keys)
			}
		})
	}
}

func TestSharedHostStaysWithItsFirstNamespace(t *testing.T) {
	f := newSharedFixture(t)
	f.gateway("b/g", namedListener("HTTPS", "x.test"), ``)
	f.routeOfB("b/r", ``)
	f.translate()
	f.own(nil)
	f.gateway("a/g", namedListener("HTTP", "x.test")+","+openListener, ``) // it is older
	f.route("a/named", `'x.test'`, `{`+to("one")+`}`)
	f.route("a/wildcard", `'*.test'`, `{`+to("one")+`}`)
	f.route("a/any", ``, `{`+to("two")+`}`)
	f.gateway("b/twin", namedListener("HTTPS", "x.test"), ``)
	f.translate()
	f.wantStatus(gateways, "a/g", "Conflicted=True/HostnameConflict")
	f.wantStatus(gateways, "b/twin", "Conflicted=True/HostnameConflict")
	f.wantStatus(httpRoutes, "a/named", "Accepted=False/HostnameConflict")
	f.wantStatus(httpRoutes, "a/wildcard", "Accepted=False/HostnameConflict")
	f.wantAnswers(443, "GET x.test/ -> b/one")
	f.wantAnswers(80, "GET x.test/ -> 404", "GET y.test/ -> a/two")
}

func TestSharedListenersWithoutHostname(t *testing.T) {
	f := newSharedFixture(t)
	f.gateway("a/g", openListener+","+namedListener("HTTPS", ""), ``)
	f.gateway("b/g", openListener+","+namedListener("HTTPS", ""), ``)
	f.routeOfB("b/r", `'b.test'`)
	f.put(httpRoutes, "b/secure", `spec:{parentRefs:[{namespace:'a',name:'g',port:443}],hostnames:['lent.test'],rules:[{`+to("two")+`}]}`)
	f.route("a/r", `'a.test','b.test'`, `{`+to("one")+`}`)
	f.put(httpRoutes, "a/redirect", `spec:{parentRefs:[{name:'g',port:80}],rules:[{`+to("two")+`}]}`)
	f.routeOfB("b/any", ``)
	f.translate()
	f.wantAnswers(443, "GET a.test/ -> a/one", "GET b.test/ -> b/one", "GET lent.test/ -> b/two", "GET c.test/ -> closed")
	f.wantAnswers(80, "GET lent.test/ -> a/two", "GET c.test/ -> a/two")
	var got []string
	for _, c := range values[*spec.Certificate](f) {
		got = append(got, fmt.Sprint(c.ManagedBy, c.Hosts, c.Listeners))
	}
	if want := []string{"Gateway a/g[a.test lent.test] [https]", "Gateway b/g[b.test] [https]"}; !slices.Equal(got, want) {
		t.Errorf("got the certificates %q, want %q", got, want)
	}
}

func TestSharedWildcardKeepsRoutesFromOtherHosts(t *testing.T) {
	f := newSharedFixture(t)
	f.own(map[string]string{"operator.test": kuberoutes.Operator})
	f.gateway("a/g", namedListener("HTTP", "*.test"), ``)
	f.route("b/thief", `'operator.test'`, `{`+to("one")+`}`)
	f.route("b/r", `'b.test'`, `{`+to("two")+`}`)
	f.translate()
	f.wantStatus(httpRoutes, "b/thief", "Accepted=False/HostnameConflict")
	f.wantAnswers(80, "GET b.test/ -> b/two", "GET operator.test/ -> 404")
}

func TestSharedRouteWithSeveralParents(t *testing.T) {
	f := newSharedFixture(t)
	f.gateway("a/other", openListener, `,tls:{backend:{clientCertificateRef:{name:'cert'}}}`)
	f.gateway("a/third", openListener, ``)
	f.put(httpRoutes, "a/r", `spec:{parentRefs:[{name:'g'},{name:'other'},{name:'third'}],hostnames:['x.test'],rules:[{`+to("one")+`}]}`)
	f.translate() // it checks that the keys are distinct
	f.wantAnswers(80, "GET x.test/ -> a/one")
}
