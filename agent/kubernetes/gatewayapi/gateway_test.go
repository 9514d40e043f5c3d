package gatewayapi

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

func TestClasses(t *testing.T) {
	f := newFixture(t)
	f.translate()
	f.wantStatus(classes, "/ours", "Accepted=True", `{"name":"HTTPRoute"}`)
	f.put(classes, "/ours", `spec:{controllerName:'`+kuberoutes.Controller+`',parametersRef:{name:'p'}}`)
	f.translate()
	f.wantStatus(classes, "/ours", "Accepted=False/InvalidParameters")
	f.wantAnswers(80, "GET h/ -> closed")
	if !slices.IsSorted(features) {
		t.Error("the features are not sorted")
	}
}

func TestAddresses(t *testing.T) {
	f := newFixture(t)
	f.gateway("b/second", openListener, ``)
	f.gateway("b/third", openListener, ``)
	f.translate()
	f.wantStatus(gateways, "a/g", `"192.0.2.1"`, "Programmed=True")
	f.wantStatus(gateways, "b/third", "Programmed=False/AddressNotAssigned")
	f.delete(gateways, "a/g")
	f.translate()
	f.wantStatus(gateways, "b/second", `"192.0.2.2"`)
	f.wantStatus(gateways, "b/third", `"192.0.2.1"`)
	for asked, want := range map[string]string{
		`{value:'192.0.2.1'}`:                     "Programmed=False/AddressNotUsable", // that of a younger Gateway
		`{value:'192.0.2.3'}`:                     "Programmed=False/AddressNotUsable",
		`{value:'127.0.0.1'}`:                     "Programmed=False/AddressNotUsable",
		`{value:'192.0.2.2'},{value:'192.0.2.1'}`: "Programmed=False/AddressNotUsable",
		`{type:'Hostname',value:'a.test'}`:        "Accepted=False/UnsupportedAddress",
		`{value:'192.0.2.2'}`:                     `"192.0.2.2"`,
		`{type:'IPAddress'}`:                      `"192.0.2.2"`,
	} {
		f.gateway("b/second", openListener, `,addresses:[`+asked+`]`)
		f.translate()
		f.wantStatus(gateways, "b/second", want)
		f.wantStatus(gateways, "b/third", `"192.0.2.1"`)
	}
}

func secureListener(fields string) string {
	return `{name:'https',port:443,protocol:'HTTPS',tls:{` + fields + `}}`
}

const ownCertificate = `certificateRefs:[{name:'cert'}]`

func TestInvalidListenersStayClosed(t *testing.T) {
	validation := func(ref string) string {
		return `,tls:{frontend:{default:{validation:{caCertificateRefs:[` + ref + `]}}}}`
	}
	for _, test := range []struct{ listener, more, want string }{
		{`{name:'tls',port:443,protocol:'TLS'}`, ``, "Accepted=False/UnsupportedProtocol"},
		{`{name:'taken',port:8080,protocol:'HTTP'}`, ``, "Accepted=False/PortUnavailable"},
		{`{name:'plain',port:443,protocol:'HTTP'},` + secureListener(ownCertificate), ``, "Conflicted=True/ProtocolConflict"},
		{secureListener(ownCertificate + `,options:{verify:'on'}`), ``, "Accepted=False/UnsupportedValue"},
		{secureListener(``), ``, "ResolvedRefs=False/InvalidCertificateRef"},
		{secureListener(`certificateRefs:[{name:'cert'},{name:'empty'}]`), ``, "ResolvedRefs=False/InvalidCertificateRef"},
		{secureListener(`certificateRefs:[{name:'cert',namespace:'b'}]`), ``, "ResolvedRefs=False/RefNotPermitted"},
		{secureListener(ownCertificate), validation(``), "Accepted=False/NoValidCACertificate"},
		{secureListener(ownCertificate), validation(`{kind:'Secret',name:'empty'}`), "ResolvedRefs=False/InvalidCACertificateRef"},
		{secureListener(ownCertificate), validation(`{kind:'Service',name:'one'}`), "ResolvedRefs=False/InvalidCACertificateKind"},
		{secureListener(ownCertificate), validation(`{kind:'Secret',name:'cert',namespace:'b'}`), "ResolvedRefs=False/RefNotPermitted"},
	} {
		f := newFixture(t)
		f.TakenPorts = map[int]string{8080: "http"}
		f.secret("a/cert")
		f.secret("b/cert")
		f.put(kuberoutes.Secrets, "a/empty", ``)
		f.gateway("a/g", openListener+","+test.listener, test.more)
		f.route("a/r", ``, `{`+to("one")+`}`)
		f.translate()
		f.wantStatus(gateways, "a/g", test.want)
		f.wantAnswers(80, "GET h/ -> a/one")
		if l, c := values[*spec.Listener](f), values[*spec.Certificate](f); len(l) != 1 || len(c) > 0 {
			t.Errorf("%s: got %d listeners and %d certificates", test.listener, len(l), len(c))
		}
	}
}

