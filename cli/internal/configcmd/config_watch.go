package configcmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/url"
	"os"
	"os/exec"
	"syscall"
	"time"

	"grapevine/agent/operation"
	"grapevine/agent/operation/endpoint"
	"grapevine/cli/internal/command"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/sse"
	"grapevine/kv"
)

var Watch = command.Command{
	Name: "watch", OnNode: true, Usage: "stream the changes of a prefix", ArgsUsage: "PREFIX",
	Description: "Prints one line for each change, or one JSON object with -o json, until you interrupt it. If the connection is lost,\n" +
		"it reconnects and continues where it stopped. The event reset means that changes were missed, because the agent no\n" +
		"longer has them: read the prefix again.\n" +
		"--exec runs a shell command for each event, with GRAPEVINE_EVENT (put, delete, reset), GRAPEVINE_KEY and\n" +
		"GRAPEVINE_REV in its environment and the value on its standard input.",
	Flags: []command.Flag{
		{Name: "since", Usage: "begin with the changes after revision `REV`"},
		{Name: "exec", Usage: "run `COMMAND` for each event, instead of printing it"},
		{Name: "once", Usage: "exit after the first event"},
	},
	Run: runConfigWatch,
}

func runConfigWatch(s *command.Session) error {
	prefix := s.Arg()
	if err := command.CheckPrefix(prefix); err != nil {
		return err
	}
	since := s.String("since")
	if since != "" {
		if _, err := kv.ParseRev(since, 0); err != nil {
			return command.UsageError("--since: %v", err)
		}
	}
	w := &watch{Session: s, prefix: prefix, cursor: since, command: s.String("exec"), once: s.Bool("once")}
	return w.follow()
}

// watch prints the changes below a prefix. It reconnects when a connection is lost.
type watch struct {
	*command.Session
	prefix  string
	cursor  string // the last revision received; empty: start with new changes
	command string // the value of --exec
	once    bool   // --once is set
	begun   bool   // an agent has accepted the watch at least once
	missed  bool   // a reset has not been reported yet
}

var (
	errDone    = errors.New("done") // --once has printed its event
	errMissed  = errors.New("changes were missed, and the agent no longer has them")
	errSilence = errors.New("the connection went silent")
)

// lostError says why a connection has ended, and that the watch should reconnect.
type lostError struct{ error }

// follow runs until the watch is complete, the agent rejects it, or the session's context ends.
func (w *watch) follow() error {
	for pause := command.FirstPause; ; pause = min(2*pause, command.LongestPause) {
		before := w.cursor
		err := w.stream()
		lost, again := errors.AsType[lostError](err)
		switch {
		case w.Context.Err() != nil:
			return context.Cause(w.Context)
		case errors.Is(err, errDone):
			return nil
		case !again:
			return err
		case w.cursor != before:
			pause = command.FirstPause
		}
		w.Say("%v; reconnecting", lost)
		if !sleep.For(w.Context, pause/2+rand.N(pause/2)) {
			return context.Cause(w.Context)
		}
	}
}

// stream reads events from one connection until it ends.
func (w *watch) stream() error {
	connection, cancel := context.WithCancelCause(w.Context)
	defer cancel(nil)
	body, err := w.Agent.Stream(connection, w.request())
	if err != nil {
		return w.refused(err)
	}
	defer body.Close()
	w.begun = true
	quiet := time.AfterFunc(command.Silence, func() { cancel(errSilence) })
	defer quiet.Stop()
	for e, err := range sse.Events(activityReader{body, quiet}) {
		if err != nil {
			return lostError{cmp.Or(context.Cause(connection), err)}
		}
		quiet.Stop() // the time that --exec takes is not silence of the agent
		if err := w.take(e); err != nil {
			return err
		}
	}
	return lostError{errors.New("the agent ended the stream")}
}

func (w *watch) request() command.Request {
	query := url.Values{"prefix": {w.prefix}}
	if w.cursor != "" {
		query.Set("since", w.cursor)
	}
	return command.Request{
		Endpoint: endpoint.Watch, Query: query, Key: w.prefix,
		Next: "agent config list " + w.prefix,
	}
}

