package routecmd

import (
	urfave "github.com/urfave/cli/v2"

	"grapevine/agent/api"
	"grapevine/cli/internal/command"
	"grapevine/internal/operation/endpoint"
)

func RoutesLint(p *command.Program) *urfave.Command {
	return &urfave.Command{
		Name: "lint", Usage: "list routes and clusters that work but are probably a mistake",
		Description: "For example, a route that never matches because of another one, or a cluster that no route uses. Exits with 0 even\n" +
			"if it finds some.",
		Action: p.InSession(runRoutesLint),
	}
}

func runRoutesLint(s *command.Session, c *urfave.Context) error {
	var lint api.Lint
	if err := s.Agent.Fetch(c.Context, command.Request{Endpoint: endpoint.LintRoutes}, &lint); err != nil {
		return err
	}
	if len(lint.Notices) == 0 && s.Out.Format == command.FormatTable {
		s.Say("no notices at revision %s", command.ShortRev(lint.Rev))
	}
	return command.PrintFaults(s.Out, lint.Notices)
}
