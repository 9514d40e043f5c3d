package gatewayapi

import (
	"encoding/json"
	"strings"
	"testing"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/internal/testing/testutil"
)

const azureInternal = `'service.beta.kubernetes.io/azure-load-balancer-internal':'true'`

func (f *fixture) eventsWith(reason string) (text string) {
	for _, e := range f.out.Events {
		if e.Reason == reason {
			text += e.Message
		}
	}
	return text
}

func TestExposureOfGateways(t *testing.T) {
	const beta, public = `'service.beta.kubernetes.io/`, "192.0.2.2"
	for _, c := range []struct{ asked, service, addresses, accept, want string }{
		{azureInternal, "", public, "", "refused"},
		{beta + `aws-load-balancer-internal':'0.0.0.0/0'`, "", public, "", "refused"},
		{beta + `aws-load-balancer-scheme':'internal'`, "", "lb.test", "", "refused"},
		{beta + `openstack-internal-load-balancer':'true'`, "", public, "", "refused"},
		{beta + `alibaba-cloud-loadbalancer-address-type':'intranet'`, "", public, "", "refused"},
		{`'networking.gke.io/load-balancer-type':'Internal'`, "", public, "", "refused"},
		{azureInternal, "", "", "", "refused"},
		{azureInternal, "", "10.0.0.1 2001:db8::1", "", "refused"},
		{azureInternal, `'load-balancer.hetzner.cloud/use-private-ip':'true'`, public, "", "refused"},
		{azureInternal, beta + `aws-load-balancer-internal':'true',` + beta + `aws-load-balancer-scheme':'internet-facing'`, public, "", "refused"},
		{azureInternal, "", public, "false", "refused"},
		{azureInternal, "", public, "true", "accepted"},
		{azureInternal, "", "10.0.0.1 fd00::1 100.64.0.1", "", "warned"},
		{azureInternal, beta + `aws-load-balancer-scheme':'internal'`, "lb.test", "", "served"},
		{beta + `azure-load-balancer-internal':'false'`, "", public, "", "served"},
		{`'external-dns.alpha.kubernetes.io/hostname':'internal.test'`, "", public, "", "served"},
		{`'lbipam.cilium.io/ips':'10.0.0.2'`, "", "10.0.0.1", "", "warned"},
		{`'lbipam.cilium.io/ips':'10.0.0.1'`, "", "10.0.0.1", "", "served"},
		{`'metallb.io/address-pool':'lan'`, "", public, "", "warned"},
	} {
		t.Run(c.asked, func(t *testing.T) {
			f := newSharedFixture(t)
			f.Published = strings.Fields(c.addresses)
			if err := json.Unmarshal([]byte(toJSON("{"+c.service+"}")), &f.PublishedService.Metadata.Annotations); err != nil {
				t.Fatal(err)
			}
			f.get(classes, "/ours").Meta().Annotations = map[string]string{acceptShared: c.accept}
			f.gateway("a/g", openListener+","+namedListener("HTTPS", "x.test"), `,infrastructure:{annotations:{`+c.asked+`}}`)
			f.route("a/r", `'x.test'`, `{`+to("one")+`}`)
			f.translate()
			if c.want == "refused" {
				f.wantStatus(gateways, "a/g", "Programmed=False/AddressNotUsable", acceptShared)
				if len(f.out.Keys) > 0 || f.get(gateways, "a/g").(*gateway).Status.Addresses != nil {
					t.Errorf("it has an address, or the keys %v", f.out.Keys)
				}
			} else {
				f.wantAnswers(80, "GET x.test/ -> a/one")
			}
			if (f.eventsWith("AddressShared") != "") != (c.want == "warned") || (f.out.Relaxations != nil) != (c.want == "accepted") {
				t.Errorf("got %v and %q, want it %s", f.out.Events, f.out.Relaxations, c.want)
			}
		})
	}
}

func TestRefusedGatewayLeavesItsHostsToThePublicOne(t *testing.T) {
	f := newSharedFixture(t)
	f.gateway("a/g", namedListener("HTTP", "*.test"), `,infrastructure:{annotations:{`+azureInternal+`}}`)
	f.route("a/r", `'admin.test'`, `{`+to("one")+`}`)
	f.gateway("b/g", namedListener("HTTP", "*.test"), "")
	f.routeOfB("b/r", `'shop.test'`)
	f.translate()
	f.wantAnswers(80, "GET shop.test/ -> b/one", "GET admin.test/ -> 404")
}

