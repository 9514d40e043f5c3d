// Package pathregex analyzes regular expressions for paths, and converts the expressions of other gateways, which match decoded paths.
package pathregex

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"grapevine/gateway/spec"
)

// Unit is what an expression of another gateway takes for one character of a decoded path.
type Unit int

// nginx matches bytes. Go and .NET match runes.
const (
	Bytes Unit = iota
	Runes
)

const (
	nextByte  = `(?:%[89AB].)`
	multibyte = `%[CD].%..|%E.%..%..|%F.%..%..%..`

	// InvalidUTF8 matches the canonical paths that are not UTF-8 when decoded.
	InvalidUTF8 = `(?:[^%]|%[0-7].|%[CD].` + nextByte + `|%E.` + nextByte + `{2}|%F.` + nextByte + `{3})*` +
		`%(?:[89AB]|C[01]|F[5-9A-F]|E0%[89]|ED%[AB]|F0%8|F4%[9AB]|(?:[CD].|E.` + nextByte + `?|F.` + nextByte + `{0,2})(?:$|[^%]|%[^89AB])).*`

	// highBytes is added to bytes above ASCII, which gives runes without case.
	highBytes = 0xE000
	// maxListed limits the characters above ASCII that a class can list.
	maxListed = 128
)

// Translation is an expression for canonical paths.
type Translation struct {
	Regex       string
	NeedsUTF8   bool // Regex counts runes, so it is wrong for the paths that InvalidUTF8 matches
	MustBeWhole bool // a search for Regex could begin within an escape
}

// Translate converts an expression for decoded paths to one for canonical paths, in which most characters are escaped.
// It keeps the groups. ok is false if the expression is invalid, or has no translation within the limits.
//
// The result need not be right for %2F or control characters. Routes reject the latter, and reject a path if decoding
// %2F would select another route.
func Translate(regex string, unit Unit) (_ Translation, ok bool) {
	if !spec.Regex(regex).WithinLimits() {
		return Translation{}, false
	}
	t, text := translator{unit: unit}, regex
	if unit == Bytes {
		text = t.markHighBytes(regex)
	}
	re, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return Translation{}, false
	}
	before, parts := re.String(), re
	if n := len(re.Sub) - 1; re.Op == syntax.OpConcat && re.Sub[n].Op == syntax.OpStar && re.Sub[n].Sub[0].Op == syntax.OpAnyCharNotNL {
		parts = &syntax.Regexp{Op: syntax.OpConcat, Sub: re.Sub[:n]} // a final .* matches any rest
	}
	t.MustBeWhole = beginsWithHex(re, false)
	t.translate(parts, false)
	t.Regex = re.String()
	if t.Regex == before {
		t.Regex = regex
	}
	return t.Translation, !t.failed && spec.Regex(t.Regex).WithinLimits() && new(spec.Regex).UnmarshalText([]byte(t.Regex)) == nil
}

// QuotePath returns an expression for an escaped path. Routes reject other spellings that would select another route,
// except %3B.
func QuotePath(path string) string {
	return strings.ReplaceAll(regexp.QuoteMeta(path), ";", "(?:;|%3B)")
}

type translator struct {
	Translation
	unit   Unit
	failed bool
}

var byteSyntax = regexp.MustCompile(`(?s)\\x[89a-fA-F][[:xdigit:]]|\\[23][0-7]{2}|\\x\{|\\[\x00-\x7f]|[^\x00-\x7f]`)

func (t *translator) markHighBytes(regex string) string {
	return byteSyntax.ReplaceAllStringFunc(regex, func(text string) (marked string) {
		if text[0] == '\\' {
			decoded, err := strconv.Unquote(`"` + text + `"`)
			if len(text) < 4 || err != nil {
				t.failed = t.failed || strings.ContainsAny(text[1:], "pP") || text == `\x{`
				return text
			}
			text = decoded
		}
		for _, b := range []byte(text) {
			marked += string(highBytes + rune(b))
		}
		return marked
	})
}

// translate changes re in place. beforeHex tells whether what follows re could match the digits of an escape.
func (t *translator) translate(re *syntax.Regexp, beforeHex bool) {
	switch re.Op {
	case syntax.OpLiteral:
		t.literal(re)
	case syntax.OpCharClass, syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		t.replace(re, t.class(re, t.unit))
	case syntax.OpWordBoundary, syntax.OpNoWordBoundary: // an escape ends with a word character, but doesn't stand for one
		t.failed = true
	case syntax.OpConcat:
		for i, sub := range slices.Backward(re.Sub) {
			if sub.Op == syntax.OpWordBoundary && i > 0 && endsWithWord(re.Sub[i-1]) {
				continue
			}
			next := beginsWithHex(sub, beforeHex)
			t.translate(sub, beforeHex)
			beforeHex = next
		}
	case syntax.OpStar, syntax.OpPlus, syntax.OpRepeat:
		switch sub := re.Sub[0]; {
		case re.Op == syntax.OpRepeat || !hasAllEscaped(sub):
			t.translate(sub, beforeHex || beginsWithHex(sub, false))
		case !beforeHex && (re.Op == syntax.OpStar || re.Flags&syntax.NonGreedy == 0): // it can't end within an escape
		case re.Op == syntax.OpStar:
			t.replace(sub, t.class(sub, Bytes))
		default:
			t.translate(sub, true)
		}
	default:
		for _, sub := range re.Sub {
			t.translate(sub, beforeHex)
		}
	}
}

func (t *translator) replace(re *syntax.Regexp, text string) {
	if parsed, err := syntax.Parse(text, syntax.Perl); err != nil {
		t.failed = true
	} else {
		*re = *parsed
	}
}

