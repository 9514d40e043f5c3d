package cli

import (
	"net/url"
	"os"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/testing/exempt"
	"grapevine/internal/testing/testutil"
)

// comparison has the results of one request to nginx, which are the wanted ones, and to the gateway.
type comparison struct {
	request, site string
	want, got     observation
	isSecondPort  bool
	kind          backendKind
	passed        []string // the lines of the locations that nginx has chosen
}

// isEqual removes the known differences from the results, and reports whether the rest is equal.
func (c *comparison) isEqual() bool {
	c.ignore("X-Lines", "X-Seen", "Date", "Connection", "Content-Length")
	for _, o := range []observation{c.want, c.got} {
		for name, values := range o.header { // several lines mean the same as a list (RFC 9110 §5.3)
			o.header[name] = []string{strings.Join(values, ", ")}
		}
	}
	before := c.distance()
	for i, difference := range knownDifferences {
		difference.remove(c)
		after := c.distance()
		exemptKnownDifferences[i].If(after < before)
		before = after
	}
	return reflect.DeepEqual(c.want, c.got)
}

// distance returns the number of fields and headers that differ.
func (c *comparison) distance() int {
	return distance(reflect.ValueOf(c.want), reflect.ValueOf(c.got))
}

func distance(a, b reflect.Value) (n int) {
	switch {
	case !a.IsValid() && !b.IsValid():
	case !a.IsValid() || !b.IsValid():
		return 1
	case a.Kind() == reflect.Pointer:
		return distance(a.Elem(), b.Elem())
	case a.Kind() == reflect.Struct:
		for i := range a.NumField() {
			n += distance(a.Field(i), b.Field(i))
		}
	case a.Kind() == reflect.Map:
		n = b.Len()
		for key, value := range a.Seq2() {
			other := b.MapIndex(key)
			if other.IsValid() {
				n--
			}
			n += distance(value, other)
		}
	case a.Kind() == reflect.Slice:
		n = max(a.Len(), b.Len())
		for i := range min(a.Len(), b.Len()) {
			n += distance(a.Index(i), b.Index(i)) - 1
		}
	case !a.Equal(b):
		return 1
	}
	return n
}

const listedInManual = "docs/reference/import.md lists this difference"

var (
	nginxExemptions exempt.Set

	exemptCapitals         = nginxExemptions.Add("capitals", "the gateway refuses a path with capitals as it refuses its lower case")
	exemptStricter         = nginxExemptions.Add("stricter", stricterNotice)
	exemptNoticedLine      = nginxExemptions.Add("noticed line", "the import has a notice for a line that the request has passed")
	exemptKnownDifferences = func() (all []*exempt.Exemption) {
		for _, difference := range knownDifferences {
			all = append(all, nginxExemptions.Add(difference.text, listedInManual))
		}
		return all
	}()
)

func (c *comparison) ignore(headers ...string) {
	for _, name := range headers {
		c.want.header.Del(name)
		c.got.header.Del(name)
	}
}

// allowOwnHeaders removes the values of ownHeaders that only the gateway has passed on.
func (c *comparison) allowOwnHeaders() {
	for name, values := range ownHeaders {
		rest, passed := strings.CutPrefix(c.got.header.Get(name), values[0])
		if !passed || strings.HasPrefix(c.want.header.Get(name), values[0]) {
			continue
		}
		c.got.header.Del(name)
		if rest != "" {
			c.got.header.Set(name, strings.TrimPrefix(rest, ", "))
		}
	}
}

// accept makes the results equal if the gateway has responded as the manual says.
func (c *comparison) accept(asDocumented bool) {
	if asDocumented {
		c.want = c.got
	}
}

func (c *comparison) isFile() bool {
	return c.got.header.Get("Etag") != "" && c.got.header.Get("Last-Modified") != ""
}

func (c *comparison) hasPassed(directive string) bool {
	return slices.ContainsFunc(c.passed, func(line string) bool { return strings.Contains(line, directive) })
}

func (c *comparison) method() string { return strings.Fields(c.request)[0] }

func (c *comparison) url() *url.URL {
	u, _ := url.Parse(strings.Fields(c.request)[1])
	return u
}

