package ingress

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// Limits of a snippet.
const (
	maxSnippet     = 64 << 10 // bytes
	maxDirectives  = 200
	maxSnippetWork = 4 << 20
)

// budget implements nginxconf.Budget.
type budget int

func (b *budget) Spend(work int) bool {
	*b -= budget(work)
	return *b >= 0
}

// snippet has the directives of an annotation that contains configuration of nginx.
type snippet struct {
	text string
	// request and response apply in their order. A server's hidden and added apply only if the location has none.
	request, response, hidden, added []headerChange
	passed                           []spec.HeaderName // not hidden after all; the gateway hides no others
	rules                            []addressRule
	script                           []step
	end                              *ending
}

type addressRule struct {
	allow bool
	who   string
}

// step is a rewrite. Without a status, it changes the path for the backend.
type step = nginxconf.Redirection

// ending is a return.
type ending struct {
	status int
	text   string
}

func (a *annotations) readSnippets() {
	s := &a.settings
	s.snippet = a.parseSnippet("configuration-snippet")
	present := strings.TrimSpace(a.rest[prefix+"server-snippet"]) != ""
	s.serverSnippet = a.parseSnippet("server-snippet")
	s.closesHosts = present && s.serverSnippet == nil
}

// parseSnippet returns nil if the annotation is absent, or if it closes the Ingress.
func (a *annotations) parseSnippet(annotation string) *snippet {
	s, work := &snippet{text: a.take(annotation)}, budget(maxSnippetWork)
	if s.text == "" {
		return nil
	}
	if len(s.text) > maxSnippet {
		a.close("%s is longer than %d KiB", annotation, maxSnippet>>10)
		return nil
	}
	directives, invalid := nginxconf.Parse(s.text, &work)
	if invalid != nil {
		a.close("%s: %v", annotation, invalid)
		return nil
	}
	for _, d := range xslices.First(directives, maxDirectives) {
		if isHarmless(d) {
			if !nginxconf.IsTuning(d.Name) && (nginxconf.Advice(d.Name, d.Args) != "" || onlyImported.MatchString(d.Name)) {
				a.ignore("%s: line %d: %s is not supported, and has no effect", annotation, d.Line, d.Name)
			}
			continue
		}
		if err := s.add(annotation, d, &work); err != nil {
			a.close("%s: line %d: %.60s %v", annotation, d.Line, d.Name, err)
			return nil
		}
	}
	if work < 0 || len(directives) > maxDirectives {
		a.close("%s is too complex, or has more than %d directives", annotation, maxDirectives)
		return nil
	}
	return s
}

// onlyImported matches the directives that can't restrict access, and that only the import of nginx's files converts.
var onlyImported = regexp.MustCompile(`^(gzip\w*|default_type|proxy_redirect|(proxy|grpc)_(read_timeout|next_upstream(_tries)?))$`)

var (
	// directiveName matches the arguments that may be the name of a directive, and knownValue the exceptions.
	directiveName = regexp.MustCompile(`^([a-z]+(_[a-z0-9]+)+|allow|deny|return|rewrite|internal|satisfy|include|set|root|alias|break)$`)
	knownValue    = regexp.MustCompile(`^(http_\d+|invalid_header|non_idempotent|no_last_modified|no_etag)$`)
)

// isHarmless reports whether a snippet can be served without a directive. If a ; is missing, the arguments could contain
// another directive.
func isHarmless(d *nginxconf.Directive) bool {
	isDirective := func(word string) bool { return directiveName.MatchString(word) && !knownValue.MatchString(word) }
	if d.IsBlock || strings.Contains(d.Name, "_lua") || slices.ContainsFunc(d.Args, isDirective) {
		return false
	}
	return nginxconf.IsHarmless(d.Name) || onlyImported.MatchString(d.Name)
}

// arities has the directives that are translated, with their least and greatest number of arguments.
var arities = map[string][2]int{
	"proxy_set_header": {2, 2}, "grpc_set_header": {2, 2}, "more_set_input_headers": {1, 99}, "more_clear_input_headers": {1, 99},
	"add_header": {2, 3}, "proxy_hide_header": {1, 1}, "grpc_hide_header": {1, 1}, "more_set_headers": {1, 99}, "more_clear_headers": {1, 99},
	"proxy_pass_header": {1, 1}, "grpc_pass_header": {1, 1},
	"allow": {1, 1}, "deny": {1, 1}, "return": {1, 2}, "rewrite": {2, 3},
}

