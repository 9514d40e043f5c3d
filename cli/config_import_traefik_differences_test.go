package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/exempt"
)

var (
	traefikExemptions exempt.Set

	exemptClosedRoute        = traefikExemptions.Add("closed route", "a notice says that the route refuses all requests")
	exemptDeepWildcard       = traefikExemptions.Add("deep wildcard", "a notice says that the wildcard matches further labels")
	exemptWiderRedirect      = traefikExemptions.Add("wider redirect", "a notice says that the path is redirected too")
	exemptTraefikNotices     = exemptEach(traefikNotices, "a notice names this difference")
	exemptStricterRoute      = traefikExemptions.Add("stricter", stricterNotice)
	exemptTraefikDifferences = exemptEach(traefikDifferences, listedInManual)
)

// traefikComparison has the results of one request to Traefik, which are the wanted ones, and to the gateway.
type traefikComparison struct {
	request   string
	url       *url.URL
	want, got proxyResponse
	lowerCase proxyResponse // the gateway's response for the path in lower case; zero if the path has no capitals
	result    *importer.Result
	settings  string           // of Traefik's router, its middlewares and its services, as JSON
	notices   []source.Message // about these
}

func newTraefikComparison(site traefikSite, result *importer.Result, request string, want, got proxyResponse) *traefikComparison {
	c := &traefikComparison{request: request, want: want, got: got, result: result}
	c.url, _ = url.Parse(strings.Fields(request)[1])
	var parts []string
	if router := want.Header.Get("X-Router"); router != "" {
		parts = site.parts[router]
	}
	for _, name := range parts {
		for _, section := range append(slices.Collect(maps.Values(site.containers)), site.file) {
			for _, kind := range []string{"routers", "middlewares", "services"} {
				if definitions, _ := section[kind].(mapping); definitions[name] != nil {
					text, _ := json.Marshal(definitions[name])
					c.settings += fmt.Sprintf("%s: %s ", name, text)
				}
			}
		}
	}
	for _, m := range result.Notices {
		if path := strings.Split(m.Field, "."); len(path) > 2 && slices.Contains(parts, path[2]) {
			c.notices = append(c.notices, m)
		}
	}
	return c
}

// isClosed reports whether the gateway has refused a request of a router that a notice calls closed.
func (c *traefikComparison) isClosed() bool {
	isPreflight := c.got.Status == http.StatusNoContent // a closed route still answers these
	return (c.got.Status == http.StatusForbidden || isPreflight) && (c.hasNotice("is closed") || slices.ContainsFunc(c.result.Closed, c.mayTake))
}

// mayTake reports whether a closed route is for the request's host, and is said to match more than its router.
func (c *traefikComparison) mayTake(id string) bool {
	var route struct{ Hosts []spec.Host }
	json.Unmarshal(c.result.Values["gateway/routes/"+id], &route)
	covers := func(h spec.Host) bool { return importer.CoversHost(h, spec.Host(c.url.Host)) }
	return (route.Hosts == nil || slices.ContainsFunc(route.Hosts, covers)) && c.anyNotice("route "+id+" is closed", "matches more requests")
}

// isProbe reports whether the gateway has answered a probe itself.
func (c *traefikComparison) isProbe() bool {
	return slices.Contains([]string{"/health", "/health/live", "/ready"}, c.url.Path) && c.got.Backend == nil && (c.got.Status == 200 || c.got.Status == 405)
}

func (c *traefikComparison) hasNotice(text string) bool {
	return slices.ContainsFunc(c.notices, func(m source.Message) bool { return strings.Contains(m.String(), text) })
}

// anyNotice reports whether a notice about any router has all the texts.
func (c *traefikComparison) anyNotice(texts ...string) bool {
	return slices.ContainsFunc(c.result.Notices, func(m source.Message) bool {
		return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(m.String(), text) })
	})
}

// isWritten reports whether the settings of Traefik's router mention a text.
func (c *traefikComparison) isWritten(text string) bool {
	return strings.Contains(strings.ToLower(c.settings), strings.ToLower(text))
}

