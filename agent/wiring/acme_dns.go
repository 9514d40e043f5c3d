package wiring

import (
	"cmp"
	"fmt"

	"grapevine/agent/acme/dnsprovider"
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
)

// dnsProvider returns the provider of a table's section for ACME, or nil if it has none.
func dnsProvider(table *gateway.Table, limiter *dnsprovider.Limiter) (*dnsprovider.Provider, error) {
	section := table.ACME().DNSProvider
	if section == nil {
		return nil, nil
	}
	field, ref := section.Credential()
	secret := userinput.SecretText(table.Secret(spec.TLSRef(ref)))
	if secret == "" {
		return nil, fmt.Errorf("gateway/config/acme: dnsProvider.%s %q: the key does not exist or has no valid value", field, ref)
	}
	return &dnsprovider.Provider{Zone: string(section.Zone), Service: dnsService(section, secret, limiter), Resolvers: section.Resolvers}, nil
}

func dnsService(section *spec.DNSProvider, secret string, limiter *dnsprovider.Limiter) dnsprovider.Service {
	if u := section.RFC2136; u != nil {
		return dnsprovider.RFC2136{Server: u.Server, KeyName: string(u.KeyName), Key: secret, Algorithm: cmp.Or(u.Algorithm, "hmac-sha256")}
	}
	return dnsprovider.Cloudflare{Token: secret, Limiter: limiter}
}
