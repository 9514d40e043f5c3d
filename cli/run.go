package cli

import (
	"cmp"
	"os"
	"strconv"
	"strings"
	"time"

	urfave "github.com/urfave/cli/v2"

	"grapevine/agent"
	"grapevine/cli/internal/command"
	"grapevine/gateway/spec"
	"grapevine/internal/base/systemd"
)

func (p *program) run() *urfave.Command {
	return &urfave.Command{
		Name: "run", Usage: "run a node",
		Description: "Without flags, the node creates a new cluster, with the proxy on :8080, the API on a unix socket and on\n" +
			"127.0.0.1:8500, and data in ./grapevine-data. SIGHUP reloads the configuration files.\n" +
			"To add a node to a cluster, run \"agent token join\" on a node of the cluster, and pass the token to --join on the new\n" +
			"node. A node that is already a member needs no --join.\n" +
			"To start all nodes with the same flags instead, give each --bootstrap-expect 3, --join with all their addresses or one\n" +
			"DNS name, and --token-file with the same random secret, such as the output of \"openssl rand -hex 32\".\n" +
			"A flag takes precedence over its environment variable, for example AGENT_DATA_DIR for --data-dir, and the variable\n" +
			"over the file. An empty value counts as not set.\n" +
			"GRAPEVINE_HTTP1_LOOPS=off disables the event loops that serve busy HTTP/1.1 connections.",
		Flags: []urfave.Flag{
			&urfave.StringSliceFlag{Name: "config", Usage: "read `FILE`; may be repeated"},
			&urfave.StringFlag{Name: "config-dir", Usage: "read the .yaml, .yml and .json files in `DIRECTORY`"},
			&urfave.BoolFlag{Name: "keep-last-good", Usage: "if the files are rejected, start with the last accepted configuration"},
			&urfave.StringFlag{Name: "data-dir", Usage: "store data in `DIRECTORY`"},
			&urfave.StringFlag{Name: "node", Usage: "`NAME` of this node"},
			&urfave.StringFlag{Name: "region", Usage: "`NAME` of this node's region"},
			&urfave.StringSliceFlag{Name: "neighbor-region", Usage: "prefer destinations in the region `NAME` if this node's region has too few; may be repeated"},
			&urfave.StringFlag{Name: "http", Usage: "listen on `ADDRESS` for HTTP requests"},
			&urfave.StringFlag{Name: "https", Usage: "listen on `ADDRESS` for HTTPS requests"},
			&urfave.StringFlag{Name: "http3", Usage: "also listen on `ADDRESS` for HTTP/3, which uses UDP and the certificates of --https"},
			&urfave.StringSliceFlag{Name: "listener", Usage: "add the listener `NAME=URL` for the routes that name it, such as internal=http://127.0.0.1:9000, with http, https or unix; may be repeated"},
			&urfave.StringSliceFlag{Name: "listener-range", Usage: "open listeners from the store on `ADDRESSES:PORTS`, such as 10.0.0.0/24:8000-8099 or *:9000; may be repeated (default: none)"},
			&urfave.StringSliceFlag{Name: "cert", Usage: "certificate `FILE` for --https, with its intermediate certificates, or a directory of certificates and keys; may be repeated"},
			&urfave.StringSliceFlag{Name: "key", Usage: "private key `FILE`, unless --cert contains the key; one for each --cert, in the same order"},
			&urfave.StringFlag{Name: "password-file", Usage: "read the password of encrypted keys and PKCS#12 files of --cert and --admin-cert from `FILE`"},
			&urfave.StringFlag{Name: "acme-dns-command", Usage: "run the program `FILE` to change DNS records, if gateway/config/acme has the challenge dns"},
			&urfave.StringSliceFlag{Name: "discovery-dns", Usage: "ask the DNS server at `ADDRESS` for the SRV records that clusters discover; may be repeated; off: leave them to other nodes (default: the servers in /etc/resolv.conf)"},
			&urfave.BoolFlag{Name: "kubernetes-controller", Usage: "generate routes from Ingress and Gateway API resources; one of the nodes with this flag does it at a time"},
			&urfave.StringSliceFlag{Name: "kubernetes-addresses", Usage: "give each Gateway an address from `CIDR`, and open listeners from the store on these addresses; may be repeated"},
			&urfave.StringSliceFlag{Name: "kubernetes-publish", Usage: "write the IP address or host name `ADDRESS` to the status of Ingresses; may be repeated"},
			&urfave.StringFlag{Name: "kubernetes-publish-service", Usage: "write the load balancer addresses of the Service `NAMESPACE/NAME` to the status of Ingresses; NAME alone is in the namespace of this node"},
			&urfave.StringSliceFlag{Name: "static-root", Usage: "allow routes in the store to serve the files below `DIRECTORY`; may be repeated (default: only routes in this node's configuration files can serve files)"},
			&urfave.StringSliceFlag{Name: "socket-root", Usage: "allow routes in the store and announced services to use the unix sockets below `DIRECTORY`; may be repeated (default: only this node's configuration files can name sockets)"},
			&urfave.StringFlag{Name: "admin", Usage: "listen on `ADDRESS` for requests to the API; addresses other than loopback use TLS, and require tokens or client certificates"},
			&urfave.StringFlag{Name: "admin-cert", Usage: "certificate `FILE` for an --admin address other than loopback (default: the node's certificate, issued by the cluster)"},
			&urfave.StringFlag{Name: "admin-key", Usage: "private key `FILE`, unless --admin-cert contains the key"},
			&urfave.StringFlag{Name: "admin-client-ca", Usage: "accept client certificates instead of tokens, if the certificate authority in `FILE` has issued them"},
			&urfave.StringFlag{Name: "socket", Usage: "listen on the unix socket `PATH` for requests to the API"},
			&urfave.StringFlag{Name: "gossip", Usage: "listen on `ADDRESS` for other nodes, with TCP and UDP"},
			&urfave.StringFlag{Name: "advertise", Usage: "`ADDRESS` at which other nodes can reach this node"},
			&urfave.StringSliceFlag{Name: "join", Usage: "join a cluster with `TOKEN`, or with a comma-separated list of node addresses and --token-file"},
			&urfave.StringFlag{Name: "token-file", Usage: "read the join token, or the secret for --bootstrap-expect, from `FILE`"},
			&urfave.StringFlag{Name: "bootstrap-expect", Usage: "form one cluster when `NUMBER` new nodes run at the addresses of --join, or join the one that exists there"},
			&urfave.StringFlag{Name: "keep-secret", Usage: "read the secret for --bootstrap-expect from `PLACE`, and generate it if there is none; file:PATH, or kubernetes:NAME for a Secret"},
			&urfave.StringFlag{Name: "keep-edge-token", Usage: "with --bootstrap-expect, keep a join token for edges in `PLACE`; it is valid for 24 hours, and replaced after 8"},
			&urfave.StringFlag{Name: "voter", Usage: "whether the node votes; `WHEN` is auto (the cluster decides), yes or no"},
			&urfave.BoolFlag{Name: "adopt", Usage: "discard this node's own cluster and its keys when joining another one"},
			&urfave.BoolFlag{Name: "leave-on-stop", Usage: "leave the cluster when stopping, so that this node does not count as failed; only for edges"},
			&urfave.BoolFlag{Name: "insecure", Usage: "connect to other nodes without TLS; on loopback only"},
			&urfave.StringFlag{Name: "metrics", Usage: "also serve metrics on `ADDRESS`"},
			&urfave.StringFlag{Name: "cache-size", Usage: "use `SIZE` of memory for the responses of routes with a cache (default: 256MiB, at most a quarter of this node's memory)"},
			&urfave.StringFlag{Name: "max-metric-ids", Usage: "give `N` routes and N clusters metrics of their own; the rest share the label (other) (default: 10000)"},
			&urfave.BoolFlag{Name: "dev", Usage: "keep everything in memory"},
			&urfave.BoolFlag{Name: "no-gateway", Usage: "run without a proxy, for hosts of announced services; joins as an edge"},
			&urfave.StringFlag{Name: "grace", Usage: "when stopping, fail /ready but accept requests for `DURATION` (default 5s under a service manager, else 0s)"},
			&urfave.StringFlag{Name: "max-store-size", Usage: "maximum `SIZE` of all keys and values of the cluster, for example 200MB (default: a quarter of this node's memory)"},
		},
		Action: p.runRun,
	}
}

