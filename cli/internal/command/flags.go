package command

import (
	"errors"
	"os"
	"slices"
	"strings"

	urfave "github.com/urfave/cli/v2"
)

const GlobalCategory = "global"

func GlobalFlags() []urfave.Flag {
	return append(buildFlags(GlobalCategory, globalFlags...), plannedFlag("token-file"))
}

var globalFlags = []Flag{
	{
		Name: "addr", EnvVars: []string{"AGENT_ADDR"},
		Usage: "`ADDRESS` of the agent: unix:///path or host:port",
	},
	{
		Name: "api-token-file", EnvVars: []string{"AGENT_API_TOKEN_FILE"},
		Usage: "authenticate with the token in `FILE`, see \"agent token create\"",
	},
	{
		Name: "ca-file", EnvVars: []string{"AGENT_CA_FILE"},
		Usage: "for an https address, trust the certificate authority in `FILE`, see \"agent tls ca\"",
	},
	{
		Name: "cert-file", EnvVars: []string{"AGENT_CERT_FILE"},
		Usage: "for an https address, authenticate with the client certificate in `FILE`, see \"agent run --admin-client-ca\"",
	},
	{
		Name: "key-file", EnvVars: []string{"AGENT_KEY_FILE"},
		Usage: "private key `FILE`, unless --cert-file contains the key",
	},
	{
		Name: "output", Aliases: []string{"o"}, Value: FormatTable,
		Usage: "output `FORMAT`: " + strings.Join(Formats, ", "),
	},
	{
		Name: "timeout", Value: "10s",
		Usage: "give up after `DURATION` without a response; by default, a large write has more time",
	},
	{Name: "no-color", Usage: "print without colours, like the environment variable NO_COLOR"},
	{Name: "quiet", Aliases: []string{"q"}, Usage: "print only errors"},
	{Name: "verbose", Aliases: []string{"v"}, Usage: "print the requests to the agent"},
	{Name: "help", Aliases: []string{"h"}, Usage: "print help"},
}

// plannedFlag returns a flag of a later version. The help does not list it, and using it is an error.
func plannedFlag(name string) urfave.Flag {
	return &urfave.StringFlag{Name: name, Hidden: true, Category: GlobalCategory}
}

// refusePlanned returns an error if the environment contains a setting of a later version. For flags, Parse
// does this.
func refusePlanned(c *urfave.Command) error {
	for _, f := range c.Flags {
		if name := EnvVariable(f.Names()[0]); !IsVisible(f) && os.Getenv(name) != "" {
			return UsageError("%s is set, but this version does not support it", name)
		}
	}
	return nil
}

func EnvVariable(flag string) string {
	return "AGENT_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// noOutput returns an error if --output is set, for commands that print no data.
func noOutput(c *urfave.Context) error {
	if c.IsSet("output") {
		return UsageError("%s: --output %s: this command does not support --output", c.Command.Name, c.String("output"))
	}
	return refusePlanned(c.Command)
}

// flagFault rewrites the errors of urfave/cli about the value of a flag.
func flagFault(_ *urfave.Context, err error, _ bool) error {
	return &Failure{Code: ExitUsage, Problem: err.Error(), Cause: errors.Unwrap(err)}
}

func FlagsByName(flags []urfave.Flag) map[string]urfave.Flag {
	byName := map[string]urfave.Flag{}
	for _, f := range flags {
		for _, name := range f.Names() {
			byName[name] = f
		}
	}
	return byName
}

// FlagNames returns the visible flags with their dashes, sorted.
func FlagNames(flags map[string]urfave.Flag) []string {
	var names []string
	for name, f := range flags {
		if IsVisible(f) {
			names = append(names, dashed(name))
		}
	}
	slices.Sort(names)
	return names
}

func dashed(name string) string {
	if len(name) == 1 {
		return "-" + name
	}
	return "--" + name
}

func IsVisible(f urfave.Flag) bool {
	visible, ok := f.(urfave.VisibleFlag)
	return ok && visible.IsVisible()
}

func TakesValue(f urfave.Flag) bool {
	documented, ok := f.(urfave.DocGenerationFlag)
	return ok && documented.TakesValue()
}

var YesFlag = Flag{Name: "yes", Aliases: []string{"y"}, Usage: "don't ask"}

var nodeFlag = Flag{Name: "node", Usage: "send the request to `NODE`, by name or id"}

var Consistencies = []string{"local", "linearizable"}

var ConsistencyFlag = Flag{
	Name: "consistency", Value: "local",
	Usage: "`KIND` of read: local (the node's own data) or linearizable (includes all earlier writes; needs a quorum)",
}

func (r *Request) SetConsistency(s *Session) error {
	kind := s.String("consistency")
	switch {
	case !slices.Contains(Consistencies, kind):
		return UsageError("--consistency %q: neither local nor linearizable", kind)
	case kind == "linearizable":
		r.Query.Set("consistency", kind)
		r.Bounded = true
	}
	return nil
}
