// Package escape keeps text from services and clients from acting on a terminal, beginning a line of its own, or
// reordering the text around it.
package escape

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Line replaces each character that is not printable with its escape in Go's syntax, such as \n. The result is one line
// of valid UTF-8. It is always a copy, so callers can keep it when s is part of a reused or a large buffer.
func Line(s string) string {
	if !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r > '~' }) { // large tables have millions of such cells
		return strings.Clone(s)
	}
	var b strings.Builder
	for _, r := range s {
		if strconv.IsPrint(r) {
			b.WriteRune(r)
			continue
		}
		quoted := strconv.QuoteRune(r)
		b.WriteString(quoted[1 : len(quoted)-1])
	}
	return b.String()
}

// JSON escapes the control characters that JSON allows in strings: DEL, C1, line separators and bidirectional controls.
// It also replaces invalid UTF-8. The document keeps its meaning. If there is nothing to escape, JSON returns text
// itself.
func JSON(text []byte) []byte {
	var escaped []byte
	done := 0
	for i := 0; i < len(text); {
		if text[i] < 0x7f {
			i++
			continue
		}
		r, size := utf8.DecodeRune(text[i:])
		if r == utf8.RuneError && size == 1 || unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control) {
			escaped, done = fmt.Appendf(append(escaped, text[done:i]...), `\u%04x`, r), i+size
		}
		i += size
	}
	if escaped == nil {
		return text
	}
	return append(escaped, text[done:]...)
}

// Cut returns a text of more than most bytes up to that length, without a broken character, and with three dots.
func Cut(text string, most int) string {
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most], "") + "..."
}

// CutWords is like Cut, but doesn't end within a word, unless that takes more than half of the room.
func CutWords(text string, most int) string {
	if len(text) > most {
		if end := strings.LastIndexByte(text[:most+1], ' '); end >= most/2 {
			most = end
		}
	}
	return Cut(text, most)
}

// CutList joins the first names with commas, and says how many more than most there are.
func CutList(names []string, most int) string {
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}

// Abridge returns the first most texts, followed by one that says how many more there are, if any. It doesn't change texts.
func Abridge(texts []string, most int) []string {
	if len(texts) <= most {
		return texts
	}
	return append(texts[:most:most], fmt.Sprintf("and %d more", len(texts)-most))
}
