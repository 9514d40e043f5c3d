package nodecmd

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	urfave "github.com/urfave/cli/v2"

	"grapevine/agent"
	"grapevine/agent/nodeauth"
	"grapevine/cli/internal/command"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
)

// runSettings are the values of the flags of agent run. Those that are not set stay empty, so that the file or the agent's default
// applies.
type runSettings struct {
	agent.Config
	certFiles, keyFiles []string
}

// runFlag is a flag, with the function that reads it or else its environment variable.
type runFlag struct {
	command.Flag
	read func(*urfave.Context) error
}

// flags returns the flags of agent run, which set the fields of s.
func (s *runSettings) flags() []runFlag {
	return []runFlag{
		{command.Flag{Name: "config", Repeated: true, Aliases: []string{"f", "file"}, Usage: "read `PATH`: a file, or the .yaml, .yml and .json files in a directory; may be repeated"}, s.readFiles},
		{command.Flag{Name: "config-dir", Usage: "read the .yaml, .yml and .json files in `DIRECTORY`"}, s.readFiles},
		checkFlag(new(bool)), // runRun reads it before all others
		boolFlag("keep-last-good", &s.KeepLastGood, "if the files are rejected, start with the last accepted configuration"),
		textFlag("data-dir", &s.DataDir, "store data in `DIRECTORY`"),
		textFlag("access-log", &s.AccessLogFile, "turn the access log on, and append it to `FILE`, which is created again when it has been moved (default: standard output, if gateway/config/logging turns it on)"),
		textFlag("node", &s.Node, "`NAME` of this node"),
		textFlag("region", &s.Region, "`NAME` of this node's region"),
		wordsFlag("neighbor-region", &s.NeighborRegions, "prefer destinations in the region `NAME` if this node's region has too few; may be repeated"),
		textFlag("http", &s.HTTP, "listen on `ADDRESS` for HTTP requests"),
		textFlag("https", &s.HTTPS, "listen on `ADDRESS` for HTTPS requests"),
		textFlag("http3", &s.HTTP3, "also listen on `ADDRESS` for HTTP/3, which uses UDP and the certificates of --https"),
		listFlag("listener", &s.Listeners, "add the listener `NAME=URL` for the routes that name it, such as internal=http://127.0.0.1:9000, with http, https or unix; may be repeated"),
		listFlag("listener-range", &s.ListenerRanges, "open listeners from the store on `ADDRESSES:PORTS`, such as 10.0.0.0/24:8000-8099 or *:9000; may be repeated (default: none)"),
		listFlag("cert", &s.certFiles, "certificate `FILE` for --https, with its intermediate certificates, or a directory of certificates and keys; may be repeated"),
		listFlag("key", &s.keyFiles, "private key `FILE`, unless --cert contains the key; one for each --cert, in the same order"),
		textFlag("password-file", &s.AdminCertificate.PasswordFile, "read the password of encrypted keys and PKCS#12 files of --cert and --admin-cert from `FILE`"),
		textFlag("acme-dns-command", &s.ACMEDNSCommand, "run the program `FILE` to change DNS records, if gateway/config/acme has the challenge dns"),
		wordsFlag("discovery-dns", &s.DiscoveryDNS, "ask the DNS server at `ADDRESS` for the SRV records that clusters discover; may be repeated; off: leave them to other nodes (default: the servers in /etc/resolv.conf)"),
		boolFlag("kubernetes-controller", &s.KubernetesController, "generate routes from Ingress and Gateway API resources; one of the nodes with this flag does it at a time"),
		textFlag("kubernetes-controller-name", &s.KubernetesControllerName, "serve the IngressClasses and GatewayClasses whose controller is `NAME`; give all nodes the same (default: grapevine.example/gateway)"),
		wordsFlag("kubernetes-addresses", &s.KubernetesAddresses, "give each Gateway an address from `CIDR`, and open listeners from the store on these addresses; may be repeated"),
		wordsFlag("kubernetes-publish", &s.KubernetesPublish, "write the IP address or host name `ADDRESS` to the status of Ingresses; may be repeated"),
		textFlag("kubernetes-publish-service", &s.KubernetesPublishService, "write the addresses of the Service `NAMESPACE/NAME` to the status of Ingresses; NAME alone is in the namespace of this node"),
		listFlag("static-root", &s.StaticRoots, "allow routes in the store to serve the files below `DIRECTORY`; may be repeated (default: only routes in this node's configuration files can serve files)"),
		listFlag("socket-root", &s.SocketRoots, "allow routes in the store and announced services to use the unix sockets below `DIRECTORY`; may be repeated (default: only this node's configuration files can name sockets)"),
		textFlag("admin", &s.Admin, "listen on `ADDRESS` for requests to the API; users who may not open --socket need tokens; addresses other than loopback use TLS, and always require tokens or client certificates"),
		textFlag("admin-cert", &s.AdminCertificate.Cert, "certificate `FILE` for an --admin address other than loopback (default: the node's certificate, issued by the cluster)"),
		textFlag("admin-key", &s.AdminCertificate.Key, "private key `FILE`, unless --admin-cert contains the key"),
		textFlag("admin-client-ca", &s.AdminClientCA, "accept client certificates instead of tokens, if the certificate authority in `FILE` has issued them"),
		textFlag("socket", &s.Socket, "listen on the unix socket `PATH` for requests to the API"),
		textFlag("gossip", &s.Gossip, "listen on `ADDRESS` for other nodes, with TCP and UDP"),
		textFlag("advertise", &s.Advertise, "`ADDRESS` at which other nodes can reach this node"),
		wordsFlag("join", &s.Join, "join a cluster with `TOKEN`, or with a comma-separated list of node addresses and --token-file"),
		textFlag("token-file", &s.TokenFile, "read the join token, or the secret for --bootstrap-expect, from `FILE`"),
		parsedFlag("bootstrap-expect", &s.BootstrapExpect, parseNodes, "form one cluster when `NUMBER` new nodes run at the addresses of --join, or join the one that exists there"),
		textFlag("keep-secret", &s.KeepSecret, "read the secret for --bootstrap-expect from `PLACE`, and generate it if there is none; file:PATH, or kubernetes:NAME for a Secret"),
		textFlag("keep-edge-token", &s.KeepEdgeToken, "with --bootstrap-expect, keep a join token for edges in `PLACE`; it is valid for 24 hours, and replaced after 8"),
		boolFlag("read-only-edges", &s.ReadOnlyEdges, "with --keep-edge-token, keep a token for edges that other nodes let change nothing; give it to all voters"),
		textFlag("voter", &s.Voter, "whether the node votes; `WHEN` is auto (the cluster decides), yes or no"),
		boolFlag("adopt", &s.Adopt, "discard this node's own cluster and its keys when joining another one; its counts of quotas are kept"),
		boolFlag("leave-on-stop", &s.LeaveOnStop, "leave the cluster when stopping, so that this node does not count as failed; only for edges"),
		boolFlag("insecure", &s.Insecure, "connect to other nodes without TLS; on loopback only"),
		textFlag("metrics", &s.Metrics, "also serve /metrics and /targets on `ADDRESS`"),
		parsedFlag("cache-size", &s.CacheSize, parseCacheSize, "use `SIZE` of memory for the responses of routes with a cache (default: 256MiB, at most a quarter of this node's memory)"),
		parsedFlag("max-metric-ids", &s.MaxMetricIDs, parseMetricIDs, "give `N` routes and N clusters metrics of their own; the rest share the label (other) (default: 10000)"),
		boolFlag("dev", &s.Dev, "keep everything in memory"),
		boolFlag("no-gateway", &s.NoGateway, "run without a proxy, for hosts of announced services; joins as an edge"),
		parsedFlag("grace", &s.Grace, parseGrace, "when stopping, fail /ready but accept requests for `DURATION` (default 5s under a service manager, else 0s)"),
		parsedFlag("stop-timeout", &s.Drain, parseStopTimeout, "after the grace period, wait up to `DURATION` for requests in progress (default 30s)"),
		parsedFlag("max-store-size", &s.MaxStoreSize, parseStoreSize, "maximum `SIZE` of all keys and values of the cluster, for example 200MB (default: a quarter of this node's memory)"),
	}
}