func (p *program) runRun(c *urfave.Context) error {
	if err := command.NoOutput(c); err != nil {
		return err
	}
	config, err := agentConfig(c)
	if err != nil {
		return err
	}
	config.AccessLog = p.stdout
	config.Notices = p.strayVariables(os.Environ())
	return p.runAgent(c, config)
}

// runAgent runs an agent until the command is stopped.
func (p *program) runAgent(c *urfave.Context, config agent.Config) (err error) {
	config.Steps, config.Managed = p.steps, p.managed()
	config.LogTerminal = command.IsTerminal(p.stderr)
	config.LogColour = command.StyleFor(p.stderr, c.Bool("no-color")).Colour
	if config.Manager, err = systemd.FromEnvironment(); err != nil {
		return err
	}
	defer reapOrphans(nil)()
	agent.LimitMemory()
	return agent.Run(c.Context, config, p.stderr)
}

// agentConfig reads each setting from its flag or environment variable. Settings that are not set stay empty, so
// that the file or the agent's default applies.
func agentConfig(c *urfave.Context) (agent.Config, error) {
	dev, err := boolSetting(c, "dev")
	if err != nil {
		return agent.Config{}, err
	}
	files, dir, err := configFiles(c)
	if err != nil {
		return agent.Config{}, err
	}
	bare, err := boolSetting(c, "no-gateway")
	if err != nil {
		return agent.Config{}, err
	}
	config := agent.Config{
		ConfigFiles: files,
		ConfigDir:   dir,
		DataDir:     setting(c, "data-dir"),
		Node:        setting(c, "node"),
		Region:      setting(c, "region"),
		HTTP:        setting(c, "http"),
		HTTPS:       setting(c, "https"),
		HTTP3:       setting(c, "http3"),

		ACMEDNSCommand: setting(c, "acme-dns-command"),
		StaticRoots:    filesSetting(c, "static-root"),
		SocketRoots:    filesSetting(c, "socket-root"),
		Admin:          setting(c, "admin"),
		Socket:         setting(c, "socket"),
		Gossip:         setting(c, "gossip"),
		Metrics:        setting(c, "metrics"),
		Dev:            dev,
		NoGateway:      bare,
		Version:        thisBuild().Version,
		Build:          thisBuild().source(),
	}
	config.Listeners, config.ListenerRanges = filesSetting(c, "listener"), filesSetting(c, "listener-range")
	config.AdminClientCA = setting(c, "admin-client-ca")
	config.DiscoveryDNS = commaWords(strings.Join(filesSetting(c, "discovery-dns"), ","))
	config.KubernetesAddresses = commaWords(strings.Join(filesSetting(c, "kubernetes-addresses"), ","))
	config.KubernetesPublish = commaWords(strings.Join(filesSetting(c, "kubernetes-publish"), ","))
	config.KubernetesPublishService = setting(c, "kubernetes-publish-service")
	if config.KubernetesController, err = boolSetting(c, "kubernetes-controller"); err != nil {
		return agent.Config{}, err
	}
	config.NeighborRegions = commaWords(strings.Join(filesSetting(c, "neighbor-region"), ","))
	if config.Certificates, config.AdminCertificate, err = certificateSettings(c); err != nil {
		return agent.Config{}, err
	}
	if config.KeepLastGood, err = boolSetting(c, "keep-last-good"); err != nil {
		return agent.Config{}, err
	}
	if config.MaxStoreSize, err = storeSizeSetting(c); err != nil {
		return agent.Config{}, err
	}
	if text := setting(c, "cache-size"); text != "" {
		var size spec.Size
		if err := size.UnmarshalText([]byte(text)); err != nil || size < spec.MinCacheSize || size > spec.MaxCacheSize {
			return agent.Config{}, command.UsageError("--cache-size %q: not a size from %s to %s", text, spec.MinCacheSize, spec.MaxCacheSize)
		}
		config.CacheSize = int64(size)
	}
	if text := setting(c, "max-metric-ids"); text != "" {
		if config.MaxMetricIDs, err = strconv.Atoi(text); err != nil || config.MaxMetricIDs < 1 || config.MaxMetricIDs > 1e6 {
			return agent.Config{}, command.UsageError("--max-metric-ids %q: not a number from 1 to 1000000", text)
		}
	}
	if config.Grace, err = graceSetting(c); err != nil {
		return agent.Config{}, err
	}
	err = clusterConfig(c, &config)
	return config, err
}

