package ingress

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/gateway/spec"
)

// ownVariables are the names that ingress-nginx has for variables of nginx.
var ownVariables = map[string]string{
	"best_http_host": "http_host", "req_id": "request_id", "pass_access_scheme": "scheme", "pass_port": "server_port", "pass_server_port": "server_port",
}

// expand replaces the variables that are the same for all requests of the path, and writes the others as ${name}.
func (b *builder) expand(text string) string {
	p := b.path
	constants := map[string]string{"namespace": p.item.ref.Namespace, "ingress_name": p.item.ref.Name}
	if to := p.backend; to != nil {
		constants["service_name"], constants["service_port"] = to.Service.Name, cmp.Or(to.Service.Port.Name, strconv.Itoa(to.Service.Port.Number))
	}
	if b.name != "" && !isWildcard(b.name) {
		constants["server_name"] = b.name
	}
	return nginxconf.ReplaceVariables(text, func(name string) string {
		return cmp.Or(constants[name], "${"+cmp.Or(ownVariables[name], name)+"}")
	})
}

// runScript adds what nginx does before it forwards a request, in its order: the script of the server, app-root, the script
// of the location, the annotations for redirects, and rewrite-target. answered is true if no request is left.
func (b *builder) runScript(s *settings) (answered bool, err error) {
	server, own := cmp.Or(b.snippet, new(snippet)), cmp.Or(s.snippet, new(snippet))
	if answered, err = b.admit(s, server, own); answered || err != nil {
		return answered, err
	}
	if answered, err = b.run(server); answered || err != nil {
		return answered, err
	}
	if b.appRoot != "" {
		if _, err := b.redirect(step{Status: http.StatusFound, To: b.appRoot, Groups: "/"}); err != nil {
			return false, err
		}
	}
	if answered, err = b.run(own); answered || err != nil {
		return answered, err
	}
	target := s.rewrite
	switch {
	case own.changesPath() && (s.redirect != nil || target != ""):
		return false, errors.New("a rewrite with break can't be combined with rewrite-target or an annotation for a redirect")
	case s.redirect != nil:
		return true, b.end(ending{s.redirect.Status, s.redirect.To})
	case target == "" || target == b.path.written || b.path.kind == fallback:
		return false, nil
	}
	regex, err := b.regex(b.path)
	if err != nil {
		return false, err
	}
	if nginxconf.IsAbsolute(target) {
		target, dropsQuery := strings.CutSuffix(target, "?")
		_, err = b.redirect(step{Status: http.StatusFound, To: target, Groups: "(?i)" + regex, KeepsQuery: !dropsQuery})
		return true, err
	}
	return false, b.rewrite("(?:"+regex+")", target)
}

// admit applies allow and deny, which follow the rules of the annotations. answered is true if no client remains.
func (b *builder) admit(s *settings, server, own *snippet) (answered bool, _ error) {
	r, rules := b.route, own.rules
	if rules == nil && r.IPAllowList == nil && r.IPDenyList == nil {
		rules = server.rules
	}
	if rules == nil || r.IPAllowList != nil { // the annotation ends with deny all
		return false, nil
	}
	var a nginxconf.Addresses
	work := budget(maxSnippetWork / 16)
	for _, denied := range s.route.IPDenyList {
		a.Denied = append(a.Denied, denied.Prefix())
	}
	for _, rule := range rules {
		_ = a.Add(&work, rule.allow, rule.who) // snippet.add has checked it
	}
	list, ranges := &r.IPDenyList, a.Denied
	if a.OthersDenied {
		list, ranges = &r.IPAllowList, a.Allowed
	}
	r.IPDenyList = nil
	slices.SortFunc(ranges, netip.Prefix.Compare)
	for _, p := range slices.Compact(ranges) {
		*list = append(*list, spec.CIDR(p.String()))
	}
	if work < 0 {
		return false, errors.New("the rules allow and deny of a snippet are too complex")
	}
	if a.OthersDenied && ranges == nil {
		r.Respond = &spec.Respond{Status: http.StatusForbidden}
	}
	return r.Respond != nil, nil
}

func (b *builder) run(s *snippet) (answered bool, err error) {
	for _, each := range s.script {
		if each.Status == 0 {
			return false, b.rewrite(each.Groups, each.To)
		}
		if answered, err = b.redirect(each); answered || err != nil {
			return answered, err
		}
	}
	if s.end == nil {
		return false, nil
	}
	return true, b.end(*s.end)
}

// end answers all remaining requests.
func (b *builder) end(e ending) error {
	text := b.expand(e.text)
	switch {
	case nginxconf.IsRedirect(e.status):
		r := step{Status: e.status, To: e.text}
		if b.path.kind == expression && nginxconf.Numbered.MatchString(text) {
			regex, _ := b.regex(b.path) // match has checked it
			r.Groups = "(?i)" + regex
		}
		_, err := b.redirect(r)
		return err
	case nginxconf.HasVariable(text):
		return fmt.Errorf("the text of a return can't contain the variable %s", nginxconf.Variable.FindString(e.text))
	case e.status == 444: // nginx closes the connection
		e.status = http.StatusForbidden
	}
	b.route.Respond = &spec.Respond{Status: e.status, Body: text}
	if text != "" {
		b.route.Respond.ContentType = "text/html"
	}
	return nil
}

var (
	sameOrigin = regexp.MustCompile(`^\$\{scheme\}://\$\{(host|http_host)\}/`)
	sameHost   = regexp.MustCompile(`^(https?://)\$\{(host|http_host)\}`)
)

// redirect adds a rule. all is true if it is for all requests.
func (b *builder) redirect(written step) (all bool, err error) {
	written.To = withoutAbsentGroups(b.expand(written.To), written.Groups)
	all = slices.Contains([]string{"", ".*", "(.*)", "/.*", "/(.*)"}, written.Groups)
	simple := written
	simple.To = sameHost.ReplaceAllString(sameOrigin.ReplaceAllString(simple.To, "/"), "${1}{host}")
	rule, ok := simple.Simplified().Rule()
	if !ok && all {
		if written.KeepsQuery && !strings.Contains(written.To, "?") && !strings.HasSuffix(written.To, "${request_uri}") {
			written.To += "${is_args}${args}"
		}
		written.KeepsQuery = false
		rule, ok = written.URLRule()
	}
	if !ok {
		return false, fmt.Errorf("the target %.200q of a redirect has a variable that is not supported there", written.To)
	}
	b.route.Redirects = append(b.route.Redirects, rule)
	return all, nil
}

// withoutAbsentGroups removes the references to groups that an expression lacks. They are empty in nginx.
func withoutAbsentGroups(expanded, regex string) string {
	groups := spec.Regex(regex).Compile().NumSubexp()
	return nginxconf.Numbered.ReplaceAllStringFunc(expanded, func(reference string) string {
		if int(reference[len("${")]-'0') > groups {
			return ""
		}
		return reference
	})
}

// rewrite replaces the whole path if it matches, as nginx does.
func (b *builder) rewrite(regex, target string) error {
	to := withoutAbsentGroups(strings.ReplaceAll(b.expand(target), "${uri}", "${0}"), regex)
	if strings.Contains(to, "?") || !nginxconf.HasOnlyGroups(to, regex) {
		return fmt.Errorf("the target %.200q of a rewrite must be a path without a query, and with no other variables than groups such as $1", target)
	}
	if !strings.HasPrefix(to, "/") && !strings.HasPrefix(to, "$") {
		to = "/" + to
	}
	b.route.Rewrite = &spec.Rewrite{Regex: spec.Regex("^" + regex + "$"), To: to}
	return nil
}