func TestHTTPS(t *testing.T) {
	f := newFixture(t)
	f.secret("b/cert")
	f.secret("a/ca")
	f.grant("b", "Gateway", "a", `kind:'Secret'`)
	f.gateway("a/g", `{name:'x',hostname:'x.test',port:443,protocol:'HTTPS',tls:{certificateRefs:[{namespace:'b',name:'cert'}]}}`,
		`,tls:{frontend:{perPort:[{port:443,tls:{validation:{caCertificateRefs:[{kind:'Secret',name:'ca'}]}}}]}}`)
	f.translate()
	l := values[*spec.Listener](f)[0]
	testutil.Contains(t, string(spec.Encode(l)), "https://192.0.2.1:443", toJSON(`probes:{live:[],ready:[],startup:[]}`))
	served := slices.DeleteFunc(values[*spec.Certificate](f), func(c *spec.Certificate) bool { return c.Key == "" })
	if !l.ClientCertificates.Required() || len(served) != 1 || !slices.Equal(served[0].Hosts, []spec.Host{"x.test"}) {
		t.Errorf("got the listener %s, and %d certificates", spec.Encode(l), len(served))
	}
	f.Rejected = map[kuberoutes.Ref]string{{Kind: "Gateway", Namespace: "a", Name: "g"}: "why"}
	f.translate()
	f.wantStatus(gateways, "a/g", "Programmed=False/Invalid", "why")
	f.wantAnswers(443, "GET x.test/ -> closed")
}

func TestListenerSets(t *testing.T) {
	f := newFixture(t)
	set := func(name, listener string) {
		f.put(listenerSets, name, `spec:{parentRef:{namespace:'a',name:'g'},listeners:[{name:'l',protocol:'HTTP',port:80`+listener+`}]}`)
		f.put(httpRoutes, name, `spec:{parentRefs:[{kind:'ListenerSet',name:'`+nameOf(name).Name+`'}],rules:[{`+to("two")+`}]}`)
	}
	f.route("a/r", ``, `{`+to("one")+`}`)
	set("b/older", `,hostname:'x.test'`)
	set("a/younger", `,hostname:'x.test'`)
	set("b/any", ``)
	f.translate()
	f.wantStatus(listenerSets, "b/older", "Accepted=False/NotAllowed")
	f.wantAnswers(80, "GET x.test/ -> a/one")

	f.gateway("a/g", openListener, `,allowedListeners:{namespaces:{from:'All'}}`)
	f.translate()
	f.wantStatus(gateways, "a/g", `"attachedListenerSets":1`)
	f.wantStatus(listenerSets, "a/younger", "Accepted=False/ListenersNotValid", "Conflicted=True/HostnameConflict")
	f.wantAnswers(80, "GET x.test/ -> b/two", "GET y.test/ -> a/one")
}

