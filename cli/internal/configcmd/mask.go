package configcmd

import (
	"fmt"
	"regexp"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/mask"
	"grapevine/internal/base/xslices"
)

var (
	// requestHeader matches the fields with the value of a header or a parameter that is sent with a request, or expected in one.
	requestHeader = regexp.MustCompile(`^((transforms|split\[\d+\])\.request|transforms\.query|mirror\.headers)\.(set|append|fromRequest)\.|^forwardAuth\.fromRequest\.|active\.headers\.|(headers|query)\[\d+\]\.value`)
	// onlyReference matches a header's value that has nothing to hide.
	onlyReference = regexp.MustCompile(`^([A-Za-z]+ )?secret:[\w.-]+$`)
	// credentialName matches the end of the name of a header, a parameter or a variable.
	credentialName = regexp.MustCompile(`(?i)(authorization|cookie|token|secret|pass|password|key|credentials?)(\}|:-|$)`)
)

// masker hides what may be secret in the difference to files, which often ends up in a pipeline's log.
type masker struct {
	file      *spec.File
	variables *strings.Replacer
}

// concealed is a text that is already safe to print. mapTexts only converts it to a string.
type concealed string

// mask hides the values of the files' variables. It also hides the values that request headers lose, because the
// variables that they came from may be gone.
func (m *masker) mask(key string, stored, next any) (before, after any) {
	kept := textsOf(next)
	next, stored = conceal(next, stored, "", func(field string) (string, bool) { return m.file.Unfilled(key, field) })
	hide := func(field, text string) string {
		if kept[field] != text && requestHeader.MatchString(field) && !onlyReference.MatchString(text) {
			return "(hidden)"
		}
		return m.variables.Replace(text)
	}
	return mapTexts(stored, "", hide), mapTexts(next, "", hide)
}

// textsOf returns the strings in a JSON value by their paths.
func textsOf(value any) map[string]string {
	texts := map[string]string{}
	mapTexts(value, "", func(field, text string) string {
		texts[field] = text
		return text
	})
	return texts
}

// plainCredentials returns a notice for each variable that seems to put a credential into the store.
func plainCredentials(file *spec.File, found []difference) (notices spec.Faults) {
	seen := map[string]bool{}
	for _, d := range found {
		if !file.UsesVariables(d.Key) {
			continue
		}
		texts := textsOf(readable(d.Key, d.next.value))
		for field, text := range xslices.ByKey(texts) {
			written, filled := file.Unfilled(d.Key, field)
			isProtected := onlyReference.MatchString(text) || strings.Contains(text, "(hash ")
			inHeader := requestHeader.MatchString(field) && (credentialName.MatchString(field) || mask.IsToken([]byte(text)))
			variables := written[:strings.LastIndexByte(written, '}')+1]
			if filled && !seen[written] && !isProtected && (inHeader || credentialName.MatchString(variables)) {
				seen[written] = true
				const problem = "is stored as plain text, which every reader of the key sees; put a credential into gateway/secrets/NAME, and send it in a header as secret:NAME"
				notices = append(notices, file.Locate(spec.Fault{Key: d.Key, Field: field, Problem: problem}))
			}
		}
	}
	return notices
}

// conceal hides the values of variables, because they may be secret. The result after is the value next, but
// fields with a variable contain the original text from the file, such as ${PASSWORD}. The result before is the
// stored value. In before, such a field contains the same original text if its value is unchanged, or else
// "(another value)".
func conceal(next, stored any, field string, unfilled func(string) (string, bool)) (after, before any) {
	switch next := next.(type) {
	case map[string]any:
		old, _ := stored.(map[string]any)
		for name, value := range next {
			shown, was := conceal(value, old[name], strings.TrimPrefix(field+"."+name, "."), unfilled)
			next[name] = shown
			if was != nil {
				old[name] = was
			}
		}
		return next, stored
	case []any:
		old, _ := stored.([]any)
		for i, value := range next {
			if i >= len(old) {
				next[i], _ = conceal(value, nil, fmt.Sprintf("%s[%d]", field, i), unfilled)
				continue
			}
			next[i], old[i] = conceal(value, old[i], fmt.Sprintf("%s[%d]", field, i), unfilled)
		}
		return next, stored
	}
	written, filled := unfilled(field)
	text := concealed(written)
	switch {
	case !filled:
		return next, stored
	case stored == nil:
		return text, nil
	case stored == next:
		return text, text
	}
	return text, concealed("(another value)")
}
