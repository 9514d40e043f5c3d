package agent

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"grapevine/agent/kubernetes/controller"
	"grapevine/gateway/spec"
	"grapevine/internal/base/netutil"
	"grapevine/internal/base/xslices"
)

// settings can't change while the node runs. Flags take precedence over files, and files over defaults.
type settings struct {
	dataDir              string // empty: in memory
	node, region         string
	neighbors            []string // regions
	http, admin, metrics setting
	https                setting // without a value, the proxy has no HTTPS listener
	http3                setting // without a value, the proxy has no HTTP/3 listener
	gossip               setting // without a value, the node is in no cluster
	socket               setting
	clientCA             setting // the file with the authorities whose client certificates replace an API token
	cluster              clusterSettings
	named                namedSettings        // the settings of the files can change
	controller           *controller.Settings // nil: the Kubernetes controller is off
	grace                time.Duration
	maxStoreSize         int64
	maxMetricIDs         int
	cacheSize            int64
	staticRoots          []string // absolute
	socketRoots          []string // absolute
	proxyOnly            bool     // Config.ProxyOnly: the node keeps everything in memory
}

type setting struct {
	name  string // name of its field in the static files, and of its flag
	value string
	// refuse records an error that names the origin.
	refuse func(problem string) error
}

// resolver collects all errors in the settings.
type resolver struct {
	file   *spec.File
	faults spec.Faults
	usage  []error
}

// resolve combines the configuration with the static files.
func (c Config) resolve(file *spec.File) (settings, error) {
	r := &resolver{file: file}
	var s settings
	s.dataDir, s.proxyOnly = c.dataDir(), c.ProxyOnly
	s.node = cmp.Or(r.name("--node", c.Node), string(file.Node.Name), hostname())
	s.region = cmp.Or(r.name("--region", c.Region), string(file.Node.Region))
	s.neighbors = r.neighbors(c.NeighborRegions, s.region)
	s.grace = c.grace(file)
	s.maxMetricIDs = cmp.Or(c.MaxMetricIDs, file.Node.MaxMetricIDs)
	s.cacheSize = cmp.Or(c.CacheSize, int64(file.Node.CacheSize))
	s.maxStoreSize = cmp.Or(c.MaxStoreSize, int64(file.Node.MaxStoreSize), defaultStoreSize())

	s.staticRoots = r.absolute("static-root", c.StaticRoots)
	s.socketRoots = r.absolute("socket-root", c.SocketRoots)

	l := file.Listeners
	if !c.NoGateway {
		s.http = r.address("http", c.HTTP, string(l.HTTP), c.defaultHTTP())
		s.https = r.address("https", c.HTTPS, string(l.HTTPS), "")
		s.http3 = r.address("http3", c.HTTP3, string(l.HTTP3), "")
		r.refuse(s.http3.value != "" && s.https.value == "", s.http3, "needs --https, because clients learn about HTTP/3 from responses over HTTPS")
	}
	s.admin = r.address("admin", c.Admin, string(l.Admin), c.defaultAdmin())
	s.metrics = r.address("metrics", c.Metrics, string(l.Metrics), "")
	s.gossip = r.address("gossip", c.Gossip, string(l.Gossip), c.defaultGossip())
	s.cluster, s.named = r.resolveCluster(c), r.resolveNamed(c)
	var forGateways []spec.ListenerRange
	s.controller, forGateways = r.resolveKubernetes(c)
	s.named.ranges = append(forGateways, s.named.ranges...)
	if s.clientCA = r.fromFlag("admin-client-ca", c.AdminClientCA); c.AdminClientCA == "" {
		s.clientCA = r.fromFile("adminClientCA", l.AdminClientCA)
	}
	s.socket = r.choose("socket", c.Socket, l.Socket, c.defaultSocket(s.dataDir))

	r.refuseWithoutGateway(c)
	r.refuse(c.Dev && c.DataDir != "", r.fromFlag("data-dir", c.DataDir), "--dev keeps everything in memory")
	r.refuse(c.Dev && c.KeepLastGood, r.fromFlag("keep-last-good", "true"), "--dev keeps everything in memory")
	if len(c.Certificates) > 0 {
		r.refuse(!c.NoGateway && !s.mayUseTLS(), r.fromFlag("cert", c.Certificates[0].Cert+c.Certificates[0].Directory), "needs --https, such as --https :8443")
	}
	r.refuse(s.remote() && (c.Dev || c.Insecure) && c.AdminCertificate.Cert == "", s.admin,
		"other hosts can reach this address, so the API needs TLS: add --admin-cert, or listen on loopback, such as "+DefaultAdmin)
	r.refuse(s.clientCA.value != "" && !s.remote(), s.clientCA, "needs an admin address that other hosts can reach, such as :8500, because the API uses no TLS on loopback")
	r.refuse(c.Insecure && !isLocal(s.gossip.value), s.gossip, "--insecure needs a loopback address, such as "+DefaultGossip)
	for _, listener := range []setting{s.http, s.https, s.http3, s.metrics, s.gossip} {
		r.refuse(c.Dev && !isLocal(listener.value), listener, "--dev needs a loopback address, such as "+DevHTTP)
	}
	return s, r.err()
}

