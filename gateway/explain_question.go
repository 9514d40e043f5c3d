package gateway

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/routing"
	"grapevine/internal/base/httpsyntax"
)

// Question is a hypothetical request for Explain.
type Question struct {
	Method string // "" is GET
	// URL is absolute, or a path and query for any host. Without a scheme it is http; ws and wss ask for a WebSocket.
	URL    string
	Fields exchange.Fields
	// Client is the address that client conditions are checked against. The zero Addr meets none.
	Client netip.Addr
	// Listener receives the request. "" is the default listener for the URL's scheme, and http for a path.
	Listener string
}

// withHTTPScheme returns q with an http or https URL. A URL without a scheme gets http://, as in curl. ws and wss become http and https,
// and the request gets the headers that ask for a WebSocket. A bare path is left unchanged.
func (q Question) withHTTPScheme() Question {
	scheme, rest, found := strings.Cut(q.URL, ":/")
	switch scheme = strings.ToLower(scheme); {
	case q.URL == "" || q.URL[0] == '/':
	case !found || strings.ContainsAny(scheme, "/?#"):
		q.URL = "http://" + q.URL
	case scheme == "ws" || scheme == "wss":
		q.URL = "http" + strings.TrimPrefix(scheme, "ws") + ":/" + rest
		if !q.Fields.Has("Upgrade") {
			q.Fields = append(slices.Clip(q.Fields),
				exchange.Field{Name: []byte("Connection"), Value: []byte("Upgrade")},
				exchange.Field{Name: []byte("Upgrade"), Value: []byte("websocket")})
		}
	}
	return q
}

// exchange builds the request that q describes, and also returns its path and its query. It returns an error if the URL is invalid.
func (q Question) exchange() (x *exchange.Exchange, path requestPath, query []byte, err error) {
	target, _, _ := strings.Cut(q.URL, "#") // clients don't send the fragment
	authority, scheme := "", "http"
	if !strings.HasPrefix(target, "/") {
		before, rest, found := strings.Cut(target, "://")
		scheme = strings.ToLower(before)
		if !found || scheme != "http" && scheme != "https" {
			return nil, path, nil, fmt.Errorf("url %q: must begin with a host, with /, or with http://, https://, ws:// or wss://", q.URL)
		}
		if authority, target = rest, "/"; rest == "" || rest[0] == '/' || rest[0] == '?' {
			return nil, path, nil, fmt.Errorf("url %q: has no host", q.URL)
		}
		if end := strings.IndexAny(rest, "/?"); end >= 0 {
			authority, target = rest[:end], "/"+strings.TrimPrefix(rest[end:], "/")
		}
	}
	if _, err := routing.Hostname([]byte(authority), nil); err != nil {
		return nil, path, nil, fmt.Errorf("url %q: %w", q.URL, err)
	}
	if i := strings.IndexFunc(target, func(r rune) bool { return r <= ' ' || r == 0x7f }); i >= 0 {
		return nil, path, nil, fmt.Errorf("url %q: write %q as escapes, as a client does", q.URL, target[i:i+1])
	}
	x = &exchange.Exchange{Request: exchange.Request{
		Method: strings.ToUpper(cmp.Or(q.Method, "GET")), Authority: []byte(authority), Target: httpsyntax.EscapePath([]byte(target)), Scheme: scheme,
		Fields: slices.Clone(q.Fields), Client: q.Client.Unmap(),
	}}
	if exchange.EqualName(q.Fields.Get("Upgrade"), "websocket") {
		x.Request.Upgrade = "websocket"
	} else {
		x.Request.OtherUpgrade = q.Fields.Get("Upgrade")
	}
	path, query, err = splitTarget(x.Request.Target)
	if err != nil {
		return nil, path, nil, fmt.Errorf("url %q: %w", q.URL, err)
	}
	return x, path, query, nil
}
