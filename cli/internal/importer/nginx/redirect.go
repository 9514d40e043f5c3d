package nginx

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/gateway/spec"
)

var ownOrigin = regexp.MustCompile(`^(https?)://\$\{(host|http_host)\}`)

// simplified returns the redirection with {host} for its host, and without variables for the query at its end.
func (c *converter) simplified(f flow, d *directive, r nginxconf.Redirection) nginxconf.Redirection {
	if m := ownOrigin.FindStringSubmatch(r.To); m != nil {
		rest := r.To[len(m[0]):]
		scheme, known := f.site.constant("scheme")
		switch {
		case m[2] == "http_host" && known && scheme == m[1] && !strings.HasPrefix(rest, ":"):
			r.To = cmp.Or(rest, "/")
		case m[2] == "http_host" && !f.site.hasDefaultPorts():
			c.Note(d.Node, "the target has the request's host without its port")
			fallthrough
		default:
			r.To = m[1] + "://{host}" + rest
		}
	}
	if f.rewrite != nil && !strings.HasSuffix(r.To, "${request_uri}") { // ${uri} is no longer the client's path
		r.To, r.Groups = strings.ReplaceAll(r.To, "${uri}", "${rewritten_uri}"), ""
	}
	return r.Simplified()
}

// redirect adds the rule that redirects all requests of a flow. It uses the plainest fields that can.
func (c *converter) redirect(f flow, d *directive, written nginxconf.Redirection) {
	s := c.simplified(f, d, written)
	end := "?"
	if s.KeepsQuery {
		end = ""
	}
	base, keepsPath := strings.CutSuffix(s.To, "${uri}")
	removed := "/"
	if s.Groups != "" && !keepsPath {
		from, with, ok := prefixes(s.Groups, s.To)
		whole := strings.HasSuffix(from, "/") && strings.HasSuffix(with, "/") || from == "/" && strings.Count(with, "/") == len("//")
		if rest, all := strings.CutSuffix(s.To, "${1}"); all && s.Groups == "(.*)" {
			base, keepsPath = rest, true
		} else if ok && whole && (from == "/" || f.paths.template() != "") && strings.HasSuffix(with, "/") {
			base, keepsPath, removed = with, true, from
		}
	}
	f.add(func(r *route) {
		rule, isRule := s.Rule()
		urlRule, isURLRule := written.URLRule()
		switch {
		case !nginxconf.HasVariable(s.To) && strings.Contains(s.To, "?") && !s.KeepsQuery:
			r.Redirect = &spec.Redirect{To: spec.Target(s.To), Status: s.Status}
		case !nginxconf.HasVariable(s.To) && !strings.Contains(s.To, "?"):
			target, fragment, _ := strings.Cut(s.To, "#")
			r.Redirect = &spec.Redirect{To: spec.Target(strings.TrimSuffix(target+end+"#"+fragment, "#")), Status: s.Status}
		case keepsPath && !strings.ContainsAny(base, "$?#"):
			r.Redirect = &spec.Redirect{To: spec.Target(cmp.Or(base, "/") + end), Status: s.Status, AppendPath: true}
			r.PathRemovePrefix = spec.Path(strings.TrimSuffix(escape(removed), "/"))
		case isRule:
			r.Redirects = append(slices.Clip(r.Redirects), rule)
		case f.rewrite == nil && isURLRule:
			r.Redirects = append(slices.Clip(r.Redirects), urlRule)
		default:
			r.Deny(d.Node, "the target has a variable that is not converted; write a route with redirect or redirects")
		}
	})
}

// redirectSome returns the flow after a redirect of the requests that match an expression, if they can't have a route of
// their own.
func (c *converter) redirectSome(f flow, d *directive, written nginxconf.Redirection) flow {
	rule, ok := c.simplified(f, d, written).Rule()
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
