package dnsprovider

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

const (
	maxAliases   = 8
	queryTimeout = 5 * time.Second
	resolvConf   = "/etc/resolv.conf"
)

// ErrOutsideZone is returned by Locate if the provider can't create the record.
var ErrOutsideZone = errors.New("outside the zone of dnsProvider")

// Locate returns the name in the zone at which an ACME server will look for the TXT record of name. That is name itself,
// or the end of its chain of CNAMEs.
func (p *Provider) Locate(ctx context.Context, name string) (string, error) {
	for chain := []string{name}; len(chain) <= maxAliases+1; {
		last := chain[len(chain)-1]
		target, err := p.alias(ctx, last)
		switch {
		case err != nil:
			return "", err
		case target == "" && p.InZone(last):
			return last, nil
		case target == "":
			return "", fmt.Errorf("%s is %w: make %s a CNAME for a name in %s", strings.Join(chain, " -> "), ErrOutsideZone, name, p.Zone)
		case slices.Contains(chain, target):
			return "", fmt.Errorf("the CNAMEs %s -> %s form a loop: remove one of them", strings.Join(chain, " -> "), target)
		}
		chain = append(chain, target)
	}
	return "", fmt.Errorf("%s leads through more than %d CNAMEs: make it a CNAME for a name in %s", name, maxAliases, p.Zone)
}

// alias returns the target of a name's CNAME, or "" if it has none. In the zone, a CNAME that comes from a wildcard
// doesn't count: it is meant for the hosts, and no longer applies once the name has a record (RFC 4592 §2.2).
func (p *Provider) alias(ctx context.Context, name string) (string, error) {
	target, err := p.lookUp(ctx, name)
	if err != nil || target == "" || !p.InZone(name) {
		return target, err
	}
	_, parent, _ := strings.Cut(name, ".")
	ofWildcard, err := p.lookUp(ctx, "*."+parent)
	if err != nil || ofWildcard == target {
		return "", err
	}
	return target, nil
}

// lookUp returns the target of a name's CNAME from the first resolver that knows whether there is one.
func (p *Provider) lookUp(ctx context.Context, name string) (string, error) {
	resolvers := p.Resolvers
	if len(resolvers) == 0 {
		system, err := dns.ClientConfigFromFile(resolvConf)
		if err != nil || len(system.Servers) == 0 {
			return "", fmt.Errorf("%s has no name server, or can't be read: set dnsProvider.resolvers", resolvConf)
		}
		resolvers = system.Servers
	}
	var failures []string
	for _, resolver := range resolvers {
		target, err := askForAlias(ctx, resolver, name)
		if err == nil {
			return target, nil
		}
		failures = append(failures, fmt.Sprintf("%s: %v", resolver, err))
	}
	return "", fmt.Errorf("can't look up the CNAME of %s (%s): check its name servers, or set dnsProvider.resolvers", name, strings.Join(failures, "; "))
}

func askForAlias(ctx context.Context, resolver, name string) (string, error) {
	query := new(dns.Msg).SetQuestion(name+".", dns.TypeCNAME)
	response, err := exchange(ctx, &dns.Client{Net: "udp", Timeout: queryTimeout}, resolver, query)
	if err != nil || response.Truncated {
		response, err = exchange(ctx, &dns.Client{Net: "tcp", Timeout: queryTimeout}, resolver, query)
	}
	if err != nil {
		return "", err
	}
	for _, record := range response.Answer {
		if alias, ok := record.(*dns.CNAME); ok && strings.EqualFold(alias.Hdr.Name, name+".") {
			return strings.ToLower(strings.TrimSuffix(alias.Target, ".")), nil
		}
	}
	switch {
	case response.Rcode != dns.RcodeSuccess && response.Rcode != dns.RcodeNameError:
		return "", fmt.Errorf("responded with %s", codeName(response.Rcode))
	case !response.Authoritative && !response.RecursionAvailable:
		return "", errors.New("does not resolve this name")
	}
	return "", nil
}
