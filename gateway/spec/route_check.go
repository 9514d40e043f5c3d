package spec

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"grapevine/gateway/spec/syntax"
)

func (r *Route) check(c *checks) {
	c.repeats(&r.RouteID, c.d.lastStep())
	if r.Within != nil && (r.Path != "" || r.PathRegex != "") {
		c.fault("within", "is only for the settings of a service, which have no path: remove it")
	}
	r.countHosts(c)
	r.checkWhere(c)
	r.checkListeners(c)
	r.checkTarget(c)
	r.checkPaths(c)
	r.checkExactPath(c)
	r.checkStatic(c)
	r.checkPlaceholders(c)
	noticeLiterals(c, r.Path)
	checkRedirect(c, r.Path, r.Redirect)
	checkHeaderNames(c, "headers", r.Headers)
	r.checkSchedule(c)
	r.checkAuth(c)
	r.checkClientCertificate(c)
	r.checkSteps(c)
	checkUpgrades(c, r.Upgrades)
}

// repeats checks that an id in the body is equal to the key's, and removes it, because it is not stored.
func (c *checks) repeats(id *RouteID, key string) {
	if *id != "" && string(*id) != key {
		c.fault("routeId", "is not the %q of the key", key)
	}
	*id = ""
}

func (d *decoder) lastStep() string { return d.key[strings.LastIndexByte(d.key, '/')+1:] }

func noticeNonASCII(c *checks, field string, regex Regex) {
	if strings.ContainsFunc(string(regex), func(r rune) bool { return r > '~' }) {
		c.notice(field, "has a character that is not ASCII, which matches nothing: paths have escapes instead, such as %s for ü", "%C3%BC")
	}
}

func (r *Route) checkWhere(c *checks) {
	if c.exclusive(choice{"path", r.Path != ""}, choice{"pathRegex", r.PathRegex != ""}) == 0 && r.IsEnabled() && !c.isSettings(r) {
		c.fault("path", "is missing: the paths of the route, such as /booking/{**rest}, or /{**rest} for all")
	}
	noticeNonASCII(c, "pathRegex", r.PathRegex)
	if r.Rewrite != nil {
		noticeNonASCII(c, "rewrite.regex", r.Rewrite.Regex)
	}
	unique(c, "hosts", r.Hosts)
	if r.ServeProbePaths && len(r.Hosts) == 0 && !c.failed("hosts") && !c.isSettings(r) {
		c.fault("serveProbePaths", "needs hosts, so that probes still reach the gateway; to free the paths for all hosts, set paths in gateway/config/ready")
	}
	unique(c, "methods", r.Methods)
	for i, method := range r.Methods {
		if method == "*" {
			c.fault(fmt.Sprintf("methods[%d]", i), "leave the list out for any method")
		}
		if strings.Contains(string(method), "|") {
			c.faultSince1(fmt.Sprintf("methods[%d]", i), "is one method of that name: write a list, as [%s]", strings.ReplaceAll(string(method), "|", ", "))
		}
	}
	noticeMethods(c, r.Methods, "leave the list out")
	unique(c, "clients", r.Clients)
	checkAddressLists(c, r.IPAllowList, r.IPDenyList)
}

// targets are the fields that define where requests go. A route must have exactly one of them.
func (r *Route) targets() []choice {
	return []choice{
		{"backends", len(r.Backends) > 0},
		{"cluster", r.Cluster != ""},
		{"split", len(r.Split) > 0},
		{"redirect", r.Redirect != nil},
		{"respond", r.Respond != nil},
		{"static", r.Static != nil},
	}
}

