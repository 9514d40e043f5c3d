package headers

import (
	"bytes"
	"slices"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// cookies applies transforms.cookies.
type cookies struct {
	own           []string // the gateway's cookies
	removed       []string // attributes
	added, domain string
}

// NewCookies returns the step for transforms.cookies, or the zero Step. It leaves the cookies with the names in own alone.
func NewCookies(r *spec.Route, own []string) exchange.Step {
	if r.Changes == nil || r.Changes.Cookies == nil {
		return exchange.Step{}
	}
	s, c := r.Changes.Cookies, &cookies{own: own}
	flag := func(name string, on *bool) {
		if on != nil {
			c.removed = append(c.removed, name)
		}
		if on != nil && *on {
			c.added += "; " + name
		}
	}
	flag("Secure", s.Secure)
	flag("HttpOnly", s.HTTPOnly)
	if s.SameSite != "" {
		flag("SameSite", new(true))
		c.added += "=" + strings.ToUpper(s.SameSite[:1]) + s.SameSite[1:]
	}
	if s.Domain != "" {
		c.removed, c.domain = append(c.removed, "Domain"), "; Domain="+string(s.Domain)
	}
	return exchange.Step{Name: "cookies", Response: c.apply}
}

func (c *cookies) apply(x *exchange.Exchange) {
	for i, f := range x.Response.Fields {
		if x.Reason == "" && exchange.EqualName(f.Name, "Set-Cookie") && !slices.Contains(c.own, string(nameOf(f.Value))) {
			x.Response.Fields[i].Value = x.Keep(c.appendChanged(x.Scratch(), f.Value))
		}
	}
}

func (c *cookies) appendChanged(b, cookie []byte) []byte {
	pair, attributes, _ := bytes.Cut(cookie, []byte(";"))
	b = append(b, pair...)
	for attribute := range bytes.SplitSeq(attributes, []byte(";")) {
		name := nameOf(attribute)
		if len(name) > 0 && !slices.ContainsFunc(c.removed, func(removed string) bool { return exchange.EqualName(name, removed) }) {
			b = append(append(b, ';'), attribute...)
		}
	}
	// Browsers drop such a cookie if it has a domain (RFC 6265bis §4.1.3.2).
	if !exchange.EqualName(pair[:min(len(pair), len("__Host-"))], "__Host-") {
		b = append(b, c.domain...)
	}
	return append(b, c.added...)
}

func nameOf(pair []byte) []byte {
	name, _, _ := bytes.Cut(pair, []byte("="))
	return bytes.TrimSpace(name)
}
