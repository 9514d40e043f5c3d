package accesscmd

import (
	"cmp"

	"grapevine/agent/operation"
	"grapevine/agent/service/blockservice"
	"grapevine/cli/internal/command"
)

var Block = command.Command{Name: "block", OnNode: true, Usage: "reject clients by their address for a time", Subcommands: []command.Command{
	{
		Name: "add", Usage: "block addresses or ranges on all nodes", ArgsUsage: "CLIENT [CLIENT...]",
		Description: "CLIENT is an address, or a range such as 198.51.100.0/24. Its requests receive 403, and its open streams are ended.\n" +
			"Probes, ACME challenges, the API and the cluster's port are not affected. An earlier block of the same CLIENT is replaced.\n" +
			"The command asks for confirmation if CLIENT includes a trusted proxy, or is wider than /8.",
		Flags: []command.Flag{
			{Name: "for", Usage: "end the block after `DURATION`, at most 720h (default 1h)"},
			{Name: "reason", Usage: "reason, a `TEXT` for the list and the history; clients don't see it"},
			command.WaitForAllFlag,
			command.YesFlag,
		},
		Changes: true,
		Run:     runBlockAdd,
	},
	{
		Name: "list", Usage: "list the blocks that have not ended",
		Run: runBlockList,
	},
	{
		Name: "remove", Usage: "end blocks early", ArgsUsage: "CLIENT [CLIENT...]",
		Description: "CLIENT is an address or a range as agent block list shows it.",
		Flags:       []command.Flag{command.WaitForAllFlag},
		Changes:     true,
		Run:         runBlockRemove,
	},
}}

func runBlockAdd(s *command.Session) error {
	wanted := blockservice.BlockRequest{Clients: s.Args().Slice(), For: s.String("for"), Reason: s.String("reason"), Confirm: s.Bool("yes")}
	err := changeBlocks(s, blockservice.AddBlocks, wanted)
	if command.ExitCode(err) != command.ExitConflict { // the operation's only conflict is a missing confirmation
		return err
	}
	if err := s.Confirm(err.Error() + ": block it anyway"); err != nil {
		return err
	}
	wanted.Confirm = true
	return changeBlocks(s, blockservice.AddBlocks, wanted)
}

func runBlockRemove(s *command.Session) error {
	return changeBlocks(s, blockservice.RemoveBlocks, blockservice.UnblockRequest{Clients: s.Args().Slice()})
}

func changeBlocks(s *command.Session, e operation.Endpoint, document any) error {
	r := s.WriteRequest(e, "agent block list", "agent block list")
	if e == blockservice.AddBlocks {
		r.Next = "agent block add --help"
	}
	var changed blockservice.BlocksChanged
	if err := s.Change(r, document, &changed); err != nil {
		return err
	}
	s.SayNotices(changed.Notices)
	what := command.Plural(len(changed.Clients), "client")
	if len(changed.Clients) == 1 {
		what = changed.Clients[0]
	}
	if changed.Until.IsZero() {
		s.Say("unblocked %s", what)
	} else {
		s.Say("blocked %s until %s", what, command.Clock(changed.Until))
	}
	if err := s.PrintResult(changed, changed.Clients...); err != nil {
		return err
	}
	return s.Receipt(changed.Rev, changed.Applied)
}

func runBlockList(s *command.Session) error {
	var list blockservice.BlockList
	if err := s.Get(blockservice.ListBlocks, &list); err != nil {
		return err
	}
	t := command.NewTable("CLIENT", "AGE", "LEFT", "UNTIL", "BY", "REASON")
	for _, b := range list.Blocks {
		t.Add(
			b.Client, command.Age(b.At, list.Now), command.FormatDuration(b.Until.Sub(list.Now)), command.Clock(b.Until), b.By, cmp.Or(b.Reason, "-"),
		)
	}
	return command.PrintTable(s, list.Blocks, t, "no blocks")
}
