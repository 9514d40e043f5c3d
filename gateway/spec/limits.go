package spec

import (
	"encoding/json"
	"fmt"
	"unicode/utf8"

	"grapevine/gateway/spec/syntax"
)

// Limits of the work for an input. docs/concepts/configuration.md lists them.
const (
	// maxFaults is the number of faults after which a value is not checked any further, and maxFileFaults that for files.
	// A fault takes a hundred times as much memory as its cause.
	maxFaults     = syntax.MaxErrors
	maxFileFaults = 200_000
	// maxFilled is the number of bytes that the variables in all files can insert.
	maxFilled = 64 << 20
)

// usage is what the values that are read together have used of their common limits.
type usage struct {
	filled   int // bytes that variables have inserted
	patterns patternBudget
	exceeded bool // a fault says so
}

// stops reports whether a limit ends the decoding of the value. The faults then contain the reason.
func (d *decoder) stops(at syntax.Position) bool {
	if len(d.faults) >= maxFaults && !d.stopped {
		d.stop(at, "", syntax.TooManyFaults, maxFaults)
	}
	return d.stopped
}

// stop reports a fault after which the rest of the value is skipped.
func (d *decoder) stop(at syntax.Position, path, problem string, args ...any) {
	d.faults, d.stopped = append(d.faults, d.note(at, path, "", fmt.Sprintf(problem, args...))), true
}

// CountJSON returns about the number of values in the outer levels of JSON. The fields of the root are on level 1.
func CountJSON(data []byte, levels int) int {
	values, _ := scanJSON(data, levels)
	return values
}

// scanJSON returns the result of CountJSON, and the nesting depth. If data is not JSON, they have no meaning.
func scanJSON(data []byte, levels int) (values, deepest int) {
	depth, quoted := 0, false
	for i := 0; i < len(data); i++ {
		switch c := data[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == ']', c == '}':
			depth--
		case c == '[', c == '{':
			depth++
			deepest = max(deepest, depth)
			fallthrough
		case c == ',':
			if depth <= levels {
				values++
			}
		}
	}
	return values, deepest
}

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
	fault := faultAt(syntax.Position{Line: 1, Column: 1}, "JSON that is nested %d levels deep; the maximum is %d", deep, MaxFreeDepth)
	fault.Key = key
	return &fault
}

// Embeds reports whether a stored value can be copied unchanged into a JSON document that all parsers can read.
// It must be JSON in UTF-8 (RFC 8259 §8.1), and not be nested deeper than MaxFreeDepth.
func Embeds(value []byte) bool {
	return jsonLevels(value) <= MaxFreeDepth && json.Valid(value) && utf8.Valid(value)
}

// jsonLevels returns the nesting depth of JSON.
func jsonLevels(data []byte) int {
	_, deepest := scanJSON(data, 0)
	return deepest
}
