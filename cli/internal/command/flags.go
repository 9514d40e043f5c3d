package command

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"

	urfave "github.com/urfave/cli/v2"
)

// Flag declares a flag.
type Flag struct {
	Name, Usage       string
	Aliases, EnvVars  []string
	Value             string // the default
	Repeated, Integer bool
	Planned           bool // for a later version: the help does not list it, and using it is an error
	Global            bool // set by WithSharedFlags
}

func (f Flag) Names() []string { return append([]string{f.Name}, f.Aliases...) }

// TakesValue reports whether Usage names a value, in backquotes.
func (f Flag) TakesValue() bool { return strings.Contains(f.Usage, "`") }

func (f Flag) parser() urfave.Flag {
	switch {
	case f.Repeated:
		return &urfave.StringSliceFlag{Name: f.Name, Aliases: f.Aliases}
	case f.Integer:
		value, _ := strconv.Atoi(f.Value) // 0 without a default
		return &urfave.IntFlag{Name: f.Name, Aliases: f.Aliases, Value: value}
	case f.TakesValue():
		return &urfave.StringFlag{Name: f.Name, Aliases: f.Aliases, Value: f.Value, EnvVars: f.EnvVars}
	}
	return &urfave.BoolFlag{Name: f.Name, Aliases: f.Aliases}
}

var GlobalFlags = []Flag{
	{
		Name: "addr", EnvVars: []string{"AGENT_ADDR"},
		Usage: "`ADDRESS` of the agent: unix:///path, a URL, or host:port, which with a token or certificate is https unless on loopback",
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
	{Name: "token-file", Usage: "`FILE`", Planned: true},
}

// refusePlanned returns an error if the environment contains a setting of a later version. For flags, Parse
// does this.
func refusePlanned(c Command) error {
	for _, f := range c.Flags {
		if name := EnvVariable(f.Name); f.Planned && os.Getenv(name) != "" {
			return UsageError("%s is set, but this version does not support it", name)
		}
	}
	return nil
}

func EnvVariable(flag string) string {
	return "AGENT_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// flagFault rewrites the errors of urfave/cli about the value of a flag.
func flagFault(_ *urfave.Context, err error, _ bool) error {
	return &Failure{Code: ExitUsage, Problem: err.Error(), Cause: errors.Unwrap(err)}
}

// FlagNames returns the visible flags with their dashes, sorted.
func FlagNames(flags map[string]Flag) []string {
	var names []string
	for name, f := range flags {
		if !f.Planned {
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
