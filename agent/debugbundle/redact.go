package debugbundle

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"grapevine/internal/base/mask"
)

const (
	redacted = "[redacted]"
	// minSecret is the length of the shortest secret that is searched for in messages. Shorter texts occur by chance.
	minSecret = 6
)

// redactor removes secrets from documents and messages. It first learns from the configuration which texts are public
// and which are secret.
type redactor struct {
	public, secret map[string]bool
	variables      *strings.Replacer // hides the variables of the static files
	secrets        *strings.Replacer // nil before finish
}

var secretVariable = regexp.MustCompile(`(?i)key|token|secret|pass|credential|auth|join`)

func newRedactor(variables *strings.Replacer) *redactor {
	r := &redactor{public: map[string]bool{}, secret: map[string]bool{}, variables: variables}
	for _, pair := range os.Environ() { // commands inherit the environment, and their output can be in errors
		if name, value, _ := strings.Cut(pair, "="); secretVariable.MatchString(name) {
			r.hide(value)
		}
	}
	return r
}

// hide records a secret. It also records the credentials in a header value such as "Bearer hunter2".
func (r *redactor) hide(secret string) {
	r.secret[secret], r.secret[strings.TrimPrefix(strings.TrimPrefix(secret, "Bearer "), "Basic ")] = true, true
}

// finish must be called after the last call of hide, and before text or document.
func (r *redactor) finish() {
	var pairs []string
	for _, secret := range slices.SortedFunc(maps.Keys(r.secret), func(a, b string) int { return cmp.Compare(len(b), len(a)) }) {
		if len(secret) >= minSecret && !r.public[secret] {
			pairs = append(pairs, secret, redacted)
		}
	}
	r.secrets = strings.NewReplacer(pairs...)
}

var (
	quotedText = regexp.MustCompile(`"(?:[^"\\]|\\.)*("|$)`)
	// A fault in a file can quote any part of the file. Only its position is kept.
	fileFault   = regexp.MustCompile(`(?s)(\S:\d+:\d+: ).*`)
	urlPassword = regexp.MustCompile(`://[^/\s]*@`)
	urlPath     = regexp.MustCompile(`(://[^/\s]*/)[^\s"]+`)
	urlQuery    = regexp.MustCompile(`([?#])[^\s"]+`)
	addressList = regexp.MustCompile(`^(,?https?://[\w.:\[\]-]+)+$`)
	longWord    = regexp.MustCompile(`[\w+=-]{16,}`)
)

// shortenURLs removes the queries in a text, and everything but the scheme and the host of absolute URLs.
func shortenURLs(text string) string {
	if addressList.MatchString(text) { // the backends of a route; urlPath would take the second one for a path
		return text
	}
	text = urlPassword.ReplaceAllString(text, "://")
	return urlQuery.ReplaceAllString(urlPath.ReplaceAllString(text, "${1}"+redacted), "${1}"+redacted)
}

func maskTokens(text string) string {
	return longWord.ReplaceAllStringFunc(text, func(word string) string {
		if mask.IsToken([]byte(word)) {
			return redacted
		}
		return word
	})
}

// text returns a message without known secrets, quoted input, the details of URLs, and words that look like tokens.
func (r *redactor) text(text string) string {
	if r.public[text] {
		return text
	}
	text = fileFault.ReplaceAllString(r.variables.Replace(r.secrets.Replace(text)), "${1}"+redacted)
	text = quotedText.ReplaceAllStringFunc(text, func(quote string) string {
		if r.public[strings.Trim(quote, `"`)] {
			return quote
		}
		return `"` + redacted + `"`
	})
	return maskTokens(shortenURLs(text))
}

var (
	// identifierFields contain ids and hashes, which look like tokens but are needed to understand a report.
	identifierFields = []string{
		"id", "node", "nodeId", "name", "leader", "member", "owner", "hash", "operatorHash", "ourHash", "theirHash", "version", "build",
		"open", "resolves",
	}
	// privateFields contain text that operators or clients have written.
	privateFields = []string{"value", "reason", "text", "description", "labels", "body"}
	// privateAttributes are the same for log lines.
	privateAttributes = append([]string{"path", "actor", "home", "selected", "notice"}, privateFields...)
)

// document parses JSON, removes the values of the private fields, and redacts all other texts.
func (r *redactor) document(data []byte, private []string) (document any, err error) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if err := decoder.Decode(&document); err != nil {
		return nil, err
	}
	return r.field("", document, private), nil
}

func (r *redactor) field(name string, value any, private []string) any {
	if slices.Contains(private, name) && value != "" {
		return redacted
	}
	switch v := value.(type) {
	case string:
		if !slices.Contains(identifierFields, name) {
			return r.text(v)
		}
	case []any:
		for i := range v {
			v[i] = r.field(name, v[i], private)
		}
	case map[string]any:
		for key := range v {
			v[key] = r.field(key, v[key], private)
		}
	}
	return value
}
