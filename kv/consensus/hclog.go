package consensus

import (
	"context"
	"io"
	"log"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// levelTrace is for messages that only matter to developers of raft.
const levelTrace = slog.LevelDebug - 4

// levels maps raft's log levels. Raft warns about normal events such as unreachable peers and elections. This
// package logs what operators need to know.
var levels = map[hclog.Level]slog.Level{
	hclog.Trace: levelTrace, hclog.Debug: levelTrace, hclog.Info: slog.LevelDebug,
	hclog.Warn: slog.LevelDebug, hclog.Error: slog.LevelInfo,
}

// perCall contains messages that raft logs for each call to a silent server. This package logs one line instead,
// see outage.
var perCall = map[string]bool{
	"failed to heartbeat to": true, "failed to appendEntries to": true, "failed to make requestVote RPC": true,
}

type raftLogger struct {
	log     *slog.Logger
	name    string
	args    []any
	repeats *repeats
}

func newRaftLogger(log *slog.Logger) raftLogger {
	return raftLogger{log: log, repeats: newRepeats()}
}

func (l raftLogger) Log(level hclog.Level, msg string, args ...any) {
	to := levels[level]
	switch {
	case to < slog.LevelInfo:
	case perCall[msg]:
		to = slog.LevelDebug
	default:
		left, due := l.repeats.next(msg)
		if !due {
			return
		}
		if left > 0 {
			args = append(slices.Clip(args), "left_out", left)
		}
	}
	l.log.Log(context.Background(), to, msg, args...)
}

// repeatAfter is the interval at which a repeated message is logged again. In between it is only counted,
// because raft retries failed operations several times a second.
const repeatAfter = 10 * time.Minute

// repeats holds the recently logged messages.
type repeats struct {
	mu       sync.Mutex // guards messages
	messages map[string]repeat
}

func newRepeats() *repeats { return &repeats{messages: map[string]repeat{}} }

type repeat struct {
	logged  time.Time
	omitted int // number of times omitted since then
}

// next reports whether to log a message now, and how often it was omitted since the last time.
func (r *repeats) next(msg string) (omitted int, due bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := r.messages[msg]
	if !known.logged.IsZero() && time.Since(known.logged) < repeatAfter {
		known.omitted++
		r.messages[msg] = known
		return 0, false
	}
	r.messages[msg] = repeat{logged: time.Now()}
	return known.omitted, true
}

func (l raftLogger) Trace(msg string, args ...any) { l.Log(hclog.Trace, msg, args...) }
func (l raftLogger) Debug(msg string, args ...any) { l.Log(hclog.Debug, msg, args...) }
func (l raftLogger) Info(msg string, args ...any)  { l.Log(hclog.Info, msg, args...) }
func (l raftLogger) Warn(msg string, args ...any)  { l.Log(hclog.Warn, msg, args...) }
func (l raftLogger) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }

func (l raftLogger) enabled(level hclog.Level) bool {
	return l.log.Enabled(context.Background(), levels[level])
}

func (l raftLogger) IsTrace() bool { return l.enabled(hclog.Trace) }
func (l raftLogger) IsDebug() bool { return l.enabled(hclog.Debug) }
func (l raftLogger) IsInfo() bool  { return l.enabled(hclog.Info) }
func (l raftLogger) IsWarn() bool  { return l.enabled(hclog.Warn) }
func (l raftLogger) IsError() bool { return l.enabled(hclog.Error) }

func (l raftLogger) ImpliedArgs() []any { return l.args }
func (l raftLogger) Name() string       { return l.name }

func (l raftLogger) With(args ...any) hclog.Logger {
	l.log, l.args = l.log.With(args...), append(slices.Clip(l.args), args...)
	return l
}

func (l raftLogger) Named(name string) hclog.Logger {
	l.name = name
	return l
}

func (l raftLogger) ResetNamed(name string) hclog.Logger { return l.Named(name) }

// SetLevel does nothing, because the slog.Logger determines the level.
func (l raftLogger) SetLevel(hclog.Level)  {}
func (l raftLogger) GetLevel() hclog.Level { return hclog.NoLevel }
func (l raftLogger) StandardLogger(*hclog.StandardLoggerOptions) *log.Logger {
	return slog.NewLogLogger(l.log.Handler(), slog.LevelDebug)
}

func (l raftLogger) StandardWriter(o *hclog.StandardLoggerOptions) io.Writer {
	return l.StandardLogger(o).Writer()
}
