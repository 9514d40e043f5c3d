package action

import (
	"bytes"
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// redirectRule is a compiled spec.RedirectRule.
type redirectRule struct {
	regex  *regexp.Regexp
	forURL bool
	status int
	origin string // of a rule for paths; see spec.RedirectRule.Origin
	to     []byte // the rest
}

// NewRedirects returns the step that redirects the requests which match one of a route's redirects, or the zero Step if
// it has none.
func NewRedirects(r *spec.Route) exchange.Step {
	if len(r.Redirects) == 0 {
		return exchange.Step{}
	}
	rules, only := make([]redirectRule, len(r.Redirects)), r.OnlyRedirects()
	for i, s := range r.Redirects {
		rules[i] = newRedirectRule(s, r.CaseInsensitive)
	}
	return exchange.Step{Name: "redirects", Request: func(x *exchange.Exchange) bool {
		for i := range rules {
			if rules[i].answer(x) {
				return false
			}
		}
		if only {
			x.DryRun.GovernedBy("redirects" + errcode.InRoute)
			x.Fail(errcode.NoRoute.Problem("No redirect matches this URL."))
		}
		return !only
	}}
}

func newRedirectRule(s spec.RedirectRule, ignoreCase bool) redirectRule {
	rule := redirectRule{status: cmp.Or(s.Status, http.StatusPermanentRedirect), forURL: s.URLRegex != ""}
	if rule.forURL {
		rule.regex, rule.to = s.URLRegex.Compile(), []byte(s.To)
		return rule
	}
	if ignoreCase {
		s.PathRegex = "(?i:" + s.PathRegex + ")"
	}
	origin, rest := s.Origin()
	rule.regex, rule.origin, rule.to = s.PathRegex.Whole(), origin, []byte(rest)
	return rule
}

// answer responds and returns true if the rule applies to the request.
func (r *redirectRule) answer(x *exchange.Exchange) bool {
	var location []byte
	if r.forURL {
		location = r.replaceURL(x)
	} else {
		location = r.replacePath(x)
	}
	switch {
	case len(location) > maxPath:
		x.Fail(errcode.BadPath.Problem("The redirect would make the URL too long."))
	case location != nil:
		redirect(x, r.status, location)
	}
	return x.Response.Status != 0
}

// replaceURL returns the new URL, or nil if it is unchanged.
func (r *redirectRule) replaceURL(x *exchange.Exchange) (location []byte) {
	url := append(append(append(x.Scratch(), x.Request.Scheme...), "://"...), x.Request.Authority...)
	url = x.Keep(appendEscaped(append(url, x.PathPrefix...), x.Request.Target))
	found, from := r.regex.FindAllSubmatchIndex(url, -1), 0
	if found == nil {
		return nil
	}
	for _, match := range found {
		location, from = r.regex.Expand(append(location, url[from:match[0]]...), r.to, url, match), match[1]
		if len(location) > maxPath {
			return location
		}
	}
	location = append(location, url[from:]...)
	if bytes.Equal(location, url) {
		return nil
	}
	if len(location) == 0 || location[0] == '/' {
		return oneSlash(location)
	}
	return location
}

// replacePath returns the new URL, or nil if the path doesn't match. No group can change the host.
func (r *redirectRule) replacePath(x *exchange.Exchange) []byte {
	raw, query := splitTarget(x.Request.Target)
	path, _ := routing.Canonical(raw) // the route was chosen by it
	match := r.regex.FindSubmatchIndex(path.Canonical)
	if match == nil {
		return nil
	}
	location := []byte(r.origin)
	scheme, port, ownHost := strings.Cut(r.origin, "{host}")
	if ownHost {
		host := requestedHost(x)
		if host == nil {
			return nil
		}
		location = slices.Concat([]byte(scheme), host, []byte(port))
	}
	if ownHost || r.origin == "" {
		location = append(location, x.PathPrefix...)
	}
	rest, fragment, hasFragment := bytes.Cut(r.regex.Expand(nil, r.to, path.Canonical, match), []byte("#"))
	rest, dropsQuery := bytes.CutSuffix(rest, []byte("?"))
	location = append(location, oneSlash(rest)...)
	if len(query) > len("?") && !dropsQuery {
		separator := byte('?')
		if bytes.IndexByte(rest, '?') >= 0 {
			separator = '&'
		}
		location = appendEscaped(append(location, separator), query[1:])
	}
	if hasFragment {
		location = append(append(location, '#'), fragment...)
	}
	return location
}
