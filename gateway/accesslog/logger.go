package accesslog

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/logqueue"
)

const flushEvery = 200 * time.Millisecond

// Logger writes the access log. It is safe for concurrent use.
type Logger struct {
	lines *logqueue.Queue
	out   output
	file  *file // nil unless it is from Open
}

// formatter is the memory for formatting a line, which needs no lock.
type formatter struct {
	line  []byte
	entry entry
	clock clock
}

var formatters = sync.Pool{New: func() any { return new(formatter) }}

// New returns a logger. Lines are written while Run runs.
func New(out io.Writer) *Logger {
	l := &Logger{out: output{to: out}}
	l.lines = logqueue.New(&l.out, flushEvery)
	return l
}

// output remembers the result of its last write.
type output struct {
	to  io.Writer
	err atomic.Pointer[error]
}

func (o *output) Write(p []byte) (int, error) {
	n, err := o.to.Write(p)
	if err != nil {
		o.err.Store(new(err))
	} else {
		o.err.Store(nil)
	}
	return n, err
}

// Err returns the error of the last write, or nil. l may be nil.
func (l *Logger) Err() error {
	if l == nil {
		return nil
	}
	if err := l.out.err.Load(); err != nil {
		return *err
	}
	return nil
}

// Run writes lines until ctx ends, and then writes the remaining lines. It returns the error of that last write.
// Lines are dropped while the output fails.
func (l *Logger) Run(ctx context.Context) error {
	if l.file != nil {
		defer l.file.close()
	}
	return l.lines.Run(ctx)
}

// Dropped returns the number of lines that were not written. It returns 0 for a nil Logger.
func (l *Logger) Dropped() uint64 {
	if l == nil {
		return 0
	}
	return l.lines.Dropped()
}

// Log adds the line for an exchange that has ended with err, if the policy selects it.
func (l *Logger) Log(p *Policy, x *exchange.Exchange, err error) {
	var headers []byte
	if kept := noted.Get(x); kept != nil {
		headers = *kept
		defer notes.Put(kept)
	}
	if !p.wants(x, err) {
		return
	}
	now := endOf(x)
	f := formatters.Get().(*formatter)
	f.entry = entry{x, err, now, headers}
	if p.combined {
		f.line = appendCombined(f.line[:0], &f.entry)
	} else {
		f.line = p.appendLine(f.clock.appendTime(append(f.line[:0], `{"time":"`...), now), &f.entry)
	}
	f.entry = entry{}
	_, _ = l.lines.Write(f.line) // never fails
	formatters.Put(f)
}

// endOf returns the current time. For a short exchange, it uses the reading of the clock that the metrics need too. During a long
// one, somebody may have set the clock.
func endOf(x *exchange.Exchange) time.Time {
	if elapsed := x.Elapsed(); elapsed < time.Second {
		return x.Started.Add(elapsed)
	}
	return time.Now()
}

// clock caches the formatted time of the current second.
type clock struct {
	second int64
	date   []byte // including the seconds
	zone   []byte
}

// appendTime appends the time in RFC 3339 format with milliseconds.
func (c *clock) appendTime(line []byte, now time.Time) []byte {
	if second := now.Unix(); second != c.second || c.date == nil {
		c.second = second
		c.date = now.AppendFormat(c.date[:0], "2006-01-02T15:04:05")
		c.zone = now.AppendFormat(c.zone[:0], "Z07:00")
	}
	millis := now.Nanosecond() / int(time.Millisecond)
	line = append(line, c.date...)
	line = append(line, '.', byte('0'+millis/100), byte('0'+millis/10%10), byte('0'+millis%10))
	return append(line, c.zone...)
}
