package api

import (
	"encoding/base64"
	"encoding/json"

	"grapevine/agent/operation"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// This file converts between the values in the store and their wire form, which is how they appear in the API's JSON documents. A value
// under gateway/ is JSON. A free key, which the gateway doesn't interpret, may hold any bytes, and so may need an Encoding.

// decodeWire decodes the value of a key from a JSON document. Under gateway/ a string is shorthand or YAML, as a
// person would type it. For other keys the value is kept unchanged.
func decodeWire(key string, value json.RawMessage, encoding operation.Encoding) (spec.Decoded, error) {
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
	case encoding == operation.EncodingText:
		return spec.Decode(key, []byte(text), spec.FormAuto)
	case encoding != operation.EncodingBase64:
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
	value, encoding := operation.WireValue(e.Value)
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
