package httpcache

import (
	"bytes"
	"encoding/binary"
	"net/url"
	"slices"
	"strings"

	"grapevine/gateway/auth/identity"
	"grapevine/gateway/exchange"
	"grapevine/gateway/httpcache/purge"
	"grapevine/gateway/steps/headers"
)

// maxKey is the maximum length of a key without the values for Vary.
const maxKey = 16 << 10

// scope is one version of a route. Its entries don't refer to the Policy, which would keep old tables in memory.
type scope struct {
	id             uint64
	route          string
	filter         string // equal for scopes that remove the same query parameters
	query, ignored []string
	credentials    []string // the parameters with an API key or a token
	misses         *misses
}

func (s *scope) filtersKey() bool { return len(s.query)+len(s.ignored) > 0 }

func (s *scope) keys(p exchange.Parameter) bool {
	return lists(s.query, p) || (len(s.query) == 0 && !lists(s.ignored, p))
}

// names reports whether the route's settings name a parameter.
func (s *scope) names(p exchange.Parameter) bool {
	return lists(s.query, p) || lists(s.ignored, p) || slices.ContainsFunc(s.credentials, p.Named)
}

// appendKeyed appends a target without the parameters that are not in the key. An ambiguous query stays as it is.
func (s *scope) appendKeyed(b, target []byte) []byte {
	if !s.filtersKey() {
		return append(b, target...)
	}
	path, raw, _ := bytes.Cut(target, []byte("?"))
	query, err := exchange.ParseQueryFor(raw, s.names)
	if err != nil {
		return append(b, target...)
	}
	b = append(b, path...)
	separator := byte('?')
	for parameter := range query.All() {
		if s.keys(parameter) {
			b = append(append(b, separator), parameter.Raw...)
			separator = '&'
		}
	}
	return b
}

// purgedQuery returns a query as purges compare it: without credentials, and only with the parameters that are in the key.
// Unlike appendKeyed, it also removes them from an ambiguous query, because purging too much does no harm.
func (s *scope) purgedQuery(raw string) string {
	query := s.withoutCredentials([]byte("?" + raw))
	if !s.filtersKey() {
		return string(query)
	}
	var kept []byte
	separator := byte('?')
	for parameter := range bytes.SplitSeq(bytes.TrimPrefix(query, []byte("?")), []byte("&")) {
		name, _, _ := bytes.Cut(parameter, []byte("="))
		if len(parameter) > 0 && s.keys(exchange.Parameter{Name: name}) {
			kept = append(append(kept, separator), parameter...)
			separator = '&'
		}
	}
	return string(kept)
}

// withoutCredentials also removes them from an ambiguous query, because locations are sent to other nodes.
func (s *scope) withoutCredentials(target []byte) []byte {
	path, query, found := bytes.Cut(target, []byte("?"))
	if !found || len(s.credentials) == 0 {
		return target
	}
	b := bytes.Clone(path)
	separator := byte('?')
	for parameter := range bytes.SplitSeq(query, []byte("&")) {
		raw, _, _ := bytes.Cut(parameter, []byte("="))
		if name, _ := url.QueryUnescape(string(raw)); len(parameter) > 0 && !slices.Contains(s.credentials, name) {
			b = append(append(b, separator), parameter...)
			separator = '&'
		}
	}
	return b
}

// locate returns the location of a request for purges.
func (s *scope) locate(authority, target []byte) (purge.Location, error) {
	return purge.LocationOf(authority, s.withoutCredentials(target))
}

func lists(patterns []string, p exchange.Parameter) bool {
	for _, pattern := range patterns {
		prefix, open := strings.CutSuffix(pattern, "*")
		switch {
		case !open:
			if p.Named(pattern) {
				return true
			}
		case bytes.ContainsAny(p.Name, "%+"):
			if strings.HasPrefix(exchange.Parameter{Value: p.Name}.Decoded(), prefix) {
				return true
			}
		case len(p.Name) >= len(prefix) && string(p.Name[:len(prefix)]) == prefix:
			return true
		}
	}
	return false
}

// redirecting are the headers from which backends take the URL or the method, usually without naming them in Vary. A
// trusted proxy may pass on its client's values.
var redirecting = identity.NewNames("X-Forwarded-*", "Forwarded", "X-Host", "X-Original-*", "X-Rewrite-URL", "X-HTTP-Method*", "X-Method-Override")

// readRequest sets the key of the URL, and the audience. Each part of a key ends with a line feed, which none contains.
func (l *lookup) readRequest() {
	x := l.x
	r := &x.Request
	p := l.policy
	k := binary.LittleEndian.AppendUint64(l.key[:0], p.scope.id)
	k = binary.LittleEndian.AppendUint64(k, l.cluster.Version())
	for _, part := range [...]string{x.Cluster, r.Listener, r.Scheme, x.Tenant} {
		k = appendSized(k, part)
	}
	if p.ProtectedAs != nil {
		for _, id := range p.ProtectedAs(x) {
			k = append(append(k, id...), ' ')
		}
	}
	k = append(append(k, x.OriginalHost...), '\n')
	if !bytes.Equal(r.Authority, x.OriginalHost) {
		k = append(k, r.Authority...)
	}
	k = p.scope.appendKeyed(append(k, '\n'), x.OriginalTarget)
	k = append(k, '\n')
	if p.scope.filtersKey() || !bytes.Equal(r.Target, x.OriginalTarget) {
		k = append(k, r.Target...)
	}
	k = append(k, '\n')
	if p.keysToken {
		k = appendSized(k, x.QueryToken)
	}
	l.key = k
	l.request = p.record(x, &l.unowned)
	for _, f := range l.forwarded {
		l.readField(f.Name, f.Value)
	}
	for _, name := range p.spec.Headers {
		l.key = l.appendHeader(l.key, string(name))
	}
	for _, name := range p.FromRequest {
		l.key = appendField(l.key, name, x.Request.Fields)
	}
	if len(p.FromRequest) > 0 && x.Principal != "" && headers.Caller(x) == "" { // {caller} doesn't tell such callers apart
		l.key = l.appendCaller(l.key)
	}
	if len(p.spec.Cookies) > 0 {
		l.key = l.appendNamedCookies(l.key)
	}
	if p.spec.PerCaller && l.hasCredential(x) {
		l.key = l.appendCaller(append(l.key, '!'))
		l.who = oneCaller
	}
	l.url = len(l.key)
}

