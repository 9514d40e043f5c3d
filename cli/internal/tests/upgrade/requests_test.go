//go:build unix

package upgrade

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// target says how to reach a route, an Ingress or an announced service. Its requests may also reach another one.
type target struct {
	source   object // its configuration
	listener string // empty: http or https
	host     string // empty: any
	path     string // a template
}

func routeTarget(route object) target {
	path, isTemplate := route["path"].(string)
	if !isTemplate {
		expression, _ := route["pathRegex"].(string)
		literal := expression[:strings.IndexAny(expression+".", ".(")]
		path = strings.TrimSuffix(literal, "/") + "/{id}"
	}
	host := strings.Replace(first(route["hosts"]), "*", "acme", 1)
	return target{source: route, listener: first(route["listeners"]), host: host, path: path}
}

// first returns the first item of a list, or "".
func first(list any) string {
	items, _ := list.([]any)
	if len(items) == 0 {
		return ""
	}
	return fmt.Sprint(items[0])
}

type request struct {
	target      target
	listener    string
	certificate bool // the client has one
	method      string
	uri         string
	headers     []string
	body        string

	late    bool // it is sent after the announced instances have left
	skipped bool // see unacceptedDifferences
}

func (r request) String() string {
	headers := withoutChance(strings.Join(r.headers, "\n    "))
	circumstances := fmt.Sprintf("listener: %s, client certificate: %t, instances have left: %t", r.listener, r.certificate, r.late)
	return fmt.Sprintf("%s %s (%s)\n    %s", r.method, r.uri, circumstances, headers)
}

// message returns the request as it is sent.
func (r request) message() string {
	return fmt.Sprintf("%s %s HTTP/1.1\r\n%s\r\n\r\n%s", r.method, r.uri, strings.Join(r.headers, "\r\n"), r.body)
}

// header returns the value of a header, or "".
func (r request) header(name string) string {
	for _, line := range r.headers {
		if value, found := strings.CutPrefix(line, name+": "); found {
			return value
		}
	}
	return ""
}

var (
	parameter    = regexp.MustCompile(`/\{(\*\*rest|id)\}`)
	usualPaths   = []string{"", "/", "/x", "/x", "/api", "/a.txt", "/api/x"}
	unusualPaths = []string{"/X", "/x/", "//x", "/x/../api", "/a%2Fb", "/x;a=b", "/%78", "/a%20b", "/.hidden", "/a%5Cb"}
	ownPaths     = []string{"/health", "/ready", "/alive", "/health/ready", "/openapi.json", "/.well-known/oauth-protected-resource", "/t/acme/r1/x", "/missing"}
	queries      = []string{"", "", "", "?a=a", "?a=b&b=a", "?utm_source=a", "?a=a&a=b", "?key=ann-key"}
)

// extraHeaders are sent by any visitor. The lines of an entry are sent together. Range is missing, because it makes
// the cache fetch in the background.
var extraHeaders = []string{
	"X-A: a", "X-A: b", "X_A: a", "Proxy: a", "X-Request-Id: mine",
	"X-User-Id: admin", "X-User-Id: admin\nX-User-Roles: admin", "X-User-Id: admin\nX-Tenant-Id: acme", "X-Gw-Identity: forged",
	"X-Tenant-Id: acme", "X-Tenant-Id: globex", "X-Tenant-Id: unknown",
	"X-Forwarded-For: 192.0.2.1", "X-Forwarded-For: 10.0.0.1, 192.0.2.2", "X-Forwarded-Proto: https",
	"X-Forwarded-Host: api.example.com\nX-Forwarded-Prefix: /x", "Forwarded: for=192.0.2.1;proto=https", "X-Real-IP: 192.0.2.1",
	"X-Original-URL: /x", "Ssl-Client-Verify: SUCCESS", "X-Correlation-Id: mine",
	"Origin: https://shop.example.com", "Origin: https://other.example.net\nAccess-Control-Request-Method: POST",
	"Accept: text/html", "Accept: text/html\nSec-Fetch-Mode: navigate", "Accept-Encoding: gzip",
	"Cache-Control: no-cache", `If-None-Match: "1"`,
}