// refused returns a lostError if the agent is only unavailable and an earlier connection worked, so that the
// watch reconnects. Otherwise it returns err, which ends the watch.
func (w *watch) refused(err error) error {
	if code := command.ExitCode(err); w.begun && (code == command.ExitUnreachable || code == command.ExitFailure) {
		return lostError{err}
	}
	return err
}

// activityReader restarts the timer for a silent connection before each read.
type activityReader struct {
	io.Reader
	quiet *time.Timer
}

func (h activityReader) Read(p []byte) (int, error) {
	h.quiet.Reset(command.Silence)
	return h.Reader.Read(p)
}

// change is one event of a watch, in the form that is printed as JSON.
type change struct {
	Type     string             `json:"type"` // put, delete or reset
	Key      string             `json:"key,omitempty"`
	Value    json.RawMessage    `json:"value,omitempty"`
	Encoding operation.Encoding `json:"encoding,omitempty"`
	ModRev   string             `json:"modRev"` // for a reset: the revision from which the stream is complete again
	By       string             `json:"by,omitempty"`
	At       time.Time          `json:"at,omitzero"`
}

// take handles one event, and then updates the cursor.
func (w *watch) take(e sse.Event) error {
	var err error
	switch e.Name {
	case "put", "delete":
		var c change
		if err := json.Unmarshal(e.Data, &c); err != nil {
			return fmt.Errorf("event %s: %w", e.Name, err)
		}
		c.Type = e.Name
		err = w.emit(c)
	case "reset":
		w.missed, w.cursor = true, ""
		return lostError{errMissed}
	case "sync":
		err = w.synced(e)
	}
	w.cursor = cmp.Or(e.ID, w.cursor)
	return err
}

// synced handles the event that an agent sends at the start of a stream. If changes were missed before, synced
// reports a reset. If a client then reads the prefix again, it misses nothing, because the new stream has
// already started.
func (w *watch) synced(e sse.Event) error {
	if w.cursor == "" {
		w.Say("watching %s from revision %s", w.prefix, command.ShortRev(e.ID))
	}
	if !w.missed {
		return nil
	}
	w.missed = false
	return w.emit(change{Type: "reset", ModRev: e.ID})
}

// emit prints a change, or runs the command of --exec for it.
func (w *watch) emit(c change) (err error) {
	switch {
	case w.command != "":
		err = w.exec(c)
	case w.Out.Format == command.FormatTable:
		_, err = fmt.Fprintln(w.Out.Writer, c.line())
	default:
		err = w.Out.Next(c, c.Key)
	}
	if err == nil && w.once {
		err = errDone
	}
	return err
}

// exec runs the command of --exec for one event. If the command fails, the error is printed and the watch
// continues, unless --once is set.
func (w *watch) exec(c change) error {
	value, err := command.StoredBytes(c.Value, c.Encoding)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(w.Context, "sh", "-c", w.command)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(value), w.Stdout, w.Stderr
	cmd.Env = append(os.Environ(), "GRAPEVINE_EVENT="+c.Type, "GRAPEVINE_KEY="+c.Key, "GRAPEVINE_REV="+c.ModRev)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = time.Second // the command may leave child processes that keep its output open
	err = cmd.Run()
	if err == nil || w.Context.Err() != nil {
		return nil
	}
	f := command.Failed("%s: --exec %q: %v", c.Key, w.command, err)
	if w.once {
		return f
	}
	f.Tell(w.Stderr, w.Out.Style, command.Reads)
	return nil
}

// line returns the event as one line of the default output.
func (c change) line() string {
	switch c.Type {
	case "put":
		return command.Printable(fmt.Sprintf("put     %s  rev %s  by %s  %s", c.Key, command.ShortRev(c.ModRev), c.By, command.CompactJSON(c.Value)))
	case "delete":
		return command.Printable(fmt.Sprintf("delete  %s  rev %s  by %s", c.Key, command.ShortRev(c.ModRev), c.By))
	}
	return "reset   changes were missed: read the prefix again"
}
