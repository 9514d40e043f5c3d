package command

import (
	"io"

	urfave "github.com/urfave/cli/v2"

	"grapevine/gateway"
)

// Program is one run of the binary, with its standard streams.
type Program struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Steps          []gateway.StepFactory
	// BuildVersion is the version of the program, and BuildSource names its commit.
	BuildVersion, BuildSource string
}

// InSession returns the Action of a command that runs in a session.
func (p *Program) InSession(run func(*Session, *urfave.Context) error) urfave.ActionFunc {
	return func(c *urfave.Context) error {
		s, err := newSession(c, p)
		if err != nil {
			return err
		}
		err = run(s, c)
		if place := s.Agent.Place; s.Agent.Changed.Load() && place.Other != "" {
			s.Say("notice: this changed the agent of this directory; for the other one, add --addr %s", place.Other)
		}
		return err
	}
}
