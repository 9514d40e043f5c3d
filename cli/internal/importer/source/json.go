package source

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"grapevine/gateway/spec/syntax"
)

func (n *Node) parseJSON(data []byte) {
	data = syntax.StrictJSON(data)
	breaks := findLineBreaks(data)
	if err := json.Unmarshal(data, new(json.RawMessage)); err != nil {
		problem := err.Error()
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			n.Line = breaks.line(int(syntax.Offset) - 1)
			problem = withCharacter(problem, string(data), 1, int(syntax.Offset)-1)
		}
		n.Fail("not valid JSON: %s", problem)
		return
	}
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	// The text is valid, so Token returns no errors.
	next := func() (json.Token, int) {
		token, _ := d.Token()
		return token, breaks.line(int(d.InputOffset()) - 1)
	}
	first, _ := next()
	n.fromJSON(first, next)
}

func (n *Node) fromJSON(first json.Token, next func() (token json.Token, line int)) {
	switch first {
	case nil:
	case json.Delim('{'):
		for name, line := next(); name != json.Delim('}'); name, line = next() {
			value, _ := next()
			n.newField(fmt.Sprint(name), line).fromJSON(value, next)
		}
	case json.Delim('['):
		for value, line := next(); value != json.Delim(']'); value, line = next() {
			n.newItem(line).fromJSON(value, next)
		}
	default:
		n.kind, n.text = scalar, fmt.Sprint(first)
	}
}
