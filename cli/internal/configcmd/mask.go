package configcmd

import (
	"fmt"
	"regexp"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/mask"
	"grapevine/internal/base/xslices"
)

// This file keeps secrets out of the diff between the store and configuration files, because that diff often ends up in a pipeline's
// log. A file may contain variables, such as ${API_KEY}, which are replaced by their values when the file is read. The diff shows
// the original text of such a field, and never the value. For example, after the value of API_KEY has changed:
//
//	-  X-Api-Key: (another value)
//	+  X-Api-Key: ${API_KEY}
//
// If the header is removed from the file, nothing tells any more that its stored value came from a variable. So the old value of
// every request header that changes is hidden too:
//
//	-  X-Api-Key: (hidden)

var (
	// requestHeader matches the path of a field that holds the value of a request's header or query parameter, whether the gateway
	// sends it or expects it. Examples are transforms.request.set.Authorization and headers[0].value.
	requestHeader = regexp.MustCompile(`^((transforms|split\[\d+\])\.request|transforms\.query|mirror\.headers)\.(set|append|fromRequest)\.|^forwardAuth\.fromRequest\.|active\.headers\.|(headers|query)\[\d+\]\.value`)
	// onlyReference matches a header's value that only refers to a secret, such as "Bearer secret:shop-key". It is safe to print.
	onlyReference = regexp.MustCompile(`^([A-Za-z]+ )?secret:[\w.-]+$`)
	// credentialName matches a name of a header, a parameter or a variable that suggests a credential, such as X-Api-Key or
	// ${DB_PASSWORD}.
	credentialName = regexp.MustCompile(`(?i)(authorization|cookie|token|secret|pass|password|key|credentials?)(\}|:-|$)`)
)

// masker removes possible secrets from the values in a diff.
type masker struct {
	file      *spec.File        // the parsed configuration files
	variables *strings.Replacer // replaces the value of a variable, wherever it occurs, with its ${NAME}
}

// safeText is a string in a JSON value that is already safe to print. mapTexts converts it to a plain string, and doesn't replace
// it.
type safeText string

// mask returns the two sides of a key's diff without possible secrets. stored is the store's value and next is the files' value,
// both as decoded JSON; mask modifies them. It first restores the original text of the fields with variables. In all other fields,
// it then hides the old values of request headers, and the values of variables that have at least spec.MinHidden bytes.
func (m *masker) mask(key string, stored, next any) (before, after any) {
	nextTexts := textsOf(next)
	next, stored = restoreVariables(next, stored, "", func(field string) (string, bool) { return m.file.Unfilled(key, field) })
	redact := func(field, text string) string {
		if nextTexts[field] != text && requestHeader.MatchString(field) && !onlyReference.MatchString(text) {
			return "(hidden)"
		}
		return m.variables.Replace(text)
	}
	return mapTexts(stored, "", redact), mapTexts(next, "", redact)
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

// plainCredentials returns a notice for each field whose variable seems to put a credential into the store as plain text. It judges
// by the variable's name and, for a request header, also by the header's name and value. Fields with the same original text get one
// notice together.
func plainCredentials(file *spec.File, found []difference) (notices spec.Faults) {
	seen := map[string]bool{}
	for _, d := range found {
		if !file.UsesVariables(d.Key) {
			continue
		}
		texts := textsOf(readable(d.Key, d.next.value))
		for field, text := range xslices.ByKey(texts) {
			original, hasVariables := file.Unfilled(d.Key, field)
			isProtected := onlyReference.MatchString(text) || strings.Contains(text, "(hash ")
			inHeader := requestHeader.MatchString(field) && (credentialName.MatchString(field) || mask.IsToken([]byte(text)))
			variables := original[:strings.LastIndexByte(original, '}')+1] // up to the end of the last variable
			if hasVariables && !seen[original] && !isProtected && (inHeader || credentialName.MatchString(variables)) {
				seen[original] = true
				const problem = "is stored as plain text, which every reader of the key sees; put a credential into gateway/secrets/NAME, and send it in a header as secret:NAME"
				notices = append(notices, file.Locate(spec.Fault{Key: d.Key, Field: field, Problem: problem}))
			}
		}
	}
	return notices
}

// restoreVariables returns next and stored with the values of variables removed, and modifies their maps and slices in place. field
// is the path of both within the key's value, or "" at the top. originalText returns the text of a field as it is written in the
// file, such as ${PASSWORD}, and whether it contains variables.
//
// In after, which is made from next, a field with variables has its original text. In before, which is made from stored, that field
// has the same text if its value is unchanged, and "(another value)" otherwise.
func restoreVariables(next, stored any, field string, originalText func(field string) (string, bool)) (after, before any) {
	switch next := next.(type) {
	case map[string]any:
		old, _ := stored.(map[string]any)
		for name, value := range next {
			shown, was := restoreVariables(value, old[name], strings.TrimPrefix(field+"."+name, "."), originalText)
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
				next[i], _ = restoreVariables(value, nil, fmt.Sprintf("%s[%d]", field, i), originalText)
				continue
			}
			next[i], old[i] = restoreVariables(value, old[i], fmt.Sprintf("%s[%d]", field, i), originalText)
		}
		return next, stored
	}
	original, hasVariables := originalText(field)
	text := safeText(original)
	switch {
	case !hasVariables:
		return next, stored
	case stored == nil:
		return text, nil
	case stored == next:
		return text, text
	}
	return text, safeText("(another value)")
}