// maxGrace is the same limit as in the static file.
const maxGrace = 24 * time.Hour

// graceSetting returns 0 if --grace is not set, and a negative value if it is set to 0.
func graceSetting(c *urfave.Context) (time.Duration, error) {
	text := setting(c, "grace")
	if text == "" {
		return 0, nil
	}
	grace, err := time.ParseDuration(text)
	switch {
	case err != nil || grace < 0 || grace > maxGrace:
		return 0, command.UsageError("--grace %q: not a duration from 0s to 24h, like 5s", text)
	case grace == 0:
		return -1, nil
	}
	return grace, nil
}

// storeSizeSetting returns --max-store-size in bytes, or 0 if it is not set.
func storeSizeSetting(c *urfave.Context) (int64, error) {
	const least = 1 << 20
	text := setting(c, "max-store-size")
	if text == "" {
		return 0, nil
	}
	var size spec.Size
	if err := size.UnmarshalText([]byte(text)); err != nil {
		return 0, command.UsageError("--max-store-size %q: %v", text, err)
	}
	if size < least || size > agent.MaxStoreSize {
		return 0, command.UsageError("--max-store-size %q: not from %s to %s", text, spec.Size(least), spec.Size(agent.MaxStoreSize))
	}
	return int64(size), nil
}

// setting returns the value of a flag or of its environment variable, or "" if neither is set.
func setting(c *urfave.Context, flag string) string {
	return cmp.Or(c.String(flag), os.Getenv(command.EnvVariable(flag)))
}

func boolSetting(c *urfave.Context, flag string) (bool, error) {
	text := os.Getenv(command.EnvVariable(flag))
	if c.IsSet(flag) || text == "" {
		return c.Bool(flag), nil
	}
	on, err := strconv.ParseBool(text)
	if err != nil {
		return false, command.UsageError("%s=%q: neither true nor false", command.EnvVariable(flag), text)
	}
	return on, nil
}

// configFiles returns the configuration files or their directory. If either flag is set, both environment
// variables are ignored.
func configFiles(c *urfave.Context) (files []string, dir string, err error) {
	files, dir = c.StringSlice("config"), c.String("config-dir")
	names := "--config and --config-dir"
	if len(files) == 0 && dir == "" {
		names = "AGENT_CONFIG and AGENT_CONFIG_DIR"
		dir = os.Getenv("AGENT_CONFIG_DIR")
		if file := os.Getenv("AGENT_CONFIG"); file != "" {
			files = []string{file}
		}
	}
	if len(files) > 0 && dir != "" {
		return nil, "", command.UsageError("%s: give files or a directory, not both", names)
	}
	return files, dir, nil
}