// dataDir returns the path of the data directory. It is empty if the agent keeps everything in memory.
func (c Config) dataDir() string {
	if c.inMemory() {
		return ""
	}
	return cmp.Or(c.DataDir, DefaultDataDir())
}

func (c Config) inMemory() bool { return c.Dev || c.ProxyOnly }

// grace returns how long the node keeps accepting requests after it is told to stop.
func (c Config) grace(file *spec.File) time.Duration {
	switch {
	case c.Grace != 0:
		return max(c.Grace, 0)
	case file.Node.Grace != nil:
		return time.Duration(*file.Node.Grace)
	case c.Managed:
		return ManagedGrace
	}
	return 0
}

// refuseWithoutGateway rejects settings that need a gateway on a node without one.
func (r *resolver) refuseWithoutGateway(c Config) {
	if !c.NoGateway {
		return
	}
	r.refuse(c.Dev, r.fromFlag("no-gateway", "true"), "--dev runs a single node, which needs a gateway")
	if len(c.StaticRoots) > 0 {
		r.fromFlag("static-root", c.StaticRoots[0]).refuse("can't be combined with --no-gateway, which disables the proxy")
	}
	if len(c.SocketRoots) > 0 {
		r.fromFlag("socket-root", c.SocketRoots[0]).refuse("can't be combined with --no-gateway, which disables the proxy")
	}
	r.refuse(c.HTTP != "", r.fromFlag("http", c.HTTP), "can't be combined with --no-gateway, which disables the proxy")
	r.refuse(c.HTTPS != "", r.fromFlag("https", c.HTTPS), "can't be combined with --no-gateway, which disables the proxy")
	r.refuse(c.HTTP3 != "", r.fromFlag("http3", c.HTTP3), "can't be combined with --no-gateway, which disables the proxy")
	r.refuse(c.Voter == VoterYes, r.fromFlag("voter", c.Voter), "a voter needs a gateway to check writes, so it can't run with --no-gateway")
	if n := len(r.file.Routes) + len(r.file.Clusters); n > 0 {
		r.misuse("--no-gateway: the configuration files have %d routes and clusters, which this node would not serve", n)
	}
}

func (c Config) defaultHTTP() string {
	if c.Dev {
		return DevHTTP
	}
	return DefaultHTTP
}

func (c Config) defaultAdmin() string {
	if c.ProxyOnly {
		return ""
	}
	return DefaultAdmin
}

func (c Config) defaultGossip() string {
	if c.inMemory() {
		return ""
	}
	return DefaultGossip
}

func (c Config) defaultSocket(dataDir string) string {
	if c.inMemory() {
		return ""
	}
	return DefaultSocket(dataDir)
}

// DefaultDataDir returns the default data directory.
func DefaultDataDir() string { return cmp.Or(systemDir("STATE_DIRECTORY"), "grapevine-data") }

// DefaultSocket returns the default path of the unix socket for a data directory.
func DefaultSocket(dataDir string) string {
	return filepath.Join(cmp.Or(systemDir("RUNTIME_DIRECTORY"), dataDir), "agent.sock")
}

