package command

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
)

func TestTextStaysTextInEveryFormat(t *testing.T) {
	const controls = "\x1b\r\t\x7f\u0085\u009b\u2028\u202e"
	texts := []string{"a\nb", "? a", ".inf", "<<", "1e3"}
	for _, c := range controls {
		texts = append(texts, "a"+string(c)+"b")
	}
	for _, text := range texts {
		for _, format := range Formats {
			var out strings.Builder
			people := func(w io.Writer) error { return Table{Rows: [][]string{{text}}}.Write(w, Style{}) }
			if err := PrintOne(Output{Writer: &out, Format: format}, map[string]string{"v": text}, text, people); err != nil {
				t.Fatal(err)
			}
			got := out.String()
			if strings.ContainsAny(got, controls) || format != FormatJSON && strings.Count(got, "\n") != 1 {
				t.Errorf("%q as %s: %q", text, format, got)
			}
			var read map[string]any
			if format != FormatTable && format != FormatName && (yaml.Unmarshal([]byte(got), &read) != nil || read["v"] != text) {
				t.Errorf("%q as %s: %q is read as %v", text, format, got, read)
			}
		}
	}
	var messages strings.Builder
	(&Session{Program: &Program{Stderr: &messages}}).Say("%s: %v, %d", "a\nb", errors.New("\x1b[2J"), 1)
	if got, want := messages.String(), `a\nb: \x1b[2J, 1`+"\n"; got != want {
		t.Errorf("message %q, want %q", got, want)
	}
}
