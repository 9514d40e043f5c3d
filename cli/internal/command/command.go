package command

import (
	"context"
	"slices"

	urfave "github.com/urfave/cli/v2"
)

// Command declares a command, or a group of them. It has Subcommands, Run or RunAlone.
type Command struct {
	Name, Usage, ArgsUsage, Description string

	Flags       []Flag
	Subcommands []Command
	Formats     []string // further values of --output, which Run prints itself
	OnNode      bool     // it has the flag --node, or all its subcommands have
	Changes     bool     // it changes something, although it has no --dry-run

	Run func(*Session) error
	// RunAlone is for a command that needs no session, and so has no --output.
	RunAlone func(*Program, *urfave.Context) error
}

// WithSharedFlags returns a copy in which each command also has --node, if it asks for that, and the global flags.
func (c Command) WithSharedFlags() Command {
	c.Subcommands, c.Flags = slices.Clone(c.Subcommands), slices.Clone(c.Flags)
	for i, sub := range c.Subcommands {
		sub.OnNode = sub.OnNode || c.OnNode
		c.Subcommands[i] = sub.WithSharedFlags()
	}
	if c.IsGroup() {
		return c
	}
	if c.OnNode {
		c.Flags = append(c.Flags, nodeFlag)
	}
	for _, f := range GlobalFlags {
		if !c.HasFlag(f.Name) { // a command's own flag replaces a global one
			f.Global = true
			c.Flags = append(c.Flags, f)
		}
	}
	return c
}

func (c Command) IsGroup() bool { return c.Subcommands != nil }

func (c Command) HasFlag(name string) bool {
	return slices.ContainsFunc(c.Flags, func(f Flag) bool { return f.Name == name })
}

// Subcommand returns nil if there is none of that name.
func (c Command) Subcommand(name string) *Command {
	for _, sub := range c.Subcommands {
		if sub.Name == name {
			return &sub
		}
	}
	return nil
}

// Execute lets urfave/cli read the values of the flags, and passes them to action. The library prints nothing.
func (c *Invocation) Execute(ctx context.Context, action urfave.ActionFunc) error {
	app := urfave.App{
		Name: c.Command.Name, Action: action, HideHelp: true, HideVersion: true, OnUsageError: flagFault,

		DisableSliceFlagSeparator: true,                            // file names may contain commas
		ExitErrHandler:            func(*urfave.Context, error) {}, // errors are returned to Main, which sets the exit code
	}
	for _, f := range c.Command.Flags {
		app.Flags = append(app.Flags, f.parser())
	}
	return app.RunContext(ctx, c.Words()[len(c.Path):])
}
