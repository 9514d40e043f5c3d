package syntax

import (
	"bytes"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/scanner"
	"github.com/goccy/go-yaml/token"
)

// YAML parses an input that contains one YAML document of maps, lists and scalars. It keeps a plain scalar as
// text, and the schema determines its meaning: `version: 1.10` and `name: on` are texts if the field is a text.
// Empty documents, such as those before and after a separator, are ignored. Tags and directives are refused.
// Anchors, aliases and merge keys are accepted only in a file, whose tree must be passed to Expand.
//
// The library only splits the input into tokens, and yamlReader builds the tree. The library's own parser takes
// quadratic time for a large map, and loses documents.
func (s Source) YAML(data []byte) (*Tree, []Error) {
	data = unixLines(data)
	if faults := s.tooCostly(data); faults != nil {
		return nil, faults
	}
	tokens, fault := s.tokens(data)
	if fault != nil {
		return nil, []Error{*fault}
	}
	if faults := s.refuse(tokens); faults != nil {
		return nil, faults
	}
	said := &Tree{Kind: Null, At: Position{Source: s, Line: 1, Column: 1}}
	for document := range documents(tokens) {
		r := yamlReader{Source: s, tokens: document, anchors: map[string]*Tree{}}
		t := r.document()
		switch {
		case r.fault != nil:
			return nil, []Error{*r.fault}
		case t.Kind == Null:
		case said.Kind != Null:
			return nil, []Error{s.position(document[0]).errorf("a second YAML document: only one is allowed")}
		default:
			said = t
		}
	}
	return said, nil
}

// tooCostly returns a fault that is cheap to find, for an input whose tokens would take much time or memory.
func (s Source) tooCostly(data []byte) []Error {
	const (
		maxTabs = 200      // for each tab in double quotes, the library reads the rest of the line
		sample  = 32 << 10 // bytes
	)
	number := 0
	for line := range bytes.Lines(data) {
		number++
		if bytes.Count(line, []byte("\t")) > maxTabs {
			return []Error{Position{Source: s, Line: number, Column: 1}.errorf(`the line has more than the limit of %d tabs: write \t in double quotes`, maxTabs)}
		}
	}
	if len(data) > MaxValue {
		if _, faults := s.YAML(data[:sample]); faults != nil && strings.HasPrefix(faults[0].Problem, "nested deeper") {
			return faults
		}
	}
	return nil
}

// unixLines replaces all line endings with line feeds. They have the same meaning (YAML
// 1.2 §5.4), but the library does not handle the others everywhere.
func unixLines(data []byte) []byte {
	if bytes.IndexByte(data, '\r') < 0 {
		return data
	}
	data = bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(data, []byte("\r"), []byte("\n"))
}

// tokens returns the tokens of the input, without comments.
func (s Source) tokens(data []byte) (tokens token.Tokens, fault *Error) {
	// The library panics on some malformed inputs. They are reported like other malformed inputs.
	defer func() {
		if recover() != nil {
			f := Position{Source: s, Line: 1, Column: 1}.errorf("not valid YAML: it cannot be read at all")
			tokens, fault = nil, &f
		}
	}()
	var lexer scanner.Scanner
	lexer.Init(string(data))
	for err := error(nil); err == nil; { // after an error, each further character could become a token
		var more token.Tokens
		more, err = lexer.Scan()
		tokens = append(tokens, more...)
	}
	if bad := tokens.InvalidToken(); bad != nil {
		f := s.position(bad).errorf("not valid YAML: %s", invalidToken(bad))
		return nil, &f
	}
	return slices.DeleteFunc(tokens, func(tk *token.Token) bool { return tk.Type == token.CommentType }), nil
}

func invalidToken(bad *token.Token) string {
	if strings.Contains(bad.Error, "tab") || strings.Contains(bad.Error, "\t") {
		return "a tab: indent with spaces"
	}
	return bad.Error
}

// refuse returns a fault for each YAML feature that we do not support.
func (s Source) refuse(tokens token.Tokens) (faults []Error) {
	template := false // within {**rest}
	for i, tk := range tokens {
		if len(faults) == MaxErrors {
			return append(faults, s.position(tk).errorf(TooManyFaults, MaxErrors))
		}
		problem := s.unsupported(tk.Type)
		template = tk.Type == token.AliasType && i > 0 && (template || tokens[i-1].Type == token.MappingStartType)
		switch {
		case template && tokens[i-1].Type == token.MappingStartType:
			faults = append(faults, s.position(tokens[i-1]).errorf("%s", quoteTemplate))
		case problem != "" && !template:
			faults = append(faults, s.position(tk).errorf("%s", problem))
		}
	}
	return faults
}

const quoteTemplate = `put a path with {parameters} in quotes, as "/a/{**rest}"`

func (s Source) unsupported(t token.Type) (problem string) {
	switch t {
	case token.AnchorType, token.AliasType, token.MergeKeyType:
		if s.File != "" {
			return ""
		}
		return "anchors, aliases and merge keys work only in configuration files: write the value out, or put a text that begins with & or * in quotes"
	case token.TagType:
		return "tags (!name) are not supported: the field determines the type of its value"
	case token.DirectiveType:
		return "directives (%NAME) are not supported: put a text that begins with % in quotes"
	case token.MappingKeyType:
		return "complex keys (?) are not supported: write name: value"
	default:
		return ""
	}
}

func documents(tokens token.Tokens) func(yield func(token.Tokens) bool) {
	return func(yield func(token.Tokens) bool) {
		for len(tokens) > 0 {
			end := slices.IndexFunc(tokens, func(tk *token.Token) bool {
				return tk.Type == token.DocumentHeaderType || tk.Type == token.DocumentEndType
			})
			document, rest := tokens, token.Tokens(nil)
			if end >= 0 {
				document, rest = tokens[:end], tokens[end+1:]
			}
			if len(document) > 0 && !yield(document) {
				return
			}
			tokens = rest
		}
	}
}

func (s Source) position(tk *token.Token) Position {
	if tk == nil || tk.Position == nil {
		return Position{Source: s, Line: 1, Column: 1}
	}
	return Position{Source: s, Line: max(1, tk.Position.Line), Column: max(1, tk.Position.Column)}
}
