package nginx

import (
	"net/netip"
	"slices"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/agent/migrate/proxydefaults"
	"grapevine/cli/internal/importer"
	"grapevine/gateway/spec"
)

func addressesOf(rules []*directive) (a nginxconf.Addresses) {
	for _, d := range rules {
		if err := a.Add(d, d.Name == "allow", d.args[0]); err != nil {
			d.Fail("%v", err)
		}
	}
	return a
}

func cidrs(ranges []netip.Prefix) (all []spec.CIDR) {
	for _, p := range importer.Unique(ranges) {
		all = append(all, spec.CIDR(p.String()))
	}
	return all
}

var accessDirectives = []string{"allow", "auth_basic", "auth_basic_user_file", "auth_request", "satisfy"}

// restricts reports whether a block rejects some clients.
func (s *scope) restricts() bool {
	return s.isOn("auth_basic") || s.isOn("auth_request") || slices.ContainsFunc(s.all("allow"), func(d *directive) bool { return d.Name == "deny" })
}

// guarded returns the flow with the block whose access rules apply. After try_files, nginx checks the rules of both locations.
func (f flow) guarded() (_ flow, rules *scope) {
	switch {
	case f.first == nil || !f.first.at.differsIn(f.at.scope, accessDirectives...) || !f.first.at.restricts():
		return f, f.at.scope
	case !f.at.restricts():
		return f, f.first.at.scope
	}
	return f.closed(f.first.at.directive, "it passes requests on to the location in line %d, which has other access rules", f.at.Line), f.at.scope
}

// protect adds the rules for a flow that passes the access checks. serve completes their routes.
func (c *converter) protect(f flow, serve func(*route)) {
	f, rules := f.guarded()
	if f.files != nil && rules != f.first.at.scope && rules.restricts() && rules.differsIn(f.first.at.scope, accessDirectives...) {
		c.Note(f.files.from.Node, "the files have the access rules of the location in line %d", f.at.Line)
	}
	a := addressesOf(rules.all("allow"))
	if d := rules.all("set_real_ip_from"); d != nil {
		if trusted := f.site.listeners[0].trusted; trusted != nil && rules.differsIn(trusted, realIP...) {
			c.Omit(d[0].Node, "a listener trusts the same proxies for all paths")
		}
		if trusted := f.site.listeners[0].trusted; (trusted == nil || rules.differsIn(trusted, realIP...)) && rules.all("allow") != nil {
			f = f.closed(d[0], "allow and deny would check another address; set trustedProxies for the listener")
		}
	}
	complete := func(r *route) {
		if r.files != nil {
			c.staticFirst(r)
		}
		c.limit(r)
		serve(r)
		c.errorPages(r)
	}
	if rules.value("satisfy", "all") == "any" && (rules.isOn("auth_basic") || rules.isOn("auth_request")) {
		if rules.isOn("auth_basic") && rules.isOn("auth_request") {
			c.Note(rules.one("satisfy").Node, "clients from other addresses need both the password and the consent of the service")
		}
		if a.Allowed != nil {
			known, _ := f.and(conditions{clients: cidrs(a.Allowed)})
			known.add(complete)
		}
		a = nginxconf.Addresses{}
	}
	if a.OthersDenied && a.Allowed == nil {
		c.fail(f, 403)
		return
	}
	f.add(func(r *route) {
		if !r.admit(a) {
			r.Respond = &spec.Respond{Status: 403}
			return
		}
		c.askForPassword(r, rules)
		c.askService(r, rules)
		complete(r)
	})
}

// admit restricts a route to some addresses. It returns false if no client remains.
func (r *route) admit(a nginxconf.Addresses) bool {
	r.at.Spend((len(a.Allowed) + len(a.Denied)) * directiveWork / 4)
	if !a.OthersDenied {
		r.DenyClients(cidrs(a.Denied))
		return true
	}
	both := importer.Intersect(r.IPAllowList, cidrs(a.Allowed), proxydefaults.CoversRange)
	if len(both) > 0 {
		r.IPAllowList = both
	}
	return len(both) > 0
}

func (c *converter) askForPassword(r *route, rules *scope) {
	d, file := rules.one("auth_basic"), rules.one("auth_basic_user_file")
	if d == nil {
		return
	}
	realm := r.expand(d.args[0])
	switch {
	case realm == "off":
		return
	case nginxconf.HasVariable(realm):
		r.Deny(d.Node, "a variable can turn the password off, so the route asks all clients for it")
	}
	r.Credentials = &spec.Credentials{Basic: true, Forward: true}
	r.SetRealm(d.Node, realm)
	if file == nil || r.AddUsers(file.Node, c.read(file, c.path(r.expand(file.args[0])))) == 0 {
		r.Deny(d.Node, "none of the users is converted")
	}
}
