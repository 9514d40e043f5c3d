package yarp

import (
	"cmp"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"grapevine/cli/internal/importer"
	"grapevine/gateway/routing/pathregex"
	"grapevine/gateway/spec"
)

// template is a route template of ASP.NET Core, such as /files/{id:int}/{name}.json.
type template []segment

// segment is never empty.
type segment []part

// part is a literal or a parameter.
type part struct {
	literal    string // escaped
	name       string // "" for a literal
	stars      string // * or ** for a catch-all
	constraint string
	optional   bool
	fallback   string // the default value
}

var (
	// Braces are doubled if they stand for themselves.
	templateToken   = regexp.MustCompile(`^(?:/|((?:[^/{}?]|\{\{|\}\})+)|\{((?:[^{}]|\{\{|\}\})+)\})`)
	parameterSyntax = regexp.MustCompile(`^(\*{0,2})([^*:=?/]+)(?::(.+?))?(?:=([^()]*)|(\?))?$`)
	singleBraces    = strings.NewReplacer("{{", "{", "}}", "}")
)

func parseTemplate(text string) (template, error) {
	t := template{nil}
	for rest := strings.TrimPrefix(text, "~/"); rest != ""; {
		token := templateToken.FindStringSubmatch(rest)
		if token == nil {
			return nil, fmt.Errorf("%q is not a route template: unexpected %q", text, rest[:1])
		}
		rest = rest[len(token[0]):]
		last := &t[len(t)-1]
		switch p := parameterSyntax.FindStringSubmatch(singleBraces.Replace(token[2])); {
		case token[0] == "/":
			t = append(t, nil)
		case token[1] != "":
			*last = append(*last, part{literal: importer.EscapePath(singleBraces.Replace(token[1]))})
		case p == nil:
			return nil, fmt.Errorf("%q is not a route template: %s is not a parameter", text, token[0])
		case p[1] != "" && (*last != nil || strings.Trim(rest, "/") != ""):
			return nil, fmt.Errorf("%q is not a route template: %s must be the whole last segment", text, token[0])
		default:
			*last = append(*last, part{stars: p[1], name: p[2], constraint: p[3], fallback: p[4], optional: p[4]+p[5] != ""})
		}
	}
	return slices.DeleteFunc(t, func(s segment) bool { return s == nil }), nil
}

func (t template) parameters() []part {
	return slices.DeleteFunc(slices.Concat(t...), func(p part) bool { return p.name == "" })
}

// precedence returns a digit for each segment. ASP.NET Core tries templates in the alphabetical order of the results.
func (t template) precedence() string {
	var digits []byte
	for _, s := range t {
		digit := byte('3')
		switch p := s[0]; {
		case len(s) > 1, p.constraint != "" && p.stars == "":
			digit = '2'
		case p.name == "":
			digit = '1'
		case p.constraint != "":
			digit = '4'
		case p.stars != "":
			digit = '5'
		}
		digits = append(digits, digit)
	}
	return string(digits)
}

// path returns the template as the path of a route, or "" if it needs a regular expression.
func (t template) path() (path spec.Path) {
	var segments []string
	for _, s := range t {
		switch p := s[0]; {
		case len(s) > 1, p.constraint != "", p.optional, p.literalRegex() != regexp.QuoteMeta(p.literal):
			return ""
		case p.name == "":
			segments = append(segments, p.literal)
		default:
			segments = append(segments, "{"+p.stars+p.name+"}")
		}
	}
	if path.UnmarshalText([]byte("/"+strings.Join(segments, "/"))) != nil {
		return ""
	}
	return path
}

// cutLiterals returns the leading literal segments as a path, and the remaining segments.
func (t template) cutLiterals() (prefix string, rest template) {
	for len(t) > 0 && len(t[0]) == 1 && t[0][0].name == "" {
		prefix, t = prefix+"/"+t[0][0].literal, t[1:]
	}
	return prefix, t
}

// mayBeAbsent reports whether a path can end before the segment.
func (s segment) mayBeAbsent() bool {
	return len(s) == 1 && (s[0].optional || s[0].stars != "" && s[0].constraint == "")
}

// required returns the number of leading segments that every matching path has.
func (t template) required() int {
	n := len(t)
	for n > 0 && t[n-1].mayBeAbsent() {
		n--
	}
	return n
}

// regex returns an expression for the whole path, with one group for each parameter. The group of a segment that may
// be absent includes its slash.
func (t template) regex() string {
	var b strings.Builder
	required := t.required()
	for _, s := range t[:required] {
		b.WriteString("/" + s.regex())
	}
	for _, s := range t[required:] {
		value, _ := s[0].regex()
		b.WriteString("(?:(/" + value + ")")
	}
	return b.String() + strings.Repeat(")?", len(t)-required) + "/?"
}

func (s segment) regex() (regex string) {
	if n := len(s); n > 2 && s[n-1].optional { // as in {name}.{extension?}
		return s[:n-2].regex() + "(?:" + s[n-2:].regex() + ")?"
	}
	for i, p := range s {
		if value, _ := p.regex(); p.name != "" {
			if value == "[^/]+" && i+1 < len(s) && strings.IndexAny(s[i+1].literal, "0123456789ABCDEFabcdef") == 0 {
				value = "(?:[^/%]|%..)+" // must not end within an escape
			}
			regex += "(" + value + ")"
		}
		regex += p.literalRegex()
	}
	return regex
}

// escapedLetters matches the characters that have other spellings, which caseInsensitive doesn't cover.
var escapedLetters = regexp.MustCompile(`(?:%[89A-F][0-9A-F]){2,}|;`)

func (p part) literalRegex() string {
	return escapedLetters.ReplaceAllStringFunc(regexp.QuoteMeta(p.literal), func(escaped string) string {
		text, _ := url.PathUnescape(escaped)
		if t, ok := pathregex.Translate("(?i)"+text, pathregex.Runes); ok && (text == ";" || strings.ToLower(text) != strings.ToUpper(text)) {
			return "(?:" + t.Regex + ")"
		}
		return escaped
	})
}

var (
	constraints = map[string]string{
		"int": `[+-]?0*[0-9]{1,10}`, "long": `[+-]?0*[0-9]{1,19}`, "bool": `(?:true|false)`, "alpha": `[a-z]+`, "required": `[^/]+`,
		"guid": `(?:%7B|\()?[0-9a-f]{8}(?:-?[0-9a-f]{4}){3}-?[0-9a-f]{12}(?:%7D|\))?`,
	}
	// simpleRegex matches the regex constraints that are anchored, can't match a slash, and mean the same in Go.
	simpleRegex = regexp.MustCompile(`^regex\(\^((?:[\w+*?{},-]|\\[d.]|\[[\w-]+\]|\([\w|-]+\))+)\$\)$`)
)

// regex returns an expression without groups for the values of a parameter. If exact is false, the expression ignores
// the constraint.
func (p part) regex() (regex string, exact bool) {
	if p.stars != "" {
		return ".*", p.constraint == ""
	}
	if simple := simpleRegex.FindStringSubmatch(p.constraint); simple != nil {
		return strings.ReplaceAll(simple[1], "(", "(?:"), true
	}
	known := constraints[strings.ToLower(p.constraint)]
	return cmp.Or(known, "[^/]+"), known != "" || p.constraint == ""
}
