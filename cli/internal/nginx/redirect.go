package nginx

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"grapevine/gateway/spec"
)

// redirection is a redirect of return or rewrite.
type redirection struct {
	status     int
	to         string // expanded
	groups     string // the expression to whose groups it can refer, or ""
	keepsQuery bool
}

var ownOrigin = regexp.MustCompile(`^(https?)://\$\{(host|http_host)\}`)

// simplified returns the redirection with {host} for its host, and without variables for the query at its end.
func (c *converter) simplified(f flow, d *directive, r redirection) redirection {
	if m := ownOrigin.FindStringSubmatch(r.to); m != nil {
		rest := r.to[len(m[0]):]
		scheme, known := f.site.constant("scheme")
		switch {
		case m[2] == "http_host" && known && scheme == m[1] && !strings.HasPrefix(rest, ":"):
			r.to = cmp.Or(rest, "/")
		case m[2] == "http_host" && !f.site.hasDefaultPorts():
			c.Note(d.Node, "the target has the request's host without its port")
			fallthrough
		default:
			r.to = m[1] + "://{host}" + rest
		}
	}
	for _, suffix := range []string{"${is_args}${args}", "${is_args}${query_string}", "?${args}", "?${query_string}"} {
		if rest, ok := strings.CutSuffix(r.to, suffix); ok {
			r.to, r.keepsQuery = rest, true
		}
	}
	if rest, ok := strings.CutSuffix(r.to, "${request_uri}"); ok && !strings.Contains(rest, "?") {
		r.to, r.keepsQuery = rest+"${uri}", true
	} else if f.rewrite != nil { // ${uri} is no longer the client's path
		r.to, r.groups = strings.ReplaceAll(r.to, "${uri}", "${rewritten_uri}"), ""
	}
	r.to = escapeTarget(r.to)
	return r
}

// escapeTarget escapes the characters that a URL can't contain.
func escapeTarget(to string) string {
	var b strings.Builder
	for _, c := range []byte(to) {
		if c <= ' ' || c > '~' || c == '\\' {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

// partsOfURL has a group for each variable of nginx that is a part of the URL.
const partsOfURL = `^(?P<scheme>https?)://(?P<http_host>(?P<host>\[.*?\]|[^/:]*)[^/]*)(?P<request_uri>(?P<uri>[^?]*)(?P<is_args>\??)(?P<args>.*))$`

// redirect adds the rule that redirects all requests of a flow. It uses the plainest fields that can.
func (c *converter) redirect(f flow, d *directive, written redirection) {
	s := c.simplified(f, d, written)
	end := "?"
	if s.keepsQuery {
		end = ""
	}
	base, keepsPath := strings.CutSuffix(s.to, "${uri}")
	removed := "/"
	if s.groups != "" && !keepsPath {
		from, with, ok := prefixes(s.groups, s.to)
		whole := strings.HasSuffix(from, "/") && strings.HasSuffix(with, "/") || from == "/" && strings.Count(with, "/") == len("//")
		if rest, all := strings.CutSuffix(s.to, "${1}"); all && s.groups == "(.*)" {
			base, keepsPath = rest, true
		} else if ok && whole && (from == "/" || f.paths.template() != "") && strings.HasSuffix(with, "/") {
			base, keepsPath, removed = with, true, from
		}
	}
	f.add(func(r *route) {
		rule, isRule := s.rule()
		switch {
		case !hasVariable(s.to) && strings.Contains(s.to, "?") && !s.keepsQuery:
			r.Redirect = &spec.Redirect{To: spec.Target(s.to), Status: s.status}
		case !hasVariable(s.to) && !strings.Contains(s.to, "?"):
			target, fragment, _ := strings.Cut(s.to, "#")
			r.Redirect = &spec.Redirect{To: spec.Target(strings.TrimSuffix(target+end+"#"+fragment, "#")), Status: s.status}
		case keepsPath && !strings.ContainsAny(base, "$?#"):
			r.Redirect = &spec.Redirect{To: spec.Target(cmp.Or(base, "/") + end), Status: s.status, AppendPath: true}
			r.PathRemovePrefix = spec.Path(strings.TrimSuffix(escape(removed), "/"))
		case isRule:
			r.Redirects = append(slices.Clip(r.Redirects), rule)
		case f.rewrite == nil && hasOnlyGroups(written.to, partsOfURL) && !numbered.MatchString(written.to) && !written.keepsQuery:
			r.Redirects = append(slices.Clip(r.Redirects), spec.RedirectRule{URLRegex: partsOfURL, To: escapeTarget(written.to), Status: s.status})
		default:
			r.Close(d.Node, "the target has a variable that is not converted; write a route with redirect or redirects")
		}
	})
}

var numbered = regexp.MustCompile(`\$\{\d\}`)

// rule returns an entry of redirects. ok is false if the target has other variables than groups and the path, or if they
// are in its host.
func (s redirection) rule() (rule spec.RedirectRule, ok bool) {
	rule = spec.RedirectRule{PathRegex: spec.Regex(cmp.Or(s.groups, ".*")), To: strings.ReplaceAll(s.to, "${uri}", "${0}"), Status: s.status}
	origin, rest := rule.Origin()
	ok = hasOnlyGroups(rule.To, string(rule.PathRegex)) && !strings.HasSuffix(origin, "/") && !strings.HasSuffix(origin, ".") &&
		(origin != "" || strings.HasPrefix(rest, "/") || strings.HasPrefix(rest, "$"))
	if !s.keepsQuery {
		target, fragment, _ := strings.Cut(rule.To, "#")
		rule.To = strings.TrimSuffix(target+"?#"+fragment, "#")
	}
	return rule, ok
}

// redirectSome returns the flow after a redirect of the requests that match an expression, if they can't have a route of
// their own.
func (c *converter) redirectSome(f flow, d *directive, written redirection) flow {
	rule, ok := c.simplified(f, d, written).rule()
	if !ok {
		return f.closed(d, "the target has a variable that is not converted; write a route with redirects")
	}
	if f.at.restricts() {
		c.Note(d.Node, "clients receive this redirect only after the access checks")
	}
	d.Spend(len(f.redirects) * directiveWork)
	f.redirects = append(slices.Clip(f.redirects), rule)
	return f
}
