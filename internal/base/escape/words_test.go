package escape

import "testing"

func TestCutWords(t *testing.T) {
	for text, want := range map[string]string{
		"exactly 16 bytes":      "exactly 16 bytes",
		"exactly 16 bytes more": "exactly 16 bytes...",
		"dial tcp host:8080":    "dial tcp...",
		"a 0123456789abcdef":    "a 0123456789abcd...",
	} {
		if got := CutWords(text, 16); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
