package agent

import (
	"io"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/certs"
	"grapevine/gateway/restart"
	"grapevine/gateway/spec"
	"grapevine/internal/base/systemd"
)

const (
	// DefaultHTTP is the default address of the proxy, and DevHTTP the one with --dev.
	DefaultHTTP = ":8080"
	DevHTTP     = "127.0.0.1:8080"
	// DefaultAdmin is the default address of the API, in addition to its unix socket.
	DefaultAdmin = "127.0.0.1:8500"
	// VoterAuto lets the cluster decide whether a node votes. VoterNo makes it an edge.
	VoterAuto = "auto"
	VoterYes  = "yes"
	VoterNo   = "no"
	// DefaultDrain is the default of the maximum wait for requests in progress when the agent stops.
	DefaultDrain = 30 * time.Second
	// ManagedGrace is the default of Grace under a service manager. It is long enough for a load balancer that probes every
	// one or two seconds and reacts to the second failed probe.
	ManagedGrace = 5 * time.Second
)

// Config contains the settings from the command line and the environment. For an empty field, the static files
// decide, and then the default.
type Config struct {
	// ConfigFiles are files, or directories that are read like ConfigDir.
	ConfigFiles []string
	// ConfigDir is read as if each of its .yaml, .yml and .json files were in ConfigFiles.
	ConfigDir string
	// Static contains configuration that is not read from files. It has the same effect as configuration in ConfigFiles.
	Static []spec.Input

	// KeepLastGood lets the agent start with the last accepted static configuration if the files are rejected. The agent
	// saves that configuration in the data directory.
	KeepLastGood bool

	// DataDir defaults to systemd's state directory, else to ./grapevine-data.
	DataDir string
	// Node defaults to the host name.
	Node, Region string
	// NeighborRegions are preferred to all other regions except Region.
	NeighborRegions []string

	// HTTP, Admin, Gossip and Metrics are addresses in the format of spec.ListenAddress; port 0 lets the system
	// choose. Metrics is an additional listener that serves /metrics and /targets; it has no default. Gossip is the listener
	// for other nodes.
	HTTP, Admin, Gossip, Metrics string
	// HTTPS is the address of the proxy over TLS, in the same format; it has no default. Certificates are the files with
	// its certificates, in addition to the certificates in the static files.
	HTTPS        string
	Certificates []certs.Location
	// HTTP3 is the UDP address on which the proxy serves HTTP/3. It requires HTTPS, and has no default.
	HTTP3 string
	// Listeners are named listeners, as NAME=URL in the format of spec.ListenerURL. They replace the addresses of listeners
	// with the same names in the static files and the store.
	Listeners []string
	// ListenerRanges contain the addresses on which the node opens listeners from the store, in the format of
	// spec.ListenerRange. Without any, here or in the static files, it opens none.
	ListenerRanges []string
	// Socket is a path. It defaults to agent.sock in systemd's runtime directory, else in the data directory.
	Socket string

	// Join contains how to join a cluster if the node is in none: a join token, or addresses of nodes,
	// host:port. With addresses, TokenFile is the file that contains the token.
	Join      []string
	TokenFile string
	// Advertise is the address at which other nodes reach Gossip, if the one that the agent finds is wrong.
	Advertise string
	// Voter determines whether the node may vote: VoterAuto (also if empty), VoterYes or VoterNo.
	Voter string
	// BootstrapExpect is the number of new nodes that found a cluster together; 0: this node founds one alone.
	// Join then contains their addresses, and TokenFile is the file with their shared secret.
	BootstrapExpect int
	// KeepSecret replaces TokenFile for BootstrapExpect: the first node generates the secret there. KeepEdgeToken is where
	// the node keeps a short-lived join token for edges. Each is file:PATH, or kubernetes:NAME for an existing Secret.
	KeepSecret, KeepEdgeToken string
	// ReadOnlyEdges makes the token in KeepEdgeToken admit read-only edges.
	ReadOnlyEdges bool
	// Adopt allows the node to discard the keys of its own cluster when it joins another one.
	Adopt bool
	// LeaveOnStop makes an edge leave its cluster when it stops, so that the other nodes don't count it as failed.
	LeaveOnStop bool
	// Insecure disables TLS between nodes; then all addresses must be loopback.
	Insecure bool

	// MaxStoreSize is the largest store that the node has memory for, in bytes as kv.View.Size counts them. It is at
	// most the constant MaxStoreSize. If the field is 0, the static file decides; the default is a quarter of the node's
	// memory. The lowest value of all live nodes is the limit of the cluster.
	MaxStoreSize int64

	// MaxMetricIDs is how many routes, and how many clusters, have metrics of their own. If it is 0, the static file decides;
	// the default is 10,000.
	MaxMetricIDs int
	// CacheSize is the memory for the response cache in bytes. If it is 0, the static file decides; see gateway.Options.
	CacheSize int64
	// ProtectMemory keeps requests from exceeding the memory limit of the process's cgroup or machine. The command "agent run"
	// sets it. See MemoryLimit in gateway.Options.
	ProtectMemory bool

	// NoGateway disables the proxy. The node announces instances, stores the keys and serves the API. It joins a
	// cluster as an edge, because voters need a gateway to validate writes.
	NoGateway bool

	// AdminCertificate is the certificate for Admin if that is not a loopback address. Without it, the node uses
	// the certificate that it has from the cluster's CA.
	AdminCertificate certs.Location
	// AdminClientCA is a file with certificate authorities. API clients with a certificate from one of these
	// authorities need no token. AdminClientCA can only be used if Admin is not a loopback address. Without
	// AdminClientCA, the setting in the static files applies.
	AdminClientCA string

	// ACMEDNSCommand is a program that sets and removes DNS records if gateway/config/acme has the challenge
	// dns. Its arguments are present or cleanup, the name of a TXT record, and the record's value.
	ACMEDNSCommand string
	// ACMESpeedup divides the periods of the limits for ACME, so that a benchmark can run days of them. 0 means 1.
	ACMESpeedup int

	// DiscoveryDNS are the DNS servers for clusters that discover SRV records: IP addresses, each with an optional port.
	// Without any, the node uses the servers of /etc/resolv.conf. With the single value "off", it leaves DNS to other nodes.
	DiscoveryDNS []string

	// KubernetesController lets the node generate keys from Ingress and Gateway API resources. One such node does at a time.
	KubernetesController bool
	// KubernetesControllerName is the controller of the IngressClasses and GatewayClasses that are served. "" means
	// grapevine.example/gateway.
	KubernetesControllerName string
	// KubernetesAddresses are the ranges, in CIDR notation, from which each Gateway gets an address. The node opens listeners
	// from the store on them, also without KubernetesController.
	KubernetesAddresses []string
	// KubernetesPublish are the IP addresses or host names for the status of Ingresses. KubernetesPublishService, as
	// NAMESPACE/NAME or a NAME in the node's namespace, adds the addresses of a Service.
	KubernetesPublish        []string
	KubernetesPublishService string

	// StaticRoots are the directories from which routes in the store may serve files. If there are none, only routes in
	// the static files can serve files.
	StaticRoots []string
	// SocketRoots are the directories with the unix sockets that routes in the store and announced instances may use. If
	// there are none, only the static files can name sockets.
	SocketRoots []string

	// Steps are the custom steps that routes can select. In a cluster, all gateways need the same ones.
	Steps []gateway.StepFactory

	// Dev keeps everything in memory and allows only loopback addresses. There is a unix socket only if Socket
	// is set.
	Dev bool
	// ProxyOnly keeps everything in memory like Dev, but allows all addresses. The agent always opens the HTTP
	// listener. It opens other listeners only if their addresses are set in this Config or in the static configuration.
	ProxyOnly bool

	// Grace is how long the agent keeps accepting requests after it starts to report that it is not ready, so that load
	// balancers notice. If it is zero, the static file decides; the default is ManagedGrace if Managed is set, else no
	// grace. A negative value means no grace. Drain limits how long the agent then waits for requests in progress;
	// the default is DefaultDrain.
	Grace, Drain time.Duration
	// Managed is set if a service manager runs the agent. Then no person waits at a terminal for the agent to stop.
	Managed bool

	// Manager is the systemd instance that has started the agent, or nil. The agent reports its state to systemd.
	// systemd keeps the proxy's sockets open while the agent restarts.
	Manager *systemd.Manager
	// Process lets "agent restart" start the program again. If it is nil, the node refuses that.
	Process *restart.Process

	// Notices are warnings about these settings. The agent logs them when it starts.
	Notices []string

	// LogTerminal is set if the log is written to a terminal. Then log lines are human-readable, unless
	// gateway/config/logging sets a format. LogColour adds colours to them.
	LogTerminal, LogColour bool
	// logJournal is set if the log is written to systemd's journal, which needs the priority of each line.
	logJournal bool

	// Started is called once, when the node has started to serve requests. Its argument is the result of
	// Agent.Addresses. Started may be nil, and must not block.
	Started func(addresses map[string]string)

	// AccessLog gets a line for each request if gateway/config/logging enables it; nil: no access log.
	AccessLog io.Writer
	// AccessLogFile replaces AccessLog, and turns the log on unless gateway/config/logging turns it off.
	AccessLogFile string

	Version, Build string
}
