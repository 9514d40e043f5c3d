package systemd

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"syscall"
)

// IsJournal reports whether w is connected to the journal. JOURNAL_STREAM alone doesn't tell, because a process with a
// redirected output inherits it too.
func IsJournal(w io.Writer) bool {
	file, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := file.Stat()
	if err != nil {
		return false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && os.Getenv("JOURNAL_STREAM") == fmt.Sprintf("%d:%d", stat.Dev, stat.Ino)
}

// PriorityWriter gives lines the priority of Level, with a prefix that the journal removes: see sd-daemon(3).
type PriorityWriter struct {
	Journal io.Writer
	Level   slog.Level
}

// Write writes one whole line.
func (w *PriorityWriter) Write(line []byte) (int, error) {
	prefix := "<7>"
	switch {
	case w.Level >= slog.LevelError:
		prefix = "<3>"
	case w.Level >= slog.LevelWarn:
		prefix = "<4>"
	case w.Level >= slog.LevelInfo:
		prefix = "<6>"
	}
	if _, err := w.Journal.Write(append([]byte(prefix), line...)); err != nil {
		return 0, err
	}
	return len(line), nil
}