func TestForeignRestrictionsOfRoutes(t *testing.T) {
	for annotation, want := range map[string]bool{
		"konghq.com/plugins=key-auth": true, "nginx.ingress.kubernetes.io/auth-url=x": true, "konghq.com/protocols=HTTPS": true,
		"konghq.com/protocols=http,https": false, "konghq.com/strip-path=true": false, "helm.sh/resource-policy=keep": false,
	} {
		name, value, _ := strings.Cut(annotation, "=")
		f := newSharedFixture(t)
		f.route("a/r", `'x.test'`, `{`+to("one")+`}`)
		f.get(httpRoutes, "a/r").Meta().Annotations = map[string]string{name: value}
		f.translate()
		f.wantAnswers(80, "GET x.test/ -> a/one")
		if got := f.eventsWith(kuberoutes.ReasonUnprotected); strings.Contains(got, name) != want {
			t.Errorf("%s: got %q", annotation, got)
		}
		f.delete(gateways, "a/g")
		f.translate()
		if len(f.out.Events) > 0 {
			t.Errorf("another controller's route gets %v", f.out.Events)
		}
	}
}

func TestRoutesOfForeignPolicies(t *testing.T) {
	f := newFixture(t)
	f.put(httpRoutes, "a/r", `metadata:{labels:{login:'yes'}},spec:{parentRefs:[{name:'g',sectionName:'http'}],rules:[{`+to("one")+`}]}`)
	f.put(listenerSets, "b/s", `spec:{parentRef:{namespace:'a',name:'g'}}`)
	f.put(grpcRoutes, "b/r", `spec:{parentRefs:[{kind:'ListenerSet',name:'s'}],rules:[{`+to("one")+`}]}`)
	for targets, want := range map[string]string{
		`targetRef:{kind:'HTTPRoute',name:'r'}`:                          "HTTPRoute a/r",
		`targetRef:{kind:'GRPCRoute',name:'r'}`:                          "",
		`targetRef:{kind:'Namespace',name:'b'}`:                          "GRPCRoute b/r",
		`targetRefs:[{kind:'Service',name:'one'}]`:                       "HTTPRoute a/r",
		`targetRefs:[{kind:'Gateway',name:'g'}]`:                         "HTTPRoute a/r,GRPCRoute b/r",
		`targetRefs:[{kind:'Gateway',name:'g',sectionName:'other'}]`:     "GRPCRoute b/r",
		`targetRefs:[{kind:'GatewayClass',name:'ours'}]`:                 "HTTPRoute a/r,GRPCRoute b/r",
		`targetSelectors:[{kind:'HTTPRoute',matchLabels:{login:'yes'}}]`: "HTTPRoute a/r",
		`targetSelectors:[{kind:'HTTPRoute',matchLabels:{login:'no'}}]`:  "",
		`targetSelectors:[{kind:'GRPCRoute',namespaces:{from:'All'}}]`:   "GRPCRoute b/r",
	} {
		var p ForeignPolicy
		if err := json.Unmarshal([]byte(toJSON(`{metadata:{namespace:'a'},spec:{`+targets+`}}`)), &p); err != nil {
			t.Fatal(err)
		}
		if got, isPolicy := p.Routes(f.Objects); !isPolicy || strings.Join(got, ",") != want {
			t.Errorf("%s: got %q, want %q", targets, got, want)
		}
	}
}

func TestForeignRestrictionOfAService(t *testing.T) {
	f := newSharedFixture(t)
	f.route("a/r", `'x.test'`, `{`+to("one")+`}`)
	f.translate()
	f.put(kuberoutes.Services, "a/one", `metadata:{annotations:{'konghq.com/plugins':'key-auth'}},spec:{ports:[{port:80}]}`)
	f.translate()
	testutil.Contains(t, f.eventsWith(kuberoutes.ReasonUnprotected), "konghq.com/plugins of Service one")
}

func TestInternalClassAtAPublicAddress(t *testing.T) {
	for address, want := range map[string]bool{"192.0.2.2": true, "10.0.0.1": false} {
		f := newSharedFixture(t)
		f.Published = []string{address}
		f.classAllows("/lan-internal", "")
		f.put(gateways, "a/g", `spec:{gatewayClassName:'lan-internal',listeners:[`+openListener+`]}`)
		f.translate()
		if got := f.eventsWith("AddressShared"); (got != "") != want {
			t.Errorf("at %s: got %q", address, got)
		}
	}
}