func (l *lookup) readField(name, value []byte) {
	x := l.x
	switch {
	case exchange.EqualName(name, "Cookie"):
		l.readCookies(value)
		return
	case exchange.EqualName(name, l.policy.TenantHeader):
		if string(value) == x.Tenant {
			return
		}
	// Every request has these, in the gateway's own spelling. They can't be identity headers, and the cases below are much slower.
	case string(name) == "X-Forwarded-For", string(name) == "X-Real-Ip", string(name) == headers.Correlation, string(name) == headers.Attempt,
		string(name) == "X-Forwarded-Proto" && string(value) == x.Request.Scheme, string(name) == "X-Forwarded-Host" && bytes.Equal(value, x.OriginalHost),
		string(name) == "X-Forwarded-Port" && bytes.Equal(value, headers.PortOf(x.OriginalHost, x.Request.Scheme)):
		return
	case l.policy.IdentityHeaders.Has(name):
		l.who = identified
		return
	case namesSecret(name) && !redirecting.Has(name): // the others are in the key
		l.hasSecrets = true
		return
	case !redirecting.Has(name), isRequestID(name) && !namesSecret(name),
		exchange.EqualName(name, "X-Forwarded-For"), exchange.EqualName(name, "X-Original-Forwarded-For"),
		exchange.EqualName(name, "X-Forwarded-Proto") && string(value) == x.Request.Scheme,
		exchange.EqualName(name, "X-Forwarded-Host") && bytes.Equal(value, x.OriginalHost),
		exchange.EqualName(name, "X-Forwarded-Port") && bytes.Equal(value, headers.PortOf(x.OriginalHost, x.Request.Scheme)):
		return
	case exchange.EqualName(name, "Forwarded"):
		l.key = appendForwarded(l.key, value)
		return
	}
	l.key = append(append(append(appendLower(l.key, name), ':'), value...), '\n')
}

// appendForwarded appends the parameters of Forwarded (RFC 7239), except for addresses, which differ for each client.
func appendForwarded(k, value []byte) []byte {
	k = append(k, "forwarded:"...)
	for len(value) > 0 {
		end := bytes.IndexAny(value, ",;") + 1
		if end == 0 {
			end = len(value)
		}
		name, address, _ := bytes.Cut(bytes.TrimSpace(value[:end]), []byte("="))
		isAddress := exchange.EqualName(name, "for") || exchange.EqualName(name, "by")
		if !isAddress || bytes.ContainsAny(address, "= \t") {
			k = append(k, value[:end]...)
		} else if last := value[end-1]; last == ',' {
			k = append(k, last)
		}
		value = value[end:]
	}
	return append(k, '\n')
}

func (l *lookup) readCookies(line []byte) {
	for name, cookie := range cookiesOf(line) {
		switch {
		case l.policy.keysCookie(name):
		case len(name) > 0 && string(name) == l.cluster.AffinityCookie() && bytes.Count(cookie, []byte("=")) <= 1:
		case l.policy.ownCredential:
			l.who = max(l.who, identified)
		default:
			l.who = max(l.who, withCookie)
		}
	}
}

// appendVariant appends the values of the headers that Vary names.
func (r *request) appendVariant(k []byte, vary []string) []byte {
	for _, name := range vary {
		k = append(k, '~')
		switch name {
		case acceptEncoding:
			k = r.appendCodings(k)
		case secretsVary:
			k = r.appendSecrets(k)
		case unknownVary:
			k = r.appendDigest(k, r.isUnknown)
		default:
			k = r.appendHeader(k, name)
		}
	}
	return k
}

// appendField appends the lines of a header, in each spelling that a backend may accept.
func appendField(k []byte, name string, fields exchange.Fields) []byte {
	k = append(k, name...)
	separator := ": "
	for i := range fields {
		f := &fields[i]
		if !exchange.SameField(f.Name, name) {
			continue
		}
		if !exchange.EqualName(f.Name, name) {
			k = append(append(k, '\r'), f.Name...)
		}
		k = append(k, separator...)
		separator = ", "
		if !exchange.EqualName(f.Name, "Accept-Encoding") && !exchange.EqualName(f.Name, "Accept-Language") {
			k = append(k, f.Value...)
			continue
		}
		for element := range bytes.SplitSeq(f.Value, []byte(",")) { // case and spaces have no meaning in these
			k = append(appendLower(k, bytes.TrimSpace(element)), ',')
		}
	}
	return append(k, '\n')
}

func appendLower(k, text []byte) []byte {
	for _, c := range text {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		k = append(k, c)
	}
	return k
}