func (t *translator) literal(re *syntax.Regexp) {
	text, changed := "", false
	for _, r := range re.Rune {
		forms := t.spellings(r)
		for other := unicode.SimpleFold(r); re.Flags&syntax.FoldCase != 0 && other != r; other = unicode.SimpleFold(other) {
			if other >= utf8.RuneSelf && t.unit == Runes {
				forms = append(forms, t.spellings(other)...)
			}
		}
		changed = changed || len(forms) > 1 || forms[0][0] == '%'
		text += "(?:" + strings.Join(forms, "|") + ")"
	}
	if re.Flags&syntax.FoldCase != 0 {
		text = "(?i)" + text
	}
	if changed {
		t.replace(re, text)
	}
}

// spellings returns an expression for each form that r can have in a canonical path.
func (t *translator) spellings(r rune) []string {
	escaped, raw := "", []byte(string(r))
	if t.unit == Bytes {
		raw = []byte{byte(r)}
	}
	for _, b := range raw {
		escaped += fmt.Sprintf("%%%02X", b)
	}
	switch quoted := regexp.QuoteMeta(string(r)); {
	case isPlain(r):
		return []string{quoted}
	case strings.ContainsRune("!$&'()*+,;=:@", r):
		return []string{quoted, escaped}
	}
	return []string{escaped}
}

// class returns an expression for one character of a class. unit applies if it has all characters above ASCII.
func (t *translator) class(re *syntax.Regexp, unit Unit) string {
	var plain string
	var escapes []string
	add := func(r rune) {
		for _, form := range t.spellings(r) {
			if form[0] == '%' {
				escapes = append(escapes, form)
			} else {
				plain += fmt.Sprintf(`\x%02x`, r)
			}
		}
	}
	for r := ' '; r <= '~'; r++ {
		if has(re, r, r) {
			add(r)
		}
	}
	switch all := hasAllEscaped(re); {
	case all && unit == Bytes:
		escapes = []string{"%.."}
	case all:
		escapes, t.NeedsUTF8 = []string{"%[0-7].", multibyte}, true
	case has(re, utf8.RuneSelf, unicode.MaxRune) && unit == Runes:
		escapes, t.NeedsUTF8 = append(escapes, multibyte), true
	case unit == Bytes:
		for r := rune(highBytes + 0x80); r <= highBytes+0xFF; r++ {
			if has(re, r, r) {
				add(r)
			}
		}
	default:
		listed := 0
		for bounds := range slices.Chunk(re.Rune, 2) {
			for r := max(bounds[0], utf8.RuneSelf); r <= bounds[1] && !t.failed; r++ {
				add(r)
				listed++
				t.failed = listed > maxListed || r == utf8.RuneError
			}
		}
	}
	if plain != "" {
		escapes = slices.Insert(escapes, 0, "["+plain+"]")
	}
	if escapes == nil {
		return re.String() // only control characters
	}
	return strings.Join(escapes, "|")
}

// isPlain reports whether r is unreserved (RFC 3986 §2.3) or a slash.
func isPlain(r rune) bool { return syntax.IsWordChar(r) || strings.ContainsRune("-.~/", r) }

func endsWithWord(re *syntax.Regexp) bool {
	if re.Op == syntax.OpCapture {
		return endsWithWord(re.Sub[0])
	}
	return re.Op == syntax.OpLiteral && syntax.IsWordChar(re.Rune[len(re.Rune)-1]) ||
		re.Op == syntax.OpAlternate && !slices.ContainsFunc(re.Sub, func(sub *syntax.Regexp) bool { return !endsWithWord(sub) })
}

// has reports whether re is a class with all characters from low to high.
func has(re *syntax.Regexp, low, high rune) bool {
	for i := 0; re.Op == syntax.OpCharClass && i < len(re.Rune); i += 2 {
		if re.Rune[i] <= low && high <= re.Rune[i+1] {
			return true
		}
	}
	return re.Op == syntax.OpAnyChar || re.Op == syntax.OpAnyCharNotNL
}

// hasAllEscaped reports whether re is a class with all characters that escapes stand for or consist of.
func hasAllEscaped(re *syntax.Regexp) bool {
	for r := ' '; r <= '~'; r++ {
		if !isPlain(r) && !has(re, r, r) {
			return false
		}
	}
	return has(re, '0', '9') && has(re, 'A', 'F') && has(re, utf8.RuneSelf, unicode.MaxRune)
}

// beginsWithHex reports whether a match can begin with a digit of an escape. ifEmpty is the result for what follows re.
func beginsWithHex(re *syntax.Regexp, ifEmpty bool) bool {
	begins, empty := first(re)
	return begins || empty && ifEmpty
}

func first(re *syntax.Regexp) (hex, empty bool) {
	const digits = "0123456789ABCDEF"
	switch re.Op {
	case syntax.OpLiteral: // with FoldCase, its runes are in upper case
		return strings.ContainsRune(digits, re.Rune[0]), false
	case syntax.OpCharClass, syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		return strings.ContainsFunc(digits, func(r rune) bool { return has(re, r, r) }), false
	case syntax.OpBeginText, syntax.OpBeginLine, syntax.OpEndText, syntax.OpEndLine:
		return false, false
	}
	for _, sub := range re.Sub {
		h, e := first(sub)
		hex, empty = hex || h, empty || e
		if re.Op == syntax.OpConcat && !e {
			return hex, false
		}
	}
	return hex, empty || len(re.Sub) == 0 || re.Op == syntax.OpStar || re.Op == syntax.OpQuest || re.Op == syntax.OpRepeat && re.Min == 0
}
