package nginx

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/cli/internal/importer"
	"grapevine/gateway/spec"
)

// inEveryKey contains the variables whose values the gateway's key always has.
var inEveryKey = set("scheme host http_host proxy_host proxy_port server_name server_port request_method request_uri uri is_args args query_string slice_range")

// neverShared contains the variables for requests that the gateway doesn't answer with the responses for others.
var neverShared = set("http_upgrade")

// failures contains the arguments of proxy_cache_use_stale to which cache.staleIfError applies.
var failures = set("error timeout invalid_header http_500 http_502 http_503 http_504")

// maxBypasses limits the routes that a location has for requests that bypass the cache.
const maxBypasses = 4

// forward adds the rules that forward the requests of a flow. Those that bypass the cache get rules of their own.
func (c *converter) forward(f flow) {
	if f.at.pass().Name != "proxy_pass" || !f.at.isOn("proxy_cache") || f.at.value("proxy_buffering", "on") == "off" {
		c.protect(f, c.proxy)
		return
	}
	var bypasses []spec.Match
	for _, d := range slices.Concat(f.at.all("proxy_no_cache"), f.at.all("proxy_cache_bypass")) {
		for _, condition := range d.args {
			value := f.expand(condition)
			match := matchFor(nginxconf.OnlyVariable(value))
			switch {
			case value == "" || value == "0" || neverShared[nginxconf.OnlyVariable(value)]:
			case slices.ContainsFunc(bypasses, func(m spec.Match) bool { return m.Name == match.Name && m.Regex == match.Regex }):
			case match.Name != "" && len(bypasses) < maxBypasses:
				bypasses = append(bypasses, match)
			default:
				c.Omit(d.Node, "the cache can't be bypassed by "+condition+", so the route has none; let the backend send Cache-Control: private, and set cache")
				c.protect(f, c.proxy)
				return
			}
		}
	}
	for _, match := range bypasses {
		part, _ := f.and(conditions{headers: []spec.Match{match}})
		c.protect(part, c.proxy)
	}
	c.protect(f, func(r *route) {
		c.proxy(r)
		c.cache(r)
	})
}

// matchFor returns the condition that the variable of a cookie or a header has a value, or the zero Match for other variables.
func matchFor(variable string) spec.Match {
	if cookie, ok := strings.CutPrefix(variable, "cookie_"); ok {
		return spec.Match{Name: "Cookie", Regex: spec.Regex(`(?i)(.*[;, ])?` + cookie + ` *=.*`)}
	}
	if header := nginxconf.HeaderOf(variable); header != "" && header != "Host" && !nginxconf.IsOfConnection(header) {
		return spec.Match{Name: header, Present: new(true)}
	}
	return spec.Match{}
}

// cache converts proxy_cache. If nginx keeps responses apart in a way that is not converted, the route has no cache.
func (c *converter) cache(r *route) {
	cache := &spec.Cache{Enabled: new(true)}
	if d := r.at.one("proxy_cache_key"); d != nil {
		for _, written := range nginxconf.Variable.FindAllString(d.args[0], -1) {
			name := strings.Trim(written, "${}")
			cookie, isCookie := strings.CutPrefix(name, "cookie_")
			switch {
			case inEveryKey[name], strings.HasPrefix(name, "arg_"), !nginxconf.HasVariable(r.expand(written)):
			case isCookie:
				cache.Cookies = importer.Unique(append(cache.Cookies, cookie))
			case nginxconf.HeaderOf(name) != "" && name != "http_cookie":
				cache.Headers = importer.Unique(append(cache.Headers, spec.HeaderName(nginxconf.HeaderOf(name))))
			default:
				c.Omit(d.Node, "the key can't contain "+written+", so the route has no cache; see cache.headers and cache.perCaller")
				return
			}
		}
	}
	cache.Lifetime = new(c.lifetime(r.at.all("proxy_cache_valid")))
	if d := r.at.one("proxy_cache_use_stale"); d != nil && d.args[0] != "off" {
		inactive := "10m" // for so long, nginx keeps a response that nobody requests
		if zone := c.zone("proxy_cache_path", r.at.value("proxy_cache", "")); zone != nil {
			inactive = cmp.Or(zone.parameter("inactive"), inactive)
		}
		kept := spec.Duration(min(quantity(d.with(inactive), timeUnits, 0), maxLifetime))
		if slices.Contains(d.args, "updating") {
			cache.StaleWhileRevalidate = kept
		}
		if slices.ContainsFunc(d.args, func(reason string) bool { return failures[reason] }) {
			cache.StaleIfError = kept
		}
	}
	r.Cache = cache
}

const maxLifetime = int64(720 * time.Hour)

// lifetime returns the time of proxy_cache_valid for the status 200. Without one it is 0, because nginx then stores only
// responses that have a lifetime of their own.
func (c *converter) lifetime(all []*directive) spec.Duration {
	times, own := map[*directive]int64{}, int64(0)
	for _, d := range slices.Backward(all) {
		statuses := d.args[:len(d.args)-1]
		times[d] = min(quantity(d.with(d.args[len(statuses)]), timeUnits, 0), maxLifetime)
		if len(statuses) == 0 || slices.Contains(statuses, "200") || slices.Contains(statuses, "any") {
			own = times[d]
		}
	}
	for d, time := range times {
		if time != own {
			c.Omit(d.Node, "cache.lifetime is that of the status 200, also for the other statuses that can be stored")
		}
	}
	return spec.Duration(own)
}
