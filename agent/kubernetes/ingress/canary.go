package ingress

import (
	"cmp"

	"grapevine/gateway/spec"
)

// canary has the annotations of a canary Ingress.
type canary struct {
	weight, total int
	// Each condition has one share for the canary and one for the main Service. The conditions for a header come first.
	conditions [][2]spec.Share
	sticky     bool
}

func (a *annotations) readCanary() {
	c := &canary{total: max(a.number("canary-weight-total", 100, 1_000_000), 100), sticky: a.take("affinity-canary-behavior") != "legacy"}
	c.weight = a.number("canary-weight", 0, c.total)
	header, cookie := a.take("canary-by-header"), a.take("canary-by-cookie")
	value, pattern := a.take("canary-by-header-value"), a.take("canary-by-header-pattern")
	is := func(name, value string) []spec.Match { return []spec.Match{{Name: name, Value: value}} }
	switch {
	case header != "" && value != "":
		c.conditions = [][2]spec.Share{{{Headers: is(header, value)}}}
	case header != "" && pattern != "":
		c.conditions = [][2]spec.Share{{{Headers: []spec.Match{{Name: header, Regex: spec.Regex(".*(?:" + pattern + ").*")}}}}}
	case header != "":
		c.conditions = [][2]spec.Share{{{Headers: is(header, "always")}, {Headers: is(header, "never")}}}
	}
	if cookie != "" {
		c.conditions = append(c.conditions, [2]spec.Share{{Cookies: is(cookie, "always")}, {Cookies: is(cookie, "never")}})
	}
	if c.conditions == nil {
		c.conditions = make([][2]spec.Share, 1)
	}
	if a.is("canary", false) {
		a.settings.canary = c
	}
}

// split adds the canary, if there is one. A faulty canary leaves the route as it is.
func (b *builder) split() {
	p, r := b.path.canary, b.route
	if p == nil {
		return
	}
	trial, c, s := builder{matcher: b.matcher, path: b.path}, p.item.settings.canary, b.path.item.settings
	var shares []spec.Share
	var faults []error
	for _, pair := range c.conditions {
		for n, to := range []*path{p, b.path} {
			share := pair[n]
			id, err := trial.cluster(to.item, to.item.ref.Namespace, to.backend, &s)
			share.Cluster, share.Optional, share.Sticky = id, to == p, s.cluster.Affinity != nil && c.sticky
			shares, faults = append(shares, share), append(faults, err)
		}
		s.source += " by cookie" // a cluster can have only one share
	}
	shares[0].Weight, shares[1].Weight = c.weight, c.total-c.weight
	err := cmp.Or(faults...)
	if err == nil {
		_, err = decode("gateway/routes/canary", &spec.Route{Path: "/", Split: shares})
	}
	if err != nil {
		p.item.ignore("the canary for %s gets no requests: %v", p, err)
		return
	}
	r.Cluster, r.Split, b.keys = "", shares, append(b.keys, trial.keys...)
}