// add returns the end of a sentence about the directive if it can't be translated completely.
func (s *snippet) add(annotation string, d *nginxconf.Directive, work *budget) error {
	arity, known := arities[d.Name]
	switch {
	case !known || d.IsBlock || annotation == "auth-snippet" && d.Name != "proxy_set_header":
		return errors.New("is not supported; a snippet may only tune nginx, set or remove headers, and have return, rewrite, allow and deny")
	case len(d.Args) < arity[0] || len(d.Args) > arity[1]:
		return errors.New("has too few or too many arguments: is a ; missing?")
	case slices.ContainsFunc(d.Args, refersToSecret):
		return errSecret
	}
	change := headerChange{from: annotation, name: d.Args[0], value: strings.Join(d.Args[1:min(len(d.Args), 2)], "")}
	switch d.Name {
	case "proxy_set_header", "grpc_set_header":
		if annotation != "server-snippet" { // every location sets headers, which replace the server's headers
			s.request = append(s.request, change)
		}
	case "proxy_hide_header", "grpc_hide_header":
		s.hidden = append(s.hidden, change)
	case "proxy_pass_header", "grpc_pass_header":
		s.passed = append(s.passed, change.header())
	case "add_header":
		change.appends = true
		change.onlySuccess = len(d.Args) < 3
		s.added = append(s.added, change)
	case "allow", "deny":
		s.rules = append(s.rules, addressRule{d.Name == "allow", d.Args[0]})
		return new(nginxconf.Addresses).Add(work, true, d.Args[0])
	case "return":
		return s.addReturn(d)
	case "rewrite":
		return s.addRewrite(annotation, d, work)
	default:
		return s.addMoreHeaders(annotation, d)
	}
	return nil
}

func (s *snippet) addMoreHeaders(annotation string, d *nginxconf.Directive) error {
	list := &s.response
	if strings.Contains(d.Name, "input") {
		list = &s.request
	}
	for _, arg := range d.Args {
		name, value, _ := strings.Cut(arg, ":")
		if strings.HasPrefix(name, "-") || strings.HasSuffix(name, "*") {
			return errors.New("is not supported with options or wildcards")
		}
		if strings.Contains(d.Name, "clear") {
			value = ""
		}
		*list = append(*list, headerChange{from: annotation, name: strings.TrimSpace(name), value: value})
	}
	return nil
}

// changesPath reports whether a rewrite with break ends the script for some requests.
func (s *snippet) changesPath() bool {
	return len(s.script) > 0 && s.script[len(s.script)-1].Status == 0
}

var errAfterBreak = errors.New("is not supported after a rewrite with break")

func (s *snippet) addReturn(d *nginxconf.Directive) error {
	status, text := nginxconf.ParseReturn(d.Args)
	if s.changesPath() {
		return errAfterBreak
	}
	s.end = cmp.Or(s.end, &ending{status, text})
	return nil
}

func (s *snippet) addRewrite(annotation string, d *nginxconf.Directive, work *budget) error {
	regex, problem := nginxconf.Translate(work, strings.TrimPrefix(d.Args[0], "(?i)"), strings.HasPrefix(d.Args[0], "(?i)"))
	to, dropsQuery := strings.CutSuffix(d.Args[1], "?")
	flag := strings.Join(d.Args[2:], "")
	status := nginxconf.RewriteStatus(to, flag)
	switch {
	case problem != "":
		return errors.New("needs a regular expression in RE2 syntax")
	case s.changesPath():
		return errAfterBreak
	case status == 0 && (flag != "break" || annotation == "server-snippet" || dropsQuery):
		return errors.New("must redirect, or keep the query and have the flag break in a configuration-snippet: the gateway doesn't choose another path's route")
	case s.end == nil:
		s.script = append(s.script, step{Status: status, To: to, Groups: regex, KeepsQuery: !dropsQuery})
	}
	return nil
}

var errSecret = errors.New("can't refer to a secret")

// refersToSecret reports whether the gateway might replace a part of a text with an operator's secret.
func refersToSecret(text string) bool { return secretReference.MatchString(text) }

var secretReference = regexp.MustCompile(`(?i)secret:[^\s]`)
