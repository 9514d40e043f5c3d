package ingress

import (
	"cmp"
	"encoding"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/agent/migrate/nginxconf"
	"grapevine/agent/migrate/proxydefaults"
	"grapevine/gateway/spec"
)

const prefix = "nginx.ingress.kubernetes.io/"

// settings are the result of the annotations of an Ingress.
type settings struct {
	authenticates bool // the backend is the Service of an auth-url

	source  string       // where they are from
	route   spec.Route   // the fields that are the same for all paths
	cluster spec.Cluster // without discover and tls

	regex, allowHTTP, forceHTTPS, closesHosts, www bool
	rewrite, appRoot                               string
	aliases                                        []string
	redirect                                       *nginxconf.Redirection
	rates                                          []*spec.Policy

	backendTLS, verifies   bool
	backendName, backendCA string
	// cookieByPath is set if the affinity cookie is only for the path of the rule.
	cookieByPath bool

	snippet, serverSnippet *snippet
	clients                *clientCertificates
	auth                   *external
	canary                 *canary
}

func (s *settings) restricts() bool {
	return s.auth != nil || s.route.RestrictsAccess() || s.snippet != nil && (s.snippet.rules != nil || s.snippet.end != nil)
}

// annotations reads the annotations of one Ingress. An annotation that nothing reads counts as unknown.
type annotations struct {
	*item
	rest map[string]string
}

func (i *item) readAnnotations() {
	a := &annotations{i, maps.Clone(i.Metadata.Annotations)}
	s := &i.settings
	s.source = i.ref.String()
	s.rewrite = a.take("rewrite-target")
	s.regex = a.is("use-regex", false)
	a.readAliases()
	s.allowHTTP, s.forceHTTPS = !a.is("ssl-redirect", true), a.is("force-ssl-redirect", false)
	s.route.IPAllowList = a.ranges("allowlist-source-range", "whitelist-source-range")
	s.route.IPDenyList = a.ranges("denylist-source-range", "blacklist-source-range")
	a.readRedirects()
	a.readSnippets()
	a.readClientCertificates()
	a.readRates()
	a.readLimits()
	a.readBackend()
	a.readHeaders()
	a.readCORS()
	a.readBasic()
	a.readExternal()
	a.readCanary()
	for _, name := range slices.Sorted(maps.Keys(a.rest)) {
		a.unknown(name)
	}
}

func (a *annotations) take(name string) string {
	value := a.rest[prefix+name]
	delete(a.rest, prefix+name)
	return strings.TrimSpace(value)
}

func (a *annotations) is(name string, absent bool) bool {
	value, err := strconv.ParseBool(cmp.Or(a.take(name), strconv.FormatBool(absent)))
	if err != nil {
		a.ignore("%s must be true or false", name)
		return absent
	}
	return value
}

// number returns a value from 0 to most.
func (a *annotations) number(name string, absent, most int) int {
	n, err := strconv.Atoi(cmp.Or(a.take(name), strconv.Itoa(absent)))
	if err != nil || n < 0 {
		a.ignore("%s must be a number without a unit", name)
		return absent
	}
	return min(n, most)
}

func (a *annotations) seconds(name string, absent int, most time.Duration) spec.Duration {
	return spec.Duration(time.Duration(a.number(name, absent, int(most/time.Second))) * time.Second)
}

// parser is the pointer to a type that checks its own syntax.
type parser[T any] interface {
	*T
	encoding.TextUnmarshaler
}

// checkedText returns the value of an annotation, or "" if it is not a valid T.
func checkedText[T ~string, P parser[T]](a *annotations, name, text string) (value T) {
	if err := P(&value).UnmarshalText([]byte(text)); err != nil && text != "" {
		a.ignore("%s %v", name, err)
	}
	return value
}

// checkedList returns the valid elements of a list, or the elements of absent if there are none. It is not for access rules.
func checkedList[T ~string, P parser[T]](a *annotations, name, text, absent string) []T {
	var valid []T
	for _, word := range list[string](text) {
		var element T
		if err := P(&element).UnmarshalText([]byte(word)); err != nil {
			a.ignore("%s: %.100q %v", name, word, err)
		} else if !slices.Contains(valid, element) { // two spellings may mean the same
			valid = append(valid, element)
		}
	}
	if len(valid) == 0 {
		return list[T](absent)
	}
	return valid
}

func list[T ~string](text string) (values []T) {
	for _, word := range kuberoutes.Words(text) {
		if !slices.ContainsFunc(values, func(v T) bool { return strings.EqualFold(string(v), word) }) {
			values = append(values, T(word))
		}
	}
	return values
}

// ranges reads an annotation that also has a former name.
func (a *annotations) ranges(name, former string) (ranges []spec.CIDR) {
	_, present := a.rest[prefix+name]
	_, presentBefore := a.rest[prefix+former]
	for _, word := range list[string](cmp.Or(a.take(name), a.take(former))) {
		var r spec.CIDR
		err := r.UnmarshalText([]byte(word))
		network, hasHostBits := nginxconf.PrefixOf(word)
		switch {
		case err == nil:
		case hasHostBits:
			r = spec.CIDR(network.String())
			a.ignore("%s: the last bits of %.60q have no effect, so it means %s", name, word, r)
		default:
			a.close("%s: %.60q %v", name, word, err)
		}
		if !slices.Contains(ranges, r) {
			ranges = append(ranges, r)
		}
	}
	if ranges == nil && (present || presentBefore) {
		a.close("%s is empty", name)
	}
	return ranges
}

var size = regexp.MustCompile(`^(?i)(\d{1,9})([kmg]?)$`)

