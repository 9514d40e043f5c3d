package announcecmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"grapevine/announce"
	"grapevine/cli/internal/command"
)

// The exit codes of agent announce itself. They are the same as those of env(1) and of container tools.
const (
	exitWrapper = 125 // agent announce failed
	exitNotRun  = 126 // the command can't be run
	exitNoFile  = 127 // the command was not found
)

// wrapper is one run of agent announce: an announcement, and its command if there is one.
type wrapper struct {
	Wrapping
	child     *child // nil: none
	announcer *announce.Announcer

	signals chan os.Signal
	begun   chan begin              // the result of the first announcement
	over    bool                    // the result in begun has been received
	cancel  context.CancelCauseFunc // cancels the wait for the service
	drained chan struct{}           // closed when the drain is finished
	stop    syscall.Signal
}

type begin struct {
	announcer *announce.Announcer
	err       error
}

// wrap runs the command and announces it. The returned error determines the exit code.
func wrap(p *command.Program, asked Wrapping) error {
	w := &wrapper{Wrapping: asked, signals: make(chan os.Signal, 8), begun: make(chan begin, 1), drained: make(chan struct{})}
	// Signals are caught before the command starts, so that none for it is lost.
	signal.Notify(w.signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2)
	defer signal.Stop(w.signals)
	var exited <-chan error
	var process *os.Process
	if len(w.command) > 0 {
		var err error
		if w.child, err = startChild(p, w.command, w.env); err != nil {
			return err
		}
		exited, process = w.child.exited, w.child.command.Process
	}
	defer command.ReapOrphans(process)()
	var ctx context.Context
	ctx, w.cancel = context.WithCancelCause(context.Background())
	defer w.cancel(nil)
	go w.begin(ctx)
	return w.run(exited)
}

// begin waits until the service is ready, and announces it. It then checks the service until ctx ends.
func (w *wrapper) begin(ctx context.Context) {
	err := w.await(ctx)
	if w.port > 0 && !w.tunnel {
		w.Config.FindAddress = w.addressOfPort // the agent may restart at another address
	}
	var a *announce.Announcer
	if err == nil {
		// From here on, gateways may send requests to the service, so it must be drained. Signals no longer
		// cancel this.
		a, err = announce.Start(context.Background(), w.Config)
	}
	w.begun <- begin{a, err}
	if err == nil && w.checkPath != "" {
		w.keepChecking(ctx, a.SetStatus, w.get)
	}
}

// run returns when the command has ended. Without a command, it returns after a signal or when the announcement
// ends.
func (w *wrapper) run(exited <-chan error) error {
	drained := w.drained
	var ended <-chan struct{}
	var failed error
	for {
		select {
		case s := <-w.signals:
			if w.handleSignal(s.(syscall.Signal)) {
				w.close()
				return command.Interrupted{Signal: s.(syscall.Signal)}
			}
		case b := <-w.begun:
			w.announcer, w.over = b.announcer, true
			if w.stop != 0 {
				go w.drainFirst(b.announcer)
				continue
			}
			if b.announcer != nil {
				ended = b.announcer.Done()
				continue
			}
			failed = w.failed(b.err)
			if w.child == nil {
				return failed
			}
			w.child.signal(syscall.SIGTERM)
		case <-ended:
			ended = nil
			if err := w.announcer.Err(); w.child == nil && err != nil {
				return w.failed(err)
			}
		case <-drained:
			drained = nil
			if w.child == nil {
				w.close()
				return command.Interrupted{Signal: w.stop}
			}
			w.child.signal(w.stop)
		case err := <-exited:
			w.close()
			if failed != nil {
				return failed
			}
			return err
		}
	}
}

// handleSignal handles a signal. It reports whether run should stop waiting.
func (w *wrapper) handleSignal(s syscall.Signal) (over bool) {
	stops := s == syscall.SIGTERM || s == syscall.SIGINT || s == syscall.SIGQUIT // the images of nginx and PHP-FPM stop with SIGQUIT
	switch {
	case !stops && w.child != nil:
		w.child.signal(s)
	case s == syscall.SIGUSR1 || s == syscall.SIGUSR2: // there is no command to forward it to
	case w.stop != 0 && w.child != nil:
		w.child.signal(s) // a second signal skips the drain
	case w.stop != 0:
		return true
	default:
		w.stop = s
		w.cancel(command.Interrupted{Signal: s})
		if w.over {
			go w.drainFirst(w.announcer)
		}
	}
	return false
}

// drainFirst drains the service. It logs a warning if not all gateways have confirmed in time.
func (w *wrapper) drainFirst(a *announce.Announcer) {
	defer close(w.drained)
	if a == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), w.Wrapping.drain)
	defer cancel()
	if _, err := a.Drain(ctx); err != nil {
		w.Config.Logger.Warn("not all gateways have confirmed the drain; continuing", "err", err)
	}
}

func (w *wrapper) close() {
	w.cancel(nil)
	if w.announcer != nil {
		_ = w.announcer.Close() // without a drain, it returns no error
	}
}

// failed returns the error of an announcement that failed. If there is a command, exit codes below 125 are
// reserved for it.
func (w *wrapper) failed(err error) error {
	f := &command.Failure{Code: command.ExitFailure, Problem: err.Error(), Cause: err, Next: "agent announce --help"}
	if refused, ok := errors.AsType[*announce.RefusedError](err); ok {
		f.Code, f.Problem, f.Next = command.CodeOf(refused.Status, refused.Code), refused.Detail, ""
		// Detail has one fault per line.
		if lines := strings.Split(refused.Detail, "\n"); len(lines) > 1 {
			f.Problem, f.Details = fmt.Sprintf("announcement: %d faults", len(refused.Faults)), lines
		}
	}
	if w.child != nil {
		f.Code = exitWrapper
	}
	return f
}
