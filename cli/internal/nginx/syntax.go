package nginx

import (
	"regexp"
	"strings"

	"grapevine/cli/importer/source"
)

// directive is a statement of a file. Its Node has its name and position.
type directive struct {
	*source.Node
	args    []string
	isBlock bool
	block   []*directive
	missing string // of an include: why its files were not read
}

// scanner splits a file by the rules of nginx: quotes, # and } are only special at the beginning of a word.
type scanner struct {
	root *source.Node
	text string // the rest
	line int
	ok   bool
}

const (
	maxDepth      = 32 // of blocks, and of includes
	directiveWork = 256
	spaces        = " \t\r\n"
)

func (s *scanner) fail(line int, format string, args ...any) {
	if s.ok {
		s.root.At(line, "").Fail(format, args...)
	}
	s.ok, s.text = false, ""
}

func (s *scanner) take(n int) string {
	taken := s.text[:n]
	s.text, s.line = s.text[n:], s.line+strings.Count(taken, "\n")
	return taken
}

// peek skips spaces and comments. It returns the next byte, or 0 at the end.
func (s *scanner) peek() byte {
	for {
		s.take(len(s.text) - len(strings.TrimLeft(s.text, spaces)))
		if s.text == "" {
			return 0
		}
		if s.text[0] != '#' {
			return s.text[0]
		}
		comment, _, _ := strings.Cut(s.text, "\n")
		s.take(len(comment))
	}
}

var (
	wordSyntax = regexp.MustCompile(`(?s)^(?:"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|(?:\\.|\$\{|[^ \t\r\n;{"'\\])(?:\\.|\$\{|[^ \t\r\n;{\\])*)`)
	unescape   = strings.NewReplacer(`\"`, `"`, `\'`, `'`, `\\`, `\`, `\t`, "\t", `\r`, "\r", `\n`, "\n")
)

func (s *scanner) word() string {
	word := s.take(len(wordSyntax.FindString(s.text)))
	switch {
	case word == "":
		s.fail(s.line, "a quote is not closed, or the file ends with a backslash")
	case word[0] == '"' || word[0] == '\'':
		if word = word[1 : len(word)-1]; s.text != "" && !strings.Contains(spaces+";{)", s.text[:1]) {
			s.fail(s.line, "found %s after a closing quote: add a space or ;", source.Character(s.text))
		}
	}
	return unescape.Replace(word)
}

// block returns the directives up to the end of the block that begins in the line opened, or up to the end of the file.
func (s *scanner) block(depth, opened int) (all []*directive) {
	for s.root.Spend(directiveWork) {
		switch next := s.peek(); {
		case depth > maxDepth:
			s.fail(s.line, "is nested deeper than %d levels", maxDepth)
			return nil
		case s.text == "" && depth > 0:
			s.fail(opened, "this block is not closed: add }")
			return nil
		case s.text == "":
			return all
		case next == '}' && depth > 0:
			s.take(1)
			return all
		case next == '}', next == ';', next == '{':
			s.fail(s.line, "unexpected %c: remove it, or add the directive before it", next)
		default:
			all = append(all, s.directive(depth))
		}
	}
	return nil
}

func (s *scanner) directive(depth int) *directive {
	line := s.line
	d := &directive{Node: s.root.At(line, s.word())}
	for s.root.Spend(directiveWork / 8) {
		switch next := s.peek(); {
		case next == ';':
			s.take(1)
			return d
		case next == '{':
			s.take(1)
			if d.isBlock = true; strings.HasSuffix(d.Name, "_by_lua_block") {
				s.skipLua(line)
			} else {
				d.block = s.block(depth+1, line)
			}
			return d
		case next == '}', s.text == "":
			s.fail(line, "this directive has no end: add ;")
			return d
		}
		d.args = append(d.args, s.word())
	}
	return d
}

// skipLua skips a block of Lua code, whose strings and comments can contain braces.
func (s *scanner) skipLua(opened int) {
	for depth := 1; depth > 0; {
		at := luaToken.FindStringIndex(s.text)
		if at == nil || !s.root.Spend(directiveWork) {
			s.fail(opened, "this block is not closed: add }")
			return
		}
		switch token := s.take(at[1])[at[0]:]; {
		case token == "{":
			depth++
		case token == "}":
			depth--
		case token == "--":
			s.skipTo("\n")
		case strings.HasSuffix(token, "["):
			s.skipTo("]" + strings.Trim(token, "-[") + "]")
		}
	}
}

// luaToken matches a brace, a string in quotes up to its end or that of the line, or the beginning of a long string or
// a comment. No alternative fails after a long search, which would take quadratic time.
var luaToken = regexp.MustCompile(`(?s)(?:--)?\[={0,16}\[|--|[{}]|"(?:\\.|[^"\\\n])*"?|'(?:\\.|[^'\\\n])*'?`)

// skipTo skips the text up to and including end, or all text if there is no end.
func (s *scanner) skipTo(end string) {
	before, _, _ := strings.Cut(s.text, end)
	s.take(min(len(before)+len(end), len(s.text)))
}