// ignore removes headers from the responses, unless a setting names them.
func (c *traefikComparison) ignore(headers ...string) {
	for _, name := range headers {
		if !c.isWritten(`"` + name + `":`) {
			c.want.Header.Del(name)
			c.got.Header.Del(name)
		}
	}
}

func (c *traefikComparison) ignoreForwarded(headers ...string) {
	for _, backend := range []*forwardedRequest{c.want.Backend, c.got.Backend} {
		for _, name := range headers {
			if backend != nil {
				backend.Header.Del(name)
			}
		}
	}
}

// ignoreUnwritten removes headers from the forwarded requests, unless a setting names them.
func (c *traefikComparison) ignoreUnwritten(headers ...string) {
	c.ignoreForwarded(slices.DeleteFunc(headers, func(name string) bool { return c.isWritten(`"` + name + `"`) })...)
}

// accept makes the results equal if the gateway has responded as a notice or the manual says.
func (c *traefikComparison) accept(asDocumented bool) {
	if asDocumented {
		c.want = c.got
	}
}

// unexplained returns the differences that neither a notice nor the manual names.
func (c *traefikComparison) unexplained() (rest []string) {
	c.ignore("X-Seen", "Date", "Content-Length")
	c.want.Header.Del("X-Router")
	before := c.distance()
	countIfCloser := func(e *exempt.Exemption) {
		after := c.distance()
		e.If(after < before)
		before = after
	}
	for i, notice := range traefikNotices {
		if c.hasNotice(notice.text) {
			notice.remove(c)
			countIfCloser(exemptTraefikNotices[i])
		}
	}
	_, domain, isDeep := strings.Cut(c.url.Host, "a.b.")
	c.accept(isDeep && c.anyNotice("*."+domain+" also matches names with further labels"))
	countIfCloser(exemptDeepWildcard)
	c.accept(c.got.Status/100 == 3 && c.anyNotice("also redirects "+c.url.Path+","))
	countIfCloser(exemptWiderRedirect)
	for i, difference := range traefikDifferences {
		difference.remove(c)
		countIfCloser(exemptTraefikDifferences[i])
	}
	want, got := c.want.facts(), c.got.facts()
	names := maps.Clone(want)
	maps.Copy(names, got)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if want[name] != got[name] {
			rest = append(rest, fmt.Sprintf("%s: Traefik %.80q, imported %.80q", name, want[name], got[name]))
		}
		if want["status"] != got["status"] {
			return []string{fmt.Sprintf("Traefik %d %s, imported %d %s %.60q", c.want.Status, want["Location"], c.got.Status, got["Location"], c.got.Body)}
		}
	}
	return rest
}

func (c *traefikComparison) distance() int {
	return distance(reflect.ValueOf(c.want), reflect.ValueOf(c.got))
}

func exemptEach(differences []traefikDifference, reason string) (all []*exempt.Exemption) {
	for _, difference := range differences {
		all = append(all, traefikExemptions.Add(difference.text, reason))
	}
	return all
}

func (o proxyResponse) isRefusal() bool {
	return o.Status == http.StatusUnauthorized || o.Status == http.StatusForbidden
}

// hasStandardBody reports whether the body is the gateway's text for this redirect, or its problem document for this error.
func (o proxyResponse) hasStandardBody(isHead bool) bool {
	switch o.Header.Get("Content-Type") {
	case "text/plain; charset=utf-8":
		return o.Status/100 == 3 && (isHead || o.Body == "See "+o.Header.Get("Location")+"\n")
	case "application/problem+json":
		var problem struct {
			Status        int
			CorrelationID string
		}
		err := json.Unmarshal([]byte(o.Body), &problem)
		agrees := err == nil && problem.Status == o.Status && problem.CorrelationID == o.Header.Get("X-Correlation-Id")
		return o.Status >= 400 && (isHead || agrees)
	}
	return false
}