// AgentConfig reads all flags of agent run. The agent checks most of their combinations.
func AgentConfig(c *urfave.Context) (_ agent.Config, err error) {
	var s runSettings
	for _, f := range s.flags() {
		if err := f.read(c); err != nil {
			return agent.Config{}, err
		}
	}
	for _, part := range s.Join {
		if !strings.HasPrefix(part, nodeauth.TokenPrefix) && !isHostPort(part) {
			return agent.Config{}, command.UsageError("--join %q: neither a join token nor host:port", nodeauth.WithoutSecret(part))
		}
	}
	admin := s.AdminCertificate
	s.Certificates, err = certificateLocations(s.certFiles, s.keyFiles, admin.PasswordFile)
	if err == nil && admin.PasswordFile != "" && admin.Cert == "" && len(s.Certificates) == 0 {
		err = command.UsageError("--password-file needs --cert or --admin-cert: for certificates in a configuration file, set passwordFile in their entry")
	}
	return s.Config, err
}

func checkFlag(to *bool) runFlag {
	return boolFlag("check", to, "only check flags, variables, files and certificates, and exit with 0 or 3; changes nothing, so the node may be running")
}

func textFlag(name string, to *string, usage string) runFlag {
	return parsedFlag(name, to, func(text string) (string, error) { return text, nil }, usage)
}

