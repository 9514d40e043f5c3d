package ingress

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/gateway/spec"
)

const prefix = "nginx.ingress.kubernetes.io/"

// settings are the result of the annotations of an Ingress.
type settings struct {
	source  string       // where they are from
	route   spec.Route   // the fields that are the same for all paths
	cluster spec.Cluster // without discover and tls

	regex, allowHTTP, forceHTTPS, closesHosts bool
	rewrite                                   string

	backendTLS             bool
	backendName, backendCA string

	auth   *external
	canary *canary
}

func (s *settings) restricts() bool { return s.auth != nil || s.route.RestrictsAccess() }

type canary struct {
	weight, total int
	always, never spec.Share // only their conditions
}

// annotations reads those of one Ingress. What is not taken is unknown.
type annotations struct {
	*item
	rest map[string]string
}

func (i *item) readAnnotations() {
	a := &annotations{i, maps.Clone(i.Metadata.Annotations)}
	s := &i.settings
	s.source = i.ref.String()
	s.rewrite = a.take("rewrite-target")
	s.regex = a.is("use-regex", false) || s.rewrite != ""
	s.allowHTTP, s.forceHTTPS = !a.is("ssl-redirect", true), a.is("force-ssl-redirect", false)
	s.route.IPAllowList = a.ranges("allowlist-source-range", "whitelist-source-range")
	s.route.IPDenyList = a.ranges("denylist-source-range", "blacklist-source-range")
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
		a.close("%s must be true or false", name)
	}
	return value
}

// number returns a value from 0 to most.
func (a *annotations) number(name string, absent, most int) int {
	n, err := strconv.Atoi(cmp.Or(a.take(name), strconv.Itoa(absent)))
	if err != nil || n < 0 {
		a.warn(reasonIgnored, "%s must be a number without a unit", name)
		return absent
	}
	return min(n, most)
}

func (a *annotations) seconds(name string, absent int, most time.Duration) spec.Duration {
	return spec.Duration(time.Duration(a.number(name, absent, int(most/time.Second))) * time.Second)
}

func words(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' || r == '\n' || r == '\t' })
}

func list[T ~string](text string) (values []T) {
	for _, word := range words(text) {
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
		if err := r.UnmarshalText([]byte(word)); err != nil {
			a.close("%s: %.60q %v", name, word, err)
		}
		ranges = append(ranges, r)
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
		a.warn(reasonIgnored, "proxy-body-size must be a size such as 8m")
	} else if n, _ := strconv.ParseInt(m[1], 10, 64); n > 0 {
		r.Limits = &spec.Limits{MaxBodyBytes: spec.Size(n << map[string]int{"k": 10, "m": 20, "g": 30}[strings.ToLower(m[2])])}
	}
	const longest = 365 * 24 * time.Hour
	r.Timeout = a.seconds("proxy-read-timeout", 0, longest)
	r.IdleTimeout = max(r.Timeout, a.seconds("proxy-send-timeout", 0, longest))
}

func (a *annotations) readBackend() {
	s := &a.settings
	switch protocol := strings.ToUpper(a.take("backend-protocol")); protocol {
	case "", "HTTP", "AUTO_HTTP":
	case "HTTPS", "GRPC", "GRPCS":
		s.backendTLS = protocol != "GRPC"
		if protocol != "HTTPS" {
			s.cluster.HTTP2 = "on"
		}
	default:
		a.close("backend-protocol must be HTTP, HTTPS, GRPC or GRPCS")
	}
	if s.backendTLS {
		a.readBackendTLS()
	}
	if kind := a.take("affinity"); kind == "cookie" {
		ttl := cmp.Or(a.seconds("session-cookie-max-age", 0, 400*24*time.Hour), a.seconds("session-cookie-expires", 0, 400*24*time.Hour))
		s.cluster.Affinity = &spec.Affinity{Cookie: spec.HeaderName(cmp.Or(a.take("session-cookie-name"), "INGRESSCOOKIE")), TTL: ttl}
		a.take("affinity-mode") // a client stays as long as its pod
	} else if kind != "" {
		a.warn(reasonIgnored, "affinity must be cookie")
	}
}

