package plan

import "grapevine/gateway/spec"

// dnsProviderFaults returns a fault if the secret of the DNS provider is missing.
func (p *planner) dnsProviderFaults(section *spec.ACME) spec.Faults {
	if p.Secrets == nil || section.DNSProvider == nil {
		return nil
	}
	field, secret := section.DNSProvider.Credential()
	return p.secretFaults("gateway/config/acme", map[string]spec.SecretRef{"dnsProvider." + field: secret})
}