func TestLimitOfPorts(t *testing.T) {
	f := newFixture(t)
	var listeners []string
	for port := range maxPorts + 1 {
		listeners = append(listeners, fmt.Sprintf(`{name:'p%d',port:%[1]d,protocol:'HTTP'}`, port+1))
	}
	f.gateway("a/g", strings.Join(listeners, ","), ``)
	f.translate()
	f.wantStatus(gateways, "a/g", "Accepted=True/ListenersNotValid", "Accepted=False/PortUnavailable")
	if n := len(values[*spec.Listener](f)); n != maxPorts {
		t.Errorf("got %d listeners, want %d", n, maxPorts)
	}
}

func TestBackendTLSPolicies(t *testing.T) {
	f := newFixture(t)
	policy := func(name, section, validation string) {
		f.put(tlsPolicies, name, `spec:{targetRefs:[{group:'',kind:'Service',name:'one',sectionName:'`+section+`'}],validation:{`+validation+`}}`)
	}
	wantCluster := func(parts ...string) {
		t.Helper()
		f.translate()
		testutil.Contains(t, string(spec.Encode(f.value(clusterPrefix+string(f.match(80, "GET h/").Cluster)))), parts...)
	}
	f.route("a/r", ``, `{`+to("one")+`}`)
	policy("b/foreign", "", `hostname:'foreign.test',wellKnownCACertificates:'System'`)
	wantCluster(toJSON(`port:'web'`), toJSON(`scheme:'http'`))

	policy("a/older", "", `hostname:'older.test',wellKnownCACertificates:'System'`)
	policy("a/younger", "", `hostname:'younger.test',wellKnownCACertificates:'System'`)
	wantCluster(toJSON(`scheme:'https'`), "older.test")
	f.wantStatus(tlsPolicies, "a/younger", `"name":"g"`, "Accepted=False/Conflicted")

	policy("a/port", "web", `hostname:'port.test',caCertificateRefs:[{kind:'Secret',name:'ca'}],subjectAltNames:[{uri:'spiffe://a/b'}]`)
	f.translate()
	f.wantAnswers(80, "GET h/ -> 500")
	f.wantStatus(tlsPolicies, "a/port", "Accepted=False/NoValidCACertificate", "ResolvedRefs=False/InvalidCACertificateRef")
	f.secret("a/ca")
	wantCluster("port.test", `"ca":"certs:`, "spiffe://a/b")

	f.gateway("a/g", openListener, `,tls:{backend:{clientCertificateRef:{name:'client'}}}`)
	f.translate()
	f.wantAnswers(80, "GET h/ -> 500")
	f.wantStatus(gateways, "a/g", "ResolvedRefs=False/InvalidClientCertificateRef")
	f.secret("a/client")
	wantCluster(`"cert":"certs:`)
}

func TestControllerName(t *testing.T) {
	f := newFixture(t)
	f.ControllerName = "example.com/other"
	f.put(gateways, "b/g", `spec:{gatewayClassName:'theirs',listeners:[`+openListener+`]}`)
	f.put(httpRoutes, "b/r", `spec:{parentRefs:[{name:'g'}],rules:[{`+to("one")+`}]}`)
	f.translate()
	f.wantStatus(httpRoutes, "b/r", `"controllerName":"example.com/other"`, "Accepted=True")
	f.wantAnswers(80, "GET h/ -> closed")
}

func TestGatewayThatNobodyListensFor(t *testing.T) {
	f := newFixture(t)
	f.route("a/r", ``, `{`+to("one")+`}`)
	for _, want := range []string{"False/Pending", "True/Programmed"} {
		f.Listening = func(spec.ListenerName) bool { return want == "True/Programmed" }
		f.translate()
		f.wantStatus(gateways, "a/g", "Programmed="+want)
		f.wantAnswers(80, "GET h/ -> a/one") // without the keys, no node would begin to listen
	}
}
