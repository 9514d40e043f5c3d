package spec

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// Address is the address of an instance: scheme://host or scheme://host:port with http or https, in lower case.
// It has no path. To add one before the request's path, use a route's pathPrefix.
type Address string

// UnmarshalText parses an address.
func (a *Address) UnmarshalText(text []byte) error {
	u, err := parseHTTP(string(text))
	switch {
	case err != nil && hasScheme(text, "h2c", "grpc"):
		return fmt.Errorf("%w: write http://host:port, and http2: on in the cluster (gRPC does not need it)", err)
	case err != nil && hasScheme(text, "grpcs"):
		return fmt.Errorf("%w: write https://host:port", err)
	case err != nil:
		return err
	case u.Path != "" && u.Path != "/":
		return fmt.Errorf("must not have a path (%s): to add one, use a route's pathPrefix", shorten(u.EscapedPath()))
	}
	*a = Address(u.Scheme + "://" + u.Host)
	return nil
}

func hasScheme(address []byte, schemes ...string) bool {
	scheme, _, found := strings.Cut(string(address), "://")
	return found && slices.Contains(schemes, strings.ToLower(scheme))
}

func (Address) pattern() string { return `^https?://[^/?#@]+$` }

// URL returns the address as a URL without a path.
func (a Address) URL() *url.URL {
	scheme, host, _ := strings.Cut(string(a), "://")
	return &url.URL{Scheme: scheme, Host: host}
}

const tunnelScheme = "tunnel://"

// TunnelAddress returns the address that identifies an instance with a tunnel. instance has the form route/id. Such an
// address is not valid in a configuration.
func TunnelAddress(instance string) Address { return Address(tunnelScheme + instance) }

// Tunnel returns the instance of an address from TunnelAddress.
func (a Address) Tunnel() (instance string, ok bool) {
	return strings.CutPrefix(string(a), tunnelScheme)
}

// Hostname returns the host without its port and brackets.
func (a Address) Hostname() string {
	_, host, _ := strings.Cut(string(a), "://")
	return (&url.URL{Host: host}).Hostname()
}

// URL is an http or https URL that may have a path, such as an issuer of tokens.
type URL string

// UnmarshalText parses a URL.
func (u *URL) UnmarshalText(text []byte) error {
	parsed, err := parseHTTP(string(text))
	if err != nil {
		return err
	}
	*u = URL(parsed.String())
	return nil
}

func (URL) pattern() string { return `^https?://[^?#@]+$` }

// parseHTTP parses an http or https URL without a user, query or fragment. It converts the scheme and host to
// lower case.
func parseHTTP(s string) (*url.URL, error) {
	scheme, _, found := strings.Cut(s, "://")
	if !found {
		return nil, errors.New("is not a URL: write http://host:port or https://host:port")
	}
	if scheme = strings.ToLower(scheme); scheme != "http" && scheme != "https" {
		return nil, fmt.Errorf("scheme %q is neither http nor https", shorten(scheme))
	}
	u, err := url.Parse(s)
	switch {
	case err != nil:
		return nil, reason(err)
	case u.User != nil:
		return nil, errors.New("must not contain a user name or password")
	case strings.ContainsRune(s, '#'):
		return nil, errors.New("must not have a fragment (#)")
	case strings.ContainsRune(s, '?'):
		return nil, errors.New("must not have a query (?)")
	}
	u.Scheme = scheme
	u.Host, err = parseHostPort(u.Host)
	return u, err
}

// reason returns the cause of an error of url.Parse, without the URL, because the fault contains it.
func reason(err error) error {
	if e := new(url.Error); errors.As(err, &e) {
		return fmt.Errorf("is not a URL: %w", e.Err)
	}
	return err
}

// parseHostPort parses host or host:port, and returns it in lower case.
func parseHostPort(s string) (string, error) {
	host, port := s, ""
	if colon := strings.LastIndexByte(s, ':'); colon > strings.LastIndexByte(s, ']') {
		host, port = s[:colon], s[colon+1:]
		number, err := parsePort(port, 1)
		if err != nil {
			return "", err
		}
		port = ":" + number
	}
	host, err := parseHost(strings.ToLower(host))
	return host + port, err
}

func parsePort(s string, least uint64) (string, error) {
	number, err := strconv.ParseUint(s, 10, 16)
	if err != nil || number < least {
		return "", fmt.Errorf("port %q is not a number from %d to 65535", shorten(s), least)
	}
	return strconv.FormatUint(number, 10), nil
}

// Backends yields the addresses that a route, a cluster or an instance forwards requests to, each with its field.
func Backends(value any) iter.Seq2[string, Address] {
	return func(yield func(string, Address) bool) {
		switch v := value.(type) {
		case *Route:
			for i, address := range v.Backends {
				if !yield("backends["+strconv.Itoa(i)+"]", address) {
					return
				}
			}
		case *Cluster:
			for _, id := range slices.Sorted(maps.Keys(v.Destinations)) {
				if !yield("destinations."+string(id)+".address", v.Destinations[id].Address) {
					return
				}
			}
		case *Instance:
			yield("address", v.Address)
		}
	}
}

// metadataHosts lists the hosts of cloud metadata services that are not in a link-local network. A metadata service
// gives a machine its credentials.
var metadataHosts = []string{"metadata.google.internal", "fd00:ec2::254", "100.100.100.200"}

// noticeMetadata adds a notice for each backend that is a cloud's metadata service. Such a service gives the node's
// machine its credentials.
func noticeMetadata(c *checks, value any) {
	for field, address := range Backends(value) {
		host := address.Hostname()
		ip, _ := netip.ParseAddr(host)
		if ip.IsLinkLocalUnicast() || slices.Contains(metadataHosts, host) {
			c.notice(field, "many clouds give a machine its credentials at this address, and clients of the route could read them")
		}
	}
}
