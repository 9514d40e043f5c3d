package api

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"unicode/utf8"

	"grapevine/agent/operation"
	"grapevine/agent/secrets"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// This file converts between the values in the store and their wire form, which is how they appear in the API's JSON documents. A value
// under gateway/ is JSON. A free key, which the gateway doesn't interpret, may hold any bytes, and so may need an Encoding.

// Encoding is how a value that is not JSON is represented in a JSON document.
type Encoding string

const (
	// EncodingText is a JSON string that contains the value. Without this mark, the text hello would look like
	// the JSON value "hello".
	EncodingText Encoding = "text"
	// EncodingBase64 is a JSON string that contains the bytes in base64 (RFC 4648 §4).
	EncodingBase64 Encoding = "base64"
)

// wireValue encodes a value for use in a JSON document. JSON that some clients could not parse, for example
// because it is nested too deeply, is encoded as text, so that one value does not make a whole list
// unreadable. Secrets are replaced by their ids.
func wireValue(value []byte) (json.RawMessage, Encoding) {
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
	if err := operation.Encode(&b, s); err != nil { // strings can always be encoded
		panic(err)
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

// decodeWire decodes the value of a key from a JSON document. Under gateway/ a string is shorthand or YAML, as a
// person would type it. For other keys the value is kept unchanged.
func decodeWire(key string, value json.RawMessage, encoding Encoding) (spec.Decoded, error) {
	var text string
	isText := json.Unmarshal(value, &text) == nil && string(value) != "null"
	switch {
	case len(value) == 0:
		return spec.Decoded{}, invalidValue(key, "", "has no value")
	case encoding == "" && (operation.IsFreeKey(key) || !isText):
		return spec.Decode(key, value, spec.FormJSON)
	case encoding == "" && isText:
		return spec.Decode(key, []byte(text), spec.FormAuto)
	case !operation.IsFreeKey(key):
		return spec.Decoded{}, spec.Faults{{Key: key, Field: "encoding", Value: string(encoding), Problem: "is for free keys only"}}
	case !isText:
		return spec.Decoded{}, invalidValue(key, "", "a value with an encoding must be a JSON string")
	case encoding == EncodingText:
		return spec.Decode(key, []byte(text), spec.FormAuto)
	case encoding != EncodingBase64:
		return spec.Decoded{}, spec.Faults{{Key: key, Field: "encoding", Value: string(encoding), Problem: "is neither text nor base64"}}
	}
	data, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return spec.Decoded{}, invalidValue(key, "", "is not base64: "+err.Error())
	}
	return spec.Decode(key, data, spec.FormAuto)
}

// envelope returns an entry as the API sends it: the value with its revisions and its author.
func envelope(e kv.Entry) Envelope {
	value, encoding := wireValue(e.Value)
	by, node := kv.AuthorOf(e.By)
	return Envelope{
		Key: string(e.Key), Value: value, Encoding: encoding, Class: class(e.Key),
		ModRev: e.ModRev.String(), CreateRev: e.CreateRev.String(), Version: e.Version,
		By: by, Node: node, Reason: e.Message, At: e.At, Owner: ownerOf(e),
	}
}

// ownerOf returns the node that an ephemeral entry belongs to, or nil for any other entry.
func ownerOf(e kv.Entry) *Owner {
	if e.Own == nil {
		return nil
	}
	return &Owner{
		Node: string(e.Own.Owner), Incarnation: e.Own.Mark.Incarnation, Seq: e.Own.Mark.Seq,
		Draining: e.Own.Draining, Orphaned: e.Own.Orphaned,
	}
}

// class returns the class of a key in an Envelope: "ephemeral" if the key belongs to a node and disappears with it, or else "operator".
func class(key kv.Key) string {
	if spec.Ephemeral(string(key)) {
		return "ephemeral"
	}
	return "operator"
}
