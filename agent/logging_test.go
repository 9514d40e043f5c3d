package agent

import (
	"log/slog"
	"strings"
	"testing"

	"grapevine/gateway/spec"
)

func TestLogsEscapeControlCharacters(t *testing.T) {
	const text = "a\x1b[2J\n\x7f\u009b\u202eb"
	for _, format := range []string{"", "json", "text"} {
		var out strings.Builder
		handler := newLogs(&out, Config{LogTerminal: true})
		handler.follow(spec.Logging{Format: format})
		slog.New(handler).Info(text, "version", text)
		if line := strings.TrimSuffix(out.String(), "\n"); strings.ContainsAny(line, "\x1b\n\x7f\u009b\u202e") {
			t.Errorf("format %q: %q", format, line)
		}
	}
}

func TestJournalGetsPriorities(t *testing.T) {
	for level, want := range map[slog.Level]string{slog.LevelDebug: "<7>{", slog.LevelInfo: "<6>{", slog.LevelWarn: "<4>{", slog.LevelError: "<3>{"} {
		var out strings.Builder
		handler := newLogs(&out, Config{logJournal: true})
		handler.follow(spec.Logging{Level: "debug"})
		slog.New(handler).With("node", "a").Log(t.Context(), level, "text")
		if !strings.HasPrefix(out.String(), want) {
			t.Errorf("%s: got %q, want the prefix %q", level, &out, want)
		}
	}
}
