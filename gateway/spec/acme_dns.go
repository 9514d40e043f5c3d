package spec

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// DNSProvider is the service in which the agents create the records of dns-01 challenges.
type DNSProvider struct {
	Zone       Host           `json:"zone" owner:"none" required:"true" doc:"DNS zone that the provider may change, such as example.com; a host outside it needs a CNAME from _acme-challenge.HOST to a name in it"`
	RFC2136    *DNSUpdates    `json:"rfc2136,omitzero" owner:"none" doc:"send dynamic updates (RFC 2136) to a name server such as BIND, Knot or PowerDNS"`
	Cloudflare *CloudflareDNS `json:"cloudflare,omitzero" owner:"none" doc:"use the API of Cloudflare"`
	Resolvers  []string       `json:"resolvers,omitzero" owner:"refers:address" default:"from /etc/resolv.conf" doc:"name servers that are asked for CNAMEs, as HOST or HOST:PORT; set them if the nodes see other records than the public does"`
}

// DNSUpdates is a name server that accepts updates which are signed with a TSIG key (RFC 8945).
type DNSUpdates struct {
	Server    string    `json:"server" owner:"refers:address" required:"true" doc:"the zone's primary name server, as HOST or HOST:PORT; it is contacted over TCP"`
	KeyName   Host      `json:"keyName" owner:"none" required:"true" doc:"name of the TSIG key in the server's configuration"`
	Key       SecretRef `json:"key" owner:"refers:secret" required:"true" doc:"secret of the TSIG key, in base64: secret:NAME"`
	Algorithm string    `json:"algorithm,omitzero" owner:"none" enum:"hmac-sha1|hmac-sha224|hmac-sha256|hmac-sha384|hmac-sha512" default:"hmac-sha256" doc:"algorithm of the TSIG key"`
}

// CloudflareDNS is an account at Cloudflare.
type CloudflareDNS struct {
	Token SecretRef `json:"token" owner:"refers:secret" required:"true" doc:"API token with the permissions Zone:Read and DNS:Edit for the zone: secret:NAME"`
}

// Credential returns the secret of a valid provider, and the path of the field that refers to it.
func (p *DNSProvider) Credential() (field string, secret SecretRef) {
	if p.RFC2136 != nil {
		return "rfc2136.key", p.RFC2136.Key
	}
	return "cloudflare.token", p.Cloudflare.Token
}

const maxResolvers = 8

func (p *DNSProvider) check(c *checks) {
	if c.exclusive(choice{"rfc2136", p.RFC2136 != nil}, choice{"cloudflare", p.Cloudflare != nil}) == 0 {
		c.fault("rfc2136", "is missing: give one of rfc2136, cloudflare")
	}
	if p.Zone.isWildcard() || isAddress(string(p.Zone)) {
		c.fault("zone", "must be the name of a zone, such as example.com")
	}
	if len(p.Resolvers) > maxResolvers {
		c.fault("resolvers", "has %d servers, but at most %d are allowed", len(p.Resolvers), maxResolvers)
	}
	for i, server := range p.Resolvers {
		checkNameServer(c, fmt.Sprintf("resolvers[%d]", i), server)
	}
}

func (u *DNSUpdates) check(c *checks) {
	checkNameServer(c, "server", u.Server)
	if u.KeyName.isWildcard() {
		c.fault("keyName", "must be one name, without a wildcard")
	}
}

func checkNameServer(c *checks, field, server string) {
	if !c.failed(field) && !isNameServer(server) {
		c.fault(field, "must be HOST or HOST:PORT, such as ns1.example.com, 192.0.2.1:5353 or [2001:db8::1]")
	}
}

func isNameServer(server string) bool {
	if _, port, err := net.SplitHostPort(server); err == nil {
		if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 {
			return false
		}
		server = strings.TrimSuffix(server, ":"+port)
	}
	_, err := parseHost(strings.ToLower(server))
	return err == nil && !strings.ContainsFunc(server, isInternational)
}

func isAddress(host string) bool {
	_, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err == nil
}
