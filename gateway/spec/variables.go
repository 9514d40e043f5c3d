package spec

import (
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"grapevine/gateway/internal/syntax"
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
func (d *decoder) fill(n *syntax.Tree, t reflect.Type, path string, f *field) (ok bool) {
	isScalar := n.Kind == syntax.Plain || n.Kind == syntax.Quoted
	if d.variables == nil && d.texts == nil || !isScalar || t == regexType || f.verbatim || n.IsFilled() || !strings.Contains(n.Text, "${") {
		return true
	}
	if d.texts != nil {
		d.texts[path] = true
		return true
	}
	problem := ""
	text := variable.ReplaceAllStringFunc(n.Text, func(found string) string {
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
		d.stop(n.At, path, "the values of all variables in the files exceed the limit of %s", bounded.Size(maxFilled))
		return false
	}
	if problem != "" {
		d.fault(n, path, "%s", problem)
		return false
	}
	written := *n
	n.Kind, n.Text, n.Items = syntax.Plain, text, []*syntax.Tree{&written}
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
func (d *decoder) noticeName(n *syntax.Tree, t reflect.Type, path string, f *field) {
	if d.variables == nil || d.confidential || t == regexType || f.verbatim || n.IsFilled() {
		return
	}
	if name := withoutBraces.FindStringSubmatch(n.Text); name != nil {
		d.notices = append(d.notices, d.note(n.At, path, n.Written(), fmt.Sprintf("%s is taken literally; a variable is written ${%s}", name[0], name[1])))
	}
}

// valueOf returns the value that replaces a variable, or a problem if there is none.
func (d *decoder) valueOf(found string) (value, problem string) {
	if literal, escaped := strings.CutPrefix(found, "$$"); escaped {
		return "$" + literal, ""
	}
	parts := variable.FindStringSubmatch(found)
	name := variableSyntax.FindStringSubmatch(parts[1])
	if name == nil || parts[2] == "" {
		return "", fmt.Sprintf("%s is not a valid variable: write ${NAME} or ${NAME:-default}, and $%[1]s for the text itself", syntax.Shorten(found))
	}
	value, set := d.variables(name[1])
	switch {
	case value == "" && name[2] != "":
		return name[3], ""
	case !set:
		return "", fmt.Sprintf("the environment variable %s is not set: set it, write ${%[1]s:-default}, or $${%[1]s} for the text itself", name[1])
	default:
		return value, ""
	}
}

var quotedText = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// withoutValues removes the values of variables from a message, because they may be secret.
func withoutValues(t *syntax.Tree, problem string) string {
	if !t.IsFilled() {
		return problem
	}
	value, written := strings.ToLower(t.Text), strings.ToLower(t.Items[0].Text)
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
	if isValue(t.Text) {
		problem = strings.ReplaceAll(problem, t.Text, "***")
	}
	return problem + " (after replacing its variables)"
}