// parsedFlag calls parse only if the flag or its variable is set.
func parsedFlag[T any](name string, to *T, parse func(string) (T, error), usage string) runFlag {
	return runFlag{command.Flag{Name: name, Usage: usage}, func(c *urfave.Context) (err error) {
		text := cmp.Or(c.String(name), os.Getenv(command.EnvVariable(name)))
		if text == "" {
			return nil
		}
		if *to, err = parse(text); err != nil {
			return command.UsageError("--%s %q: %v", name, text, err)
		}
		return nil
	}}
}

func boolFlag(name string, to *bool, usage string) runFlag {
	return runFlag{command.Flag{Name: name, Usage: usage}, func(c *urfave.Context) (err error) {
		text := os.Getenv(command.EnvVariable(name))
		if c.IsSet(name) || text == "" {
			*to = c.Bool(name)
		} else if *to, err = strconv.ParseBool(text); err != nil {
			return command.UsageError("%s=%q: neither true nor false", command.EnvVariable(name), text)
		}
		return nil
	}}
}

// listFlag may be repeated. Its variable separates the values by commas.
func listFlag(name string, to *[]string, usage string) runFlag {
	return repeatedFlag(name, to, usage, func(values ...string) []string {
		return slices.DeleteFunc(values, func(value string) bool { return value == "" })
	})
}

// wordsFlag is like listFlag, and also splits the values of the flag at commas.
func wordsFlag(name string, to *[]string, usage string) runFlag {
	return repeatedFlag(name, to, usage, commaWords)
}

func repeatedFlag(name string, to *[]string, usage string, split func(...string) []string) runFlag {
	return runFlag{command.Flag{Name: name, Repeated: true, Usage: usage}, func(c *urfave.Context) error {
		*to = split(c.StringSlice(name)...)
		if len(*to) == 0 {
			*to = commaWords(os.Getenv(command.EnvVariable(name)))
		}
		return nil
	}}
}

// readFiles reads the names of the configuration files or their directory. If either flag is set, both environment
// variables are ignored.
func (s *runSettings) readFiles(c *urfave.Context) error {
	files, dir := c.StringSlice("config"), c.String("config-dir")
	names := "--config and --config-dir"
	if len(files) == 0 && dir == "" {
		names = "AGENT_CONFIG and AGENT_CONFIG_DIR"
		dir = os.Getenv("AGENT_CONFIG_DIR")
		if file := os.Getenv("AGENT_CONFIG"); file != "" {
			files = []string{file}
		}
	}
	if len(files) > 0 && dir != "" {
		return command.UsageError("%s: give files or a directory, not both", names)
	}
	s.ConfigFiles, s.ConfigDir = files, dir
	return nil
}

func parseNodes(text string) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		return 0, errors.New("not a number of nodes, like 3")
	}
	return n, nil
}

func parseMetricIDs(text string) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > 1e6 {
		return 0, errors.New("not a number from 1 to 1000000")
	}
	return n, nil
}

func parseCacheSize(text string) (int64, error) {
	var size spec.Size
	if err := size.UnmarshalText([]byte(text)); err != nil || size < spec.MinCacheSize || size > spec.MaxCacheSize {
		return 0, fmt.Errorf("not a size from %s to %s", spec.MinCacheSize, spec.MaxCacheSize)
	}
	return int64(size), nil
}

func parseStoreSize(text string) (int64, error) {
	const least = 1 << 20
	var size spec.Size
	if err := size.UnmarshalText([]byte(text)); err != nil {
		return 0, err
	}
	if size < least || size > agent.MaxStoreSize {
		return 0, fmt.Errorf("not from %s to %s", spec.Size(least), spec.Size(agent.MaxStoreSize))
	}
	return int64(size), nil
}

// parseGrace returns a negative value for 0, see agent.Config.Grace. The limit is the same as in the static file.
func parseGrace(text string) (time.Duration, error) {
	grace, err := time.ParseDuration(text)
	if err != nil || grace < 0 || grace > 24*time.Hour {
		return 0, errors.New("not a duration from 0s to 24h, like 5s" + userinput.DaysHint(text))
	}
	return cmp.Or(grace, -1), nil
}

func parseStopTimeout(text string) (time.Duration, error) {
	timeout, err := time.ParseDuration(text)
	if err != nil || timeout < time.Second || timeout > 24*time.Hour {
		return 0, errors.New("not a duration from 1s to 24h, like 5m" + userinput.DaysHint(text))
	}
	return timeout, nil
}

// commaWords splits words at commas, and drops empty parts.
func commaWords(words ...string) []string {
	var parts []string
	for _, word := range words {
		for part := range strings.SplitSeq(word, ",") {
			part = strings.TrimSpace(part)
			if part != "" {
				parts = append(parts, part)
			}
		}
	}
	return parts
}

func isHostPort(address string) bool {
	host, port, err := net.SplitHostPort(address)
	n, portErr := strconv.ParseUint(port, 10, 16)
	return err == nil && portErr == nil && host != "" && n > 0
}