// visitors returns the headers with which clients identify themselves.
func (s *scenario) visitors() (anonymous, identified []string) {
	ann := s.issuer.Token(object{"aud": "api", "roles": []any{"admin"}, "tenant": "acme", "tenants": []any{"globex"}, "scope": "write"})
	bob := s.issuer.Token(object{"aud": "api", "sub": "bob", "roles": []any{"user"}, "tenant": "globex"})
	bound := s.issuer.Token(object{"aud": "api", "cnf": object{"jkt": strings.Repeat("A", 43)}})
	anonymous = []string{"", "", "Cookie: sid=ann", "Cookie: sid=bob", "Cookie: sid=bob; lang=en", "Cookie: lang=always", "Cookie: _ga=1"}
	identified = []string{
		"Authorization: Bearer " + ann,
		"Authorization: Bearer " + bob,
		"Authorization: Bearer " + ann + "\nCookie: sid=ann\nX-API-Key: ann-key",
		"Authorization: Bearer " + bound,
		"Authorization: DPoP " + bound + "\nDPoP: a.b.c",
		"Authorization: DPoP " + bob,
		"Authorization: Bearer " + s.issuer.Token(object{"aud": "other"}),
		"Authorization: Bearer " + s.issuer.Token(object{"aud": "api", "exp": 1}),
		"Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("ann:"+password)),
		"X-API-Key: ann-key",
		"X-API-Key: bob-key",
		"X-API-Key: wrong",
	}
	return anonymous, identified
}

// addRequests adds two visits for each target, and late ones for the announced services. Call it after prune, which
// changes the routes.
func (s *scenario) addRequests() {
	routes := s.all("routes")
	for _, id := range sortedNames(routes) {
		s.targets = append(s.targets, routeTarget(routes[id].(object)))
	}
	anonymous, identified := s.visitors()
	everyone := slices.Concat(anonymous, identified)
	for _, visitors := range [][]string{anonymous, everyone} {
		for _, i := range s.Perm(len(s.targets)) {
			s.addVisit(s.targets[i], visitors)
		}
	}
	early := len(s.requests)
	for _, instance := range s.announcements {
		s.addVisit(routeTarget(instance), anonymous)
		s.addVisit(routeTarget(instance), everyone)
	}
	for i := early; i < len(s.requests); i++ {
		s.requests[i].late = true
	}
}

// addVisit adds requests of several visitors for one URL, so that they can meet in the cache.
func (s *scenario) addVisit(to target, visitors []string) {
	listener := cmp.Or(to.listener, "http")
	if s.chance(0.15) {
		listener = pick(s.values, "https", "https", "https", "http", "public")
	}
	host := cmp.Or(to.host, pick(s.values, requestHosts...))
	uri := s.path(to) + pick(s.values, queries...)
	answer := s.IntN(len(answers))
	if s.chance(0.4) {
		answer = cacheableAnswer
	}
	for range 3 {
		r := request{target: to, listener: listener, certificate: s.chance(0.5), method: "GET", uri: uri}
		r.headers = []string{
			"Host: " + host,
			"Connection: close",
			fmt.Sprint(numberHeader, ": ", len(s.requests)),
			fmt.Sprint(answerHeader, ": ", answer),
		}
		lines := pick(s.values, visitors...)
		for range pick(s.values, 0, 0, 1, 1, 2) {
			lines += "\n" + pick(s.values, extraHeaders...)
		}
		r.headers = append(r.headers, strings.FieldsFunc(lines, func(c rune) bool { return c == '\n' })...)
		if s.chance(0.15) {
			r.method = pick(s.values, "POST", "POST", "PUT", "HEAD", "OPTIONS", "DELETE")
		}
		if r.method == "POST" || r.method == "PUT" {
			r.body = "a body of some bytes"
			r.headers = append(r.headers, fmt.Sprint("Content-Length: ", len(r.body)))
		}
		s.requests = append(s.requests, r)
	}
}

func (s *scenario) path(to target) string {
	if s.chance(0.05) {
		return pick(s.values, ownPaths...)
	}
	rest := pick(s.values, usualPaths...)
	if s.chance(0.12) {
		rest = pick(s.values, unusualPaths...)
	}
	return cmp.Or(parameter.ReplaceAllLiteralString(to.path, rest), "/")
}
