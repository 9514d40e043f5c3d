package escape_test

import (
	"testing"
	"unsafe"

	"grapevine/internal/base/escape"
)

func TestEscapes(t *testing.T) {
	for _, row := range []struct{ text, line, json string }{
		{"größe 日本", "größe 日本", "größe 日本"},
		{"a\nb", `a\nb`, "a\nb"}, // in JSON, it is between values
		{"a\x7f\u009b2J", `a\x7f\u009b2J`, `a\u007f\u009b2J`},
		{"\u202ea\u2066b\u2028", `\u202ea\u2066b\u2028`, `\u202ea\u2066b\u2028`},
		{"a\x9bb", "a\ufffdb", `a\ufffdb`},
	} {
		if got := escape.Line(row.text); got != row.line {
			t.Errorf("Line(%q) = %q, want %q", row.text, got, row.line)
		}
		if got := string(escape.JSON([]byte(row.text))); got != row.json {
			t.Errorf("JSON(%q) = %q, want %q", row.text, got, row.json)
		}
	}
}

func TestLineCopies(t *testing.T) {
	buffer := []byte("first")
	line := escape.Line(unsafe.String(&buffer[0], len(buffer)))
	copy(buffer, "later")
	if line != "first" {
		t.Errorf("got %q after the buffer was reused", line)
	}
}
