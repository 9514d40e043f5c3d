package announcecmd

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"syscall"

	urfave "github.com/urfave/cli/v2"

	"grapevine/announce"
	"grapevine/cli/internal/command"
	"grapevine/cli/internal/docker"
)

// announceContainers announces the labelled containers on this host. After SIGTERM or SIGINT,
// it drains the containers and returns. A second signal ends the program at once.
func announceContainers(c *urfave.Context, logger *slog.Logger) error {
	config, err := DockerConfig(c)
	if err != nil {
		return err
	}
	config.Announce.Logger = logger
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	context.AfterFunc(ctx, stop)
	return docker.Run(ctx, config)
}

// DockerConfig reads the flags of agent announce --docker.
func DockerConfig(c *urfave.Context) (docker.Config, error) {
	f := announceFlags{Context: c}
	for _, flag := range ownFlags { // without the global flags
		name := flag.Name
		if c.IsSet(name) && !slices.Contains([]string{"docker", "docker-network", "region", "drain", "token-file"}, name) {
			f.problem("--%s can't be combined with --docker: use labels of the container", name)
		}
	}
	if c.Args().Present() {
		f.problem("%q: --docker announces containers, and runs no command", c.Args().First())
	}
	secure, err := command.TLSSetting(c)
	if err != nil {
		return docker.Config{}, err
	}
	agent := Wrapping{announced: new(announcedPort), timeout: f.duration("timeout"), Config: announce.Config{
		Agent: c.String("addr"), TLS: secure, FindToken: f.token(), Region: c.String("region"), Drain: f.duration("drain"),
	}}
	return docker.Config{
		Engine: os.Getenv("DOCKER_HOST"), Network: c.String("docker-network"), Host: agent.hostOfAgent, Announce: agent.Config,
		InContainer: inContainer(),
	}, f.err()
}

// inContainer looks for the files that Docker and Podman create in each container.
func inContainer() bool {
	return slices.ContainsFunc([]string{"/.dockerenv", "/run/.containerenv"}, func(name string) bool {
		_, err := os.Stat(name)
		return err == nil
	})
}
