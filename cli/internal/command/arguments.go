package command

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// Invocation is a parsed command line. urfave/cli stops looking for flags at the first argument and treats the
// flags after it as arguments, so `config set k v --dry-run` would write. Here, flags are accepted anywhere, and
// unknown flags and surplus arguments are errors.
type Invocation struct {
	Command Command
	Path    []string // the command's full name, without the program
	Flags   []FlagWord
	Rest    []string // the command's own arguments
	Help    bool
}

type FlagWord struct {
	Name     string // its first name, if it has several
	Written  string // as typed, with dashes and without the value
	Value    string
	HasValue bool

	typed []string // the flag and its value in the command line
	after int      // the number of commands and arguments before it
}

// Parse parses a command line. "--" ends the flags, and "-" is an argument. If there is an error, the
// invocation still has the part of the command that was recognised.
func Parse(root Command, args []string) (Invocation, error) {
	known := AllFlags(root)
	flags, words := Split(known, args)
	call := Invocation{Command: root, Flags: flags}
	if len(words) > 0 && words[0] == "help" {
		words, call.Help = words[1:], true
	}
	call.Help = call.Help || slices.ContainsFunc(flags, func(f FlagWord) bool { return f.Name == "help" })
	call.Descend(words)
	if call.Command.Subcommand("list") != nil && len(call.Rest) == 0 && !call.Help {
		call.Descend([]string{"list"})
	}
	return call, call.check(known)
}

// wraps is the command whose arguments are the command line of another program.
const wraps = "announce"

// Split separates flags from arguments. If the command runs another program, everything after the first argument
// belongs to that program. Flags are looked up among the flags of all commands, since they may precede the command.
// This is unambiguous: no flag takes a value in one command and none in another.
func Split(known map[string]Flag, args []string) (flags []FlagWord, words []string) {
	for i := 0; i < len(args); i++ {
		if args[i] == "--" {
			return flags, append(words, args[i+1:]...)
		}
		if len(words) == 1 && words[0] == wraps && (len(args[i]) < 1 || args[i][0] != '-') {
			return flags, append(words, args[i:]...)
		}
		if len(args[i]) < 2 || args[i][0] != '-' {
			words = append(words, args[i])
			continue
		}
		f, first := ParseFlag(args[i]), i
		if found, ok := known[f.Name]; ok {
			f.Name = found.Name // urfave/cli refuses two names of one flag
		}
		if known[f.Name].TakesValue() && !f.HasValue && i+1 < len(args) {
			i++
			f.Value, f.HasValue = args[i], true
		}
		f.typed, f.after = args[first:i+1], len(words)
		flags = append(flags, f)
	}
	return flags, words
}

func ParseFlag(word string) FlagWord {
	written, value, hasValue := strings.Cut(word, "=")
	name := strings.TrimPrefix(strings.TrimPrefix(written, "-"), "-")
	return FlagWord{Name: name, Written: written, Value: value, HasValue: hasValue}
}

// Descend finds the command that words name. The remaining words are its arguments.
func (c *Invocation) Descend(words []string) {
	for len(words) > 0 {
		next := c.Command.Subcommand(words[0])
		if next == nil {
			break
		}
		c.Command, c.Path = *next, append(c.Path, next.Name)
		words = words[1:]
	}
	c.Rest = words
}

// check returns an error for unknown commands, flags that the command doesn't have, and missing or surplus
// arguments. Unknown flags are reported first, because their value may have been parsed as a command.
func (c *Invocation) check(known map[string]Flag) error {
	isGroup := c.Command.IsGroup()
	own := known
	if !isGroup {
		own = AllFlags(c.Command)
	}
	for i, f := range c.Flags {
		found, ok := own[f.Name]
		switch {
		case !ok:
			failure := UsageError("%s: there is no flag %s%s", c.name(), abridged(f.Written), spec.DidYouMean(f.Written, slices.Values(FlagNames(own))))
			return c.orArgument(failure, i)
		case found.Planned:
			return UsageError("%s: %s is not in this version", c.name(), f.Written)
		case found.TakesValue() && !f.HasValue:
			return UsageError("%s: %s needs a value", c.name(), f.Written)
		}
	}
	_, isTopic := c.topic()
	switch {
	case isTopic, c.Help && (!isGroup || len(c.Rest) == 0):
		return nil
	case isGroup:
		return c.noSuchCommand()
	case c.Command.ArgsUsage == "[CLUSTER...]" && c.Effect() != Reads && slices.Contains(c.Rest, ""):
		return UsageError("CLUSTER: is empty; name a cluster, or omit the argument for the whole gateway")
	}
	return c.countArguments()
}

// limitingFlags limit what a change affects, or how long it lasts.
var limitingFlags = []string{
	"at", "cas", "for", "hold", "id", "keep", "manager", "max-held", "node", "prefix", "provider", "role", "route",
	"session-id", "subject", "tag", "tenant", "token-id", "ttl", "until", "uses",
}

