package spec

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"golang.org/x/net/idna"

	"grapevine/gateway/spec/syntax"
)

// Host is a host name or address to match, in lower case and without a port. *.example.com matches all names
// below example.com.
type Host string

// UnmarshalText parses a host and converts it to lower case.
func (h *Host) UnmarshalText(text []byte) error {
	name := strings.ToLower(string(text))
	rest, wildcard := strings.CutPrefix(name, "*.")
	host, err := parseHost(rest)
	if err != nil {
		return err
	}
	if wildcard {
		host = "*." + host
	}
	*h = Host(host)
	return nil
}

func (Host) pattern() string { return `^(\*\.)?[a-z0-9_.:\[\]-]+$` }

// Wildcard returns the domain of a wildcard host. ok is false for other hosts.
func (h Host) Wildcard() (domain string, ok bool) {
	return strings.CutPrefix(string(h), "*.")
}

// parseHost parses a host without a port. It can be a name, an IPv4 address, or an IPv6 address in brackets, and
// must be in lower case.
func parseHost(host string) (string, error) {
	if inner, ok := strings.CutPrefix(host, "["); ok {
		return parseIPv6(inner)
	}
	switch {
	case host == "":
		return "", errors.New("has no host")
	case strings.Contains(host, "/"):
		return "", errors.New("must be a host name alone, without scheme and path")
	case strings.Count(host, ":") > 1:
		return "", errors.New("IPv6 addresses need brackets, as [::1]")
	case strings.Contains(host, ":"):
		return "", errors.New("must not have a port")
	}
	host = strings.TrimSuffix(toASCII(host), ".")
	if endsInNumber(host) {
		return parseIPv4(host)
	}
	return host, checkName(host)
}

// international converts names in any language to their DNS form (UTS #46). It does not check which characters a
// name may have; checkName does that.
var international = idna.New(idna.MapForLookup(), idna.BidiRule(), idna.Transitional(false), idna.StrictDomainName(false))

// toASCII returns the xn-- form of an international name. A name that has no such form
// is returned unchanged, and checkName then refuses it.
func toASCII(host string) string {
	if strings.IndexFunc(host, isInternational) < 0 {
		return host
	}
	if ascii, err := international.ToASCII(host); err == nil && checkName(strings.TrimSuffix(ascii, ".")) == nil {
		return ascii
	}
	return host
}

func isInternational(r rune) bool { return r > 127 }

func checkName(host string) error {
	if len(host) > 253 {
		return errors.New("is longer than 253 characters")
	}
	for part := range strings.SplitSeq(host, ".") {
		if !isLabel(part) {
			return fmt.Errorf("%q cannot be part of a host name%s", syntax.Shorten(part), hostHint(part))
		}
	}
	return nil
}

func hostHint(part string) string {
	switch {
	case strings.Contains(part, "*"):
		return ": a wildcard must be *. at the beginning"
	case strings.IndexFunc(part, isInternational) >= 0:
		return ": it can't be converted to a DNS name (xn--)"
	default:
		return ""
	}
}

func parseIPv4(host string) (string, error) {
	addr, err := netip.ParseAddr(host)
	if err != nil {
		return "", errors.New("is neither a host name nor an IPv4 address")
	}
	return addr.String(), nil
}

func parseIPv6(inner string) (string, error) {
	inner, closed := strings.CutSuffix(inner, "]")
	addr, err := netip.ParseAddr(inner)
	if !closed || err != nil || !addr.Is6() || addr.Zone() != "" {
		return "", errors.New("is not an IPv6 address in brackets, as [::1]")
	}
	return "[" + addr.String() + "]", nil
}

func (h Host) isWildcard() bool { return strings.HasPrefix(string(h), "*.") }