// knownDifferences has an entry for each item of the manual's list that the generated requests can meet. The text is a
// part of that item.
var knownDifferences = []struct {
	text   string
	remove func(*comparison)
}{
	{"The gateway answers its probe paths", func(c *comparison) {
		isOwn := len(c.passed) > 0 && strings.Contains(c.passed[0], "= /health {")
		isSites := c.want.backend != nil && strings.Contains(c.site, "server_name "+c.url().Host+";") && !c.isSecondPort
		c.accept(c.url().Path == "/health" && !isOwn && !isSites && (strings.Contains(c.got.body, "alive") || c.method() != "GET"))
	}},
	{"without applying `rewrite` again", func(c *comparison) {
		c.accept(strings.HasSuffix(c.url().Path, "/") && c.isFile() && len(c.passed) > 1 && c.passed[0] == c.passed[1] && strings.Contains(c.passed[0], "rewrite"))
	}},
	{"only limits requests that are forwarded", func(c *comparison) { c.accept(c.want.status == 413 && (c.got.backend == nil || c.isFile())) }},
	{"the limits of all locations", func(c *comparison) {
		c.accept(strings.Contains(c.request, "chunked") && c.got.status == 413 && len(c.passed) > 1 && strings.Contains(c.passed[0], "client_max_body_size"))
	}},
	{"even if it arrives at once", func(c *comparison) {
		streams := c.hasPassed("proxy_request_buffering off") && strings.Contains(c.site, "proxy_http_version 1.1")
		if streams && strings.Contains(c.request, "chunked") && c.want.backend != nil && c.got.backend != nil && c.got.backend.Length < 0 {
			c.want.backend.Length = -1
		}
	}},
	{"HEAD without a stored response", func(c *comparison) {
		if c.got.backend != nil && c.got.backend.Method == "HEAD" && (c.got.header.Get("Cache-Status") != "" || c.hasPassed("proxy_cache ")) {
			c.got.backend.Method = "GET"
		}
	}},
	{"extension only in an exact location", func(c *comparison) {
		if len(c.passed) > 0 && strings.Contains(c.passed[len(c.passed)-1], "return 200") && !strings.HasPrefix(c.passed[len(c.passed)-1], "location =") && path.Ext(c.url().Path) != "" {
			c.ignore("Content-Type")
		}
	}},
	{"Files accept only GET and HEAD", func(c *comparison) {
		isOwn := c.want.backend == nil && slices.Contains([]int{301, 404, 405}, c.want.status)
		isForwarded := c.got.backend != nil || (c.kind == stoppedBackend && c.got.status == 503)
		isRead := c.method() == "GET" || c.method() == "HEAD"
		isExpected := slices.Contains([]int{404, 405, 413}, c.got.status) || isForwarded || c.isFile()
		c.accept(!isRead && isOwn && isExpected)
	}},
	{"After `X-Accel-Redirect`", func(c *comparison) {
		if strings.Contains(c.request, "do=send") && c.isFile() && c.got.backend != nil {
			c.want.backend, c.got.backend = nil, nil
			c.allowOwnHeaders()
			c.ignore("X-Backend", "X-Hidden", "Server", "X-C", "X-D", "X-E", "Cache-Control", "Content-Encoding")
		}
	}},
	{"Redirects to the same host", func(c *comparison) {
		for _, o := range []observation{c.want, c.got} {
			if to, err := c.url().Parse(o.header.Get("Location")); err == nil && o.header.Get("Location") != "" {
				o.header.Set("Location", to.String())
			}
		}
		if addsSlash := strings.HasPrefix(c.got.body, "See ./") || c.method() == "HEAD" && c.got.status == 301; addsSlash && strings.Contains(c.site, "last;") &&
			strings.Contains(c.want.header.Get("Location"), "/?") && strings.Contains(c.got.header.Get("Location"), c.url().Path+"/?") {
			c.want.header.Set("Location", c.got.header.Get("Location")) // nginx has the rewritten path
		}
	}},
	{"503 with `Retry-After`, not 502", func(c *comparison) {
		if c.kind == stoppedBackend && c.want.status == 502 && c.got.status == 503 {
			c.want.status = 503
			c.want.header.Set("Retry-After", "1")
		}
	}},
	{"also applies after another `error_page`", func(c *comparison) {
		isOutage := c.want.status == 503 && c.got.status == 503
		c.accept(isOutage && c.hasPassed("error_page 404 = @app") && strings.Contains(c.got.body, "error.html"))
	}},
	{"keep the backend's headers", func(c *comparison) {
		if c.want.backend == nil && c.got.backend != nil && c.got.status >= 400 {
			c.allowOwnHeaders()
		}
	}},
	{"a failed `auth_request` with 503", func(c *comparison) {
		isDown := c.kind == stoppedBackend && strings.Contains(c.site, "auth_request /check")
		if isDown && c.want.status == 500 && c.got.status == 503 {
			c.want.status = 503
			c.ignore("Retry-After")
		}
	}},
	{"Errors and redirects of the gateway have other bodies", func(c *comparison) {
		isPage := strings.Contains(c.want.body, "error.html") || strings.Contains(c.got.body, "error.html")
		if c.want.backend == nil && c.want.status >= 300 && c.want.status == c.got.status {
			c.ignore("Content-Type", "Content-Encoding", "Allow", "X-Backend", "X-Hidden")
			if c.got.backend != nil && c.got.backend.Target == "/auth" && c.hasPassed("proxy_pass_header Server") {
				c.ignore("Server")
			}
			c.got.backend = nil // that of auth_request
			if !isPage {
				c.want.body, c.got.body = "", ""
			}
		}
	}},
	{"not of the page's location", func(c *comparison) {
		if c.got.status >= 400 && c.hasPassed("= /error.html") {
			c.ignore("X-C", "X-D", "X-E", "X-Backend", "Cache-Control")
			if c.hasPassed("proxy_pass_header Server") {
				c.ignore("Server")
			}
		}
	}},
	// This is exact: only nginx's own value is removed, so the gateway must send none.
	{"`Server`", func(c *comparison) {
		if c.want.header.Get("Server") != "backend" {
			c.want.header.Del("Server")
		}
	}},
	{"`X-Correlation-Id`", func(c *comparison) {
		expectCorrelationID(c.want.header, c.got.header)
		if c.hasPassed("proxy_cache ") {
			c.ignore("Cache-Status", "Age")
		}
		for directive, name := range map[string]string{"gzip on": "Accept-Encoding", "error_page": "Accept", "add_header X-C $http_x_a": "X-A"} {
			if strings.Contains(c.site, directive) {
				allowVary(c.want.header, c.got.header, name)
			}
		}
	}},
	{"own `ETag`", func(c *comparison) {
		control := c.got.header.Get("Cache-Control")
		if c.isFile() && control == "no-cache" && c.want.header.Get("Cache-Control") == "" {
			c.ignore("Cache-Control")
		}
		if strings.HasPrefix(c.got.header.Get("Location"), "http://"+c.url().Host+c.url().Path+"/") && c.got.header.Get("Cache-Control") == "" {
			c.ignore("Cache-Control")
			if len(c.passed) > 0 && strings.Contains(c.passed[0], "@app") { // these are in staticFirst
				c.ignore("X-C", "X-D", "X-Backend")
			}
		}
		c.ignore("Etag", "Last-Modified", "Accept-Ranges")
	}},
	{"no `Expires`", func(c *comparison) { c.ignore("Expires") }},
	{"UTF-8", func(c *comparison) {
		for _, name := range []string{"Content-Type", "Www-Authenticate"} {
			if value := c.got.header.Get(name); value != "" {
				c.got.header.Set(name, strings.NewReplacer("; charset=utf-8", "", `, charset="UTF-8"`, "").Replace(value))
			}
		}
	}},
	{"Compression also applies", func(c *comparison) {
		if c.method() == "HEAD" || c.got.status >= 300 {
			c.ignore("Content-Encoding")
		}
	}},
	{"repeated slashes", func(c *comparison) {
		if want := c.want.header.Get("Location"); strings.Count(want, "//") > 1 && strings.ReplaceAll(want, "//", "/") == strings.ReplaceAll(c.got.header.Get("Location"), "//", "/") {
			c.ignore("Location")
		}
		if c.want.backend != nil && c.got.backend != nil && !strings.Contains(c.got.backend.Target, "//") && c.got.backend.Target != strings.ReplaceAll(c.url().RequestURI(), "//", "/") {
			c.want.backend.Target = strings.ReplaceAll(c.want.backend.Target, "//", "/")
		}
		if c.want.backend != nil && c.got.backend != nil && c.got.backend.Header.Get("X-B") != c.want.backend.Header.Get("X-B") && !strings.Contains(c.got.backend.Target, "//") {
			c.got.backend.Header.Set("X-B", strings.Replace(c.got.backend.Header.Get("X-B"), strings.ReplaceAll(c.url().RequestURI(), "//", "/"), c.url().RequestURI(), 1))
		}
	}},
	{"Backends always receive", func(c *comparison) {
		if c.want.backend == nil || c.got.backend == nil {
			return
		}
		want, got := c.want.backend.Header, c.got.backend.Header
		for _, name := range []string{"Via", "X-Correlation-Id", "X-Gateway-Hops", "X-User-Id", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Proto", "X-Real-Ip"} {
			if want.Get(name) == "" || strings.Contains(c.request, want.Get(name)) && c.isFromProxy(name) {
				want.Del(name)
				got.Del(name)
			}
		}
		for _, name := range []string{"Connection", "Content-Length"} {
			want.Del(name)
			got.Del(name)
		}
	}},
	{"the addresses of trusted proxies", func(c *comparison) {
		if c.want.backend != nil && c.got.backend != nil && strings.Contains(c.site, "set_real_ip_from") && strings.HasSuffix(c.got.backend.Header.Get("X-Forwarded-For"), "127.0.0.1") {
			c.want.backend.Header.Del("X-Forwarded-For")
			c.got.backend.Header.Del("X-Forwarded-For")
		}
	}},
}

// isFromProxy reports whether the request has a header that only a proxy should send.
func (c *comparison) isFromProxy(header string) bool {
	return strings.Contains(strings.ToLower(c.request), " | "+strings.ToLower(header)+":")
}

func TestManualListsTheDifferencesFromNginx(t *testing.T) {
	page, err := os.ReadFile("../docs/reference/import.md")
	if err != nil {
		t.Fatal(err)
	}
	_, list, _ := strings.Cut(string(page), "### Differences without a notice")
	list, _, _ = strings.Cut(list, "\n#")
	for _, difference := range knownDifferences {
		testutil.Contains(t, strings.Join(strings.Fields(list), " "), difference.text)
	}
}