// systemDir returns the first directory that systemd created for the service.
func systemDir(variable string) string {
	first, _, _ := strings.Cut(os.Getenv(variable), ":")
	return first
}

func hostname() string {
	name, err := os.Hostname()
	if err != nil || new(spec.Name).UnmarshalText([]byte(name)) != nil {
		return "node"
	}
	return name
}

func (r *resolver) name(flag, value string) string {
	if value == "" {
		return ""
	}
	if err := new(spec.Name).UnmarshalText([]byte(value)); err != nil {
		r.misuse("%s %q: %w", flag, value, err)
	}
	return value
}

// neighbors returns the neighbor regions of the flags, or else the neighbor regions of the file.
func (r *resolver) neighbors(flags []string, region string) (names []string) {
	const problem = "needs the region of this node: set --region or node.region"
	for _, name := range flags {
		names = append(names, r.name("--neighbor-region", name))
	}
	if names != nil {
		if region == "" {
			r.misuse("--neighbor-region %q: %s", names[0], problem)
		}
		return names
	}
	names = xslices.Strings(r.file.Node.NeighborRegions)
	if names != nil && region == "" {
		r.fault(spec.Fault{Key: "node", Field: "neighborRegions", Problem: problem})
	}
	return names
}

// absolute returns the absolute paths of a flag's values.
func (r *resolver) absolute(flag string, paths []string) (all []string) {
	for _, path := range paths {
		absolute, err := filepath.Abs(path)
		if err != nil { // the working directory was deleted
			r.misuse("--%s %q: %w", flag, path, err)
		}
		all = append(all, absolute)
	}
	return all
}

// choose returns the value of the flag, else of the file, else the default.
func (r *resolver) choose(name, flag, file, otherwise string) setting {
	switch {
	case flag != "":
		return r.fromFlag(name, flag)
	case file != "":
		return r.fromFile(name, file)
	}
	return r.fromFlag(name, otherwise)
}

func (r *resolver) fromFlag(name, value string) setting {
	return setting{name, value, func(problem string) error {
		err := fmt.Errorf("--%s %q: %s", name, value, problem)
		r.usage = append(r.usage, err)
		return err
	}}
}

func (r *resolver) fromFile(name, value string) setting {
	return setting{name, value, func(problem string) error {
		fault := r.file.Locate(spec.Fault{Key: "listeners", Field: name, Value: value, Problem: problem})
		r.faults = append(r.faults, fault)
		return fault
	}}
}

// address is choose for an address. Addresses from files have already been validated.
func (r *resolver) address(name, flag, file, otherwise string) setting {
	s := r.choose(name, flag, file, otherwise)
	if s.value == "" {
		return s
	}
	var address spec.ListenAddress
	if err := address.UnmarshalText([]byte(s.value)); err != nil {
		s.refuse(err.Error())
		s.value = "" // avoid further errors about it
		return s
	}
	switch scheme, _, _ := strings.Cut(s.value, "://"); {
	case scheme == "https" && name != "https":
		s.refuse("is the address of a listener without TLS; use --https for the proxy over TLS")
	case scheme == "http" && name == "https":
		s.refuse("is the address of a listener with TLS; use --http for the proxy without TLS")
	}
	s.value = string(address)
	return s
}

func (r *resolver) refuse(when bool, s setting, problem string) {
	if when {
		s.refuse(problem)
	}
}

// err returns all errors. For the exit code, an error in a file takes precedence over one in a flag.
func (r *resolver) err() error {
	usage := errors.Join(r.usage...)
	if len(r.faults) == 0 {
		return exit(exitUsage, usage)
	}
	if usage == nil {
		return exit(exitInvalid, r.faults)
	}
	return exit(exitInvalid, errors.New(r.faults.Error()+"\n"+usage.Error()))
}

// isLocal reports whether a listener is off, or only reachable from this host.
func isLocal(address string) bool { return address == "" || netutil.IsLoopback(address) }

// misuse records a problem of the flags.
func (r *resolver) misuse(format string, args ...any) {
	r.usage = append(r.usage, fmt.Errorf(format, args...))
}

// fault records a problem of the files.
func (r *resolver) fault(f spec.Fault) { r.faults = append(r.faults, r.file.Locate(f)) }
