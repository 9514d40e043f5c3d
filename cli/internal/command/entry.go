package command

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"

	"grapevine/agent/operation"
	"grapevine/kv"
)

// StoredBytes returns the stored bytes of a value, which the API sends as JSON, text or base64.
func StoredBytes(value json.RawMessage, encoding operation.Encoding) ([]byte, error) {
	if encoding == "" {
		return value, nil
	}
	var text string
	if err := json.Unmarshal(value, &text); err != nil {
		return nil, fmt.Errorf("a value in %s: %w", encoding, err)
	}
	if encoding == "base64" {
		return base64.StdEncoding.DecodeString(text)
	}
	return []byte(text), nil
}

func CompactJSON(value json.RawMessage) string {
	var b bytes.Buffer
	if json.Compact(&b, value) != nil {
		return string(value)
	}
	return b.String()
}

// CheckKey returns an error for an invalid key, before the key becomes part of a URL.
func CheckKey(key string) error {
	if _, err := kv.ParseKey(key); err != nil {
		return &Failure{Code: ExitInvalid, Problem: err.Error(), Cause: err}
	}
	return nil
}

// CheckPrefix is like CheckKey, but for a prefix, which may end in a slash.
func CheckPrefix(prefix string) error {
	return CheckKey(strings.TrimSuffix(prefix, "/"))
}
