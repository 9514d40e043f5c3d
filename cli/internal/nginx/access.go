package nginx

import (
	"cmp"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/cli/importer"
	"grapevine/gateway/spec"
)

// addresses is the result of a list of allow and deny, in which the first matching rule wins.
type addresses struct {
	allowed, denied []netip.Prefix // they don't overlap
	othersDenied    bool
}

var everyone = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}

func addressesOf(rules []*directive) (a addresses) {
	for _, d := range rules {
		if d.args[0] == "all" {
			if a.othersDenied = d.Name == "deny"; !a.othersDenied {
				a.allowed = append(a.allowed, without(d, everyone, a.denied)...)
			}
			break
		}
		p, err := netip.ParsePrefix(d.args[0])
		if ip, notIP := netip.ParseAddr(d.args[0]); notIP == nil {
			p, err = ip.Prefix(ip.BitLen())
		}
		switch ranges := []netip.Prefix{p.Masked()}; {
		case d.args[0] == "unix:":
		case err != nil || p.Addr().Is4In6():
			d.Fail("%q is not an address, a range such as 10.0.0.0/8, or all", d.args[0])
		case d.Name == "allow":
			a.allowed = append(a.allowed, without(d, ranges, a.denied)...)
		default:
			a.denied = append(a.denied, without(d, ranges, a.allowed)...)
		}
	}
	return a
}

// without returns the parts of ranges that are in none of the holes.
func without(d *directive, ranges, holes []netip.Prefix) (rest []netip.Prefix) {
	for _, p := range ranges {
		switch {
		case !d.Spend(len(holes)):
		case !slices.ContainsFunc(holes, p.Overlaps):
			rest = append(rest, p)
		case !slices.ContainsFunc(holes, func(hole netip.Prefix) bool { return hole.Overlaps(p) && hole.Bits() <= p.Bits() }):
			upper := p.Addr().AsSlice()
			upper[p.Bits()/8] |= 0x80 >> (p.Bits() % 8)
			ip, _ := netip.AddrFromSlice(upper)
			rest = append(rest, without(d, []netip.Prefix{netip.PrefixFrom(p.Addr(), p.Bits()+1), netip.PrefixFrom(ip, p.Bits()+1)}, holes)...)
		}
	}
	return rest
}

func cidrs(ranges []netip.Prefix) (all []spec.CIDR) {
	for _, p := range importer.Unique(ranges) {
		all = append(all, spec.CIDR(p.String()))
	}
	return all
}

// waysOfAccess returns a function for each route that the rules need. It restricts the route, and returns false if no
// client may use it.
func (c *converter) waysOfAccess(rules *scope) []func(*route) bool {
	a := addressesOf(rules.all("allow"))
	checkRealIP := func(r *route) {
		if d := rules.all("set_real_ip_from"); d != nil && rules.all("allow") != nil {
			r.Close(d[0].Node, "allow and deny would check the address of the proxy; set trustedProxies in gateway/config/headers")
		}
	}
	if rules.value("satisfy", "all") == "any" && (rules.value("auth_basic", "off") != "off" || rules.value("auth_request", "off") != "off") {
		byAddress := func(r *route) bool { checkRealIP(r); r.Clients = cidrs(a.allowed); return true }
		byIdentity := func(r *route) bool { c.authenticate(r, rules); return true }
		if a.allowed == nil {
			return []func(*route) bool{byIdentity}
		}
		return []func(*route) bool{byAddress, byIdentity}
	}
	return []func(*route) bool{func(r *route) bool {
		if a.othersDenied {
			r.IPAllowList = importer.Intersect(r.IPAllowList, append([]spec.CIDR{}, cidrs(a.allowed)...), func(outer, inner spec.CIDR) bool {
				return outer.Prefix().Overlaps(inner.Prefix()) && outer.Prefix().Bits() <= inner.Prefix().Bits()
			})
			if len(r.IPAllowList) == 0 {
				r.IPAllowList = nil
				return false
			}
		} else {
			r.Deny(cidrs(a.denied))
		}
		checkRealIP(r)
		c.authenticate(r, rules)
		return true
	}}
}

func (c *converter) authenticate(r *route, rules *scope) {
	if d := rules.one("auth_request"); d != nil && d.args[0] != "off" {
		r.Close(d.Node, "set forwardAuth, whose service receives other headers than from nginx; see docs/guides/forward-auth.md")
	}
	if d := rules.one("auth_basic"); d != nil && d.args[0] != "off" {
		r.Credentials = &spec.Credentials{Basic: true, Forward: true}
		if file := rules.one("auth_basic_user_file"); file == nil || r.AddUsersOfFile(file.Node, c.path(file.args[0])) == 0 {
			r.Close(d.Node, "none of the users is converted")
		}
	}
}

var rateSyntax = regexp.MustCompile(`^([1-9]\d{0,8})r/([sm])$`)

// limitRate converts limit_req. Routes with the same zone and burst share a policy.
func (c *converter) limitRate(r *route) {
	limits := r.at.all("limit_req")
	if limits == nil {
		return
	}
	if len(limits) > 1 {
		r.Close(limits[1].Node, "a route has only one rate limit")
	}
	d, zones := limits[0], c.http.all("limit_req_zone")
	name, burst := d.parameter("zone"), cmp.Or(d.parameter("burst"), "0")
	i := slices.IndexFunc(zones, func(zone *directive) bool { return strings.HasPrefix(zone.parameter("zone"), name+":") })
	if i < 0 {
		r.Close(d.Node, "the zone %q is not in the files; import nginx.conf", name)
		return
	}
	rate, by := rateSyntax.FindStringSubmatch(zones[i].parameter("rate")), rateKey(zones[i].args[0])
	extra, err := strconv.ParseUint(burst, 10, 24)
	if rate == nil || by == "" || err != nil {
		r.Close(d.Node, "the key, rate or burst of the zone %q is not converted; set limits.rate", name)
		return
	}
	key := [2]string{name, burst}
	if c.policies[key] == "" {
		p := &spec.Policy{Window: spec.Duration(time.Second), Burst: int(extra) + 1, By: by}
		if p.Limit, _ = strconv.Atoi(rate[1]); rate[2] == "m" {
			p.Window *= 60
		}
		importer.Put(&c.policies, key, spec.Name(c.ID("policies", name)))
		c.Add("policies", string(c.policies[key]), p, d.Node)
	}
	if extra > 0 && !slices.Contains(d.args, "nodelay") {
		c.Note(d.Node, "a burst is forwarded immediately, as with nodelay")
	}
	importer.Ensure(&r.Limits).Rate = c.policies[key]
}

var headerVariable = regexp.MustCompile(`^\$http_(\w+)$`)

func rateKey(key string) spec.RateBy {
	switch m := headerVariable.FindStringSubmatch(key); {
	case key == "$binary_remote_addr", key == "$remote_addr":
		return "client"
	case key == "$server_name", !hasVariable(key):
		return "all"
	case m != nil:
		return spec.RateBy("header:" + strings.ReplaceAll(m[1], "_", "-"))
	}
	return ""
}
