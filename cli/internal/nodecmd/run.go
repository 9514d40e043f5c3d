// Package nodecmd has the commands that run a node or write its first file: run, restart, proxy and init.
package nodecmd

import (
	"fmt"
	"os"
	"slices"

	urfave "github.com/urfave/cli/v2"

	"grapevine/agent"
	"grapevine/cli/internal/command"
	"grapevine/gateway/certs"
	"grapevine/gateway/restart"
	"grapevine/internal/base/systemd"
)

var Run = command.Command{
	Name: "run", Usage: "run a node, with its dashboard at http://127.0.0.1:8500/ui/",
	Description: "Without flags, the node creates a new cluster, with the proxy on :8080, the API on a unix socket and on\n" +
		"127.0.0.1:8500, and data in ./grapevine-data. SIGHUP reloads the configuration files.\n" +
		"To add a host, start the first node with --gossip 0.0.0.0:7946, and run \"agent token join\" there. Then run\n" +
		"\"agent run --gossip 0.0.0.0:7946 --join TOKEN\" on the new host. A node that is already a member needs no --join.\n" +
		"To start all nodes with the same flags instead, give each that address, --bootstrap-expect 3, --join with all their\n" +
		"addresses or one DNS name, and --token-file with the same random secret, such as the output of \"openssl rand -hex 32\".\n" +
		"A flag takes precedence over its environment variable, for example AGENT_DATA_DIR for --data-dir, and the variable\n" +
		"over the file. An empty value counts as not set.\n" +
		"GRAPEVINE_HTTP1_LOOPS=off disables the event loops that serve busy HTTP/1.1 connections.",
	Flags:    runFlags(),
	RunAlone: runRun,
}

func runFlags() (flags []command.Flag) {
	for _, f := range new(runSettings).flags() {
		flags = append(flags, f.Flag)
	}
	return flags
}

func runRun(p *command.Program, c *urfave.Context) error {
	var check bool
	if err := checkFlag(&check).read(c); err != nil {
		return err
	}
	if check {
		return runCheck(p, c)
	}
	config, err := configWithNotices(c)
	if err != nil {
		return err
	}
	config.AccessLog = p.Stdout
	return runAgent(p, c, config)
}

func configWithNotices(c *urfave.Context) (agent.Config, error) {
	config, err := AgentConfig(c)
	config.Notices = slices.Concat(strayVariables(os.Environ()), overriddenVariables(c), ignoredConsulVariables())
	return config, err
}

// runCheck has one exit code for all faults, whichever a start would have.
func runCheck(p *command.Program, c *urfave.Context) error {
	config, err := configWithNotices(c)
	if err == nil {
		config.Steps = p.Steps
		err = agent.CheckStart(config, p.Stderr)
	}
	if err != nil {
		failure := command.AsFailure(err)
		failure.Code = command.ExitInvalid
		return failure
	}
	fmt.Fprintln(p.Stderr, "the check has passed")
	return restart.AnswerCheck(p.BuildVersion)
}

// runAgent runs an agent until the command is stopped.
func runAgent(p *command.Program, c *urfave.Context, config agent.Config) (err error) {
	config.Steps, config.Managed, config.Version, config.Build = p.Steps, managed(p), p.BuildVersion, p.BuildSource
	config.LogTerminal = command.IsTerminal(p.Stderr)
	config.LogColour = command.StyleFor(p.Stderr, c.Bool("no-color")).Colour
	if config.Manager, err = systemd.FromEnvironment(); err != nil {
		return err
	}
	if config.Process, err = restart.Current(p.BuildVersion, config.Manager); err != nil {
		return err
	}
	defer command.ReapOrphans(nil)()
	agent.LimitMemory()
	config.ProtectMemory = true
	return agent.Run(c.Context, config, p.Stderr)
}

// certificateLocations pairs each --cert with its --key.
func certificateLocations(files, keys []string, passwordFile string) (locations []certs.Location, err error) {
	if len(keys) > 0 && len(keys) != len(files) {
		return nil, command.UsageError("--cert is given %d times and --key %d times: give a --key for each --cert, in the same order; "+
			"if a --cert contains its key, repeat it as --key", len(files), len(keys))
	}
	for i, file := range files {
		location := certs.Location{Cert: file}
		if len(keys) > 0 {
			location.Key = keys[i]
		} else if info, err := os.Stat(file); err == nil && info.IsDir() {
			location = certs.Location{Directory: file}
		}
		location.PasswordFile = passwordFile
		locations = append(locations, location)
	}
	return locations, nil
}
