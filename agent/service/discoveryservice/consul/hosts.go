package consul

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"

	"grapevine/agent/service/discoveryservice/watches"
	"grapevine/internal/base/escape"
)

// host is the result of looking up a hostname. No address and no error means that it has none.
type host struct {
	address string
	err     error
}

// lookUpHosts looks up the hostnames of the entries.
func lookUpHosts(ctx context.Context, resolver Resolver, entries []entry) map[string]host {
	var names []string
	for _, e := range entries {
		if _, name := e.address(); name != "" && e.hasPort() {
			names = append(names, name)
		}
	}
	return watches.LookUpAll(ctx, names, func(ctx context.Context, name string) host { return lookUp(ctx, resolver, name) })
}

func lookUp(ctx context.Context, resolver Resolver, name string) host {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	addresses, err := resolver.LookupNetIP(ctx, "ip", name)
	if isNotFound(err) {
		return host{}
	}
	if failed, ok := errors.AsType[*net.DNSError](err); ok {
		err = errors.New(escape.Line(failed.Err)) // without the name, which is not escaped
	}
	if err != nil || len(addresses) == 0 {
		return host{err: err}
	}
	lowest := slices.MinFunc(addresses, func(a, b netip.Addr) int { return a.Unmap().Compare(b.Unmap()) })
	return host{address: lowest.Unmap().WithZone("").String()}
}

func isNotFound(err error) bool {
	failed, ok := errors.AsType[*net.DNSError](err)
	return ok && failed.IsNotFound
}

// systemResolver confirms that a host is not found. Without StrictErrors, Go also says so if the host has no address of one
// family and the query for the other fails. With it, all lookups would fail if a server mishandles AAAA queries.
type systemResolver struct{}

func (systemResolver) LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error) {
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, network, host)
	if isNotFound(err) {
		return (&net.Resolver{StrictErrors: true}).LookupNetIP(ctx, network, host)
	}
	return addresses, err
}
