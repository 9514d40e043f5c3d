// Package nginxconf parses the configuration language of nginx, and translates the parts of it that both the importer
// and the snippets of Ingresses have. It opens no file, and reads no variable of the environment.
package nginxconf

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
)

// Budget limits the work for an input. Spend returns false once it is used up, and the results are then incomplete.
type Budget interface{ Spend(work int) bool }

// Directive is a statement.
type Directive struct {
	Line    int
	Name    string
	Args    []string
	IsBlock bool
	Block   []*Directive
}

// SyntaxError is a text that nginx can't parse either.
type SyntaxError struct {
	Line    int
	Found   string // the rest of the text, if Problem is about its first character
	Problem string
}

func (e *SyntaxError) Error() string {
	if e.Found != "" {
		return fmt.Sprintf("line %d: found %.1q %s", e.Line, e.Found, e.Problem)
	}
	return fmt.Sprintf("line %d: %s", e.Line, e.Problem)
}

// Parse returns the directives of a text. An include is a directive like any other.
func Parse(text string, b Budget) ([]*Directive, *SyntaxError) {
	s := scanner{Budget: b, text: text, line: 1}
	all := s.block(0, 0)
	return all, s.err
}

// scanner splits a file by the rules of nginx: quotes, # and } are only special at the beginning of a word.
type scanner struct {
	Budget
	text string // the rest
	line int
	err  *SyntaxError // the first one
}

// Limits of the input.
const (
	MaxDepth      = 32  // of blocks, and of includes
	DirectiveWork = 256 // what a directive takes from a Budget
	spaces        = " \t\r\n"
)

func (s *scanner) fail(line int, format string, args ...any) {
	s.err, s.text = cmp.Or(s.err, &SyntaxError{Line: line, Problem: fmt.Sprintf(format, args...)}), ""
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
		word = word[1 : len(word)-1]
		if s.text != "" && !strings.Contains(spaces+";{)", s.text[:1]) {
			s.err, s.text = &SyntaxError{Line: s.line, Found: s.text, Problem: "after a closing quote: add a space or ;"}, ""
		}
	}
	return unescape.Replace(word)
}

// block returns the directives up to the end of the block that begins in the line opened, or up to the end of the file.
func (s *scanner) block(depth, opened int) (all []*Directive) {
	for s.Spend(DirectiveWork) {
		switch next := s.peek(); {
		case depth > MaxDepth:
			s.fail(s.line, "is nested deeper than %d levels", MaxDepth)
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

func (s *scanner) directive(depth int) *Directive {
	line := s.line
	d := &Directive{Line: line, Name: s.word()}
	for s.Spend(DirectiveWork / 8) {
		switch next := s.peek(); {
		case next == ';':
			s.take(1)
			return d
		case next == '{':
			s.take(1)
			d.IsBlock = true
			if strings.HasSuffix(d.Name, "_by_lua_block") {
				s.skipLua(line)
			} else {
				d.Block = s.block(depth+1, line)
			}
			return d
		case next == '}', s.text == "":
			s.fail(line, "this directive has no end: add ;")
			return d
		}
		d.Args = append(d.Args, s.word())
	}
	return d
}

// skipLua skips a block of Lua code, whose strings and comments can contain braces.
func (s *scanner) skipLua(opened int) {
	for depth := 1; depth > 0; {
		at := luaToken.FindStringIndex(s.text)
		if at == nil || !s.Spend(DirectiveWork) {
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

// luaToken matches a brace, a string in quotes up to its end or the end of the line, or the beginning of a long string or
// a comment. No alternative fails after a long search, which would take quadratic time.
var luaToken = regexp.MustCompile(`(?s)(?:--)?\[={0,16}\[|--|[{}]|"(?:\\.|[^"\\\n])*"?|'(?:\\.|[^'\\\n])*'?`)

// skipTo skips the text up to and including end, or all text if there is no end.
func (s *scanner) skipTo(end string) {
	before, _, _ := strings.Cut(s.text, end)
	s.take(min(len(before)+len(end), len(s.text)))
}
