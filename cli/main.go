package cli

import (
	"context"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"

	urfave "github.com/urfave/cli/v2"

	"grapevine/cli/internal/command"
	"grapevine/gateway"
)

// program is one run of the binary, with its standard streams.
type program struct {
	stdin          io.Reader
	stdout, stderr io.Writer
	steps          []gateway.StepFactory
	// buildVersion is the version of the program, and buildSource names its commit.
	buildVersion, buildSource string
}

// Main runs the command in args, which don't include the name of the program, and returns its exit code. An
// interrupt or termination signal cancels the command. A second one ends the process immediately.
func Main(args []string, stdin io.Reader, stdout, stderr io.Writer) (exit int) {
	return MainWith(Options{}, args, stdin, stdout, stderr)
}

// Options are what another program adds to the agent.
type Options struct {
	// Steps are the custom steps that routes can select.
	Steps []gateway.StepFactory
}

// MainWith is like Main, with additions.
func MainWith(o Options, args []string, stdin io.Reader, stdout, stderr io.Writer) (exit int) {
	ctx, stop := untilSignal()
	defer stop()
	b := thisBuild()
	p := &program{stdin: stdin, stdout: stdout, stderr: stderr, steps: o.Steps, buildVersion: b.Version, buildSource: b.source()}
	return p.main(ctx, args)
}

// untilSignal returns a context that is cancelled by the first signal, with Interrupted as its cause. After
// that, signals have their default effect.
func untilSignal() (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(context.Background())
	signals := make(chan os.Signal, 1) // only the first signal is read
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	go func() {
		select {
		case s := <-signals:
			signal.Stop(signals)
			cancel(command.Interrupted{Signal: s.(syscall.Signal)})
		case <-ctx.Done():
		}
	}()
	return ctx, func() {
		signal.Stop(signals)
		cancel(nil)
	}
}

func (p *program) main(ctx context.Context, args []string) (exit int) {
	if len(args) > 0 && args[0] == completeCommand {
		return p.complete(ctx, args[1:])
	}
	if slices.Equal(args, []string{manCommand}) {
		return command.Report(p.stderr, command.Style{}, writeMan(p.stdout, p.tree()), command.Reads)
	}
	if slices.Equal(args, []string{"--version"}) {
		args = []string{"version"}
	}
	root := p.tree()
	call, err := command.Parse(root, args)
	switch {
	case err != nil:
	case call.Help:
		err = help.Write(p.stdout, call)
	default:
		err = p.app(root).RunContext(ctx, call.Words())
	}
	noColor := slices.ContainsFunc(call.Flags, func(f command.FlagWord) bool { return f.Name == "no-color" })
	w := p.stderr
	if slices.Equal(call.Path, []string{"run"}) || slices.Equal(call.Path, []string{"proxy"}) {
		w = &command.LastWords{Writer: w}
	}
	return command.Report(w, command.StyleFor(p.stderr, noColor), call.Advise(err), call.Effect())
}

// app returns the urfave/cli app for the command tree. It parses the flags of one command and runs it.
func (p *program) app(root *urfave.Command) *urfave.App {
	return &urfave.App{
		Name: root.Name, Commands: root.Subcommands, HideHelp: true, HideVersion: true,
		DisableSliceFlagSeparator: true, // file names may contain commas
		Reader:                    p.stdin, Writer: p.stdout, ErrWriter: p.stderr,
		ExitErrHandler: func(*urfave.Context, error) {}, // errors are returned to Main, which sets the exit code
		OnUsageError:   root.OnUsageError,
	}
}

// session is the receiver of the commands that talk to an agent.
type session struct {
	*program
	*command.Session
}

// inSession returns the Action of a command that runs in a session.
func (p *program) inSession(run func(*session, *urfave.Context) error) urfave.ActionFunc {
	return func(c *urfave.Context) error {
		s, err := command.NewSession(c, p.stdin, p.stdout, p.stderr)
		if err != nil {
			return err
		}
		err = run(&session{p, s}, c)
		if place := s.Agent.Place; s.Agent.Changed.Load() && place.Other != "" {
			s.Say("notice: this changed the agent of this directory; for the other one, add --addr %s", place.Other)
		}
		return err
	}
}
