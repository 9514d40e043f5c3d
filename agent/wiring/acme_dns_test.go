package wiring

import (
	"testing"

	"grapevine/agent/acme/dnsprovider"
	"grapevine/gateway/spec"
)

func TestDNSService(t *testing.T) {
	limiter := new(dnsprovider.Limiter)
	for want, section := range map[dnsprovider.Service]*spec.DNSProvider{
		dnsprovider.Cloudflare{Token: "s", Limiter: limiter}: {Cloudflare: &spec.CloudflareDNS{}},
		dnsprovider.RFC2136{Server: "ns", KeyName: "k", Key: "s", Algorithm: "hmac-sha512"}: {
			RFC2136: &spec.DNSUpdates{Server: "ns", KeyName: "k", Algorithm: "hmac-sha512"},
		},
	} {
		if got := dnsService(section, "s", limiter); got != want {
			t.Errorf("got %#v, want %#v", got, want)
		}
	}
}
