package source

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// characterNames are for the characters that text from web pages and word processors often contains.
var characterNames = map[rune]string{
	0xA0: "a no-break space", 0x2007: "a no-break space", 0x202F: "a narrow no-break space", 0x3000: "an ideographic space",
	0xAD: "a soft hyphen", 0x200B: "a zero-width space", 0xFEFF: "a byte order mark", 0x2013: "an en dash", 0x2014: "an em dash",
	0x2018: "a curly quote", 0x2019: "a curly quote", 0x201C: "a curly quote", 0x201D: "a curly quote",
}

func isInvisible(r rune) bool { return r >= utf8.RuneSelf && !strconv.IsPrint(r) }

// Character describes the first character of text, as in "a no-break space (U+00A0)".
func Character(text string) string {
	r, _ := utf8.DecodeRuneInString(text)
	switch {
	case characterNames[r] != "":
		return fmt.Sprintf("%s (%U)", characterNames[r], r)
	case strconv.IsPrint(r):
		return fmt.Sprintf("the character %c (%U)", r, r)
	}
	return fmt.Sprintf("an invisible character (%U)", r)
}

// withCharacter replaces a parser's problem if it is at a character that is not ASCII, because parsers print only the
// first byte of it. offset counts the bytes from the beginning of the line.
func withCharacter(problem, text string, line, offset int) string {
	for range line - 1 {
		_, text, _ = strings.Cut(text, "\n")
	}
	if offset < 0 || offset >= len(text) || text[offset] < utf8.RuneSelf {
		return problem
	}
	for offset > 0 && !utf8.RuneStart(text[offset]) {
		offset--
	}
	return "found " + Character(text[offset:]) + ": remove it, or replace it with its ASCII form"
}

// printable replaces control characters with spaces, and other invisible characters with their numbers.
func printable(text string) string {
	var b strings.Builder
	for _, r := range text {
		switch {
		case isInvisible(r):
			fmt.Fprintf(&b, "<%U>", r)
		case !strconv.IsPrint(r):
			b.WriteByte(' ')
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// FindInvisible adds a remark to the root n for the first lines of its file that have an invisible character.
func (n *Node) FindInvisible(text string) {
	const maxRemarks = 20
	number := 0
	for line := range strings.Lines(text) {
		number++
		if i := strings.IndexFunc(line, isInvisible); i >= 0 && len(n.remarks) < maxRemarks && !strings.HasPrefix(strings.TrimSpace(line[:i]), "#") {
			n.remarks = append(n.remarks, Message{File: n.file, Line: number, Text: "contains " + Character(line[i:]) + ", which is taken literally"})
		}
	}
}

// Remarks returns what FindInvisible has found.
func (n *Node) Remarks() []Message { return n.remarks }
