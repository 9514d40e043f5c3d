package routing

import (
	"bytes"
	"fmt"
	"net/netip"
)

// HostError is the error for an authority without a valid host.
type HostError struct{ Authority string }

func (e *HostError) Error() string {
	return fmt.Sprintf("host %q is not a valid name or address", e.Authority)
}

// Hostname returns the host of an authority in the form in which it is matched: without port and trailing dot,
// in lower case, and an IPv6 address in brackets and in its shortest form. For an empty authority it is empty.
// The result shares the memory of authority, or of buffer if it had to be changed. The error is a *HostError:
// servers would interpret such an authority differently.
func Hostname(authority, buffer []byte) ([]byte, error) {
	if len(authority) > 0 && authority[0] == '[' {
		return addressHost(authority)
	}
	name := authority
	if colon := bytes.IndexByte(name, ':'); colon >= 0 {
		if !isPort(name[colon+1:]) {
			return nil, &HostError{string(authority)}
		}
		name = name[:colon]
	}
	name = bytes.TrimSuffix(name, []byte("."))
	if len(name) == 0 && len(authority) > 0 || !isName(name) {
		return nil, &HostError{string(authority)}
	}
	return lower(name, buffer), nil
}

// addressHost implements Hostname for an IPv6 address in brackets: "[0:0::1]:443" becomes "[::1]".
func addressHost(authority []byte) ([]byte, error) {
	end := bytes.IndexByte(authority, ']')
	if end < 0 || end+1 < len(authority) && (authority[end+1] != ':' || !isPort(authority[end+2:])) {
		return nil, &HostError{string(authority)}
	}
	addr, err := netip.ParseAddr(string(authority[1:end]))
	if err != nil || !addr.Is6() || addr.Zone() != "" {
		return nil, &HostError{string(authority)}
	}
	return []byte("[" + addr.String() + "]"), nil
}

// isPort reports whether port consists of at most five digits. It accepts an empty port, as RFC 3986 §3.2.3 does.
func isPort(port []byte) bool {
	for _, c := range port {
		if c < '0' || c > '9' {
			return false
		}
	}
	return len(port) <= 5
}

// isName reports whether name is empty, or consists of dot-separated, non-empty labels of letters, digits, "-" and "_".
func isName(name []byte) bool {
	before := byte('.')
	for _, c := range name {
		if !hostByte[c] || c == '.' && before == '.' {
			return false
		}
		before = c
	}
	return before != '.' || len(name) == 0
}

// hostByte is true for the bytes that a host name may contain.
var hostByte = func() (is [256]bool) {
	for c := range 256 {
		is[c] = c != '~' && unreserved(byte(c))
	}
	return is
}()

// lower returns text with its ASCII letters in lower case. That is text itself if nothing changes, and otherwise a copy in buffer.
func lower(text, buffer []byte) []byte {
	for i, c := range text {
		if c < 'A' || c > 'Z' {
			continue
		}
		folded := append(buffer[:0], text...)
		for ; i < len(folded); i++ {
			if c := folded[i]; 'A' <= c && c <= 'Z' {
				folded[i] += 'a' - 'A'
			}
		}
		return folded
	}
	return text
}
