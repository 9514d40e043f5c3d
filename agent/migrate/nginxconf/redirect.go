package nginxconf

import (
	"cmp"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"

	"grapevine/gateway/spec"
)

// Redirection is a redirect of return or rewrite.
type Redirection struct {
	Status     int
	To         string // with ${name} for variables
	Groups     string // the expression to whose groups it can refer, or ""
	KeepsQuery bool
}

// Simplified returns the redirection without variables for the query at its end, and with escapes.
func (r Redirection) Simplified() Redirection {
	for _, suffix := range []string{"${is_args}${args}", "${is_args}${query_string}", "?${args}", "?${query_string}"} {
		if rest, ok := strings.CutSuffix(r.To, suffix); ok {
			r.To, r.KeepsQuery = rest, true
		}
	}
	if rest, ok := strings.CutSuffix(r.To, "${request_uri}"); ok && !strings.Contains(rest, "?") {
		r.To, r.KeepsQuery = rest+"${uri}", true
	}
	r.To = escapeTarget(r.To)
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

// Numbered matches a reference to a group by its number.
var Numbered = regexp.MustCompile(`\$\{\d\}`)

// Rule returns an entry of redirects for a simplified redirection. ok is false if the target has other variables than groups and the path, or if they
// are in its host.
func (r Redirection) Rule() (rule spec.RedirectRule, ok bool) {
	rule = spec.RedirectRule{PathRegex: spec.Regex(cmp.Or(r.Groups, ".*")), To: strings.ReplaceAll(r.To, "${uri}", "${0}"), Status: r.Status}
	origin, rest := rule.Origin()
	ok = HasOnlyGroups(rule.To, string(rule.PathRegex)) && !strings.HasSuffix(origin, "/") && !strings.HasSuffix(origin, ".") &&
		(origin != "" || strings.HasPrefix(rest, "/") || strings.HasPrefix(rest, "$"))
	if !r.KeepsQuery {
		target, fragment, _ := strings.Cut(rule.To, "#")
		rule.To = strings.TrimSuffix(target+"?#"+fragment, "#")
	}
	return rule, ok
}

// URLRule returns an entry of redirects for all requests. ok is false unless all variables are parts of the URL.
func (r Redirection) URLRule() (rule spec.RedirectRule, ok bool) {
	ok = HasOnlyGroups(r.To, partsOfURL) && !Numbered.MatchString(r.To) && !r.KeepsQuery
	return spec.RedirectRule{URLRegex: partsOfURL, To: escapeTarget(r.To), Status: r.Status}, ok
}

var group = regexp.MustCompile(`\$\{(\w+)\}`)

// HasOnlyGroups reports whether all variables of an expanded text are groups of an expression.
func HasOnlyGroups(text, regex string) bool {
	parsed, err := syntax.Parse(regex, syntax.Perl)
	return err == nil && !HasVariable(group.ReplaceAllStringFunc(text, func(written string) string {
		name := strings.Trim(written, "${}")
		if n, err := strconv.Atoi(name); err == nil && n <= parsed.MaxCap() || slices.Contains(parsed.CapNames(), name) {
			return ""
		}
		return written
	}))
}

var absoluteURL = regexp.MustCompile(`^(https?://|\$\{?scheme)`)

// IsAbsolute reports whether nginx takes the target of a rewrite for a URL, and so redirects to it.
func IsAbsolute(target string) bool { return absoluteURL.MatchString(target) }

func IsRedirect(status int) bool { return slices.Contains([]int{301, 302, 303, 307, 308}, status) }

// ParseReturn reads the arguments of the directive return. text is the body, or the target of a redirect.
func ParseReturn(args []string) (status int, text string) {
	status, err := strconv.Atoi(args[0])
	if err != nil {
		return 302, args[0]
	}
	return status, strings.Join(args[1:], "")
}

// RewriteStatus returns the status with which the directive rewrite redirects, or 0 if it changes the path.
func RewriteStatus(to, flag string) int {
	switch {
	case flag == "permanent":
		return 301
	case flag == "redirect" || IsAbsolute(to):
		return 302
	}
	return 0
}
