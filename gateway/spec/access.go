package spec

import (
	"errors"
	"fmt"
	"net/netip"

	"grapevine/internal/base/xslices"
)

// Access is gateway/config/access: the clients that may use the routes.
type Access struct {
	Meta
	IPAllowList []CIDR `json:"ipAllowList,omitzero" access:"allow" owner:"none" doc:"client addresses that may use the routes, as CIDR or single addresses; all others get 403; absent: all may"`
	IPDenyList  []CIDR `json:"ipDenyList,omitzero" access:"deny" owner:"none" doc:"client addresses that get 403, even if a list of allowed addresses contains them"`
}

func (a *Access) check(c *checks) { checkAddressLists(c, a.IPAllowList, a.IPDenyList) }

// checkAddressLists refuses an empty list of allowed addresses, which could mean that all clients are allowed, or none.
func checkAddressLists(c *checks, allowed, denied []CIDR) {
	if allowed != nil && len(allowed) == 0 {
		c.firstFault("ipAllowList", "is empty: list the allowed addresses, or remove the field to allow all")
	}
	unique(c, "ipAllowList", allowed)
	unique(c, "ipDenyList", denied)
}

// CIDR is a range of client addresses, such as 10.0.0.0/8, or a single address.
type CIDR string

// UnmarshalText parses a range or an address.
func (c *CIDR) UnmarshalText(text []byte) error {
	prefix, err := parsePrefix(string(text))
	if err != nil {
		return err
	}
	*c = CIDR(prefix.String())
	return nil
}

func (CIDR) pattern() string { return `^[0-9a-f:.]+(/[0-9]+)?$` }

// Prefix returns the range as a netip.Prefix.
func (c CIDR) Prefix() netip.Prefix {
	prefix, _ := parsePrefix(string(c))
	return prefix
}

func parsePrefix(s string) (netip.Prefix, error) {
	prefix, err := netip.ParsePrefix(s)
	if err != nil {
		addr, bad := netip.ParseAddr(s)
		if bad != nil || addr.Zone() != "" {
			return netip.Prefix{}, errors.New(`is not a range such as "10.0.0.0/8" or an address`)
		}
		prefix = netip.PrefixFrom(addr, addr.BitLen())
	}
	switch {
	case prefix.Addr().Is4In6():
		return netip.Prefix{}, errors.New("is an IPv4-mapped IPv6 address: write it as IPv4")
	case prefix != prefix.Masked():
		return netip.Prefix{}, fmt.Errorf("has bits set after the first %d: write %s", prefix.Bits(), prefix.Masked())
	}
	return prefix, nil
}

// TrustedProxy defines proxies whose forwarding headers are trusted: a CIDR, loopback, or private for the
// address ranges of private networks.
type TrustedProxy string

// UnmarshalText parses a range, loopback or private.
func (t *TrustedProxy) UnmarshalText(text []byte) error {
	if s := string(text); s == "loopback" || s == "private" {
		*t = TrustedProxy(s)
		return nil
	}
	var c CIDR
	if err := c.UnmarshalText(text); err != nil {
		return fmt.Errorf("is neither loopback nor private, and %w", err)
	}
	*t = TrustedProxy(c)
	return nil
}

func (TrustedProxy) pattern() string { return `^(loopback|private|[0-9a-f:.]+(/[0-9]+)?)$` }

// Nets returns the address ranges.
func (t TrustedProxy) Nets() []netip.Prefix {
	switch t {
	case "loopback":
		return xslices.Map([]CIDR{"127.0.0.0/8", "::1/128"}, CIDR.Prefix)
	case "private": // RFC 1918 and RFC 4193
		return xslices.Map([]CIDR{"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7"}, CIDR.Prefix)
	default:
		return []netip.Prefix{CIDR(t).Prefix()}
	}
}
