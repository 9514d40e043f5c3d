package ingress

import (
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
)

func TestRegexAppliesToTheWholeHost(t *testing.T) {
	const staff = "allowlist-source-range=203.0.113.0/24"
	f := newFixture(t)
	f.ingress("a/a-site", "use-regex=true", "h ImplementationSpecific /shop/.* one", "h Exact /open/now one", "h Prefix /x one")
	f.ingress("a/staff", staff, "h ImplementationSpecific /shop/v[0-9]+/staff two", "h Prefix /shop/ad two", "h Exact /x two", "h Prefix /open two")
	f.ingress("a/root", "use-regex=true", "g Prefix / one")
	f.ingress("a/beside", staff, "g Prefix /a+b two", "g Exact /admin two")
	f.expect(`h/shop/a a/one  h/shop/v2/staff a/two  h/SHOP/ad a/two  h/x a/two  h/open/now a/one  h/open/now/x a/two
		g/aab a/two  g/ADMIN/x a/two  g/c a/one`)
}

func TestAnotherIngressOpensNoRestrictedPath(t *testing.T) {
	const staff = "allowlist-source-range=203.0.113.0/24"
	f := newFixture(t)
	f.ingress("a/rewrites", "rewrite-target=/$1", "h ImplementationSpecific /old/(.*) one", "g ImplementationSpecific /old/(.*) one")
	f.ingress("a/staff", staff, "h Prefix /admin two", "h Prefix /a+b two", "g Prefix /admin two", "g Prefix /ops/ two", "g Prefix /doc/ two")
	f.ingress("a/open", "", "h Prefix / one", "h ImplementationSpecific /admin/* three", "h Prefix /admin/pub three", "h ImplementationSpecific /.*.css three",
		"g ImplementationSpecific /shop/v[0-9]+ three", "g Prefix /help three", "g Exact /doc three")
	r := f.expect(`h/admin/users a/two  h/admin/x.css a/two  h/admin/pub/x a/three  h/admin/public-keys a/two  h/a+b a/two  h/aab a/two  h/x a/one
		g/shop/v2 a/three  g/helpdesk a/three  g/ops a/two  g/doc a/three  g/doc/x a/two  h/admin/PUB a/two`)
	testutil.Contains(t, r.events, `path "/admin/*" of host "h" is taken literally`)
}

// Whatever the paths of a host are, a further Ingress with use-regex moves no request from a restricted Ingress to an open one.
func TestRegexOfAnotherIngressOpensNothing(t *testing.T) {
	texts := []string{"/", "/a", "/A", "/ab", "/a/", "/A/", "/a/b", "/a/B", "/a/b/", "/a/*", "/a+", "/a.b", "/.*", "/a(", "/a/b?", "/b|/a"}
	var urls []string
	for _, text := range texts {
		for _, rest := range []string{"", "x", "/", "/x"} {
			urls = append(urls, "h"+(&url.URL{Path: text + rest}).EscapedPath())
		}
	}
	for seed := range testseed.Each(t, 400) {
		random, f := rand.New(rand.NewPCG(seed, 0)), newFixture(t)
		var paths []string
		seen := map[string]bool{}
		for i := range 2 + random.IntN(4) {
			text := texts[random.IntN(len(texts))]
			kind := []string{exact, segments, "ImplementationSpecific"}[random.IntN(3)]
			annotation := []string{"", "allowlist-source-range=203.0.113.0/24"}[random.IntN(2)]
			if same := fmt.Sprint(kind == exact, strings.TrimRight(text, "/")); !seen[same] { // of equal paths, the older wins
				seen[same] = true
				f.ingress(fmt.Sprint("a/i", i), annotation, "h "+kind+" "+text+" one")
				paths = append(paths, kind+" "+text+" "+annotation)
			}
		}
		before := f.translate()
		f.ingress("a/regex", "use-regex=true", "h ImplementationSpecific /z/.* two")
		after := f.translate()
		for _, request := range urls {
			old, now := before.route(request), after.route(request)
			if old != nil && old.RestrictsAccess() && now != nil && now.Respond == nil && !now.RestrictsAccess() {
				t.Fatalf("%s is open with the paths %q", request, paths)
			}
		}
	}
}