func (r *Route) checkTarget(c *checks) {
	if len(r.Redirects) > maxRedirectRules {
		c.fault("redirects", "has %d rules, at most %d are allowed: use several routes", len(r.Redirects), maxRedirectRules)
	}
	targets := r.targets()
	switch given := c.exclusive(targets...); {
	case given == 0 && !r.IsEnabled(): // it only hides its id, and needs neither a path nor a target
		return
	case c.isSettings(r): // the service is the target
	case given == 0 && (len(r.Redirects) > 0 || c.failed("redirects")):
		r.refuseForwarding(c)
	case given == 0:
		c.fault("", "route %q: no backends: give backends, or one of cluster, split, redirect, respond, static", c.d.lastStep())
		return
	case given == 1 && (r.Redirect != nil || r.Respond != nil || r.Static != nil):
		r.refuseForwarding(c)
	}
	unique(c, "backends", r.Backends)
	noticeMetadata(c, r)
	r.checkType(c, targets)
	checkSplit(c, r.Split)
	if r.Cache.IsEnabled() && slices.ContainsFunc(r.Split, Share.ChangesHeaders) {
		c.fault("cache", "can't be combined with request or response in split: use transforms, or remove cache")
	}
	if r.SplitOn != "" && len(r.Split) == 0 && !c.failed("split") {
		c.fault("splitOn", "needs split")
	}
}

// refuseForwarding refuses the options for forwarding in a route that responds itself.
func (r *Route) refuseForwarding(c *checks) {
	const problem = "is for forwarding, but this route responds itself"
	fault := c.fault
	if r.Static != nil { // for compatibility, because the first release accepted these options without serving files
		fault = c.faultSince1
	}
	changes := cmp.Or(r.Changes, new(Transforms))
	limits := cmp.Or(r.Limits, new(Limits))
	for _, f := range []choice{
		{"pathRemovePrefix", r.PathRemovePrefix != "" && r.Static == nil && (r.Redirect == nil || !r.Redirect.AppendPath)},
		{"pathPrefix", r.PathPrefix != ""},
		{"rewrite", r.Rewrite != nil},
		{"pathPolicy.keep", r.PathPolicy != nil && len(r.PathPolicy.Keep) > 0},
		{"transforms.restorePaths", changes.RestorePaths},
		{"transforms.forwardPrefix", changes.ForwardPrefix},
		{"transforms.request", changes.Request != nil},
		{"transforms.query", changes.Query != nil},
		{"timeout", r.Timeout != 0},
		{"idleTimeout", r.IdleTimeout != 0},
		{"keepAliveComments", r.KeepAliveComments != 0},
		{"upgrades", len(r.Upgrades) > 0},
		{"mirror", r.Mirror != nil},
		{"retry", r.Retry != nil},
		{"cache", r.Cache.IsEnabled()},
		{"limits.maxConcurrent", limits.MaxConcurrent > 0},
		{"limits.maxLongLived", limits.MaxLongLived > 0},
		{"limits.maxBodyBytes", limits.MaxBodyBytes > 0},
	} {
		if f.given {
			fault(f.name, problem)
		}
	}
	for _, f := range []choice{{"staticFirst", r.StaticFirst != nil}, {"sendFile", r.SendFile != nil}, {"replaceLocation", r.ReplaceLocation != nil}} {
		if f.given {
			c.fault(f.name, problem)
		}
	}
}

func (r *Route) checkType(c *checks, targets []choice) {
	meant := "proxy"
	if r.OnlyRedirects() && !r.IsSettings() {
		meant = "redirect"
	}
	for _, target := range targets[3:] {
		if target.given {
			meant = target.name
		}
	}
	if r.Type != "" && r.Type != meant {
		c.fault("type", "contradicts the other fields, which make it %s: remove type", meant)
	}
}

func checkSplit(c *checks, split []Share) {
	sum := 0
	seen := map[ClusterID]bool{}
	for i, share := range split {
		sum += share.Weight
		if share.Cluster != "" && seen[share.Cluster] {
			c.fault(fmt.Sprintf("split[%d].cluster", i), "occurs twice: add up the weights")
		}
		seen[share.Cluster] = true
		checkHeaderNames(c, fmt.Sprintf("split[%d].headers", i), share.Headers)
		for j, cookie := range share.Cookies {
			if cookie.Name != "" && !tokenSyntax.MatchString(cookie.Name) {
				c.fault(fmt.Sprintf("split[%d].cookies[%d].name", i, j), "is not the name of a cookie")
			}
		}
	}
	if len(split) > 0 && sum == 0 {
		c.firstFault("split", "every weight is 0: no cluster would get requests")
	}
}

