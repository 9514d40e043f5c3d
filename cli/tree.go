package cli

import (
	urfave "github.com/urfave/cli/v2"

	"grapevine/cli/internal/accesscmd"
	"grapevine/cli/internal/announcecmd"
	"grapevine/cli/internal/clustercmd"
	"grapevine/cli/internal/command"
	"grapevine/cli/internal/configcmd"
	"grapevine/cli/internal/nodecmd"
	"grapevine/cli/internal/routecmd"
	"grapevine/cli/internal/statuscmd"
)

// tree returns all commands. Each call creates new ones, because urfave/cli stores parsed values in the flags.
func tree(p *command.Program) *urfave.Command {
	root := &urfave.Command{
		Name:  command.ProgramName,
		Usage: "an API gateway whose nodes gossip",
		Subcommands: []*urfave.Command{
			nodecmd.Run(p),
			nodecmd.Proxy(p),
			nodecmd.Init(p),
			announcecmd.Announce(p),
			routecmd.Instances(p),
			{Name: "config", Usage: "read and change configuration", Subcommands: []*urfave.Command{
				command.WithNode(configcmd.Get(p)), command.WithNode(configcmd.Set(p)), command.WithNode(configcmd.Delete(p)), command.WithNode(configcmd.List(p)),
				command.WithNode(configcmd.Watch(p)), configcmd.Validate(p), configcmd.Import(p), command.WithNode(configcmd.Diff(p)), command.WithNode(configcmd.Plan(p)), command.WithNode(configcmd.Apply(p)),
				command.WithNode(configcmd.Export(p)),
				command.WithNode(configcmd.Edit(p)), command.WithNode(configcmd.History(p)), command.WithNode(configcmd.Rollback(p)), command.WithNode(configcmd.Confirm(p)),
			}},
			command.WithNode(&urfave.Command{Name: "routes", Usage: "show the live routes", Subcommands: []*urfave.Command{
				routecmd.RoutesList(p), routecmd.RoutesExplain(p), routecmd.RoutesLint(p),
			}}),
			command.WithNode(configcmd.Canary(p)),
			command.WithNode(routecmd.Maintenance(p)),
			routecmd.Clusters(p),
			command.WithNode(statuscmd.Status(p)),
			command.WithNode(statuscmd.Events(p)),
			command.WithNode(statuscmd.Top(p)),
			command.WithNode(statuscmd.Tail(p)),
			command.WithNode(configcmd.Reload(p)),
			command.WithNode(clustercmd.Members(p)),
			clustercmd.Join(p),
			clustercmd.Leave(p),
			clustercmd.ForceLeave(p),
			clustercmd.Reachability(p),
			clustercmd.Raft(p),
			configcmd.Snapshot(p),
			accesscmd.Token(p),
			clustercmd.Keyring(p),
			clustercmd.Alarms(p),
			statuscmd.Doctor(p),
			command.WithNode(statuscmd.Debug(p)),
			accesscmd.Certs(p),
			accesscmd.Consumers(p),
			accesscmd.Sessions(p),
			accesscmd.Block(p),
			routecmd.Cache(p),
			clustercmd.TLS(p),
			versionCommand(p),
			completion(p),
		},
	}
	command.Prepare(root)
	return root
}
