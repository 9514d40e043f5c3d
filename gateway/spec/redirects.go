package spec

import (
	"cmp"
	"strings"
)

// RedirectRule redirects the requests that match a regular expression.
type RedirectRule struct {
	PathRegex Regex  `json:"pathRegex,omitzero" owner:"none" doc:"regular expression for the whole path, like the pathRegex of a route with exactPath"`
	URLRegex  Regex  `json:"urlRegex,omitzero" owner:"none" doc:"instead of pathRegex: regular expression to search for in the URL, with its scheme, host, port and query; every match is replaced, and a URL that doesn't change is not redirected"`
	To        string `json:"to" owner:"none" required:"true" verbatim:"true" doc:"$1 is the first group, ${name} a named one, $$ a $; for pathRegex, a path or an http(s) URL whose host has no group and may be {host}; the request's query is added unless it ends with ?"`
	Status    int    `json:"status,omitzero" owner:"none" range:"300..399" default:"308" doc:"301, 302, 303, 307 or 308"`
}

const maxRedirectRules = 64

// Origin splits the target of a rule with PathRegex after its scheme and host. origin is "" if it has none.
func (r *RedirectRule) Origin() (origin, rest string) {
	scheme, after, _ := strings.Cut(r.To, "://")
	if scheme != "http" && scheme != "https" {
		return "", r.To
	}
	end := len(r.To) - len(after) + endOf(after, "/?#$")
	return r.To[:end], r.To[end:]
}

func (r *RedirectRule) check(c *checks) {
	(&Redirect{Status: r.Status}).check(c)
	if c.exclusive(choice{"pathRegex", r.PathRegex != ""}, choice{"urlRegex", r.URLRegex != ""}) == 0 {
		c.fault("pathRegex", "is missing: the paths to redirect, such as /old/(.*)")
	}
	noticeNonASCII(c, "pathRegex", r.PathRegex)
	(&Rewrite{Regex: cmp.Or(r.PathRegex, r.URLRegex), To: r.To}).checkGroups(c)
	origin, rest := "", "/x"+r.To // the replacement for a part of a URL only needs valid characters
	if r.URLRegex == "" {
		origin, rest = r.Origin()
	}
	if strings.HasPrefix(rest, "$") {
		rest = "/" + rest
	}
	rest = groupReference.ReplaceAllString(rest, "x")
	switch err := new(Target).UnmarshalText([]byte(origin + rest)); {
	case c.failed("to"):
	case strings.ContainsAny(rest, "{}"):
		c.fault("to", "has a brace: write $1 or ${name} for a group, and %%7B and %%7D for braces")
	case len(r.To) > maxTemplate:
		c.fault("to", "is longer than %d characters", maxTemplate)
	case err != nil:
		c.fault("to", "%v", err)
	}
}

// OnlyRedirects reports whether Redirects is all that the route does. Requests that match none of them receive 404.
func (r *Route) OnlyRedirects() bool {
	return len(r.Redirects) > 0 && !r.HasTarget()
}
