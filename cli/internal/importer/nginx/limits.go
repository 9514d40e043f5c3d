package nginx

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/agent/migrate/proxydefaults"
	"grapevine/cli/internal/importer"
	"grapevine/gateway/spec"
)

// limit converts limit_req and limit_conn. nginx applies them once, in the first location that has any.
func (c *converter) limit(r *route) {
	for name, convert := range map[string]func(*route, []*directive){"limit_req": c.limitRate, "limit_conn": c.limitConcurrency} {
		at := r.at
		if r.first != nil && r.first.at.all(name) != nil {
			at = r.first.at
		}
		if all := at.all(name); all != nil && !at.isOn(name+"_dry_run") {
			convert(r, all)
		}
	}
}

var rateSyntax = regexp.MustCompile(`^([1-9]\d{0,8})r/([sm])$`)

// limitRate converts the directives limit_req of a location. A request that the second limit rejects has counted for the
// first, so a limit that clients share comes last, and otherwise the higher rate.
func (c *converter) limitRate(r *route, limits []*directive) {
	rank := func(d *directive) (rank int64) {
		zone := c.zone("limit_req_zone", d.parameter("zone"))
		if zone == nil {
			return 0
		}
		if rate := rateSyntax.FindStringSubmatch(zone.parameter("rate")); rate != nil {
			rank, _ = strconv.ParseInt(rate[1], 10, 64)
			rank *= map[string]int64{"s": 60, "m": 1}[rate[2]]
		}
		if by, _ := r.keyOf(zone); by != "client" {
			rank += 1 << 40
		}
		return rank
	}
	for _, d := range slices.SortedStableFunc(slices.Values(limits), func(a, b *directive) int { return cmp.Compare(rank(a), rank(b)) }) {
		c.addRate(r, d)
	}
}

// addRate converts one limit_req. Routes with the same zone, key and burst share a policy.
func (c *converter) addRate(r *route, d *directive) {
	name, burst := d.parameter("zone"), cmp.Or(d.parameter("burst"), "0")
	zone := c.zone("limit_req_zone", name)
	if zone == nil {
		r.Deny(d.Node, "the zone %q is not in the files; import nginx.conf", name)
		return
	}
	rate := rateSyntax.FindStringSubmatch(zone.parameter("rate"))
	by, constant := r.keyOf(zone)
	extra, err := strconv.ParseUint(burst, 10, 24)
	switch {
	case by == "all" && constant == "": // nginx doesn't count requests with an empty key
		return
	case rate == nil || by == "" || err != nil:
		r.Deny(d.Node, "the key, rate or burst of the zone %q is not converted; set limits.rate", name)
		return
	case strings.HasPrefix(string(by), "header:"):
		c.Note(d.Node, "requests without the %s are counted by their client's address, while nginx doesn't limit them", strings.Replace(string(by), ":", " ", 1))
	}
	key := [3]string{name, constant, burst}
	if c.policies[key] == "" {
		p := &spec.Policy{Window: spec.Duration(time.Second), Burst: int(extra) + 1, By: by}
		p.Limit, _ = strconv.Atoi(rate[1])
		if rate[2] == "m" {
			p.Window *= 60
		}
		importer.Put(&c.policies, key, spec.Name(c.ID("policies", name+"-"+constant)))
		c.Add("policies", string(c.policies[key]), p, d.Node)
	}
	if c.bursts[name] == "" {
		importer.Put(&c.bursts, name, burst)
	}
	if c.bursts[name] != burst {
		c.Note(d.Node, "its requests are counted apart from those that use the zone %q with another burst", name)
	}
	if extra > 0 && !slices.Contains(d.args, "nodelay") {
		c.Note(d.Node, "a burst is forwarded immediately, as with nodelay")
	}
	if !proxydefaults.AddRate(importer.Ensure(&r.Limits), c.policies[key]) {
		r.Deny(d.Node, "a route has at most two rate limits")
	}
}

// keyOf converts the key of a zone, or returns "". constant is the part that is the same for all requests of the flow.
func (f flow) keyOf(zone *directive) (by spec.RateBy, constant string) {
	key := f.expand(zone.args[0])
	if hosts := f.site.hosts; len(hosts) == 1 && !strings.HasPrefix(string(hosts[0]), "*") {
		key = strings.NewReplacer("${host}", string(hosts[0]), "${http_host}", string(hosts[0])).Replace(key)
	}
	variables, constant := nginxconf.Variable.FindAllString(key, -1), nginxconf.Variable.ReplaceAllString(key, "")
	switch name := nginxconf.OnlyVariable(strings.Join(variables, "")); {
	case variables == nil:
		return "all", constant
	case name == "binary_remote_addr", name == "remote_addr":
		return "client", constant
	case nginxconf.HeaderOf(name) != "" && name != "http_host":
		return spec.RateBy("header:" + nginxconf.HeaderOf(name)), constant
	}
	return "", ""
}

// limitConcurrency converts limit_conn.
func (c *converter) limitConcurrency(r *route, limits []*directive) {
	for _, d := range limits {
		zone := c.zone("limit_conn_zone", d.args[0])
		if zone == nil {
			r.Deny(d.Node, "the zone %q is not in the files; import nginx.conf", d.args[0])
			return
		}
		most := int(min(quantity(d.with(d.args[1]), sizeUnits, 0), 1e7))
		switch by, constant := r.keyOf(zone); {
		case by == "client":
			own := importer.Ensure(&r.Limits)
			own.MaxConcurrentPerClient = min(most, cmp.Or(own.MaxConcurrentPerClient, most))
		case by == "all" && constant == "":
		case by == "all" && r.at.pass() == nil:
			c.Omit(d.Node, "limits.maxConcurrent is only for routes with backends")
		case by == "all":
			own := importer.Ensure(&r.Limits)
			own.MaxConcurrent = min(most, cmp.Or(own.MaxConcurrent, most))
		default:
			r.Deny(d.Node, "the key of the zone %q is not converted; see limits of the route", d.args[0])
		}
	}
}
