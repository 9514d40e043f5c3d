package cli

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"syscall"

	urfave "github.com/urfave/cli/v2"

	"grapevine/cli/internal/command"
	"grapevine/gateway"
	"grapevine/internal/base/systemd"
)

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
	p := &command.Program{Stdin: stdin, Stdout: stdout, Stderr: stderr, Steps: o.Steps, BuildVersion: b.Version, BuildSource: b.source()}
	return runProgram(ctx, p, args)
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

func runProgram(ctx context.Context, p *command.Program, args []string) (exit int) {
	if len(args) > 0 && args[0] == completeCommand {
		return printCompletions(ctx, p, args[1:])
	}
	if slices.Equal(args, []string{manCommand}) {
		return command.Report(p.Stderr, command.Style{}, writeMan(p.Stdout, tree()), command.Reads)
	}
	if slices.Equal(args, []string{"--version"}) {
		args = []string{"version"}
	}
	p.Commands = tree()
	call, err := command.Parse(p.Commands, args)
	switch {
	case err != nil:
	case call.Help:
		err = help.Write(p.Stdout, call)
	default:
		for _, notice := range call.IgnoredLimits() {
			fmt.Fprintln(p.Stderr, "notice:", notice)
		}
		err = call.Execute(ctx, func(line *urfave.Context) error { return p.Run(call.Command, line) })
	}
	noColor := slices.ContainsFunc(call.Flags, func(f command.FlagWord) bool { return f.Name == "no-color" })
	w := p.Stderr
	if systemd.IsJournal(w) {
		w = &systemd.PriorityWriter{Journal: w, Level: slog.LevelError}
	}
	if slices.Equal(call.Path, []string{"run"}) || slices.Equal(call.Path, []string{"proxy"}) {
		w = &command.LastWords{Writer: w}
	}
	return command.Report(w, command.StyleFor(p.Stderr, noColor), call.Advise(err), call.Effect())
}