func (f *fixture) putPair(name string) {
	pair := certstest.NewAuthority(f.t, "ca").Issue(f.t, "*.w")
	f.put(kuberoutes.Secrets, name, "", object{"data": object{"tls.crt": pair.CertPEM(), "tls.key": pair.KeyPEM(), "ca.crt": pair.CertPEM()}})
}

func (r result) certificates() string {
	var all []string
	for _, key := range r.Keys {
		if c, ok := key.Value.(*spec.Certificate); ok && c.Key != "" {
			all = append(all, fmt.Sprint(c.ManagedBy, c.Hosts))
		}
	}
	return strings.Join(all, ", ")
}

func TestWildcardUnderTLSClaimsNothing(t *testing.T) {
	f := newFixture(t)
	f.putPair("a/pair")
	f.putPair("b/pair")
	f.ingress("a/i", "", "a.w Prefix / one", "a.other Prefix / one", "tls *.w pair")
	f.ingress("b/i", "", "b.w Prefix / one", "tls *.w pair")
	f.ingress("b/sibling", "", "c.w Prefix / one")
	r := f.expect("a.w/ a/one  b.w/ b/one  c.w/ b/one  d.w/ none")
	if got, want := r.certificates(), "Ingress a/i[a.w], Ingress b/i[b.w], Ingress b/i[c.w]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for url, want := range map[string]bool{"a.w/": true, "b.w/": true, "a.other/": false, "c.w/": false} {
		if r.route(url).HTTPSOnly != want {
			t.Errorf("%s: want httpsOnly %v", url, want)
		}
	}
}

func TestAliasesStayInTheirNamespace(t *testing.T) {
	f := newFixture(t)
	f.putPair("a/pair")
	f.ingress("a/i", "server-alias=alias, taken, x.w, *.v, gateway, operator\nfrom-to-www-redirect=true", "h Prefix /a one", "www.g Prefix / one", "tls h pair")
	f.ingress("a/beside", "", "h Prefix /b two")
	f.ingress("b/i", "", "taken Prefix / one", "*.w Prefix / one", "y.v Prefix / one", "g Prefix / one")
	f.ingress("a/open", AllowNamespaces+"=b", "s Prefix / one")
	f.ingress("b/guest", "server-alias=copy\napp-root=/b", "s Prefix /b one")
	f.ingress("b/late", "", "gateway Prefix / one")
	f.GatewayHosts = map[string]string{"gateway": "c"}
	f.HostOwners = func() map[string]string { return map[string]string{"operator": kuberoutes.Operator} }
	r := f.expect("alias/a a/one  alias/b a/two  taken/a b/one  x.w/a b/one  z.v/a none  gateway/a none  operator/a none  www.h/x ${1}://h  g/ b/one  copy/ none")
	if got, want := r.certificates(), "Ingress a/i[h www.h alias]"; got != want || r.route("s/").Redirects != nil {
		t.Errorf("got %s, want %s\n%s", got, want, r.events)
	}

	routes := []*spec.Route{r.route("alias/a"), r.route("www.h/")}
	f.HostOwners = func() map[string]string { return kuberoutes.OwnersOfHosts(slices.Values(routes)) }
	f.ingress("b/later", "", "alias Prefix / one", "www.h Prefix / one")
	f.expect("alias/a a/one  alias/x none  www.h/x ${1}://h")
}

