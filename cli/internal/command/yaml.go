package command

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"

	"grapevine/internal/base/yamltext"
)

// toYAML converts JSON to YAML, with the fields in their order. Package yaml leaves some texts unquoted that need
// quotes, so a document with such a text is written by AppendYAML.
func toYAML(text []byte) ([]byte, error) {
	for d := json.NewDecoder(bytes.NewReader(text)); ; {
		token, err := d.Token()
		if err != nil {
			return yaml.JSONToYAML(text)
		}
		if s, is := token.(string); is && (Printable(s) != s || likeSyntax.MatchString(s)) {
			value, err := DecodeJSON(text)
			return AppendYAML(nil, value), err
		}
	}
}

// likeSyntax matches the printable texts that package yaml writes without quotes, although YAML gives them a meaning.
var likeSyntax = regexp.MustCompile(`(?i)^(\?|<<$|=$|---|\.\.\.|[-+]?(\.inf|\.nan|[0-9.]+e[-+]?[0-9]+)$)`)

// AppendYAML appends a value from DecodeJSON as YAML, with one field per line, sorted by name. Equal values always
// result in the same text.
func AppendYAML(text []byte, value any) []byte {
	return yamltext.Style{Scalar: yamlScalar}.Append(text, value)
}

func yamlScalar(value any) string {
	switch value := value.(type) {
	case string:
		return yamlText(value)
	case nil:
		return "null"
	case map[string]any:
		return "{}"
	case []any:
		return "[]"
	}
	return fmt.Sprint(value)
}

// plainText matches strings that need no quotes in YAML, except in flow collections. It also matches the words in
// yamlWords, but these need quotes, because YAML would read them as booleans or null.
var (
	plainText = regexp.MustCompile(`^([A-Za-z/]([A-Za-z0-9/._*{}$=+@-]|:[A-Za-z0-9/])*|([0-9]+(ms|s|m|h|KiB|MiB|GiB))+)$`)
	yamlWords = []string{"true", "false", "yes", "no", "on", "off", "null", "y", "n"}
)

func yamlText(text string) string {
	if plainText.MatchString(text) && !slices.Contains(yamlWords, strings.ToLower(text)) {
		return text
	}
	quoted, err := EncodeJSON(text, "")
	if err != nil { // a string can always be encoded
		panic(err)
	}
	return string(bytes.TrimSuffix(quoted, []byte("\n")))
}

// DecodeJSON decodes JSON to maps, lists, strings and json.Number, which keeps numbers exactly as they are written.
func DecodeJSON(data []byte) (value any, err error) {
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	err = d.Decode(&value)
	return value, err
}
