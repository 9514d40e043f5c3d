package services

import (
	"cmp"
	"fmt"

	"grapevine/agent/internal/dnsprovider"
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/base/secrettext"
)

// dnsProvider returns the provider of a table's section for ACME, or nil if it has none.
func dnsProvider(table *gateway.Table) (*dnsprovider.Provider, error) {
	section := table.ACME().DNSProvider
	if section == nil {
		return nil, nil
	}
	field, ref := section.Credential()
	secret := secrettext.Of(table.Secret(spec.TLSRef(ref)))
	if secret == "" {
		return nil, fmt.Errorf("gateway/config/acme: dnsProvider.%s %q: the key does not exist or has no valid value", field, ref)
	}
	provider := &dnsprovider.Provider{Zone: string(section.Zone), Resolvers: section.Resolvers}
	if updates := section.RFC2136; updates != nil {
		provider.Service = dnsprovider.RFC2136{
			Server: updates.Server, KeyName: string(updates.KeyName), Key: secret, Algorithm: cmp.Or(updates.Algorithm, "hmac-sha256"),
		}
	} else {
		provider.Service = dnsprovider.Cloudflare{Token: secret}
	}
	return provider, nil
}
