package spec

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"grapevine/gateway/spec/syntax"
	"grapevine/internal/base/userinput"
	"grapevine/internal/base/xslices"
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
		d.stop(n.At, path, "the values of all variables in the files exceed the limit of %s", userinput.Size(maxFilled))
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

// MinHidden is the length of the shortest text that HideVariables replaces. Shorter texts occur by chance.
const MinHidden = 6

// recording returns a function that looks up variables, and records their values in f. For nil it returns nil.
func (f *File) recording(lookUp func(string) (string, bool)) func(string) (string, bool) {
	if lookUp == nil {
		return nil
	}
	f.variables = map[string]string{}
	return func(name string) (string, bool) {
		value, set := lookUp(name)
		if value != "" {
			f.variables[name] = value
		}
		return value, set
	}
}

// Variables returns the values of the variables that the files use, by name, without empty ones. The caller must not
// modify the result.
func (f *File) Variables() map[string]string { return f.variables }

// HideVariables returns a replacer for output that may contain values from the files. It replaces each value that was
// built from variables with its original text, such as ${PASSWORD}, and the value of a variable wherever else it occurs.
func (f *File) HideVariables() *strings.Replacer {
	written := map[string]string{}
	for name, value := range xslices.ByKey(f.variables) {
		quoted := strconv.Quote(value)
		for _, text := range []string{value, strings.TrimSpace(value), strings.ToLower(value), quoted[1 : len(quoted)-1], url.QueryEscape(value), url.PathEscape(value)} {
			written[text] = "${" + name + "}"
		}
		collectHost(value, "${"+name+"}", written)
	}
	for t := range f.positions.Trees {
		collectFilled(t, written)
	}
	var pairs []string
	for _, text := range slices.SortedFunc(maps.Keys(written), func(a, b string) int { return cmp.Compare(len(b), len(a)) }) {
		if len(text) >= MinHidden {
			pairs = append(pairs, text, written[text])
		}
	}
	return strings.NewReplacer(pairs...)
}

// collectHost adds the texts by which errors of connections name the host of a URL. The host alone is not added, because
// other URLs may have it too.
func collectHost(value, original string, written map[string]string) {
	u, err := url.Parse(strings.ToLower(value))
	if err != nil || u.Hostname() == "" {
		return
	}
	port := cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
	written[net.JoinHostPort(u.Hostname(), port)+":"] = original + ":"
	written["lookup "+u.Hostname()+":"] = "lookup " + original + ":"
	written["lookup "+u.Hostname()+" "] = "lookup " + original + " "
}

func collectFilled(t *syntax.Tree, written map[string]string) {
	if t.IsFilled() {
		original, _, _ := strings.Cut(t.Items[0].Text, "?")
		text, _, _ := strings.Cut(t.Text, "?") // URLs are printed without their query
		written[text], written[strings.ToLower(text)], written[t.Text] = original, original, t.Items[0].Text
		return
	}
	for _, e := range t.Entries {
		collectFilled(e.Value, written)
		if e.Value.IsFilled() && fold(e.Name) == "url" { // an authentication service names its callers with its address alone
			address, _ := ServiceURL(strings.ToLower(e.Value.Text)).Split()
			original, _ := ServiceURL(e.Value.Items[0].Text).Split()
			written[string(address)] = string(original)
		}
	}
	for _, item := range t.Items {
		collectFilled(item, written)
	}
}