func (o proxyResponse) facts() map[string]string {
	facts := map[string]string{"status": fmt.Sprint(o.Status), "body": o.Body}
	for name, values := range o.Header {
		facts[name] = strings.Join(values, ", ")
	}
	if b := o.Backend; b != nil {
		facts["backend"] = fmt.Sprintln(b.Name, b.Method, b.Host, b.Target, b.Body)
		for name, values := range b.Header {
			facts["backend's "+name] = strings.Join(values, ", ")
		}
	}
	return facts
}

type traefikDifference struct {
	text   string
	remove func(*traefikComparison)
}

// traefikNotices has the difference that each notice names. The text is a part of the notice.
var traefikNotices = []traefikDifference{
	{"from the gateway's probes", func(c *traefikComparison) { c.accept(c.isProbe() && c.hasNotice(c.url.Path+" ")) }},
	{"only if the client opens a WebSocket", func(c *traefikComparison) { c.ignoreForwarded("Connection", "Upgrade") }},
	{"serves HTTPS requests at any port", func(c *traefikComparison) { c.accept(strings.Contains(c.want.Header.Get("Location"), ":8443")) }},
	{"before the earlier redirectRegex", func(c *traefikComparison) { c.accept(c.want.Status/100 == 3 && c.got.isRefusal()) }},
	{"browsers refuse credentials", func(c *traefikComparison) { c.ignore("Access-Control-Allow-Credentials") }},
	{"only forwarded bodies are limited", func(c *traefikComparison) { c.accept(c.want.Status == 413 && c.got.Backend == nil) }},
	{"Access-Control-Allow-Origin: the cors of route", func(c *traefikComparison) {
		c.want.Header.Del("Access-Control-Allow-Origin")
		c.got.Header.Del("Access-Control-Allow-Origin")
	}},
	{"gets no X-Replaced-Path", func(c *traefikComparison) { c.ignoreForwarded("X-Replaced-Path") }},
	{"gets no X-Forwarded-Prefix", func(c *traefikComparison) { c.ignoreForwarded("X-Forwarded-Prefix") }},
	{"headerField: not converted", func(c *traefikComparison) { c.ignoreForwarded("X-Name") }},
	{"removes the client's header X-Tenant-Id", func(c *traefikComparison) {
		c.ignoreForwarded("X-Tenant-Id")
		c.accept(c.isWritten("Header(`X-Tenant-Id`"))
	}},
	{"without the changes of earlier middlewares", func(c *traefikComparison) { c.accept(c.want.Status/100 == 3 && c.got.Status/100 == 3) }},
}