func (a *annotations) readBackendTLS() {
	s, name := &a.settings, a.take("proxy-ssl-secret")
	s.backendName = a.take("proxy-ssl-name")
	a.take("proxy-ssl-verify")
	a.take("proxy-ssl-server-name")
	if name == "" {
		a.warn(reasonIgnored, "the certificates of backends are always verified; unless a public authority has issued them, requests fail: set proxy-ssl-secret and proxy-ssl-name")
		return
	}
	var err error
	if s.backendCA, err = a.secret(name, "ca.crt"); err != nil {
		a.close("proxy-ssl-secret %.260q: %v", name, err)
	} else if _, err := a.secret(name, "tls.key"); err == nil {
		a.warn(reasonIgnored, "only ca.crt of proxy-ssl-secret is used; backends get no client certificate")
	}
}

func (a *annotations) readHeaders() {
	set := map[spec.HeaderName]spec.HeaderValue{}
	for _, pair := range [][2]string{{"upstream-vhost", "Host"}, {"x-forwarded-prefix", "X-Forwarded-Prefix"}} {
		if value := a.take(pair[0]); strings.Contains(value, "$") || strings.Contains(strings.ToLower(value), "secret:") {
			a.close("%s can't have variables, or refer to a secret", pair[0])
		} else if value != "" {
			set[spec.HeaderName(pair[1])] = spec.HeaderValue(value)
		}
	}
	if len(set) > 0 {
		a.settings.route.Changes = &spec.Transforms{Request: &spec.HeaderChanges{Set: set}}
	}
}

func (a *annotations) readCORS() {
	const headers = "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization"
	c := &spec.CORS{
		Origins:       list[spec.Origin](cmp.Or(a.take("cors-allow-origin"), "*")),
		Methods:       list[spec.Method](cmp.Or(a.take("cors-allow-methods"), "GET,PUT,POST,DELETE,PATCH,OPTIONS")),
		Headers:       list[spec.HeaderName](cmp.Or(a.take("cors-allow-headers"), headers)),
		ExposeHeaders: list[spec.HeaderName](a.take("cors-expose-headers")),
		MaxAge:        max(a.seconds("cors-max-age", 86400, 24*time.Hour), spec.Duration(time.Second)),
	}
	// Browsers refuse credentials for *.
	c.Credentials = a.is("cors-allow-credentials", true) && !slices.Contains(c.Origins, "*")
	if c.Credentials {
		c.ExposeHeaders = slices.DeleteFunc(c.ExposeHeaders, func(h spec.HeaderName) bool { return h == "*" })
	}
	if a.is("enable-cors", false) {
		a.settings.route.CORS = c
	}
}

func (a *annotations) readCanary() {
	c := &canary{total: max(a.number("canary-weight-total", 100, 1_000_000), 1)}
	c.weight = a.number("canary-weight", 0, c.total)
	header, cookie := a.take("canary-by-header"), a.take("canary-by-cookie")
	value, pattern := a.take("canary-by-header-value"), a.take("canary-by-header-pattern")
	switch {
	case header != "" && value != "":
		c.always.Headers = []spec.Match{{Name: header, Value: value}}
	case header != "" && pattern != "":
		c.always.Headers = []spec.Match{{Name: header, Regex: spec.Regex(".*(?:" + pattern + ").*")}}
	case header != "":
		c.always.Headers, c.never.Headers = []spec.Match{{Name: header, Value: "always"}}, []spec.Match{{Name: header, Value: "never"}}
	case cookie != "":
		c.always.Cookies, c.never.Cookies = []spec.Match{{Name: cookie, Value: "always"}}, []spec.Match{{Name: cookie, Value: "never"}}
	}
	if !a.is("canary", false) {
		return
	}
	a.settings.canary = c
	if header != "" && cookie != "" {
		a.warn(reasonIgnored, "canary-by-cookie is not used together with canary-by-header")
	}
}
