package command

import (
	"io"
	"os"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
	"grapevine/kv"
)

type Value struct {
	Data []byte
	Form spec.Form
}

// ReadValue reads the argument VALUE. "-" is the standard input and "@file" is a file, both with JSON or YAML.
// Anything else is the value itself.
func ReadValue(word string, stdin io.Reader) (Value, error) {
	if word == "-" {
		return ReadDocument("the standard input", stdin)
	}
	name, isFile := strings.CutPrefix(word, "@")
	if !isFile {
		return Value{Data: []byte(word), Form: spec.DetectForm([]byte(word))}, nil
	}
	file, err := os.Open(name)
	if err != nil {
		return Value{}, Unreadable(name, err)
	}
	defer file.Close()
	return ReadDocument(name, file)
}

// ReadDocument reads a document, up to the maximum size of a value.
func ReadDocument(name string, r io.Reader) (Value, error) {
	data, err := io.ReadAll(io.LimitReader(r, kv.MaxValueBytes+1))
	if err != nil {
		return Value{}, Unreadable(name, err)
	}
	if len(data) > kv.MaxValueBytes {
		return Value{}, Invalid("%s: longer than %d bytes, the maximum size of a value", name, kv.MaxValueBytes)
	}
	return Value{Data: data, Form: spec.FormYAML}, nil
}

func Unreadable(name string, err error) *Failure {
	err = userinput.WithoutPath(err)
	return &Failure{Code: ExitInvalid, Problem: name + ": " + err.Error(), Cause: err}
}

// ContentType returns the media type of the value. A key without a schema accepts any bytes.
func (v Value) ContentType(free bool) string {
	switch {
	case free:
		return "application/octet-stream"
	case v.Form == spec.FormJSON:
		return "application/json"
	case v.Form == spec.FormYAML:
		return "application/yaml"
	}
	return "application/x-grapevine-shorthand"
}
