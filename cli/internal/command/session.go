package command

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	urfave "github.com/urfave/cli/v2"

	"grapevine/agent/apitoken"
	"grapevine/agent/nodeauth"
	"grapevine/agent/operation"
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/base/reach"
	"grapevine/internal/base/userinput"
)

// Session has what most commands need: the command line, the client of the agent, and the output for data.
type Session struct {
	*Program
	*commandLine
	Agent *Client
	Out   Output
	Quiet bool
	Share operation.Share // of the flag --wait, if the command has it

	// Previewed has the notices that were printed before a write. SayNotices doesn't repeat them.
	Previewed []spec.Fault
	// Variables hides the values of variables in what the agent says about files. It may be nil.
	Variables *strings.Replacer
}

// commandLine has the flags, the arguments, and the Context that a signal ends.
type commandLine = urfave.Context

// newSession returns the session that the global flags describe.
func newSession(c *urfave.Context, p *Program, declared Command) (*Session, error) {
	format, formats := c.String("output"), slices.Concat(Formats, declared.Formats)
	if !slices.Contains(formats, format) {
		return nil, UsageError("--output %q: not one of %s%s", format, strings.Join(formats, ", "), spec.DidYouMean(format, slices.Values(formats)))
	}
	timeout, err := time.ParseDuration(c.String("timeout"))
	if err != nil || timeout <= 0 {
		return nil, UsageError("--timeout %q: not a duration above zero, like 10s or 1m%s", c.String("timeout"), userinput.DaysHint(c.String("timeout")))
	}
	place, err := Locate(c.String("addr"), c.String("api-token-file")+c.String("ca-file")+c.String("cert-file") != "")
	if err != nil {
		return nil, err
	}
	s := &Session{
		Program:     p,
		commandLine: c,
		Agent:       NewClient(place, timeout),
		Out:         Output{Writer: p.Stdout, Format: format, Style: StyleFor(p.Stdout, c.Bool("no-color"))},
		Quiet:       c.Bool("quiet"),
	}
	s.Agent.node, s.Agent.isDefaultTimeout = c.String("node"), !c.IsSet("timeout")
	s.Agent.caFile = c.String("ca-file")
	if s.Agent.HTTP.Transport.(*http.Transport).TLSClientConfig, err = TLSSetting(c); err != nil {
		return nil, err
	}
	if s.Agent.Token, err = readToken(c.String("api-token-file")); err != nil {
		return nil, err
	}
	if c.Bool("verbose") {
		s.Agent.trace = p.Stderr
	}
	if declared.HasFlag("wait") {
		if s.Share, err = operation.ParseShare(c.String("wait")); err != nil {
			return nil, UsageError("--wait %v", err)
		}
	}
	return s, nil
}

// Arg returns the first argument, or "".
func (s *Session) Arg() string { return s.Args().First() }

// Say prints a message to stderr, unless --quiet is set. Only format can contain line breaks.
func (s *Session) Say(format string, values ...any) {
	if !s.Quiet {
		fmt.Fprintf(s.Stderr, format+"\n", printableValues(values)...)
	}
}

// printableValues escapes the texts among the arguments of a format.
func printableValues(values []any) []any {
	escaped := slices.Clone(values)
	for i, value := range values {
		if _, isError := value.(error); isError || reflect.ValueOf(value).Kind() == reflect.String {
			escaped[i] = Printable(fmt.Sprint(value))
		} else if s, is := value.(fmt.Stringer); is {
			escaped[i] = Printable(s.String())
		}
	}
	return escaped
}

// Confirm asks for confirmation before a destructive change, unless --yes is set. Without a terminal, it returns an error.
func (s *Session) Confirm(prompt string) error {
	if s.Bool("yes") {
		return nil
	}
	if !s.CanAsk() {
		return Fail(ExitRefused, "%s? Refused without --yes, because there is no terminal to confirm on", prompt)
	}
	fmt.Fprintf(s.Stderr, "%s? [y/N] ", Printable(prompt))
	answer := make(chan string, 1) // reading can't be cancelled, and may outlive the prompt
	go func() { answer <- readWord(s.Stdin) }()
	select {
	case <-s.Done():
		return context.Cause(s.Context)
	case word := <-answer:
		if !slices.Contains([]string{"y", "yes"}, strings.ToLower(word)) {
			return Fail(ExitRefused, "%s? Not confirmed", prompt)
		}
		return nil
	}
}

// CanAsk reports whether there is a terminal to ask on.
func (s *Session) CanAsk() bool { return IsTerminal(s.Stdin) && IsTerminal(s.Stderr) }

// readWord returns the first word of the next line, or "" at the end of the input.
func readWord(r io.Reader) (word string) {
	fmt.Fscanln(r, &word)
	return word
}

// Locate finds the agent that --addr names, or the local one if it is empty.
func Locate(address string, hasCredentials bool) (reach.Address, error) {
	p, err := reach.LocateFor("--addr", address, hasCredentials)
	if err != nil {
		return p, UsageError("%s", err)
	}
	return p, nil
}

// readToken returns the token in a file, or "" without a file.
func readToken(name string) (string, error) {
	if name == "" {
		return "", nil
	}
	data, err := userinput.ReadFile(name, userinput.Credential)
	if err != nil {
		return "", UsageError("--api-token-file: %s", nodeauth.WithoutSecret(err.Error()))
	}
	token := userinput.SecretText(data)
	if _, ok := apitoken.NameIn(token); !ok || strings.ContainsAny(token, " \t\r\n") {
		return "", UsageError("--api-token-file %q: contains no token: it must have the output of agent token create, and nothing else", name)
	}
	return token, nil
}

// Program is one run of the binary, with its standard streams.
type Program struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Steps          []gateway.StepFactory
	Commands       Command // the root of all commands
	// BuildVersion is the version of the program, and BuildSource names its commit.
	BuildVersion, BuildSource string
}

// Run executes a command, in a session if it needs one.
func (p *Program) Run(c Command, line *urfave.Context) error {
	if c.RunAlone != nil {
		if line.IsSet("output") {
			return UsageError("%s: --output %s: this command does not support --output", c.Name, line.String("output"))
		}
		if err := refusePlanned(c); err != nil {
			return err
		}
		return c.RunAlone(p, line)
	}
	s, err := newSession(line, p, c)
	if err != nil {
		return err
	}
	err = s.explainWait(c.Run(s))
	if place := s.Agent.AgentAddress; s.Agent.Changed.Load() && place.Other != "" {
		s.Say("notice: this changed the agent of this directory; for the other one, add --addr %s", place.Other)
	}
	if _, isOutput := err.(*fs.PathError); isOutput && s.Agent.Changed.Load() {
		return &Failure{Code: ExitFailure, Problem: err.Error(), Outcome: Written, Cause: err}
	}
	return err
}

// Masked returns a fault without the values of Variables.
func (s *Session) Masked(f spec.Fault) spec.Fault {
	if s.Variables != nil {
		f.Value, f.Problem = s.Variables.Replace(f.Value), s.Variables.Replace(f.Problem)
	}
	return f
}
