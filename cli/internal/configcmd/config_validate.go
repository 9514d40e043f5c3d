package configcmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	urfave "github.com/urfave/cli/v2"

	"grapevine/agent"
	"grapevine/agent/api"
	"grapevine/cli/internal/command"
	"grapevine/gateway/spec"
	"grapevine/internal/base/bounded"
)

func Validate(p *command.Program) *urfave.Command {
	return &urfave.Command{
		Name: "validate", Usage: "validate configuration files, without an agent", ArgsUsage: "[FILE...]",
		Description: "Checks files as agent run does when it starts. Prints up to 20 faults as file:line:column, and exits with 3 if there is one.\n" +
			"${NAME} is replaced by the environment variable NAME, which must be set here, too.",
		Flags: []urfave.Flag{
			&urfave.StringSliceFlag{Name: "file", Aliases: []string{"f"}, Usage: "validate `FILE`; - is the standard input"},
			&urfave.StringFlag{Name: "config-dir", Usage: "validate the .yaml, .yml and .json files in `DIRECTORY`"},
		},
		Action: p.InSession(runConfigValidate),
	}
}

func runConfigValidate(s *command.Session, c *urfave.Context) error {
	inputs, err := readInputs(s.Program, append(c.StringSlice("file"), c.Args().Slice()...), c.String("config-dir"))
	if err != nil {
		return err
	}
	done := make(chan func() error, 1) // buffered, because nothing receives the result after a signal
	go func() { done <- validate(s, inputs) }()
	select {
	case report := <-done:
		return report()
	case <-c.Context.Done():
		return context.Cause(c.Context)
	}
}

type validation struct {
	api.Verdict
	Routes   int `json:"routes"`
	Clusters int `json:"clusters"`

	empty bool
}

// validate checks the files as an agent does when it starts, and returns a function that prints the result. Notices are
// about misleading values, and about settings that are valid but probably a mistake.
func validate(s *command.Session, inputs []spec.Input) (report func() error) {
	v := validation{Verdict: api.Verdict{Faults: []spec.Fault{}, Notices: []spec.Fault{}}}
	file, table, err := agent.CheckWith(s.Steps, inputs...)
	if faults, ok := errors.AsType[spec.Faults](err); ok {
		v.Faults = faults
	} else if err != nil {
		return func() error { return err }
	} else {
		v.Routes, v.Clusters, v.empty = len(file.Routes), len(file.Clusters), file.SaysNothing()
		v.Notices = append(v.Notices, file.Notices...)
		v.Notices = append(v.Notices, located(file, table.Notices())...)
		v.Notices = append(v.Notices, table.Lint()...)
	}
	return func() error { return v.report(s, names(inputs)) }
}

func (v validation) report(s *command.Session, files string) error {
	if err := v.print(s); err != nil {
		return err
	}
	if n := len(v.Faults); n > 0 {
		return command.Invalid("%s: %s", files, command.Plural(n, "fault"))
	}
	s.Say("%s: %s", files, v.summary())
	return nil
}

// summary returns the message for valid files. It has the number of routes and clusters, so that a truncated file is
// noticed.
func (v validation) summary() string {
	switch {
	case v.empty:
		return "valid, but empty: no routes"
	case v.Clusters == 0:
		return "valid: " + command.Plural(v.Routes, "route")
	default:
		return fmt.Sprintf("valid: %s, %s", command.Plural(v.Routes, "route"), command.Plural(v.Clusters, "cluster"))
	}
}

// located adds file positions to faults.
func located(file *spec.File, faults []spec.Fault) []spec.Fault {
	for i, fault := range faults {
		faults[i] = file.Locate(fault)
	}
	return faults
}

// print prints one fault per line, up to the limit of spec.Faults.First, or all of them as one JSON or YAML document.
func (v validation) print(s *command.Session) error {
	if s.Out.Format == command.FormatJSON || s.Out.Format == command.FormatYAML {
		return s.Out.Document(v)
	}
	notices, more := spec.Faults(v.Notices).First()
	s.SayFaults("notice", notices)
	if more > 0 {
		s.Say("and %s; -o json prints all of them", command.Plural(more, "more notice"))
	}
	faults, more := spec.Faults(v.Faults).First()
	if err := command.PrintFaults(s.Out, faults); err != nil {
		return err
	}
	if more > 0 {
		s.Say("and %s; -o json prints all of them", command.Plural(more, "more fault"))
	}
	return nil
}

func names(inputs []spec.Input) string {
	if len(inputs) > 3 {
		return command.Plural(len(inputs), "file")
	}
	var list []string
	for _, input := range inputs {
		list = append(list, input.Name)
	}
	return strings.Join(list, ", ")
}

// readInputs reads the given files, or the files of a directory in order of their names.
func readInputs(p *command.Program, files []string, dir string) ([]spec.Input, error) {
	switch {
	case len(files) > 0 && dir != "":
		return nil, command.UsageError("config validate: give files or --config-dir, not both")
	case len(files) == 0 && dir == "":
		return nil, command.UsageError("config validate: give files with -f, or --config-dir")
	case dir != "":
		return readDirectory(dir)
	}
	return readFiles(p, files)
}

// readFiles continues after a file that can't be read, to report all of them.
func readFiles(p *command.Program, files []string) ([]spec.Input, error) {
	var inputs []spec.Input
	var unread []string
	var all bounded.Configuration
	for _, name := range files {
		data, err := readFile(p, &all, name)
		if err != nil {
			unread = append(unread, command.Unreadable(name, err).Problem+agent.DirectoryHint(err))
		}
		inputs = append(inputs, spec.Input{Name: name, Data: data})
	}
	if len(unread) > 0 {
		return nil, &command.Failure{Code: command.ExitInvalid, Problem: unread[0], Details: unread[1:]}
	}
	return inputs, nil
}

func readFile(p *command.Program, all *bounded.Configuration, name string) ([]byte, error) {
	if name == "-" {
		return all.ReadAll(p.Stdin)
	}
	return all.ReadFile(name)
}

func readDirectory(dir string) ([]spec.Input, error) {
	files, others, err := agent.DirectoryFiles(dir)
	switch {
	case err != nil:
		return nil, command.Unreadable(dir, err)
	case len(files) == 0:
		return nil, command.Invalid("%s: %s%s", dir, agent.NoFiles, command.When(len(others) > 0, ", but "+strings.Join(others[:min(len(others), 3)], ", ")))
	}
	var inputs []spec.Input
	var all bounded.Configuration
	for _, name := range files {
		data, err := all.ReadFile(name)
		if err != nil {
			return nil, command.Unreadable(name, err)
		}
		inputs = append(inputs, spec.Input{Name: name, Data: data})
	}
	return inputs, nil
}
