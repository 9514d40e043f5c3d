package cli

import (
	urfave "github.com/urfave/cli/v2"

	"grapevine/cli/internal/command"
)

// tree returns all commands. Each call creates new ones, because urfave/cli stores parsed values in the flags.
func (p *program) tree() *urfave.Command {
	root := &urfave.Command{
		Name:  command.ProgramName,
		Usage: "an API gateway whose nodes gossip",
		Subcommands: []*urfave.Command{
			p.run(),
			p.proxy(),
			p.init(),
			p.announce(),
			p.instances(),
			{Name: "config", Usage: "read and change configuration", Subcommands: []*urfave.Command{
				command.WithNode(p.configGet()), command.WithNode(p.configSet()), command.WithNode(p.configDelete()), command.WithNode(p.configList()),
				command.WithNode(p.configWatch()), p.configValidate(), p.configImport(), command.WithNode(p.configDiff()), command.WithNode(p.configPlan()), command.WithNode(p.configApply()),
				command.WithNode(p.configExport()),
				command.WithNode(p.configEdit()), command.WithNode(p.configHistory()), command.WithNode(p.configRollback()), command.WithNode(p.configConfirm()),
			}},
			command.WithNode(&urfave.Command{Name: "routes", Usage: "show the live routes", Subcommands: []*urfave.Command{
				p.routesList(), p.routesExplain(), p.routesLint(),
			}}),
			command.WithNode(p.canary()),
			command.WithNode(p.maintenance()),
			p.clusters(),
			command.WithNode(p.status()),
			command.WithNode(p.events()),
			command.WithNode(p.top()),
			command.WithNode(p.tail()),
			command.WithNode(p.reload()),
			command.WithNode(p.members()),
			p.join(),
			p.leave(),
			p.forceLeave(),
			p.reachability(),
			p.raft(),
			p.snapshot(),
			p.token(),
			p.keyring(),
			p.alarms(),
			p.doctor(),
			command.WithNode(p.debug()),
			p.certs(),
			p.consumers(),
			p.sessions(),
			p.cache(),
			p.tls(),
			p.version(),
			p.completion(),
		},
	}
	command.Prepare(root)
	return root
}
