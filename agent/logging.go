package agent

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"

	"grapevine/agent/debugbundle"
	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/systemd"
)

// logs is a slog.Handler whose level and format follow gateway/config/logging, including in loggers derived from
// it earlier.
type logs struct {
	*logSwitch
	formats [3]slog.Handler // indexed by logFormat
	keeper  slog.Handler    // writes to recent
}

// logFormat is the format of log lines.
type logFormat int32

const (
	logDefault logFormat = iota // human-readable on a terminal, otherwise JSON
	logJSON
	logText
)

// logSwitch is shared by all handlers of an agent.
type logSwitch struct {
	level  slog.LevelVar
	format atomic.Int32    // a logFormat
	recent debugbundle.Log // the latest lines, for debug bundles

	// mu guards the level of journal, until the line is written.
	mu      sync.Mutex
	journal *systemd.PriorityWriter // nil for other outputs
}

func newLogs(w io.Writer, config Config) logs {
	s := new(logSwitch)
	if config.logJournal {
		s.journal = &systemd.PriorityWriter{Journal: w}
		w = s.journal
	}
	w = &lineWriter{w: w}
	options := &slog.HandlerOptions{Level: &s.level}
	l := logs{logSwitch: s, formats: [...]slog.Handler{logJSON: slog.NewJSONHandler(w, options), logText: slog.NewTextHandler(w, options)}}
	l.keeper = slog.NewJSONHandler(&s.recent, options)
	l.formats[logDefault] = l.formats[logJSON]
	if config.LogTerminal {
		l.formats[logDefault] = newTerminalLog(w, config.LogColour)
	}
	return l
}

// lineWriter is a writer that several log handlers share. Each handler has its own lock, so only the lock in
// lineWriter prevents log lines from being interleaved.
type lineWriter struct {
	// mu is held while a line is written to w.
	mu sync.Mutex
	w  io.Writer
}

// Write writes one line. It escapes the control characters that slog's handlers leave as they are.
func (l *lineWriter) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, err := l.w.Write(escape.JSON(line)); err != nil {
		return 0, err
	}
	return len(line), nil
}

// follow applies the section; missing fields have their defaults.
func (s *logSwitch) follow(section spec.Logging) {
	var level slog.Level // info
	if section.Level != "" {
		// The section uses the names of slog's levels.
		_ = level.UnmarshalText([]byte(section.Level))
	}
	s.level.Set(level)
	s.format.Store(int32(map[string]logFormat{"json": logJSON, "text": logText}[section.Format]))
}

// Enabled implements slog.Handler.
func (l logs) Enabled(_ context.Context, level slog.Level) bool { return level >= l.level.Level() }

// Handle implements slog.Handler.
func (l logs) Handle(ctx context.Context, r slog.Record) error {
	if l.journal != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.journal.Level = r.Level
	}
	return errors.Join(l.keeper.Handle(ctx, r), l.formats[l.format.Load()].Handle(ctx, r))
}

// WithAttrs implements slog.Handler.
func (l logs) WithAttrs(attrs []slog.Attr) slog.Handler {
	return l.each(func(h slog.Handler) slog.Handler { return h.WithAttrs(attrs) })
}

// WithGroup implements slog.Handler.
func (l logs) WithGroup(name string) slog.Handler {
	return l.each(func(h slog.Handler) slog.Handler { return h.WithGroup(name) })
}

func (l logs) each(derive func(slog.Handler) slog.Handler) logs {
	l.keeper = derive(l.keeper)
	for i, handler := range l.formats {
		l.formats[i] = derive(handler)
	}
	return l
}
