package accesscmd

import (
	"cmp"
	"errors"
	"net/url"

	urfave "github.com/urfave/cli/v2"

	"grapevine/agent/api"
	"grapevine/cli/internal/command"
	"grapevine/internal/feature/block/blockservice"
	"grapevine/internal/operation"
)

func Block(p *command.Program) *urfave.Command {
	return &urfave.Command{Name: "block", Usage: "reject clients by their address for a time", Subcommands: []*urfave.Command{
		command.WithNode(&urfave.Command{
			Name: "add", Usage: "block addresses or ranges on all nodes", ArgsUsage: "CLIENT [CLIENT...]",
			Description: "CLIENT is an address, or a range such as 198.51.100.0/24. Its requests receive 403, and its open streams are ended.\n" +
				"Probes, ACME challenges, the API and the cluster's port are not affected. An earlier block of the same CLIENT is replaced.\n" +
				"The command asks for confirmation if CLIENT includes a trusted proxy, or is wider than /8.",
			Flags: []urfave.Flag{
				&urfave.StringFlag{Name: "for", Usage: "end the block after `DURATION`, at most 720h (default 1h)"},
				&urfave.StringFlag{Name: "reason", Usage: "reason, a `TEXT` for the list and the history; clients don't see it"},
				command.WaitForAllFlag(),
				command.YesFlag(),
			},
			Category: command.ChangeCategory,
			Action:   p.InSession(runBlockAdd),
		}),
		command.WithNode(&urfave.Command{
			Name: "list", Usage: "list the blocks that have not ended",
			Action: p.InSession(runBlockList),
		}),
		command.WithNode(&urfave.Command{
			Name: "remove", Usage: "end blocks early", ArgsUsage: "CLIENT [CLIENT...]",
			Description: "CLIENT is an address or a range as agent block list shows it.",
			Flags:       []urfave.Flag{command.WaitForAllFlag()},
			Category:    command.ChangeCategory,
			Action:      p.InSession(runBlockRemove),
		}),
	}}
}

func runBlockAdd(s *command.Session, c *urfave.Context) error {
	wanted := blockservice.BlockRequest{Clients: c.Args().Slice(), For: c.String("for"), Reason: c.String("reason"), Confirm: c.Bool("yes")}
	err := changeBlocks(s, c, blockservice.AddBlocks, wanted)
	refusal, failed := errors.AsType[*command.Failure](err)
	if !failed || refusal.Code != command.ExitConflict { // the operation's only conflict is a missing confirmation
		return err
	}
	if err := s.Confirm(c.Context, refusal.Problem+": block it anyway"); err != nil {
		return err
	}
	wanted.Confirm = true
	return changeBlocks(s, c, blockservice.AddBlocks, wanted)
}

func runBlockRemove(s *command.Session, c *urfave.Context) error {
	return changeBlocks(s, c, blockservice.RemoveBlocks, blockservice.UnblockRequest{Clients: c.Args().Slice()})
}

func changeBlocks(s *command.Session, c *urfave.Context, e operation.Endpoint, document any) error {
	share, err := api.ParseShare(c.String("wait"))
	if err != nil {
		return command.UsageError("--wait %v", err)
	}
	r := command.Request{
		Endpoint: e, Query: url.Values{"wait": {share.String()}}, Waits: share != api.Nobody,
		Check: "agent block list", Next: "agent block list",
	}
	if e == blockservice.AddBlocks {
		r.Next = "agent block add --help"
	}
	var changed blockservice.BlocksChanged
	if err := s.Change(c.Context, r, document, &changed); err != nil {
		return err
	}
	s.SayFaults("notice", changed.Notices)
	what := command.Plural(len(changed.Clients), "client")
	if len(changed.Clients) == 1 {
		what = changed.Clients[0]
	}
	if changed.Until.IsZero() {
		s.Say("unblocked %s", what)
	} else {
		s.Say("blocked %s until %s", what, command.Clock(changed.Until))
	}
	if err := command.PrintSummary(s.Out, changed, changed.Clients, command.PrintNothing); err != nil {
		return err
	}
	return s.Receipt(changed.Rev, changed.Applied, share)
}

func runBlockList(s *command.Session, c *urfave.Context) error {
	var list blockservice.BlockList
	if err := s.Agent.Fetch(c.Context, command.Request{Endpoint: blockservice.ListBlocks}, &list); err != nil {
		return err
	}
	t := command.Table{Head: []string{"CLIENT", "AGE", "LEFT", "UNTIL", "BY", "REASON"}}
	for _, b := range list.Blocks {
		t.Rows = append(t.Rows, []string{
			b.Client, command.Age(b.At, list.Now), command.FormatDuration(b.Until.Sub(list.Now)), command.Clock(b.Until), b.By, cmp.Or(b.Reason, "-"),
		})
	}
	return command.PrintTable(s, list.Blocks, func(b blockservice.Block) string { return b.Client }, t, "no blocks")
}
