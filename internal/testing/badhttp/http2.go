package badhttp

import (
	"fmt"
	"slices"
	"strings"
)

// HTTP2Request is an invalid HTTP/2 request without a body.
type HTTP2Request struct {
	Name string
	// Fields are the fields in order, such as ":path: /". They may contain any bytes.
	Fields []string
	// Want is "reset" if the request is malformed (RFC 9113 §8.1.1). Otherwise, it is the expected status and
	// problem code, such as "400 bad_host".
	Want string
}

// Get returns the pseudo-header fields of a valid request.
func Get() []string {
	return []string{":method: GET", ":scheme: http", ":path: /", ":authority: a.example"}
}

// With returns a copy of fields with changes. A change such as ":path: /" replaces or adds a field. A name without a
// value, such as ":path", removes the field.
func With(fields []string, changes ...string) []string {
	fields = slices.Clone(fields)
	for _, change := range changes {
		name, _, set := strings.Cut(change[1:], ": ")
		at := slices.IndexFunc(fields, func(f string) bool { return strings.HasPrefix(f, change[:1]+name+": ") })
		switch {
		case at < 0:
			fields = append(fields, change)
		case set:
			fields[at] = change
		default:
			fields = slices.Delete(fields, at, at+1)
		}
	}
	return fields
}

// HTTP2Requests returns Heads, and the requests that are invalid only in HTTP/2 and HTTP/3. Each request has a single fault.
func HTTP2Requests() []HTTP2Request {
	get, with := Get(), With
	return append(Heads(), []HTTP2Request{
		{"no method", with(get, ":method"), "reset"},
		{"no scheme", with(get, ":scheme"), "reset"},
		{"no path", with(get, ":path"), "reset"},
		{"empty path", with(get, ":path: "), "reset"},
		{"two paths", append(with(get), ":path: /b"), "reset"},
		{"two methods", append(with(get), ":method: GET"), "reset"},
		{"another scheme", with(get, ":scheme: ftp"), "reset"},
		{"unknown pseudo-header field", with(get, ":x: y"), "reset"},
		{"status", with(get, ":status: 200"), "reset"},
		{"protocol without CONNECT", with(get, ":protocol: websocket"), "reset"},
		{"pseudo-header field at end", append(with(get, ":path", "x: y"), ":path: /"), "reset"},
		{"upper case", with(get, "X: y"), "reset"},
		{"colon in name", with(get, "x:a: y"), "reset"},
		{"space before value", with(get, "x:  a"), "reset"},
		{"space after value", with(get, "x: a "), "reset"},
		{"Connection", with(get, "connection: close"), "reset"},
		{"Keep-Alive", with(get, "keep-alive: timeout=5"), "reset"},
		{"Proxy-Connection", with(get, "proxy-connection: close"), "reset"},
		{"Transfer-Encoding", with(get, "transfer-encoding: chunked"), "reset"},
		{"Upgrade", with(get, "upgrade: h2c"), "reset"},
		{"TE: gzip", with(get, "te: gzip"), "reset"},
		{"length of a missing body", with(get, "content-length: 5"), "reset"},
		{"CONNECT with a path", with(get, ":method: CONNECT"), "reset"},
		{"URI in the path", with(get, ":path: http://a.example/"), "400 bad_target_form"},
	}...)
}

// Heads returns requests that are invalid in every version of HTTP. In HTTP/1.1, "reset" means status 400.
func Heads() []HTTP2Request {
	get, with := Get(), With
	many := with(get)
	for i := range 101 {
		many = append(many, fmt.Sprintf("x-%d: y", i))
	}
	announced := "trailer: x"
	for i := range 100 {
		announced += fmt.Sprintf(", x-%d", i)
	}
	return []HTTP2Request{
		{"invalid method", with(get, ":method: GE T"), "reset"},
		{"space in name", with(get, "x : y"), "reset"},
		{"LF in value", with(get, "x: a\nb: c"), "reset"},
		{"CR in value", with(get, "x: a\rb"), "reset"},
		{"NUL in value", with(get, "x: a\x00b"), "reset"},
		{"CRLF in path", with(get, ":path: / HTTP/1.1\r\nHost: b"), "reset"},
		{"LF in method", with(get, ":method: GET\n"), "reset"},
		{"two lengths", append(with(get), "content-length: 0", "content-length: 0"), "reset"},
		{"list of lengths", with(get, "content-length: 0, 0"), "reset"},
		{"signed length", with(get, "content-length: +0"), "reset"},
		{"empty length", with(get, "content-length: "), "reset"},
		{"fragment in the path", with(get, ":path: /a#b"), "400 bad_target"},
		{"path above 8 KiB", with(get, ":path: /"+strings.Repeat("a", 8<<10)), "414 target_too_long"},
		{"no host", with(get, ":authority"), "400 no_host"},
		{"two different hosts", with(get, "host: b.example"), "400 many_hosts"},
		{"user in the host", with(get, ":authority: user@a.example"), "400 bad_host"},
		{"long method", with(get, ":method: "+strings.Repeat("A", 33)), "501 method_too_long"},
		{"CONNECT", []string{":method: CONNECT", ":authority: a.example:80"}, "501 method_not_supported"},
		{"unknown expectation", with(get, "expect: tea"), "417 expectation_failed"},
		{"content_length", with(get, "content_length: 5"), "400 underscore_framing"},
		{"101 fields", many, "431 too_many_fields"},
		{"head above 64 KiB", with(get, "x: "+strings.Repeat("a", 70<<10)), "431 head_too_large"},
		{"101 announced trailers", with(get, announced), "431 too_many_fields"},
		{"query above 8 KiB", with(get, ":path: /?"+strings.Repeat("a", 8<<10)), "414 target_too_long"},
		{"fragment in the query", with(get, ":path: /?a#b"), "400 bad_target"},
		{"relative path", with(get, ":path: a"), "400 bad_target_form"},
		{"asterisk with GET", with(get, ":path: *"), "400 bad_target_form"},
		{"port too large", with(get, ":authority: a.example:65536"), "400 bad_host"},
		{"transfer_encoding", with(get, "transfer_encoding: chunked"), "400 underscore_framing"},
	}
}
