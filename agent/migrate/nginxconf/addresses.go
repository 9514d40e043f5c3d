package nginxconf

import (
	"fmt"
	"net/netip"
	"slices"
)

// Addresses is the result of a list of allow and deny, in which the first matching rule wins.
type Addresses struct {
	Allowed, Denied []netip.Prefix // they don't overlap
	OthersDenied    bool
	complete        bool // a rule for all has been added
}

var everyone = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}

// Add applies the next rule, such as allow all. It returns an error if who is invalid.
func (a *Addresses) Add(b Budget, allow bool, who string) error {
	p, ok := PrefixOf(who)
	switch ranges := []netip.Prefix{p}; {
	case a.complete, who == "unix:":
	case who == "all":
		a.complete, a.OthersDenied = true, !allow
		if allow {
			a.Allowed = append(a.Allowed, without(b, everyone, a.Denied)...)
		}
	case !ok:
		return fmt.Errorf("%q is not an address, a range such as 10.0.0.0/8, or all", who)
	case allow:
		a.Allowed = append(a.Allowed, without(b, ranges, a.Denied)...)
	default:
		a.Denied = append(a.Denied, without(b, ranges, a.Allowed)...)
	}
	return nil
}

// PrefixOf parses an address or a range.
func PrefixOf(text string) (_ netip.Prefix, ok bool) {
	p, err := netip.ParsePrefix(text)
	if ip, notIP := netip.ParseAddr(text); notIP == nil {
		p, err = ip.Prefix(ip.BitLen())
	}
	return p.Masked(), err == nil && !p.Addr().Is4In6()
}

// without returns the parts of ranges that are in none of the holes.
func without(d Budget, ranges, holes []netip.Prefix) (rest []netip.Prefix) {
	for _, p := range ranges {
		switch {
		case !d.Spend(len(holes)):
		case !slices.ContainsFunc(holes, p.Overlaps):
			rest = append(rest, p)
		case !slices.ContainsFunc(holes, func(hole netip.Prefix) bool { return hole.Overlaps(p) && hole.Bits() <= p.Bits() }):
			upper := p.Addr().AsSlice()
			upper[p.Bits()/8] |= 0x80 >> (p.Bits() % 8)
			ip, _ := netip.AddrFromSlice(upper)
			rest = append(rest, without(d, []netip.Prefix{netip.PrefixFrom(p.Addr(), p.Bits()+1), netip.PrefixFrom(ip, p.Bits()+1)}, holes)...)
		}
	}
	return rest
}

// DefaultPorts are the ports of URLs that name no port, by scheme.
var DefaultPorts = map[string]string{"http": "80", "https": "443"}