// IgnoredLimits returns a notice for each limit of a change that has no effect: because it is empty, as is an unset variable of a
// script, or because a flag with one value has several. They are no errors, because released versions accept them.
func (c *Invocation) IgnoredLimits() (notices []string) {
	own := AllFlags(c.Command)
	for i, f := range c.Flags {
		replaces := func(later FlagWord) bool { return later.Name == f.Name && later.Value != f.Value }
		switch {
		case own[f.Name].Repeated || c.Effect() == Reads || !slices.Contains(limitingFlags, f.Name):
		case slices.ContainsFunc(c.Flags[i+1:], replaces):
			notices = append(notices, f.Written+" takes one value, so only the last one counts")
		case f.Value == "":
			notices = append(notices, f.Written+" is empty, so it limits nothing")
		}
	}
	return notices
}

func (c *Invocation) countArguments() error {
	required, most := Arity(c.Command)
	switch {
	case len(c.Rest) < len(required):
		failure := UsageError("%s: %s is missing", c.name(), required[len(c.Rest)])
		if last := len(c.Flags) - 1; last >= 0 && !c.Flags[last].HasValue && c.Flags[last].after == len(c.Path)+len(c.Rest) {
			return c.orArgument(failure, last)
		}
		return failure
	case len(c.Rest) > most:
		advice := "quote a value that has spaces"
		if most > 0 && strings.Contains(c.Rest[most], "=") && strings.Contains(c.Rest[most-1], "=") {
			advice = "write fields in one argument, as name=value,name=value"
		} else if c.name() == "run" {
			advice = "did you mean --config " + c.Rest[most] + "?"
		}
		return UsageError("%s: unexpected argument %q; %s", c.name(), c.Rest[most], advice)
	}
	return nil
}

// noSuchCommand returns the error for an incomplete or unknown command.
func (c *Invocation) noSuchCommand() error {
	names := SubcommandNames(c.Command)
	if len(c.Rest) == 0 {
		return UsageError("%s needs a command: %s", c.name(), strings.Join(names, ", "))
	}
	if c.Help && len(c.Path) == 0 {
		names = append(names, topicNames()...)
	}
	advice := spec.DidYouMean(c.Rest[0], slices.Values(names))
	tried := c.name() + " " + c.Rest[0]
	if meant := cmp.Or(guesses[tried], guesses[tried+"s"]); meant != "" {
		advice = "; use " + ProgramName + " " + meant
	}
	return UsageError("%s: there is no command %q%s", c.name(), c.Rest[0], advice)
}

// guesses has the real commands for those that users of other products try.
var guesses = map[string]string{
	"agent apply":     "config apply",
	"agent validate":  "config validate",
	"agent rollback":  "config rollback",
	"agent undo":      "config undo",
	"agent diff":      "config diff",
	"agent export":    "config export",
	"agent explain":   "routes explain",
	"agent backup":    "snapshot save",
	"agent logs":      "tail",
	"agent nodes":     "members",
	"agent peers":     "members",
	"agent services":  "instances list",
	"agent backends":  "clusters list",
	"agent upstreams": "clusters list",
	"routes add":      "config set gateway/routes/NAME",
}

// Advise adds the command for help to a usage error.
func (c *Invocation) Advise(err error) error {
	if f, ok := err.(*Failure); ok && f.Code == ExitUsage && f.Next == "" {
		f.Next = strings.Join(append([]string{ProgramName}, c.Path...), " ") + " --help"
	}
	return err
}

// Words returns the command line in the order that urfave/cli expects: the command, its flags, its arguments.
func (c *Invocation) Words() []string {
	words := append([]string{ProgramName}, c.Path...)
	for _, f := range c.Flags {
		word := "--" + f.Name
		if f.HasValue {
			word += "=" + f.Value
		}
		words = append(words, word)
	}
	return append(append(words, "--"), c.Rest...)
}

// Effect returns what the command changes. Commands that change stored values have the flag --dry-run, and no
// others do.
func (c *Invocation) Effect() Effect {
	switch {
	case c.Command.Changes:
		return changes
	case c.Command.HasFlag("dry-run"):
		return Writes
	}
	return Reads
}

func (c *Invocation) name() string {
	if len(c.Path) == 0 {
		return ProgramName
	}
	return strings.Join(c.Path, " ")
}

const ProgramName = "agent"

// Arity returns the minimum and maximum number of a command's arguments, from its usage text. "KEY [VALUE]"
// needs one and accepts two, and "[FILE...]" accepts any number.
func Arity(c Command) (required []string, most int) {
	words := strings.Fields(c.ArgsUsage)
	required = xslices.Without(words, func(w string) bool { return strings.HasPrefix(w, "[") })
	if strings.HasSuffix(c.ArgsUsage, "...]") {
		return required, math.MaxInt
	}
	return required, len(words)
}

func SubcommandNames(c Command) []string {
	var names []string
	for _, sub := range c.Subcommands {
		names = append(names, sub.Name)
	}
	return names
}

func AllFlags(c Command) map[string]Flag {
	all := map[string]Flag{}
	addFlags(all, c)
	return all
}

func addFlags(all map[string]Flag, c Command) {
	for _, f := range c.Flags {
		for _, name := range f.Names() {
			all[name] = f
		}
	}
	for _, sub := range c.Subcommands {
		addFlags(all, sub)
	}
}
