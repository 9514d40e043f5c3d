// Package openapi merges the OpenAPI 3 documents of services into one OpenAPI 3.1 document, which describes the API as
// the clients of the gateway see it.
package openapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
)

// Documents are generic JSON values, so that unknown fields and extensions are kept.
type object = map[string]any

// These functions return the zero value if v has another type, because a service may send any JSON.
func asObject(v any) object { o, _ := v.(object); return o }
func asList(v any) []any    { l, _ := v.([]any); return l }
func asText(v any) string   { s, _ := v.(string); return s }

// child returns the object in a field. It adds an empty one if there is none.
func child(o object, name string) object {
	if asObject(o[name]) == nil {
		o[name] = object{}
	}
	return asObject(o[name])
}

// document is the document of one service. It is immutable.
type document object

// maxValues limits the memory for a parsed document, in which a value takes up to 300 bytes.
const maxValues = 500_000

// parse parses JSON or YAML.
func parse(data []byte) (document, error) {
	var value any
	var err error
	data = userinput.AsUTF8(data)
	if values, _ := userinput.CountValues(data); values > maxValues {
		return nil, fmt.Errorf("the document has more than %d values, which is the limit", maxValues)
	}
	if text := bytes.TrimLeft(data, " \t\r\n"); bytes.HasPrefix(text, []byte("{")) {
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber() // a float64 would change large integers
		if err = decoder.Decode(&value); err == nil && !spec.Embeds(text) {
			err = fmt.Errorf("it must be one value in UTF-8, nested at most %d levels deep", spec.MaxFreeDepth)
		}
	} else {
		if value, err = parseYAML(data); err != nil && strings.HasPrefix(err.Error(), "yaml: ") {
			// The library lacks some syntax of YAML 1.2, such as "?" in [a?b], and surrogate pairs. The parser for
			// configuration files has it, but no aliases, and reads True as a text.
			if simple, other := spec.ParseYAML(data); other == nil {
				value, err = simple, nil
			}
		}
	}
	if err != nil {
		return nil, fmt.Errorf("the document can't be parsed: %w", err)
	}
	if version := asText(asObject(value)["openapi"]); !strings.HasPrefix(version, "3.0.") && !strings.HasPrefix(version, "3.1.") {
		return nil, errors.New("the document is not OpenAPI 3.0 or 3.1")
	}
	return asObject(value), nil
}

var unescapePointer, escapePointer = strings.NewReplacer("~1", "/", "~0", "~"), strings.NewReplacer("/", "~1", "~", "~0")

// lookUp returns the value that a reference such as #/components/schemas/Order points to (RFC 6901), or nil.
func (d document) lookUp(ref string) any {
	pointer, local := strings.CutPrefix(ref, "#/")
	pointer, err := url.PathUnescape(pointer)
	if !local || err != nil {
		return nil
	}
	var value any = object(d)
	for step := range strings.SplitSeq(pointer, "/") {
		if i, err := strconv.Atoi(step); err == nil && i >= 0 && i < len(asList(value)) {
			value = asList(value)[i]
		} else {
			value = asObject(value)[unescapePointer.Replace(step)]
		}
	}
	return value
}

// resolve returns the object that v refers to, or v itself.
func (d document) resolve(v any) object {
	if target := asObject(d.lookUp(asText(asObject(v)["$ref"]))); target != nil {
		return target
	}
	return asObject(v)
}
