package command

import (
	"strings"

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

// Flag declares a flag. It takes a value if its Usage names one in backquotes, and is a switch otherwise.
type Flag struct {
	Name, Usage      string
	Aliases, EnvVars []string
	Value            string // the default
	Number           int    // the default of a flag whose value is an integer; not 0
	Repeated         bool
}

// Build returns the command for one run, because urfave/cli stores parsed values in the flags. It adds the global flags, and
// disables the library's own help and usage errors.
func (c Command) Build(p *Program) *urfave.Command {
	built := &urfave.Command{
		Name: c.Name, Usage: c.Usage, ArgsUsage: c.ArgsUsage, Description: c.Description,
		Category: When(c.Changes, changeCategory), HideHelp: true, OnUsageError: flagFault,
	}
	for _, sub := range c.Subcommands {
		sub.OnNode = sub.OnNode || c.OnNode
		built.Subcommands = append(built.Subcommands, sub.Build(p))
	}
	if c.Subcommands != nil {
		return built
	}
	built.Action = func(line *urfave.Context) error { return p.run(c, line) }
	built.Flags = buildFlags("", c.Flags...)
	if c.OnNode {
		built.Flags = append(built.Flags, buildFlags("", nodeFlag)...)
	}
	own := FlagsByName(built.Flags)
	for _, f := range GlobalFlags() {
		if own[f.Names()[0]] == nil { // a command's own flag replaces a global one
			built.Flags = append(built.Flags, f)
		}
	}
	return built
}

func buildFlags(category string, flags ...Flag) []urfave.Flag {
	built := make([]urfave.Flag, len(flags))
	for i, f := range flags {
		switch {
		case f.Repeated:
			built[i] = &urfave.StringSliceFlag{Name: f.Name, Aliases: f.Aliases, Usage: f.Usage}
		case f.Number != 0:
			built[i] = &urfave.IntFlag{Name: f.Name, Aliases: f.Aliases, Usage: f.Usage, Value: f.Number}
		case strings.Contains(f.Usage, "`"):
			built[i] = &urfave.StringFlag{Name: f.Name, Aliases: f.Aliases, Usage: f.Usage, Value: f.Value, Category: category, EnvVars: f.EnvVars}
		default:
			built[i] = &urfave.BoolFlag{Name: f.Name, Aliases: f.Aliases, Usage: f.Usage, Category: category}
		}
	}
	return built
}