func (r *Route) checkPaths(c *checks) {
	if !c.isSettings(r) {
		checkRemoved(c, r.Path, r.PathRemovePrefix)
	}
	if r.PathPrefix.hasQuery() {
		c.fault("pathPrefix", "must be a plain path, without a query: transforms.query sets parameters")
	}
	if r.Rewrite == nil {
		if r.PathPolicy != nil && slices.Contains(r.PathPolicy.Keep, "dotSegment") && (r.PathRemovePrefix != "" || r.PathPrefix != "") {
			c.fault("pathPolicy.keep", "dotSegment can't be combined with pathRemovePrefix or pathPrefix, because a path with .. could leave its prefix: remove one of them")
		}
		if r.Changes != nil && r.Changes.ForwardPrefix && r.PathRemovePrefix == "" && !r.IsSettings() {
			c.notice("transforms.forwardPrefix", "has no effect without pathRemovePrefix or rewrite")
		}
		return
	}
	if r.PathPolicy != nil && len(r.PathPolicy.Keep) > 0 {
		c.fault("pathPolicy.keep", "can't be combined with rewrite, which sees the path without empty segments and dot segments")
	}
	if r.Changes != nil && r.Changes.RestorePaths {
		c.fault("transforms.restorePaths", "can't be combined with rewrite, which can't be reversed")
	}
	for _, other := range []choice{{"pathRemovePrefix", r.PathRemovePrefix != ""}, {"pathPrefix", r.PathPrefix != ""}} {
		if other.given && !c.failed(other.name) {
			c.fault(other.name, "can't be combined with rewrite: let the rewrite do both")
		}
	}
}

// checkExactPath restores the trailing slash, which the canonical form of a Path lacks.
func (r *Route) checkExactPath(c *checks) {
	if !r.ExactPath || r.Path == "" {
		return
	}
	written := findIn(c.n, "path")
	if written.Kind == syntax.Series && len(written.Items) == 1 {
		written = written.Items[0]
	}
	switch {
	case r.Path.Template().CatchAll():
		c.fault("exactPath", "can't be combined with a catch-all, which matches any end of the path")
	case strings.HasSuffix(written.Text, "/") && !strings.HasSuffix(string(r.Path), "/"):
		r.Path += "/"
	}
}

// checkRemoved checks that every path of the route begins with the segments to remove.
func checkRemoved(c *checks, path, prefix Path) {
	switch {
	case prefix == "" || c.failed("path") || c.failed("pathRemovePrefix"):
	case path == "":
		c.fault("pathRemovePrefix", "needs a path, whose first segments it names")
	case prefix.Template().CatchAll():
		c.fault("pathRemovePrefix", "must not contain a catch-all: nothing would be left of the path")
	case !path.Template().HasPrefix(prefix.Template()):
		c.fault("pathRemovePrefix", "not a prefix of path %q, segment by segment", string(path))
	}
}

func checkHeaderNames(c *checks, list string, headers []Match) {
	for i, h := range headers {
		field := fmt.Sprintf("%s[%d].name", list, i)
		switch {
		case h.Name == "": // reported as missing already
		case !tokenSyntax.MatchString(h.Name):
			c.fault(field, "is not the name of a header")
		case isHost(h.Name):
			c.fault(field, "use hosts for conditions on the host")
		case isHopHeader(h.Name):
			c.fault(field, "header %s belongs to the connection: it never reaches a route", h.Name)
		}
		checkHeaderValues(c, fmt.Sprintf("%s[%d]", list, i), h)
	}
}

func checkHeaderValues(c *checks, field string, h Match) {
	if err := new(HeaderValue).UnmarshalText([]byte(h.Value)); err != nil {
		c.faultSince1(field+".value", "%v: no header has such a value", err)
	}
	for i, value := range h.Values {
		if err := new(HeaderValue).UnmarshalText([]byte(value)); err != nil {
			c.faultSince1(fmt.Sprintf("%s.values[%d]", field, i), "%v: no header has such a value", err)
		}
	}
}

