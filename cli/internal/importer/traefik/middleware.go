package traefik

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

// maxMiddlewares limits the middlewares of a route, because chains can contain each other.
const maxMiddlewares = 200

// withoutEffectOnAccess has advice for the middlewares that are not converted, but don't close a route.
var withoutEffectOnAccess = map[string]string{
	"circuitbreaker": "set profile: resilient in gateway/config/defaults, which gives each cluster a breaker",
	"contenttype":    "the gateway doesn't detect content types",
	"errors":         "set errorPages in the route",
	"grpcweb":        "the gateway forwards gRPC-Web unchanged",
}

// useMiddlewares applies the middlewares of owner, which is a router or a chain.
func (c *converter) useMiddlewares(r *route, owner *source.Node, names []*source.Node) {
	for name := range source.WithinLimits(names) {
		if r.applied++; r.applied > maxMiddlewares {
			r.Deny(r.From, "it has more than %d middlewares, or a chain contains itself", maxMiddlewares)
			return
		}
		switch n := c.middlewares.find(name.Text(), c.provider(owner)); {
		case r.Redirect == nil && r.isDashboard() && (n == nil || n.Get("basicAuth") != nil): // nothing is left to protect
			c.checked = append(c.checked, n)
			c.closeDashboard(r)
		case n == nil && c.readsNoFiles && strings.HasSuffix(name.Text(), "@file"):
			r.Deny(name, "Traefik's command has no file provider for the middleware %q, so Traefik ignores this router", name.Text())
		case n == nil:
			r.Deny(name, "the middleware %s", c.middlewares.absence(name.Text()))
		case len(n.All()) != 1:
			r.Deny(n, "a middleware must have exactly one type")
		case r.Redirect != nil: // no request reaches it
			c.checked = append(c.checked, n)
		default:
			c.closeIfIncomplete(r, n)
			c.useMiddleware(r, n.All()[0])
		}
	}
}

func (c *converter) useMiddleware(r *route, n *source.Node) {
	switch kind := strings.ToLower(n.Name); kind {
	case "ratelimit":
		c.rateLimit(r, n)
	case "inflightreq":
		lower(&importer.Ensure(&r.Limits).MaxConcurrent, n.Get("amount").Int(0))
	case "buffering":
		lower(&importer.Ensure(&r.Limits).MaxBodyBytes, spec.Size(n.Get("maxRequestBodyBytes").Int(0)))
		c.Note(n, "bodies are forwarded as they arrive, without buffering, and only forwarded bodies are limited; "+
			"if the backend needs Content-Length, set bufferRequestBody in the route, such as 2MiB")
	case "retry":
		r.Retry = &spec.Retry{Attempts: n.Get("attempts").Int(1) - 1}
	case "compress":
		c.compress(r, n)
	default:
		if advice := withoutEffectOnAccess[kind]; advice != "" {
			c.Omit(n, advice)
		} else {
			c.useCompletely(r, n, kind)
		}
	}
}

// useCompletely converts a middleware that can affect access. It closes the route unless it converts all fields.
func (c *converter) useCompletely(r *route, n *source.Node, kind string) {
	c.checked = append(c.checked, n)
	if r.Redirects != nil && slices.Contains([]string{"ipallowlist", "ipwhitelist", "basicauth", "forwardauth"}, kind) {
		c.Note(n, "route %s checks this before the earlier redirectRegex", r.ID)
	}
	switch kind {
	case "chain":
		c.useMiddlewares(r, n, n.Get("middlewares").List())
	case "ipallowlist", "ipwhitelist":
		c.allowList(r, n)
	case "basicauth":
		c.basicAuth(r, n)
	case "forwardauth":
		c.forwardAuth(r, n)
	case "headers":
		c.headers(r, n)
	case "redirectscheme":
		c.redirectScheme(r, n, n.Get("scheme").Text(), n.Get("port").Text(), n.Get("permanent").Bool(false))
	case "redirectregex":
		c.redirectRegex(r, n)
	case "addprefix", "stripprefix", "stripprefixregex", "replacepath", "replacepathregex":
		c.changePath(r, n, kind)
	default:
		r.Deny(n, "this middleware has no counterpart, and it may restrict access")
		return
	}
	r.CloseIfUnread(n)
}

// lower sets a limit, unless it is already lower. Zero means no limit.
func lower[T ~int | ~int64](limit *T, value T) {
	if value > 0 {
		*limit = min(cmp.Or(*limit, value), value)
	}
}

// rateLimit adds a policy for the router, because Traefik counts the requests of each router separately.
func (c *converter) rateLimit(r *route, n *source.Node) {
	p := &spec.Policy{Limit: n.Get("average").Int(0), Window: duration(n.Get("period"), time.Second), Burst: max(1, n.Get("burst").Int(1))}
	if second := spec.Duration(time.Second); p.Window < second {
		p.Limit, p.Window = int(float64(p.Limit)*float64(second)/float64(p.Window)), second
	}
	if header := n.Get("sourceCriterion", "requestHeaderName").Text(); header != "" {
		p.By = spec.RateBy("header:" + header)
	} else if n.Get("sourceCriterion", "requestHost").Bool(false) {
		p.By = "all"
	}
	if p.Limit == 0 {
		return
	}
	limits := importer.Ensure(&r.Limits)
	if limits.Rate != "" {
		c.Note(n, "not converted for route %s: a route has only one rate limit", r.ID)
		return
	}
	use := [2]*source.Node{r.From, n}
	if c.policies[use] == "" && c.Add("policies", r.ID, p, n) {
		importer.Put(&c.policies, use, spec.Name(r.ID))
	}
	limits.Rate = c.policies[use]
}

func (c *converter) compress(r *route, n *source.Node) {
	r.Compression = &spec.Compression{
		Enabled: new(true), MinSize: spec.Size(n.Get("minResponseBodyBytes").Int(0)), Types: source.Texts[spec.MediaType](n.Get("includedContentTypes")),
	}
	for _, encoding := range n.Get("encodings").List() {
		if slices.Contains([]string{"gzip", "zstd"}, encoding.Text()) {
			r.Compression.Algorithms = append(r.Compression.Algorithms, encoding.Text())
		} else {
			c.Omit(encoding, "the gateway compresses with gzip and zstd")
		}
	}
}
