package spec_test

import (
	"strings"
	"testing"

	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

func TestDNSProvider(t *testing.T) {
	const key, token = "gateway/config/acme", `"cloudflare":{"token":"secret:t"}`
	section := func(provider string) []byte {
		return []byte(`{"hosts":["*.example.com"],"challenge":"dns","dnsProvider":{` + provider + `}}`)
	}
	updates := func(server string) string {
		return `"zone":"example.com","rfc2136":{"server":"` + server + `","keyName":"Acme.","key":"secret:t"}`
	}
	for provider, field := range map[string]string{
		`"zone":"Example.com.",` + token: "dnsProvider.cloudflare.token",
		updates("NS1.example.com"):       "dnsProvider.rfc2136.key",
		updates("192.0.2.1:5353"):        "dnsProvider.rfc2136.key",
		updates("[2001:db8::1]"):         "dnsProvider.rfc2136.key",
		updates("[2001:db8::1]:53"):      "dnsProvider.rfc2136.key",
	} {
		d, err := spec.Decode(key, section(provider), spec.FormJSON)
		if err != nil {
			t.Fatalf("%s: %v", provider, err)
		}
		if got := d.Value.(*spec.ACME).DNSProvider; got.Zone != "example.com" || got.RFC2136 != nil && got.RFC2136.KeyName != "acme" {
			t.Errorf("%s: the names are not in canonical form: %s", provider, d.JSON)
		}
		if got, want := spec.NameUses(d.Value, spec.RefersToSecret), (spec.NameUse{Field: field, Kind: spec.RefersToSecret, Name: "gateway/secrets/t"}); len(got) != 1 || got[0] != want {
			t.Errorf("%s: uses %v, want %v", provider, got, want)
		}
	}
	for provider, want := range map[string]string{
		`"zone":"example.com"`:            "give one of rfc2136, cloudflare",
		token:                             "zone: is missing",
		updates("ns") + "," + token:       "can't be combined with rfc2136",
		`"zone":"*.example.com",` + token: "must be the name of a zone",
		`"zone":"192.0.2.1",` + token:     "must be the name of a zone",
		updates("ns:0"):                   "must be HOST or HOST:PORT",
		updates("tcp://ns"):               "must be HOST or HOST:PORT",
		updates("2001:db8::1"):            "must be HOST or HOST:PORT",

		updates("ns") + `,"resolvers":["a","b:x"]`:                            "resolvers[1]",
		updates("ns") + `,"resolvers":["a"` + strings.Repeat(`,"a"`, 8) + `]`: "at most 8",
		`"zone":"example.com","cloudflare":{"token":"in-the-clear"}`:          "must be secret:NAME",
	} {
		_, err := spec.Decode(key, section(provider), spec.FormJSON)
		testutil.ErrorContains(t, err, want)
		if strings.Contains(err.Error(), "in-the-clear") {
			t.Errorf("the error quotes the token: %v", err)
		}
	}
	_, err := spec.Decode(key, []byte(`{"hosts":["example.com"],"dnsProvider":{`+updates("ns")+`}}`), spec.FormJSON)
	testutil.ErrorContains(t, err, "needs the challenge dns")
}
