package command

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"grapevine/cli/internal/screen"
	"grapevine/internal/base/notify"
)

// minInterval is the minimum of --interval.
const minInterval = 100 * time.Millisecond

var intervalFlag = Flag{Name: "interval", Value: "2s", Usage: "wait for `DURATION` between updates"}

// WatchFlags returns the flags of a command whose action is watchable.
func WatchFlags(own ...Flag) []Flag {
	return append(own, Flag{Name: "watch", Aliases: []string{"w"}, Usage: "update the output until you interrupt it"}, intervalFlag)
}

// Watchable returns an action that repeats run if --watch is set.
func Watchable(run func(*Session) error) func(*Session) error {
	return func(s *Session) error {
		switch {
		case s.Bool("watch") && s.Bool("ready"):
			return UsageError("--watch and --ready can't be used together")
		case s.Bool("watch"):
			return (&LiveView{Session: s, Print: run}).Run()
		case s.IsSet("interval"):
			return UsageError("--interval needs --watch")
		}
		return run(s)
	}
}

// LiveView repeats a command. On a terminal, each table replaces the previous one. Other output is printed again
// when it has changed.
type LiveView struct {
	*Session
	Print func(*Session) error
	// OnKey handles further keys, concurrently with print, and reports whether the output changes. KeyHelp describes
	// these keys. Both are optional.
	OnKey   func(screen.Key) bool
	KeyHelp string

	frames  chan frame
	refresh chan struct{} // requests a frame at once; a second request is dropped
}

// frame is the result of one run of the command.
type frame struct {
	data, messages string
	err            error
	at             time.Time
}

// IsTemporary reports whether a command that has worked before should be repeated after err.
func IsTemporary(err error) bool {
	code := ExitCode(err)
	return code == ExitUnreachable || code == ExitFailure || code == ExitNoQuorum
}

// IsFullScreen reports whether the output is for a person at a terminal that can move its cursor.
func (s *Session) IsFullScreen() bool {
	return s.Out.Format == FormatTable && IsTerminal(s.Stdout) && os.Getenv("TERM") != "dumb"
}

// Run returns when the user ends the view, or after an error that is not temporary. If the first run of the command
// prints nothing, no error counts as temporary.
func (v *LiveView) Run() error {
	interval, err := time.ParseDuration(v.String("interval"))
	if err != nil || interval < minInterval {
		return UsageError("--interval %q: not a duration of at least %s, like 2s", v.String("interval"), minInterval)
	}
	first := v.capture()
	if first.err != nil && first.data == "" {
		return first.err
	}
	var repeating sync.WaitGroup
	defer repeating.Wait()
	ctx, cancel := context.WithCancel(v.Context)
	defer cancel()
	v.Context = ctx
	v.frames, v.refresh = make(chan frame), make(chan struct{}, 1)
	repeating.Go(func() { v.repeat(interval) })
	if v.IsFullScreen() {
		return v.show(first)
	}
	return v.stream(first)
}

// capture runs the command once, and collects what it prints.
func (v *LiveView) capture() frame {
	var data, messages bytes.Buffer
	s, p := *v.Session, *v.Program
	s.Program = &p
	s.Out.Writer, p.Stdout = &data, &data
	p.Stderr = &messages
	err := v.Print(&s)
	return frame{data.String(), messages.String(), err, time.Now()}
}

// repeat sends frames until the context is done. It has its own goroutine, so that keys work while the agent hangs.
func (v *LiveView) repeat(interval time.Duration) {
	for {
		select {
		case <-time.After(interval):
		case <-v.refresh:
		case <-v.Done():
			return
		}
		select {
		case v.frames <- v.capture():
		case <-v.Done():
			return
		}
	}
}

// stream prints each frame that differs from the previous one.
func (v *LiveView) stream(f frame) error {
	separator := map[string]string{FormatTable: "\n", FormatName: "\n", FormatYAML: "---\n"}[v.Out.Format]
	var last frame
	for before := ""; f.err == nil || IsTemporary(f.err); before = separator {
		if f.data != last.data && f.data != "" {
			if _, err := fmt.Fprint(v.Stdout, before, f.data); err != nil {
				return err
			}
		}
		if f.messages != last.messages {
			fmt.Fprint(v.Stderr, f.messages)
		}
		if f.err != nil && last.err == nil {
			v.Say("%s; trying again", Printable(f.err.Error()))
		}
		last = f
		select {
		case f = <-v.frames:
		case <-v.Done():
			return context.Cause(v.Context)
		}
	}
	return f.err
}

// show draws the newest frame on the terminal. After an error, the last output stays visible below the error.
func (v *LiveView) show(f frame) error {
	in, _ := v.Stdin.(*os.File)
	terminal, err := screen.Open(in, v.Stdout.(*os.File))
	if err != nil {
		return err
	}
	defer terminal.Close()
	for f.err == nil || IsTemporary(f.err) {
		if err := v.draw(terminal, f); err != nil {
			return err
		}
		select {
		case next := <-v.frames:
			if f.err = next.err; next.err == nil || next.data != "" {
				f = next
			}
		case key := <-terminal.Keys:
			if end, err := v.press(key); end {
				return err
			}
			terminal.Scroll(key)
		case <-terminal.Resized:
		case <-v.Done():
			return context.Cause(v.Context)
		}
	}
	return f.err
}

func (v *LiveView) draw(terminal *screen.Screen, f frame) error {
	text, updated := f.data+f.messages, "updated "+f.at.Format(time.TimeOnly)
	if f.err != nil {
		text, updated = v.Out.Style.Bad("error:")+" "+Printable(f.err.Error())+"\n\n"+text, updated+", trying again"
	}
	return terminal.Draw(text, v.Out.Style.Faint(updated+"  q: quit"+v.KeyHelp))
}

// press handles a key. If the key ends the view, err is the result of the command.
func (v *LiveView) press(key screen.Key) (end bool, err error) {
	if key == screen.Interrupt {
		return true, Interrupted{Signal: syscall.SIGINT}
	}
	if v.OnKey != nil && v.OnKey(key) {
		notify.Wake(v.refresh)
	}
	return key == "q", nil
}
