package services

import (
	"grapevine/agent/internal/dnsprovider"
	"grapevine/gateway"
)

// dnsProvider returns the provider of a table's section for ACME, or nil if it has none.
func dnsProvider(table *gateway.Table) (*dnsprovider.Provider, error) {
	section := table.ACME().DNSProvider
	if section == nil {
		return nil, nil
	}
	return &dnsprovider.Provider{Zone: string(section.Zone)}, nil
}
