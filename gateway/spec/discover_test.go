package spec_test

import (
	"testing"

	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

func TestDiscover(t *testing.T) {
	const key = "gateway/clusters/c"
	for value, want := range map[string]string{
		`{"kubernetes":"web"}`: "kubernetes default/web",
		`{"kubernetes":{"namespace":"shop","service":"web","port":"8080"}}`: "kubernetes shop/web port 8080",
		`{"dns":"_http._tcp.Shop.test.","scheme":"https"}`:                  "dns _http._tcp.shop.test",
		`{"consul":{"service":"web","tag":"v=1","datacenter":"dc1"}}`:       "consul web tag v=1 datacenter dc1",
	} {
		d, err := spec.Decode(key, []byte(`{"discover":`+value+`}`), spec.FormJSON)
		if err != nil {
			t.Fatalf("%s: %v", value, err)
		}
		if got := d.Value.(*spec.Cluster).Discover.String(); got != want {
			t.Errorf("%s: got %q, want %q", value, got, want)
		}
	}
	for value, want := range map[string]string{
		`{}`:                           "give one of kubernetes, dns, consul",
		`{"dns":"a","consul":"b"}`:     "can't be combined with dns",
		`{"kubernetes":"shop/web"}`:    "the namespace and the port have their own fields",
		`{"dns":"a..b"}`:               "must be a DNS name",
		`{"consul":".."}`:              "not begin with a dot",
		`{"consul":{"tag":"primary"}}`: "service: is missing",
		`{"consul":"a"},"destinations":{"a":"http://a"}`: "can't be combined with destinations",
	} {
		_, err := spec.Decode(key, []byte(`{"discover":`+value+`}`), spec.FormJSON)
		testutil.ErrorContains(t, err, want)
	}
}
