package spec

import (
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"grapevine/internal/base/bounded"
)

// variable matches ${NAME} and ${NAME:-default}. With another $ in front, as in
// $${NAME}, it stands for the text ${NAME}.
var (
	variable       = regexp.MustCompile(`\$?\$\{([^}]*)(\}?)`)
	withoutBraces  = regexp.MustCompile(`\$([A-Z_][A-Z0-9_]+)\b`)
	variableSyntax = regexp.MustCompile(`^([A-Za-z_][A-Za-z0-9_]*)(:-(.*))?$`)
)

var regexType = reflect.TypeFor[Regex]()

// fill replaces the variables in a scalar of a file, once. The result is always one
// text, number or boolean, whatever the variables hold: they can't add fields. The
// original text is kept for messages, which never show a variable's value.
func (d *decoder) fill(n *tree, t reflect.Type, path string, f *field) (ok bool) {
	isScalar := n.kind == plain || n.kind == quoted
	if d.variables == nil && d.texts == nil || !isScalar || t == regexType || f.verbatim || n.isFilled() || !strings.Contains(n.text, "${") {
		return true
	}
	if d.texts != nil {
		d.texts[path] = true
		return true
	}
	problem := ""
	text := variable.ReplaceAllStringFunc(n.text, func(found string) string {
		value, fault := d.valueOf(found)
		if problem == "" {
			problem = fault
		}
		if d.usage.filled += len(value); d.usage.filled > maxFilled {
			return ""
		}
		return value
	})
	if d.usage.filled > maxFilled {
		d.usage.exceeded = true
		d.stop(n.at, path, "the values of all variables in the files exceed the limit of %s", bounded.Size(maxFilled))
		return false
	}
	if problem != "" {
		d.fault(n, path, "%s", problem)
		return false
	}
	written := *n
	n.kind, n.text, n.items = plain, text, []*tree{&written}
	return true
}

// TextsWithVariables returns the paths of the fields of a stored value that contain ${ as ordinary text. Configuration
// files must contain $${ instead, because ${ begins a variable there.
func TextsWithVariables(key string, value []byte) (fields map[string]bool, err error) {
	d := &decoder{stored: true, texts: map[string]bool{}}
	_, err = decode(d, key, value, FormJSON)
	return d.texts, err
}

// noticeName adds a notice if a text in a file contains $NAME, which is not replaced here, unlike in other
// programs.
func (d *decoder) noticeName(n *tree, t reflect.Type, path string, f *field) {
	if d.variables == nil || d.confidential || t == regexType || f.verbatim || n.isFilled() {
		return
	}
	if name := withoutBraces.FindStringSubmatch(n.text); name != nil {
		d.notices = append(d.notices, d.note(n.at, path, n.written(), fmt.Sprintf("%s is taken literally; a variable is written ${%s}", name[0], name[1])))
	}
}

// valueOf returns the value that replaces a variable, or a problem if there is none.
func (d *decoder) valueOf(found string) (value, problem string) {
	if literal, escaped := strings.CutPrefix(found, "$$"); escaped {
		return "$" + literal, ""
	}
	parts := variable.FindStringSubmatch(found)
	syntax := variableSyntax.FindStringSubmatch(parts[1])
	if syntax == nil || parts[2] == "" {
		return "", fmt.Sprintf("%s is not a valid variable: write ${NAME} or ${NAME:-default}, and $%[1]s for the text itself", shorten(found))
	}
	value, set := d.variables(syntax[1])
	switch {
	case value == "" && syntax[2] != "":
		return syntax[3], ""
	case !set:
		return "", fmt.Sprintf("the environment variable %s is not set: set it, write ${%[1]s:-default}, or $${%[1]s} for the text itself", syntax[1])
	default:
		return value, ""
	}
}

// isFilled reports whether variables were replaced in a scalar. If so, its only item is
// the scalar as it was written.
func (t *tree) isFilled() bool { return t.kind == plain && len(t.items) == 1 }

var quotedText = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// withoutValues removes the values of variables from a message, because they may be secret.
func (t *tree) withoutValues(problem string) string {
	if !t.isFilled() {
		return problem
	}
	value, written := strings.ToLower(t.text), strings.ToLower(t.items[0].text)
	isValue := func(text string) bool {
		text = strings.ToLower(text)
		return len(text) > 1 && strings.Contains(value, text) && !strings.Contains(written, text)
	}
	problem = quotedText.ReplaceAllStringFunc(problem, func(quote string) string {
		if text, err := strconv.Unquote(quote); err == nil && isValue(text) {
			return `"***"`
		}
		return quote
	})
	if isValue(t.text) {
		problem = strings.ReplaceAll(problem, t.text, "***")
	}
	return problem + " (after replacing its variables)"
}
