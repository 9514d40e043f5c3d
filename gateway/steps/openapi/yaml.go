package openapi

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strconv"

	"grapevine/internal/base/yamltext"
)

var yamlStyle = yamltext.Style{Scalar: yamlScalar, Expand: decoded}

// decoded returns the value in v if it is encoded, and otherwise v.
func decoded(v any) (value any) {
	e, is := v.(encoded)
	if !is {
		return v
	}
	decoder := json.NewDecoder(bytes.NewReader(e.RawMessage))
	decoder.UseNumber()
	_ = decoder.Decode(&value) // this package has encoded it
	return value
}

var (
	plainText = regexp.MustCompile(`^[A-Za-z/$]([\w./${} -]*[\w./}])?$`)
	keyword   = regexp.MustCompile(`^(?i:y|n|yes|no|on|off|true|false|null)$`) // of YAML 1.1
)

// yamlScalar puts a text in quotes if it could have another meaning. YAML has all of Go's escapes.
func yamlScalar(v any) string {
	text, is := v.(string)
	if !is {
		return string(bytes.TrimSpace(encode(v)))
	}
	if len(text) <= 200 && plainText.MatchString(text) && !keyword.MatchString(text) {
		return text
	}
	return strconv.Quote(text)
}
