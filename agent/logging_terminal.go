package agent

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"sync"
	"time"

	"grapevine/internal/base/escape"
)

// terminalLog is a slog.Handler that writes human-readable lines: the time of day, the level, the message, and then the
// attributes in the format of slog.TextHandler.
type terminalLog struct {
	*terminalLine
	attributes slog.Handler // writes to terminalLine.line
}

// terminalLine is the state that all handlers derived from one terminalLog share.
type terminalLine struct {
	w      io.Writer
	colour bool
	// mu guards line, the buffer for the current log line.
	mu   sync.Mutex
	line bytes.Buffer
}

func newTerminalLog(w io.Writer, colour bool) terminalLog {
	l := &terminalLine{w: w, colour: colour}
	return terminalLog{l, slog.NewTextHandler(&l.line, &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: onlyAttributes})}
}

// onlyAttributes removes the time, the level and the message, which Handle writes itself. It also removes the node's
// name, which is the same in all lines.
func onlyAttributes(groups []string, a slog.Attr) slog.Attr {
	if len(groups) == 0 {
		switch a.Key {
		case slog.TimeKey, slog.LevelKey, slog.MessageKey, "node":
			return slog.Attr{}
		}
	}
	return a
}

// Enabled implements slog.Handler.
func (l terminalLog) Enabled(context.Context, slog.Level) bool { return true }

// Handle implements slog.Handler.
func (l terminalLog) Handle(ctx context.Context, r slog.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.line.Reset()
	l.paint("2", r.Time.Format(time.TimeOnly))
	l.line.WriteByte(' ')
	l.paint(levelColour(r.Level), r.Level.String())
	for range len("ERROR") - len(r.Level.String()) {
		l.line.WriteByte(' ')
	}
	l.line.WriteString(" " + escape.Line(r.Message) + "  ")
	if err := l.attributes.Handle(ctx, r); err != nil {
		return err
	}
	_, err := l.w.Write(append(bytes.TrimRight(l.line.Bytes(), " \n"), '\n'))
	return err
}

// WithAttrs implements slog.Handler.
func (l terminalLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	l.attributes = l.attributes.WithAttrs(attrs)
	return l
}

// WithGroup implements slog.Handler.
func (l terminalLog) WithGroup(name string) slog.Handler {
	l.attributes = l.attributes.WithGroup(name)
	return l
}

func levelColour(level slog.Level) string {
	switch {
	case level >= slog.LevelError:
		return "31" // red
	case level >= slog.LevelWarn:
		return "33" // yellow
	}
	return "2" // faint
}

// paint adds text in a colour or style. code is a parameter of the escape sequence SGR (ECMA-48 §8.3.117).
func (l *terminalLine) paint(code, text string) {
	if l.colour {
		text = "\x1b[" + code + "m" + text + "\x1b[0m"
	}
	l.line.WriteString(text)
}
