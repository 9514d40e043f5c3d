package source

import (
	"errors"
	"regexp"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"github.com/pelletier/go-toml/v2/unstable"

	"grapevine/internal/base/userinput"
)

// longKey matches a key with more than maxDepth parts. The decoder would create a map for each.
var longKey = regexp.MustCompile(`(?:\.[ \t]*(?:[\w-]+|"(?:[^"\\\n]|\\.)*"|'[^'\n]*')[ \t]*){` + strconv.Itoa(maxDepth) + `}`)

// textOrSeparator matches the four kinds of strings, a comment, or a separator of a key. A string that lacks its end
// matches too, so that no part of the file is searched twice.
var textOrSeparator = regexp.MustCompile(`(?s)"""(?:[^\\]|\\.?)*?(?:"{3,5}|$)|'''.*?(?:'{3,5}|$)|"(?:[^"\\\n]|\\.)*"?|'[^'\n]*'?|#[^\n]*|[=.]`)

// partsAsItems replaces the separators of keys by commas, so that each part of a key counts as a value.
func partsAsItems(data []byte) []byte {
	return textOrSeparator.ReplaceAllFunc(data, func(match []byte) []byte {
		if match[0] == '=' || match[0] == '.' {
			match = comma
		}
		return match
	})
}

var comma = []byte(",")

func (n *Node) parseTOML(data []byte) {
	if _, line := userinput.CountValues(partsAsItems(data)); n.isDense(line) {
		return
	}
	if longKey.Match(data) {
		n.exceed(tooDeep)
		return
	}
	// Only the decoder finds duplicate keys, and only the parser provides positions.
	if err := toml.Unmarshal(data, new(map[string]any)); err != nil {
		problem := strings.TrimPrefix(err.Error(), "toml: ")
		if syntax, ok := errors.AsType[*toml.DecodeError](err); ok {
			var column int
			n.Line, column = syntax.Position()
			problem = withCharacter(problem, string(data), n.Line, column-1)
		}
		n.Fail("not valid TOML: %s", problem)
		return
	}
	var p unstable.Parser
	p.Reset(data)
	table, breaks := n, findLineBreaks(data)
	for n.reader.excess == nil && p.NextExpression() {
		switch e := p.Expression(); e.Kind {
		case unstable.Table:
			table, _ = n.atKey(e, breaks)
			table.kind = fields
		case unstable.ArrayTable:
			array, line := n.atKey(e, breaks)
			table = array.newItem(line)
		default:
			table.fromTOML(e, breaks)
		}
	}
}

// atKey returns the value for the dotted key of an expression, and the line of the key.
func (n *Node) atKey(e *unstable.Node, breaks lineBreaks) (value *Node, line int) {
	for key := e.Key(); key.Next(); {
		if n.kind == list { // a key refers to the last table of an array
			n = n.children[len(n.children)-1]
		}
		line = breaks.line(int(key.Node().Raw.Offset))
		n = n.field(string(key.Node().Data), line)
	}
	return n, line
}

func (n *Node) fromTOML(e *unstable.Node, breaks lineBreaks) {
	switch e.Kind {
	case unstable.KeyValue:
		field, _ := n.atKey(e, breaks)
		field.fromTOML(e.Value(), breaks)
	case unstable.InlineTable:
		n.kind = fields
		for field := e.Children(); field.Next(); {
			n.fromTOML(field.Node(), breaks)
		}
	case unstable.Array:
		for item := e.Children(); item.Next(); {
			n.newItem(max(n.Line, breaks.line(int(item.Node().Raw.Offset)))).fromTOML(item.Node(), breaks)
		}
	case unstable.Integer:
		number, _ := strconv.ParseInt(string(e.Data), 0, 64) // the decoder has checked it
		n.kind, n.text = scalar, strconv.FormatInt(number, 10)
	default:
		n.kind, n.text = scalar, string(e.Data)
	}
}
