package spec

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestEveryFieldSaysWhatItClaimsOrRefersTo(t *testing.T) {
	// A field of one of these types can't be harmless.
	byType := map[reflect.Type]NameKind{
		reflect.TypeFor[ClusterID](): RefersToCluster, reflect.TypeFor[RoutePattern](): RefersToRoute, reflect.TypeFor[TenantID](): ClaimsTenant,
		reflect.TypeFor[Address](): RefersToAddress, reflect.TypeFor[ListenerURL](): ClaimsPort,
	}
	ofValues := planSet{}
	for _, s := range shapes() {
		addPlans(ofValues, reflect.TypeOf(s.example))
	}
	for typ, p := range ofValues {
		for _, f := range p.fields {
			want, known := byType[innermost(f.typ)]
			switch {
			case f.owner == "":
				t.Errorf("%s: %s has no tag owner; owner_tag.go lists the choices", typ.Name(), f.name)
			case known && f.owner != want:
				t.Errorf("%s: %s has owner:%q, want %q", typ.Name(), f.name, f.owner, want)
			case innermost(f.typ).Implements(reflect.TypeFor[referrer]()) != (f.owner == RefersToSecret):
				t.Errorf("%s: %s must have owner:%q if, and only if, its type is a referrer", typ.Name(), f.name, RefersToSecret)
			}
		}
	}
}

func TestNameUses(t *testing.T) {
	for _, c := range []struct{ key, value, want string }{
		{
			"routes/r", `{"path":"/A","hosts":["a.test"],"serveProbePaths":true,"split":[{"cluster":"c","weight":1}],"limits":{"rate":"Free"}}`,
			"hosts[0] claims:host a.test, limits.rate refers:policy free, path claims:path /A, serveProbePaths claims:probes , split[0].cluster refers:cluster c",
		},
		{"tenants/t", `{"clusters":{"from":"to"},"aliases":["b"]}`, "aliases[0] claims:tenant b, clusters.from refers:cluster to"},
		{"clusters/c", `{"discover":{"dns":{"srv":"_http._tcp.a.test"}}}`, "discover refers:registry "},
		{
			"listeners/l", `{"hosts":{"a.test":{"clientCertificates":{"ca":"certs:CA"}}}}`,
			"hosts.a.test claims:host a.test, hosts.a.test.clientCertificates.ca refers:secret gateway/certs/ca",
		},
	} {
		var got []string
		for _, use := range NameUses(decoded(t, c.key, c.value), NameKinds()...) {
			got = append(got, fmt.Sprintf("%s %s %s", use.Field, use.Kind, use.Name))
		}
		if !slices.Equal(got, strings.Split(c.want, ", ")) {
			t.Errorf("%s: got %q, want %q", c.value, got, c.want)
		}
	}
}
