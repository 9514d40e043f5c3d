// Package grapevine contains only tests. They check the architecture and the documentation.
package grapevine

import (
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

const module = "grapevine"

// floors lists the packages of this module, from the top floor down. A package may
// import only packages with a lower number. See docs/design/layout.md#floors.
var floors = map[string]int{
	"examples/custom-step":                   60, // a node with a step of its own
	"cli/agent":                              60, // main
	"cli":                                    50, // commands: words into API calls, results into tables
	"cli/internal/command":                   49, // arguments, help, output, failures and the API client of commands
	"cli/internal/kubeimport":                48, // converts Kubernetes manifests
	"cli/internal/nginx":                     48, // converts nginx's configuration
	"cli/importer/traefik":                   48, // converts Traefik's configuration
	"cli/importer/yarp":                      48, // converts YARP's configuration
	"cli/importer":                           47, // builds valid routes from those of other gateways
	"cli/importer/source":                    46, // files of other gateways as trees with line numbers
	"agent/agenttest":                        45, // real nodes for tests
	"agent":                                  40, // builds one node, starts and stops it in order
	"bench/cluster":                          40, // how long a change takes to be served everywhere
	"bench/growth":                           40, // how memory and CPU time grow with the configuration
	"agent/internal/services":                38, // what a node does beside serving requests
	"agent/internal/named":                   38, // opens, serves and closes named listeners
	"agent/cluster":                          35, // one node's part in a cluster
	"internal/feature/bootstrap/joinstore":   34, // generates and renews the credentials of new nodes
	"internal/feature/bootstrap":             33, // new nodes with a shared secret form one cluster
	"agent/internal/calls":                   32, // the calls between nodes that services respond to
	"internal/feature/kubernetes/controller": 31, // writes the keys that are generated from Kubernetes resources
	"agent/mux":                              30, // many protocols out of one port
	"agent/acme":                             30, // obtains certificates for all nodes
	"agent/jwks":                             30, // the same keys of token issuers for all nodes
	"agent/api":                              30, // the HTTP API over what it needs of the rest
	"agent/identity":                         29, // who is who: CA, certificates, tokens, joining
	"internal/feature/rollout/rolloutservice": 29, // starts and ends canaries and unconfirmed changes
	"agent/restore":    28, // the changes that bring back an earlier state
	"agent/snapshot":   28, // the file format of backups
	"agent/bundle":     29, // an archive for bug reports, without secrets
	"agent/announcing": 28, // the leases of announced instances, and the drain handshake
	"internal/feature/discovery/discoveryservice": 28, // which node watches a source, and which keeps its lists
	"internal/feature/review":                     28, // what a write opens in the states that nodes serve or will serve
	"agent/ui":                                    28, // the dashboard
	"agent/stats":                                 28, // live statistics of all nodes
	"agent/access":                                28, // tokens for the API, and what they allow
	"agent/secrets":                               27, // encrypts the secrets in the store
	"agent/events":                                28, // records when problems begin and end, once for the cluster
	"agent/events/webhook":                        27, // signed requests, and messages for chat services
	"agent/tracing":                               28, // sends spans to an OpenTelemetry collector
	"internal/peer":                               26, // calls between nodes, and work that runs on the leader
	"agent/tunnel":                                27, // connections that instances without an address open, and their relay between nodes
	"examples/gateway":                            22, // a gateway of one's own that follows an agent
	"gateway/follow":                              21, // a gateway's source that follows an agent from outside
	"gateway":                                     20, // a view into a table, and serving it
	"kv/consensus":                                20, // one order for operator writes
	"kv/gossip":                                   20, // membership, and every store converges
	"gateway/internal/httpcache":                  19, // the response cache
	"gateway/internal/upstream":                   18, // live clusters: pools, balancing, retries, breakers
	"gateway/internal/maintenance":                17, // maintenance windows and their responses
	"gateway/internal/canary":                     14, // whether a node serves a canary, and its counts of requests
	"gateway/internal/customstep":                 14, // runs the steps of other programs
	"gateway/internal/inject":                     14, // delays and errors for testing clients
	"gateway/internal/adaptive":                   14, // a limit of concurrent requests that follows the latency
	"gateway/internal/headers":                    16, // forwarding headers, Via, correlation
	"gateway/internal/spans":                      17, // the spans of a request
	"gateway/mirror":                              15, // sends copies of requests to another cluster
	"gateway/errorpages":                          16, // HTML pages for errors
	"gateway/files":                               15, // responds with files
	"gateway/openapi":                             15, // merges the OpenAPI documents of services
	"gateway/action":                              14, // what a route does with a request and its response
	"gateway/replay":                              14, // what a change would do to recent requests
	"gateway/tenancy":                             14, // whose request it is
	"gateway/http3":                               14, // HTTP/3 connections of clients
	"gateway/http2":                               14, // HTTP/2 connections of clients, and to destinations
	"gateway/plan":                                13, // what a table shall serve, from keys and files
	"gateway/login":                               13, // browsers with a session
	"gateway/rate":                                13, // how many requests in a time
	"gateway/http1":                               13, // HTTP/1.1 messages, connections and exchanges
	"gateway/tunneled":                            15, // sends requests through the tunnel of an instance
	"internal/feature/purge":                      12, // purges of the response cache, on all nodes
	"internal/feature/tail":                       12, // the error log, recent failures and live requests
	"gateway/accesslog":                           12, // a line a request
	"gateway/certs":                               12, // the certificates that clients of the gateway see
	"gateway/balance":                             12, // which destination is next
	"gateway/health":                              12, // which destinations can be used
	"gateway/compression":                         12, // compresses responses
	"gateway/cors":                                12, // which web pages may read responses
	"gateway/endpoints":                           12, // which announced endpoint takes a request
	"gateway/credentials":                         12, // API keys and passwords of clients
	"gateway/tokens":                              12, // callers with a JSON Web Token
	"gateway/breaker":                             12, // stops asking what keeps failing
	"gateway/forwardauth":                         12, // lets a service decide which requests are accepted
	"gateway/ipfilter":                            12, // which client addresses are accepted
	"gateway/limit":                               12, // how much at the same time, and how large
	"gateway/names":                               12, // where the hosts of destinations are
	"gateway/internal/inflight":                   11, // the budget for bytes in memory
	"gateway/routing":                             11, // which route takes a request
	"gateway/tlsclient":                           12, // which certificates of destinations are accepted
	"gateway/stdhttp":                             12, // exchanges over net/http
	"gateway/http1/loop":                          12, // event loops for small requests
	"gateway/http1/batch":                         11, // sends requests to backends together
	"gateway/http1/epoll":                         11, // waits for many idle connections with one goroutine
	"gateway/http2/hpack":                         11, // the compression of HTTP/2 header fields
	"gateway/internal/fieldline":                  11, // finds and copies ordinary header lines of HTTP/1.1
	"gateway/internal/tlsconn":                    11, // TLS connections to destinations
	"gateway/internal/wsrelay":                    11, // copies the bytes of a WebSocket in both directions
	"gateway/internal/unixsock":                   11, // connects to the unix sockets that a node allows
	"gateway/internal/failure":                    11, // error responses that several parts of the gateway share
	"gateway/internal/metric":                     11, // metrics of routes and clusters that come and go
	"gateway/lines":                               11, // lines that wait for a slow output
	"gateway/identity":                            11, // headers that tell backends who the caller is
	"gateway/keyset":                              11, // public keys and endpoints of token issuers
	"internal/feature/discovery/lists":            11, // discovered instances in ephemeral keys
	"internal/feature/rollout":                    11, // canaries and unconfirmed changes in the store
	"internal/feature/revocation":                 11, // sessions and tokens that have ended early
	"gateway/internal/shards":                     10, // immutable maps for lookups by requests
	"gateway/index":                               10, // persistent maps
	"gateway/trace":                               9,  // the trace that a request belongs to, and its spans
	"gateway/exchange":                            10, // one request and its response
	"gateway/spec":                                10, // shapes: decode, validate, all faults at once
	"kv":                                          10, // which entry is newer; the winner on disk; views
	"packaging":                                   50, // installs the packages, and starts their service
	"packaging/monitoring":                        50, // checks the alert rules and the dashboard against a node
	"bench":                                       10, // this gateway beside its peers
	"kv/ephemeral":                                9,  // keys that disappear with their node
	"kv/codec":                                    5,  // numbers, texts and times in records and messages
	"kv/keypath":                                  5,  // keys, and the errors about them
	"kv/memnet":                                   5,  // a lossy network in memory, for tests
	"examples":                                    2,  // tests of what the how-tos say
	"examples/go-service":                         2,  // a service that announces itself
	"examples/go-tunnel":                          2,  // a service without a port
	"announce":                                    1,  // ties an instance to a connection's life; the standard library alone
	"examples/demo":                               1,  // three nodes to try things with, as processes
	"cli/programs":                                0,  // the built programs, for tests
	"cli/screen":                                  0,  // text that changes, on the whole screen of a terminal
	"cli/released":                                1,  // programs of earlier releases, for tests
	"agent/acme/acmetest":                         0,  // an ACME server for tests
	"gateway/login/logintest":                     12, // an OpenID provider for tests
	"gateway/certs/certstest":                     0,  // certificates for tests
	"gateway/tokens/jwttest":                      0,  // an issuer of tokens for tests
	"gateway/hostile":                             0,  // requests that servers read in different ways, for tests
	"gateway/keyset/oidctest":                     2,  // an OpenID provider for tests
	"internal/base/reqctx":                        0,  // the context of a request, with few allocations
	"internal/testing/porttest":                   0,  // reserves ports, for tests
	"internal/testing/testutil":                   0,  // waits, logs and assertions that tests share
	"internal/testing/npm":                        1,  // packages for Node.js that tests use
	"internal/feature/docker":                     11, // announces labelled containers; its tests read gateway/spec
	"internal/feature/docker/endpointtext":        2,  // announced endpoints in flags and labels
	"internal/testing/glewlwydtest":               1,  // a second OpenID provider for tests
	"internal/feature/discovery":                  1,  // instances that another system lists
	"internal/testing/dockertest":                 0,  // a Docker Engine without containers, for tests
	"internal/base/systemd":                       1,  // reports to systemd, and gets sockets from it
	"internal/testing/sdtest":                     0,  // a fake systemd that receives the reports, for tests
	"internal/base/localproxy":                    1,  // passes requests from a tunnel to a local port
	"internal/base/connauth":                      0,  // recognizes the schemes that authenticate a connection
	"internal/base/rawtarget":                     0,  // sends a request target unchanged with net/http; escapes what is not ASCII
	"internal/feature/usage":                      5,  // the counts of callers on all nodes
	"internal/base/bounded":                       0,  // reads files and streams up to a limit
	"internal/base/bom":                           0,  // decodes text with a byte order mark
	"internal/base/yamltext":                      0,  // writes decoded JSON as YAML
	"internal/base/btree":                         0,  // a persistent B+ tree
	"internal/base/cache":                         0,  // a bounded cache with expiry
	"internal/feature/kubernetes/kube":            2,  // a client of the Kubernetes API
	"internal/testing/kubetest":                   1,  // a real Kubernetes API server, for tests
	"internal/base/outbound":                      1,  // the HTTP client for providers, collectors and webhooks
	"internal/base/clock":                         0,  // the time of the cluster
	"internal/base/progress":                      0,  // time limits that the progress of a transfer postpones
	"internal/base/notify":                        0,  // wakes all goroutines that wait for a change
	"internal/base/escape":                        0,  // escapes control characters for terminals and logs
	"internal/base/fsync":                         0,  // makes new files survive a power failure
	"internal/base/mask":                          0,  // overwrites text that looks like a token
	"internal/base/secrettext":                    0,  // removes from a secret what editors add to a file
	"internal/base/sleep":                         0,  // waits, unless a context is done
	"internal/base/socket":                        0,  // reads and writes sockets with cheaper system calls
	"internal/base/sse":                           0,  // reads server-sent events
	"internal/base/revision":                      0,  // the commit that the program was built from
	"announce/reach":                              0,  // how an agent is found, and tried again
	"announce/announcetest":                       0,  // an agent for the tests of services
	"examples/spans":                              0,  // prints traces, to try tracing without a collector
	"examples/echo":                               0,  // a backend to try things with
	"examples/grpc":                               0,  // a gRPC service to try things with
	"bench/wire":                                  0,  // backend, relay and load client of the bench

	"internal/testing/kubetest/conformance": 2, // runs the conformance suite of Gateway API

	"internal/feature/kubernetes/kuberoutes/all":        14, // both translations
	"internal/feature/kubernetes/kuberoutes/gatewayapi": 13, // translates Gateway API
	"internal/feature/kubernetes/kuberoutes/ingress":    13, // translates Ingresses
	"internal/pathregex":                                12, // converts expressions for decoded paths
	"internal/feature/kubernetes/kuberoutes":            11, // what the translations of Kubernetes resources share

	"internal/feature/discovery/kubernetes": 12, // the instances of Services, from EndpointSlices

	"internal/feature/discovery/dnssrv":              12, // the instances in DNS SRV records
	"internal/feature/discovery/consul":              12, // the instances of services in Consul
	"internal/feature/discovery/internal/watches":    0,  // the goroutines of a source
	"internal/feature/discovery/internal/reporttest": 11, // records what a source reports, for tests
	"internal/testing/dnsmasqtest":                   2,  // a real DNS server, for tests
	"internal/testing/consultest":                    2,  // a real Consul, for tests
	"internal/testing/servertest":                    1,  // runs the servers of other projects, for tests
}

// importers lists the packages that may import each third-party library, so that a
// library can be replaced in one place.
var importers = map[string][]string{
	"github.com/letsencrypt/pebble/v2":      {"agent/acme/acmetest"},
	"github.com/miekg/dns":                  {"agent/acme/acmetest", "internal/feature/discovery/dnssrv"},
	"github.com/caddyserver/certmagic":      {"agent/acme"},
	"github.com/mholt/acmez/v3":             {"agent/acme"},
	"github.com/maypok86/otter/v2":          {"gateway/internal/httpcache"},
	"github.com/sony/gobreaker/v2":          {"gateway/breaker"},
	"github.com/hashicorp/memberlist":       {"kv/gossip"},
	"github.com/pires/go-proxyproto":        {"gateway/http1"},
	"github.com/klauspost/compress":         {"kv/gossip", "gateway/compression", "gateway"}, // gateway: only in tests
	"github.com/KimMachineGun/automemlimit": {"agent"},
	"go.etcd.io/bbolt":                      {"kv", "kv/consensus"},
	"github.com/hashicorp/raft":             {"kv/consensus"},
	"github.com/hashicorp/go-hclog":         {"kv/consensus"},
	"github.com/pelletier/go-toml/v2":       {"cli/importer/source"},
	"go.yaml.in/yaml/v3":                    {"cli/internal/kubeimport", "cli/importer/source", "gateway/openapi", "packaging/monitoring", "internal/testing/kubetest/conformance", "internal/feature/kubernetes/kube"},
	"github.com/urfave/cli/v2":              {"cli", "cli/internal/command"},
	"github.com/goccy/go-yaml":              {"gateway/spec", "cli", "cli/internal/command"},
	"github.com/prometheus/client_golang":   {"gateway", "gateway/internal/metric", "gateway/internal/upstream", "gateway/internal/maintenance", "agent", "agent/api", "agent/internal/services"},
	"github.com/prometheus/client_model":    {"gateway/internal/metric", "gateway"}, // gateway: only in tests
	"github.com/golang-jwt/jwt/v5":          {"gateway/identity", "gateway/tokens", "gateway/tokens/jwttest"},
	"github.com/MicahParks/keyfunc/v3":      {"gateway/tokens"},
	"github.com/MicahParks/jwkset":          {"gateway/keyset", "gateway/tokens", "gateway/tokens/jwttest"},
	"go.opentelemetry.io":                   {"agent/tracing", "examples/spans"},
	"golang.org/x/crypto":                   {"gateway/credentials", "gateway/certs"},
	"golang.org/x/net":                      {"gateway/names", "gateway/spec", "gateway/http2/hpack", "gateway/http2", "gateway", "agent/tunnel", "bench/wire"}, // gateway and gateway/http2: only in tests
	"github.com/quic-go/quic-go":            {"gateway/http3", "bench/wire", "gateway", "cli/agent", "agent/agenttest"},                                         // all but the first two: only in tests
	"github.com/quic-go/qpack":              {"gateway/http3", "gateway"},                                                                                       // gateway: only in tests
	"google.golang.org/grpc":                {"examples/grpc", "cli/agent"},                                                                                     // cli/agent: only in tests
	"golang.org/x/term":                     {"cli/screen"},
	"golang.org/x/oauth2":                   {"gateway/login"},
	"golang.org/x/mod":                      {"gateway/plan"},
	"software.sslmate.com/src/go-pkcs12":    {"gateway/certs"},
	"github.com/coder/websocket":            {"gateway", "cli/agent"}, // their tests
}

func TestFloors(t *testing.T) {
	err := filepath.WalkDir(".", func(file string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (strings.HasPrefix(d.Name(), ".") && file != "." || d.Name() == "testdata"), file == "tools", file == "conformance": // these have other Go modules
			return filepath.SkipDir
		case d.IsDir() || !strings.HasSuffix(file, ".go") || filepath.Dir(file) == ".":
			return nil
		}
		checkImports(t, file)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// publicPackages is the number of packages that other modules can import, except for examples. Their exported names must
// keep working, so new packages are internal. To add a public one, give the reason here.
// bench/growth is a command, which no module can import.
const publicPackages = 95

func TestNewPackagesAreInternal(t *testing.T) {
	n := 0
	for pkg := range floors {
		if !strings.Contains(pkg, "internal/") && !strings.HasPrefix(pkg, "examples") {
			n++
		}
	}
	if n != publicPackages {
		t.Errorf("there are %d public packages, want %d: put new ones below a directory named internal", n, publicPackages)
	}
}

func checkImports(t *testing.T, file string) {
	t.Helper()
	parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
	if err != nil {
		t.Fatal(err)
	}
	pkg := path.Dir(filepath.ToSlash(file))
	floor, known := floors[pkg]
	if !known {
		t.Errorf("%s: package %s has no floor; give it one in floors_test.go", file, pkg)
		return
	}
	for _, spec := range parsed.Imports {
		imported, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			t.Fatal(err)
		}
		checkFloor(t, file, pkg, floor, imported)
		checkImporter(t, file, pkg, imported)
		checkStandard(t, file, pkg, imported)
	}
}

func checkFloor(t *testing.T, file, pkg string, floor int, imported string) {
	t.Helper()
	own, ok := strings.CutPrefix(imported, module+"/")
	if !ok || own == pkg { // a package's external test imports the package
		return
	}
	if other, known := floors[own]; known && other >= floor {
		t.Errorf("%s: %s (floor %d) may not import %s (floor %d)", file, pkg, floor, own, other)
	}
}

func checkImporter(t *testing.T, file, pkg, imported string) {
	t.Helper()
	for library, allowed := range importers {
		if imported != library && !strings.HasPrefix(imported, library+"/") {
			continue
		}
		for _, importer := range allowed {
			if pkg == importer {
				return
			}
		}
		t.Errorf("%s: only %s may import %s", file, strings.Join(allowed, ", "), library)
	}
}

// checkStandard checks that the packages for other teams import only the standard
// library, so that their builds get no other dependencies.
func checkStandard(t *testing.T, file, pkg, imported string) {
	t.Helper()
	first, _, _ := strings.Cut(imported, "/")
	ours := first == module && imported != module+"/announce/reach"
	if (pkg == "announce" || pkg == "announce/reach") && !strings.HasSuffix(file, "_test.go") && (strings.Contains(first, ".") || ours) {
		t.Errorf("%s: %s depends on the standard library alone, and may not import %s", file, pkg, imported)
	}
}
