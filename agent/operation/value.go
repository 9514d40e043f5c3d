package operation

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"unicode/utf8"

	"grapevine/agent/secrets"
	"grapevine/gateway/spec"
)

// Encoding is how a value that is not JSON is represented in a JSON document.
type Encoding string

const (
	// EncodingText is a JSON string that contains the value. Without this mark, the text hello would look like
	// the JSON value "hello".
	EncodingText Encoding = "text"
	// EncodingBase64 is a JSON string that contains the bytes in base64 (RFC 4648 §4).
	EncodingBase64 Encoding = "base64"
)

// WireValue encodes a value for use in a JSON document. JSON that some clients could not parse, for example
// because it is nested too deeply, is encoded as text, so that one value does not make a whole list
// unreadable. Secrets are replaced by their ids.
func WireValue(value []byte) (json.RawMessage, Encoding) {
	value = secrets.Redact(value)
	switch {
	case spec.Embeds(value):
		return value, ""
	case utf8.Valid(value):
		return quote(string(value)), EncodingText
	default:
		return quote(base64.StdEncoding.EncodeToString(value)), EncodingBase64
	}
}

// quote returns s as a JSON string.
func quote(s string) json.RawMessage {
	var b bytes.Buffer
	if err := Encode(&b, s); err != nil { // strings can always be encoded
		panic(err)
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}
