// Package httpsyntax has small rules of HTTP's syntax: request targets, structured fields, ASCII bytes, and the schemes
// that authenticate a connection.
package httpsyntax

import (
	"bytes"
	"cmp"
	"net/url"
	"strings"
	"unicode/utf8"
)

// URL returns the URL of a request for target, a path with an optional query, to the server at address. host is the
// request's Host, or "" if that is the address.
func URL(scheme, address, host, target string) *url.URL {
	u := &url.URL{Scheme: scheme, Host: address}
	if !strings.HasPrefix(target, "//") { // in Opaque, two slashes begin a host
		u.Opaque = target
		return u
	}
	u.RawPath, u.RawQuery, u.ForceQuery = strings.Cut(target, "?")
	u.Path, _ = url.PathUnescape(u.RawPath) // an invalid escape fails the comparison below
	if u.RequestURI() == target {
		return u
	}
	// net/http would encode this path anew. Only the absolute form keeps its bytes. HTTP/1.1 servers must accept that
	// form (RFC 9112 §3.2.2), and over HTTP/2, net/http removes the scheme and the host again.
	return &url.URL{Scheme: scheme, Host: address, Opaque: "//" + cmp.Or(host, address) + target}
}

// AppendASCII appends text with percent escapes for the bytes above ASCII.
func AppendASCII(dst, text []byte) []byte {
	const digits = "0123456789ABCDEF"
	for _, c := range text {
		if c < utf8.RuneSelf {
			dst = append(dst, c)
		} else {
			dst = append(dst, '%', digits[c>>4], digits[c&15])
		}
	}
	return dst
}

// EscapePath returns target with only ASCII in its path. The query stays as it is. It allocates only if it changes
// something.
func EscapePath(target []byte) []byte {
	for _, c := range target {
		if c == '?' {
			break
		}
		if c >= utf8.RuneSelf {
			path, _, _ := bytes.Cut(target, []byte("?"))
			return append(AppendASCII(nil, path), target[len(path):]...)
		}
	}
	return target
}

// CutSegments returns the path after its first n segments: "", or a path that begins with "/".
func CutSegments(path []byte, n int) []byte {
	for ; n > 0 && len(path) > 0; n-- {
		next := bytes.IndexByte(path[1:], '/')
		if next < 0 {
			return nil
		}
		path = path[1+next:]
	}
	return path
}
