package spec

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"grapevine/gateway/internal/syntax"
)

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
	for _, name := range slices.Sorted(maps.Keys(f.variables)) {
		value := f.variables[name]
		quoted := strconv.Quote(value)
		for _, text := range []string{value, strings.TrimSpace(value), strings.ToLower(value), quoted[1 : len(quoted)-1], url.QueryEscape(value), url.PathEscape(value)} {
			written[text] = "${" + name + "}"
		}
	}
	for t := range f.places.Trees {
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

func collectFilled(t *syntax.Tree, written map[string]string) {
	if t.IsFilled() {
		original, _, _ := strings.Cut(t.Items[0].Text, "?")
		text, _, _ := strings.Cut(t.Text, "?") // URLs are printed without their query
		written[text], written[strings.ToLower(text)], written[t.Text] = original, original, t.Items[0].Text
		return
	}
	for _, e := range t.Entries {
		collectFilled(e.Value, written)
	}
	for _, item := range t.Items {
		collectFilled(item, written)
	}
}