func (p *PathPolicy) check(c *checks) {
	unique(c, "allow", p.Allow)
	unique(c, "refuse", p.Refuse)
	unique(c, "keep", p.Keep)
	for i, item := range p.Keep {
		if item != "" && slices.Contains(p.Refuse, item) {
			c.fault(fmt.Sprintf("keep[%d]", i), "can't be in both keep and refuse")
		}
	}
	for i, item := range p.Refuse {
		if item != "" && slices.Contains(p.Allow, item) {
			c.fault(fmt.Sprintf("refuse[%d]", i), "can't be in both allow and refuse")
		}
	}
}

func (m *Match) check(c *checks) {
	given := c.exclusive(
		choice{"value", m.Value != ""}, choice{"values", len(m.Values) > 0},
		choice{"present", m.Present != nil}, choice{"regex", m.Regex != ""},
	)
	if given == 0 {
		c.fault("", "condition on %q: give value, values, present or regex", syntax.Shorten(m.Name))
	}
}

// noticeShare adds a notice if a percentage looks like a fraction from 0 to 1, which other programs use.
func noticeShare(c *checks, field string, percent *float64) {
	if percent != nil && *percent > 0 && *percent <= 1 {
		c.notice(field, "is a percentage: for a share of %.6g, write %.6g", *percent, *percent*100)
	}
}

// noticeCap adds a notice if an announced timeout exceeds the default cap.
func noticeCap(c *checks, field string, timeout Duration) {
	if time.Duration(timeout) > DefaultTimeoutCap {
		c.notice(field, "is limited to %s, unless gateway/config/timeouts sets a higher cap", Duration(DefaultTimeoutCap))
	}
}

func (r *Redirect) check(c *checks) {
	if r.Status != 0 && !slices.Contains([]int{301, 302, 303, 307, 308}, r.Status) {
		c.firstFault("status", "must be 301, 302, 303, 307 or 308")
	}
}

func (r *Respond) check(c *checks) {
	if r.Body != "" && slices.Contains([]int{204, 205, 304}, r.Status) {
		c.fault("body", "a response with status %d has no body", r.Status)
	}
	if strings.Contains(string(r.ContentType), "/*") {
		c.fault("contentType", "must be one media type")
	}
	noticeCacheControl(c, "headers", r.Headers)
	noticeSecrets(c, "headers", r.Headers)
	for name := range r.Headers {
		r.checkHeader(c, "headers."+string(name), name)
	}
}

// checkHeader refuses headers that are determined by other fields.
func (r *Respond) checkHeader(c *checks, field string, name HeaderName) {
	switch strings.ToLower(string(name)) {
	case "content-type":
		c.fault(field, "use contentType")
	case "etag":
		c.fault(field, "the gateway generates it from the body")
	case "host":
		c.fault(field, "a response has no host")
	default:
		checkHeader(c, field, name)
	}
}

func (r *Retry) check(c *checks) {
	unique(c, "on", r.On)
	unique(c, "methods", r.Methods)
	for i, method := range r.Methods {
		if method != "" && !slices.Contains(idempotent, method) {
			c.fault(fmt.Sprintf("methods[%d]", i), "is not idempotent (RFC 9110 §9.2.2): the gateway executes no such request twice")
		}
	}
	isTuned := slices.ContainsFunc([]string{"on", "methods", "budgetPercent", "perTryTimeout"}, c.given)
	if isTuned && !c.given("attempts") && !c.d.stored {
		c.notice("", "repeats nothing without attempts: a retry takes no fields from another one")
	}
	if slices.Contains(r.On, "timeout") && r.PerTryTimeout == 0 && !c.failed("perTryTimeout") {
		c.notice("on", "timeout needs perTryTimeout: otherwise the first attempt may use all the time")
	}
}

// idempotent contains the methods of RFC 9110 §9.2.2, and others that the IANA registry lists as safe, or as
// idempotent without an If field.
var idempotent = []Method{"GET", "HEAD", "OPTIONS", "TRACE", "PUT", "DELETE", "PROPFIND", "REPORT", "SEARCH", "QUERY"}