func (a *annotations) readLimits() {
	r := &a.settings.route
	if m := size.FindStringSubmatch(cmp.Or(a.take("proxy-body-size"), "0")); m == nil {
		a.ignore("proxy-body-size must be a size such as 8m")
	} else if n, _ := strconv.ParseInt(m[1], 10, 64); n > 0 {
		r.Limits.MaxBodyBytes = spec.Size(n << map[string]int{"k": 10, "m": 20, "g": 30}[strings.ToLower(m[2])])
	}
	const longest = 365 * 24 * time.Hour
	r.Timeout = a.seconds("proxy-read-timeout", 0, longest)
	r.IdleTimeout = max(r.Timeout, a.seconds("proxy-send-timeout", 0, longest))
}

// readRates gives the limits of ingress-nginx: a burst of five times the rate, beside the request that is due.
func (a *annotations) readRates() {
	const most = 1_000_000
	s, multiplier := &a.settings, a.number("limit-burst-multiplier", 5, 999)
	addRate := func(name string, window time.Duration) {
		if n := a.limit(name, most); n > 0 {
			s.rates = append(s.rates, &spec.Policy{Meta: a.meta(), Limit: n, Window: spec.Duration(window), Burst: n*multiplier + 1})
		}
	}
	addRate("limit-rps", time.Second)
	addRate("limit-rpm", time.Minute)
	s.route.Limits = &spec.Limits{MaxConcurrentPerClient: a.limit("limit-connections", most)}
	for _, word := range list[string](cmp.Or(a.take("limit-allowlist"), a.take("limit-whitelist"))) {
		var r spec.CIDR
		if err := r.UnmarshalText([]byte(word)); err != nil {
			a.ignore("limit-allowlist: %.60q %v", word, err)
			continue
		}
		s.route.UnlimitedClients = append(s.route.UnlimitedClients, r)
	}
}

// limit is like number, but an invalid value closes the Ingress, as ingress-nginx doesn't serve it either.
func (a *annotations) limit(name string, most int) int {
	n, err := strconv.Atoi(cmp.Or(a.take(name), "0"))
	if err != nil {
		a.close("%s must be a number without a unit", name)
	}
	return max(min(n, most), 0)
}

func (a *annotations) readRedirects() {
	s := &a.settings
	for _, each := range []struct {
		name   string
		status int
	}{{"permanent-redirect", http.StatusMovedPermanently}, {"temporal-redirect", http.StatusFound}} { // the latter has precedence
		to, status := a.take(each.name), a.number(each.name+"-code", each.status, 999)
		if !nginxconf.IsRedirect(status) {
			a.ignore("%s-code must be 301, 302, 303, 307 or 308", each.name)
			status = each.status
		}
		if to != "" {
			s.redirect = &nginxconf.Redirection{Status: status, To: to}
		}
	}
	if root := a.take("app-root"); strings.HasPrefix(root, "/") && !strings.HasPrefix(root, "//") && !nginxconf.HasVariable(root) && root != "/" {
		s.appRoot = root
	} else if root != "" {
		a.ignore("app-root must be a path other than /, without variables")
	}
}

// readHeaders makes the annotations for headers the first directives of the snippet.
func (a *annotations) readHeaders() {
	var changes []headerChange
	for _, pair := range [][2]string{{"upstream-vhost", "Host"}, {"x-forwarded-prefix", "X-Forwarded-Prefix"}} {
		if value := a.take(pair[0]); value != "" {
			changes = append(changes, headerChange{from: pair[0], name: pair[1], value: value})
		}
	}
	if changes != nil {
		s := cmp.Or(a.settings.snippet, new(snippet))
		s.request, a.settings.snippet = append(changes, s.request...), s
	}
}

func (a *annotations) readCORS() {
	const headers = "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization"
	c := &spec.CORS{
		Origins:       a.origins(),
		Methods:       checkedList[spec.Method](a, "cors-allow-methods", strings.ToUpper(a.take("cors-allow-methods")), "GET,PUT,POST,DELETE,PATCH,OPTIONS"),
		Headers:       checkedList[spec.HeaderName](a, "cors-allow-headers", a.take("cors-allow-headers"), headers),
		ExposeHeaders: checkedList[spec.HeaderName](a, "cors-expose-headers", a.take("cors-expose-headers"), ""),
		MaxAge:        max(a.seconds("cors-max-age", 86400, 24*time.Hour), spec.Duration(time.Second)),
	}
	// Browsers refuse credentials for *.
	c.Credentials = a.is("cors-allow-credentials", true) && !slices.Contains(c.Origins, "*")
	if c.Credentials {
		c.ExposeHeaders = slices.DeleteFunc(c.ExposeHeaders, func(h spec.HeaderName) bool { return h == "*" })
	}
	if a.is("enable-cors", false) && len(c.Origins) > 0 {
		a.settings.route.CORS = c
		a.warnOfCORS(c)
	}
}

// warnOfCORS reports what ingress-nginx lets through with the same annotations.
func (a *annotations) warnOfCORS(c *spec.CORS) {
	if !slices.Contains(c.Origins, "*") {
		a.ignore("enable-cors: WebSockets of other origins than the host itself and those in cors-allow-origin are refused with 403")
	}
	for _, header := range c.Headers {
		if proxydefaults.IsIdentity(string(header)) {
			a.ignore("cors-allow-headers: "+proxydefaults.IdentityRemoved, header)
		}
	}
}

// origins leaves out the invalid ones, as ingress-nginx does.
func (a *annotations) origins() []spec.Origin {
	all := checkedList[spec.Origin](a, "cors-allow-origin", cmp.Or(a.take("cors-allow-origin"), "*"), "")
	if slices.Contains(all, "*") {
		return []spec.Origin{"*"}
	}
	return all
}
