package spec

import (
	"encoding/json"
	"unicode/utf8"

	"grapevine/gateway/internal/syntax"
)

// MaxFreeDepth is the maximum nesting depth of JSON in a free key. JSON parsers have limits between 64 and
// 10,000 levels, and the API's responses add a few levels around a value.
const MaxFreeDepth = 200

// jsonDepth is the maximum nesting depth that encoding/json accepts. It reports deeper JSON as invalid.
const jsonDepth = 10_000

// tooDeep returns a fault if the value of a free key is JSON that is nested too deep. A
// value that is not JSON may hold any bytes.
func tooDeep(key string, data []byte) *Fault {
	deep := jsonLevels(data)
	if deep <= MaxFreeDepth || deep <= jsonDepth && !json.Valid(data) {
		return nil
	}
	fault := faultAt(syntax.Place{Line: 1, Column: 1}, "JSON that is nested %d levels deep; the maximum is %d", deep, MaxFreeDepth)
	fault.Key = key
	return &fault
}

// Embeds reports whether a stored value can be copied unchanged into a JSON document that all parsers can read.
// It must be JSON in UTF-8 (RFC 8259 §8.1), and not be nested deeper than MaxFreeDepth.
func Embeds(value []byte) bool {
	return jsonLevels(value) <= MaxFreeDepth && json.Valid(value) && utf8.Valid(value)
}

// jsonLevels returns the nesting depth of JSON. If data is not JSON, the result has no meaning.
func jsonLevels(data []byte) (deepest int) {
	depth, quoted := 0, false
	for i := 0; i < len(data); i++ {
		switch c := data[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '[', c == '{':
			depth++
			deepest = max(deepest, depth)
		case c == ']', c == '}':
			depth--
		}
	}
	return deepest
}