// traefikDifferences has an entry for each item of the manual's list that the generated requests can meet. The text is a
// part of that item.
var traefikDifferences = []traefikDifference{
	{"Backends receive the [gateway's headers]", func(c *traefikComparison) {
		if c.want.Backend == nil || c.got.Backend == nil {
			return
		}
		want := c.want.Backend.Header
		want.Set("Via", "1.1 grapevine")
		want.Set("X-Correlation-Id", c.got.Header.Get("X-Correlation-Id"))
		want.Del("X-Forwarded-Server")
		if isFromClient := strings.Contains(c.request, "X-Tenant-Id: "+want.Get("X-Tenant-Id")); isFromClient && !c.isWritten(`"X-Tenant-Id"`) {
			want.Del("X-Tenant-Id")
		}
	}},
	{"that `forwardAuth` sets on another route", func(c *traefikComparison) {
		isFromClient := c.want.Backend != nil && c.want.Backend.Header.Get("X-Name") == "eve"
		isSetElsewhere := slices.ContainsFunc(slices.Collect(maps.Values(c.result.Values)), func(value []byte) bool {
			return regexp.MustCompile(`"responseHeaders":\[[^]]*"X-Name"`).Match(value)
		})
		if isFromClient && isSetElsewhere && c.got.Backend != nil && c.got.Backend.Header.Get("X-Name") == "" {
			c.want.Backend.Header.Del("X-Name")
		}
	}},
	{"must also list the public address", func(c *traefikComparison) {
		isRefusedByList := c.got.Status == 403 && (strings.Contains(c.got.Body, "client-not-allowed") || strings.HasPrefix(c.request, "HEAD "))
		c.accept(isRefusedByList && strings.Contains(c.request, "X-Forwarded-For: 192.0.2.1"))
	}},
	{"no `X-Traefik-Router`", func(c *traefikComparison) { c.ignoreForwarded("X-Traefik-Router") }},
	{"Responses have `X-Correlation-Id`", func(c *traefikComparison) {
		expectCorrelationID(c.want.Header, c.got.Header)
		if c.isWritten("compress") {
			allowVary(c.want.Header, c.got.Header, "Accept-Encoding")
			if c.got.Backend == nil && c.got.Header.Get("Content-Encoding") == "" { // too short to be compressed for any client
				allowVary(c.got.Header, c.want.Header, "Accept-Encoding")
			}
		}
		if c.isWritten("accessControlAllowOriginList") {
			allowVary(c.want.Header, c.got.Header, "Origin")
		}
	}},
	{"have other bodies", func(c *traefikComparison) {
		isOwn := c.want.Backend == nil && c.got.Backend == nil
		if !isOwn || !c.got.hasStandardBody(strings.HasPrefix(c.request, "HEAD")) {
			return
		}
		c.want.Body = c.got.Body
		c.want.Header["Content-Type"] = c.got.Header["Content-Type"]
		if !c.isWritten("contentTypeNosniff") { // http.Error adds it to Traefik's errors
			c.want.Header.Del("X-Content-Type-Options")
		}
	}},
	{"503 with `Retry-After` and no sticky cookie", func(c *traefikComparison) {
		if c.want.Status == 502 && c.got.Status == 503 && c.want.Backend == nil {
			c.want.Status = 503
			c.want.Header.Set("Retry-After", "1")
			c.want.Header.Del("Set-Cookie")
		}
	}},
	{"`forwardAuth` gives 503, not 500", func(c *traefikComparison) {
		if c.want.Status == 500 && c.got.Status == 503 && c.isWritten("forwardAuth") {
			c.want.Status = 503
			c.ignore("Retry-After")
		}
	}},
	{"The backend's own CORS headers are dropped", func(c *traefikComparison) {
		for name, values := range ownHeaders {
			isDropped := strings.HasPrefix(name, "Access-Control-") && c.want.Header.Get(name) == values[0] && c.got.Header.Get(name) == ""
			if isDropped && c.isWritten("accessControlAllowOriginList") {
				c.want.Header.Del(name)
			}
		}
	}},
	{"307 or 308 for redirects", func(c *traefikComparison) {
		if other := map[int]int{301: 308, 302: 307}[c.want.Status]; c.want.Backend == nil && other != 0 {
			c.want.Status = other
		}
	}},
	{"no `Accept-Encoding` that the client didn't send", func(c *traefikComparison) {
		if c.want.Backend != nil && !strings.Contains(c.request, "Accept-Encoding") {
			c.want.Backend.Header.Del("Accept-Encoding")
		}
	}},
	{"A sticky cookie has another value", func(c *traefikComparison) {
		for _, h := range []http.Header{c.want.Header, c.got.Header} {
			if cookie, err := http.ParseSetCookie(h.Get("Set-Cookie")); err == nil {
				cookie.Value = ""
				h.Set("Set-Cookie", cookie.String())
			}
		}
	}},
	{"answers its probe paths if no router matches", func(c *traefikComparison) {
		isUnrouted := c.settings == "" && c.want.Status == 404
		c.accept(isUnrouted && c.isProbe())
	}},
	{"has neither a host nor a backend", func(c *traefikComparison) { c.accept(!c.isWritten("Host") && c.want.Backend == nil && c.isProbe()) }},
	{"it answers those below `/health/`", func(c *traefikComparison) {
		c.accept(c.isWritten(`"rule":"PathPrefix(`+"`/`"+`)"`) && c.url.Path == "/health/live" && c.isProbe())
	}},
	{"CORS follows [the gateway's rules]", func(c *traefikComparison) {
		if !c.isWritten("accessControlAllowOriginList") {
			return
		}
		c.ignore("Access-Control-Expose-Headers")
		if strings.Contains(c.request, "Access-Control-Request-Method") {
			c.accept(c.got.Backend == nil && (c.want.Header.Get("Access-Control-Allow-Origin") == c.got.Header.Get("Access-Control-Allow-Origin") || c.want.Status != 200))
		} else if !strings.Contains(c.request, "Origin: ") {
			c.ignore("Access-Control-Allow-Origin", "Access-Control-Allow-Credentials")
		} else if c.want.Header.Get("Access-Control-Allow-Origin") == "" {
			c.ignore("Access-Control-Allow-Credentials")
		}
	}},
	{"`X-User-Id` after a login", func(c *traefikComparison) {
		if c.isWritten("basicAuth") {
			c.ignoreUnwritten("X-User-Id")
		}
	}},
	{"`X-Forwarded-Prefix` has no trailing slash", func(c *traefikComparison) {
		if b := c.want.Backend; b != nil && b.Header.Get("X-Forwarded-Prefix") == "/a/" && c.got.Backend != nil && c.got.Backend.Header.Get("X-Forwarded-Prefix") == "/a" {
			c.ignoreForwarded("X-Forwarded-Prefix")
		}
	}},
	{"The request for a password names a charset", func(c *traefikComparison) {
		if challenge, ok := strings.CutSuffix(c.got.Header.Get("Www-Authenticate"), `, charset="UTF-8"`); ok {
			c.got.Header.Set("Www-Authenticate", challenge)
		}
	}},
	{"the first of several refusals can be another one", func(c *traefikComparison) {
		isRefused := func(o proxyResponse) bool { return o.isRefusal() || o.Status == 413 }
		checks := 0
		for _, name := range []string{"ipAllowList", "basicAuth", "forwardAuth", "buffering"} {
			checks += strings.Count(c.settings, name)
		}
		c.accept(checks > 1 && isRefused(c.want) && isRefused(c.got))
	}},
	{"apply to the gateway's own responses wherever `headers` stands", func(c *traefikComparison) {
		if c.isWritten(`"headers"`) && c.want.Backend == nil && c.want.Status == c.got.Status {
			maps.DeleteFunc(c.got.Header, func(name string, _ []string) bool { return c.want.Header[name] == nil })
		}
	}},
	{"by the method that they ask for", func(c *traefikComparison) {
		for _, route := range c.result.Values {
			isAsked := strings.Contains(string(route), `"cors":`) && strings.Contains(string(route), `"methods":["POST","PUT"]`)
			c.accept(isAsked && c.got.Status == 204 && strings.Contains(c.request, "Access-Control-Request-Method"))
		}
	}},
	{"A response to HEAD can name an encoding", func(c *traefikComparison) {
		if strings.HasPrefix(c.request, "HEAD") && c.isWritten("compress") {
			c.ignore("Content-Encoding")
		}
	}},
	{"A path with capitals is refused", func(c *traefikComparison) {
		isRefusal := c.got.Status == 401 || c.got.Status == 403
		c.accept(isRefusal && c.lowerCase.Status == c.got.Status)
	}},
	{"405 for a wrong method", func(c *traefikComparison) {
		c.accept(c.want.Status == 404 && c.want.Backend == nil && c.got.Status == 405)
	}},
}

func TestManualListsTheDifferencesFromTraefik(t *testing.T) {
	manual, err := os.ReadFile("../docs/reference/import.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(strings.Join(strings.Fields(string(manual)), " "), "## Traefik")
	section, _, _ = strings.Cut(section, "## YARP")
	for _, difference := range traefikDifferences {
		if !strings.Contains(section, difference.text) {
			t.Errorf("the manual lacks %q", difference.text)
		}
	}
}