func TestProbesAndChallenges(t *testing.T) {
	f := newFixture(t)
	f.putPair("a/ca")
	f.ingress("a/i", "auth-type=basic\nauth-secret=users\nauth-url=https://id.test/\nauth-tls-secret=a/ca",
		"h Prefix /p one", "h ImplementationSpecific "+challenges+"x two", "default three")
	f.ingress("a/any", "", "- Prefix / one")
	r := f.expect("h/p a/one  h/health a/three  other/health a/one")
	for url, want := range map[string]bool{"h/p": true, "h/health": false, "other/health": false} {
		if r.route(url).ServeProbePaths != want {
			t.Errorf("%s: want serveProbePaths %v", url, want)
		}
	}
	if open, other := r.route("h"+challenges+"x"), r.route("h/p"); open.RestrictsAccess() || other.Credentials == nil || other.ForwardAuth == nil {
		t.Errorf("got %s and %s", spec.Encode(open), spec.Encode(other))
	}
}

func TestClientCertificatesAreForTheWholeHost(t *testing.T) {
	f := newFixture(t)
	f.putPair("a/ca")
	f.put(kuberoutes.Secrets, "a/revoking", "", object{"data": object{"ca.crt": []byte("x"), "ca.crl": []byte("x")}})
	f.ingress("a/open", "", "h Prefix / one", "g Prefix / one")
	f.ingress("a/i", "auth-tls-secret=a/ca\nauth-tls-verify-client=optional\nauth-tls-match-cn=CN=ann\nauth-tls-pass-certificate-to-upstream=true", "h Prefix /p two")
	f.ingress("a/other", "auth-tls-secret=a/ca", "h Prefix /q two")
	f.ingress("a/moving", "auth-tls-secret=ca", "m Prefix /p two")
	f.GatewayHosts = map[string]string{"m": "a"}
	f.ingress("a/revoking", "auth-tls-secret=a/revoking", "g Prefix /p two")
	r := f.expect("h/ a/one  h/p a/two  h/q 503  g/ 503  m/other 404")
	testutil.Contains(t, string(spec.Encode(r.route("h/"))), `"forward":true,"maxIntermediates":1,"mode":"optional","subject":"CN=ann"`)
	if closed := r.route("g/p"); closed.Labels[kuberoutes.Closed] != "true" || !strings.Contains(closed.Description, "ca.crl") {
		t.Errorf("got %s", spec.Encode(closed))
	}
}

func TestAdministratorsSettings(t *testing.T) {
	for annotations, want := range map[string][]string{
		"":                                 {"ExternalName, which could name any address", "a Service in another namespace needs", "for any other address", "no certificate"},
		Allow + "=externalName":            {`"address":"https://far.test:80"`, `"address":"http://192.0.2.1:81"`, `"refuseLocal":true`, "reach any host"},
		Allow + "=authURLAcrossNamespaces": {`"namespace":"b"`, "Services of all namespaces"},
		Allow + "=unverifiedTLS, wrong":    {`"unverified":true`, "without checking", `"wrong" is not one of`},
		DefaultCertificate + "=b/pair":     {"IngressClass ours[]"},
		DefaultCertificate + "=pair":       {"NAMESPACE/NAME"},
	} {
		f := newFixture(t)
		f.putPair("b/pair")
		f.put(Classes, "/ours", DefaultClass+"=true\n"+annotations, object{"spec": object{"controller": kuberoutes.Controller}})
		f.ingress("a/backends", "backend-protocol=HTTPS\n"+Allow+"=externalName,unverifiedTLS", "h Prefix / one", "h Prefix /x external", "tls h none")
		f.ingress("a/foreign", "auth-url=http://one.b.svc/", "g Prefix / one")
		f.ingress("a/address", "auth-url=http://192.0.2.1:81/", "k Prefix / one")
		r := f.translate()
		got := r.text() + r.certificates() + strings.Join(r.Relaxations, "\n")
		testutil.Contains(t, got, want...)
		if strings.Contains(got, `"unverified"`) != strings.Contains(annotations, "unverifiedTLS") || strings.Contains(got, "far.test") != strings.Contains(annotations, "externalName") {
			t.Errorf("%s: got %s", annotations, got)
		}
	}
}
