package nginx

import (
	"regexp"
	"strings"
	"unicode/utf8"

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
	luaToken   = regexp.MustCompile(`(?s)"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|\[\[.*?\]\]|--\[\[.*?\]\]|--[^\n]*|[{}]`)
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

func (s *scanner) skipLua(opened int) {
	for depth := 1; depth > 0; {
		at := luaToken.FindStringIndex(s.text)
		if at == nil || !s.root.Spend(directiveWork) {
			s.fail(opened, "this block is not closed: add }")
			return
		}
		switch s.take(at[1])[at[0]:] {
		case "{":
			depth++
		case "}":
			depth--
		}
	}
}

// arities has the minimum and maximum number of arguments of the directives whose arguments are read. Others may have any
// number. An exceeded maximum usually means that a ; is missing, and that the next directive would be lost.
var arities = map[string][2]int{
	"add_header": {2, 3}, "alias": {1, 1}, "allow": {1, 1}, "auth_basic": {1, 1}, "auth_basic_user_file": {1, 1}, "auth_request": {1, 1},
	"client_max_body_size": {1, 1}, "default_type": {1, 1}, "deny": {1, 1}, "gzip": {1, 1}, "gzip_static": {1, 1}, "hash": {1, 2}, "if": {1, 6},
	"include": {1, 1}, "index": {1, 99}, "internal": {0, 0}, "limit_except": {1, 99}, "limit_req": {1, 3}, "limit_req_zone": {3, 4},
	"listen": {1, 99}, "location": {1, 2}, "proxy_hide_header": {1, 1}, "proxy_pass": {1, 1}, "proxy_read_timeout": {1, 1},
	"proxy_set_header": {2, 2}, "return": {1, 2}, "rewrite": {2, 3}, "root": {1, 1}, "satisfy": {1, 1}, "set": {2, 2}, "ssl": {1, 1},
	"ssl_certificate": {1, 1}, "ssl_certificate_key": {1, 1}, "ssl_verify_client": {1, 1}, "try_files": {2, 99}, "upstream": {1, 1},
}

// check reports whether the directive has a form that nginx accepts.
func (d *directive) check() bool {
	arity, known := arities[d.Name]
	switch i := strings.IndexFunc(d.Name, func(r rune) bool { return r >= utf8.RuneSelf }); {
	case i >= 0:
		d.Fail("the name contains %s: remove it, or replace it with its ASCII form", source.Character(d.Name[i:]))
	case known && len(d.args) < arity[0]:
		d.Fail("has too few arguments: it needs %d", arity[0])
	case known && len(d.args) > arity[1]:
		d.Fail("has too many arguments: is a ; missing?")
	case d.isBlock != needsBlock[d.Name] && d.Name != "server" && (known || needsBlock[d.Name] || d.Name == "server_name" || isHarmless(d.Name)):
		d.Fail("has a block that it can't have, or lacks one: is a ; or { missing?")
	default:
		return true
	}
	return false
}

var needsBlock = set("http events stream mail upstream location if limit_except map geo split_clients types charset_map")

func set(words string) map[string]bool {
	all := map[string]bool{}
	for word := range strings.FieldsSeq(words) {
		all[word] = true
	}
	return all
}
