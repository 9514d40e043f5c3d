package traefik

import (
	"cmp"
	"time"

	"grapevine/agent/migrate/proxydefaults"
	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

func (c *converter) allowList(r *route, n *source.Node) {
	c.Omit(n.Get("rejectStatusCode"), "other clients get 403")
	if strategy := n.Get("ipStrategy"); strategy.Get("depth").Int(0) > 0 || strategy.Get("excludedIPs").List() != nil {
		strategy.Skip()
		r.Deny(strategy, "to read the client's address from X-Forwarded-For, set trustedProxies in gateway/config/headers")
	}
	ranges, err := parseRanges(source.Texts[string](n.Get("sourceRange")))
	switch both := importer.Intersect(r.IPAllowList, ranges, proxydefaults.CoversRange); {
	case err != nil:
		r.Deny(n, "%v", err)
	case isNone(both):
		r.Deny(n, "no address is in all of its lists")
	default:
		r.IPAllowList = both
	}
}

func (c *converter) basicAuth(r *route, n *source.Node) {
	if header := n.Get("headerField"); header.Text() != "" {
		r.ChangeRequest(header, proxydefaults.HeaderChange{Name: header.Text()})
		c.Omit(header, "the route removes this header; see docs/guides/authentication.md#identity-headers")
	}
	if r.Credentials != nil {
		r.Deny(n, "a route can check only one password")
	}
	r.Credentials = &spec.Credentials{Basic: true, Forward: !n.Get("removeHeader").Bool(false)}
	r.SetRealm(n, cmp.Or(n.Get("realm").Text(), "traefik"))
	users := 0
	for _, user := range n.Get("users").List() {
		users += r.AddUsers(user, user.Text())
	}
	if file := n.Get("usersFile"); file.Text() != "" {
		users += r.AddUsersOfFile(file, file.Text())
	}
	if users == 0 {
		r.Deny(n, "none of the users is converted")
	}
}

// forwardAuthTimeout is fixed in Traefik.
const forwardAuthTimeout = spec.Duration(30 * time.Second)

func (c *converter) forwardAuth(r *route, n *source.Node) {
	if r.ForwardAuth != nil {
		r.Deny(n, "a route can ask only one service")
	}
	if r.requestChanged {
		r.Deny(n, "an earlier middleware changes the request, but here the service gets the client's path and headers")
	}
	if trust := n.Get("trustForwardHeader"); trust.Bool(false) {
		c.Note(trust, "to do: if the entry point trusts a proxy, list it in trustedProxies of gateway/config/headers; X-Forwarded-* is only trusted from these")
	}
	c.Omit(n.Get("preserveLocationHeader"), "the client gets the Location of the service unchanged")
	c.Omit(n.Get("maxResponseBodySize"), "this limit can't be changed")
	c.NoteRemovedHeaders(n.Get("authRequestHeaders"))
	r.ForwardAuth = &spec.ForwardAuth{
		Timeout:         forwardAuthTimeout,
		URL:             spec.ServiceURL(n.Get("address").Text()),
		RequestHeaders:  importer.Unique(source.Texts[spec.HeaderName](n.Get("authRequestHeaders"))),
		ResponseHeaders: importer.Unique(source.Texts[spec.HeaderName](n.Get("authResponseHeaders"))),
		PrincipalHeader: spec.HeaderName(n.Get("headerField").Text()),
		ClientHeaders:   []spec.HeaderName{}, // the default would give clients the service's cookies
	}
	if cookies := n.Get("addAuthCookiesToResponse"); source.Texts[string](cookies) != nil {
		r.ForwardAuth.ClientHeaders = nil
		c.Note(cookies, "the client gets all cookies of the service, not only these")
	}
}
