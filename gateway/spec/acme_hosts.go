package spec

import (
	"fmt"
	"slices"
	"strings"
)

// Elements of ACME.Hosts that stand for the hosts of tenants and of announcements.
const (
	HostsOfTenants       Host = "tenants"
	HostsOfAnnouncements Host = "announced"
)

// HostOrigin is the reason why a host gets a certificate by ACME.
type HostOrigin string

// The origins. A host that has several gets the first.
const (
	OriginListed    HostOrigin = "listed"
	OriginRoute     HostOrigin = "route"
	OriginListener  HostOrigin = "listener"
	OriginTenant    HostOrigin = "tenant"
	OriginAnnounced HostOrigin = "announced"
)

// IsForeign reports whether hosts of this origin are chosen by customers or services, and not by an operator.
func (o HostOrigin) IsForeign() bool { return o == OriginTenant || o == OriginAnnounced }

// HostCheck defines how the leader verifies that a host leads to the cluster.
type HostCheck struct {
	Enabled    *bool  `json:"enabled,omitzero" owner:"none" default:"true" bare:"true" doc:"false: order without a check; can be written in place of all fields"`
	Resolver   string `json:"resolver,omitzero" owner:"refers:address" default:"the system's" doc:"name server for the check, as HOST or HOST:PORT; it is contacted over TCP; set it if the nodes see other records than the authority does"`
	HTTPPort   int    `json:"httpPort,omitzero" owner:"none" range:"1..65535" default:"80" doc:"port at which the authority validates http-01"`
	TLSPort    int    `json:"tlsPort,omitzero" owner:"none" range:"1..65535" default:"443" doc:"port at which the authority validates tls-alpn-01"`
	AllowLocal bool   `json:"allowLocal,omitzero" owner:"none" doc:"also connect to loopback and link-local addresses, for an authority on the same machine"`
}

// IsEnabled reports whether hosts are checked, which is the default.
func (h HostCheck) IsEnabled() bool { return onByDefault(h.Enabled) }

func (h *HostCheck) check(c *checks) {
	if h.Resolver != "" {
		checkNameServer(c, "resolver", h.Resolver)
	}
}

// maxDomains limits ACME.Domains, with which each announced host is compared.
const maxDomains = 1000

func (a *ACME) checkOrigins(c *checks) {
	unique(c, "domains", a.Domains)
	c.limit("domains", len(a.Domains), maxDomains, "entries")
	for i, domain := range a.Domains {
		if domain.isWildcard() || isAddress(string(domain)) {
			c.fault(fmt.Sprintf("domains[%d]", i), "must be a domain such as example.com, without *.")
		}
	}
	if len(a.Domains) > 0 && !slices.Contains(a.Hosts, HostsOfAnnouncements) && !c.failed("hosts") {
		c.fault("domains", "needs the word announced in hosts")
	}
	unique(c, "listeners", a.Listeners)
	c.limit("listeners", len(a.Listeners), MaxListeners, "entries")
	if i := slices.IndexFunc(a.Listeners, ListenerName.IsDefault); i >= 0 {
		c.fault(fmt.Sprintf("listeners[%d]", i), "is a default listener: the word routes in hosts selects its hosts")
	}
}

// InDomains reports whether a host is below one of the Domains.
func (a *ACME) InDomains(host Host) bool {
	return slices.ContainsFunc(a.Domains, func(domain Host) bool { return strings.HasSuffix(string(host), "."+string(domain)) })
}
