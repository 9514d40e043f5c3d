// Package grapevine contains only tests. They check the architecture and the documentation.
package grapevine

import (
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const module = "grapevine"

// A layer is a group of packages that may import each other and those of lower layers. See docs/design/layout.md#layers.
type layer int

const (
	base     layer = iota // helpers, calls between nodes, and the client for services
	store                 // the replicated keys
	schema                // the syntax and the fields of the configuration
	parts                 // the parts of the proxy, and the state of features
	proxy                 // the route table, and serving it
	services              // what a node does beside serving requests, and the operations of features
	api                   // the HTTP API
	cluster               // a node's membership
	node                  // builds, starts and stops one node
	programs              // commands, examples, benchmarks and fixtures
)

var layerNames = []string{"base", "store", "schema", "parts", "proxy", "services", "api", "cluster", "node", "programs"}

// layers has the layer of each package, or with a final slash of everything in a folder. The longest match counts. In
// internal/feature, the packages whose names end with "service" are in the layer services.
var layers = map[string]layer{
	"internal/base/": base,
	"internal/peer":  base,
	"announce/":      base,

	"kv/":               store,
	"internal/keyscope": store,

	"internal/fieldguide":     schema,
	"gateway/spec":            schema,
	"gateway/internal/syntax": schema,

	"gateway/":           parts,
	"internal/feature/":  parts,
	"internal/pathregex": parts,
	"internal/nginxconf": parts,
	"internal/oldproxy":  parts,
	"internal/followers": parts,

	"gateway":                      proxy,
	"gateway/follow":               proxy,
	"gateway/internal/gatewaytest": proxy,
	"gateway/internal/tests/":      proxy,

	"agent/":                                 services,
	"agent/internal/dnsprovider":             services,
	"internal/service":                       services,
	"internal/operation/":                    services,
	"internal/feature/review":                services,
	"internal/feature/bootstrap":             services,
	"internal/feature/kubernetes/controller": services,

	"agent/api":                            api,
	"internal/feature/bootstrap/joinstore": api,

	"agent/cluster": cluster,

	"agent":           node,
	"agent/internal/": node,
	"agent/agenttest": node,

	"cli/":              programs,
	"examples/":         programs,
	"bench/":            programs,
	"packaging/":        programs,
	"internal/testing/": programs,
}

func layerOf(pkg string) (l layer, known bool) {
	if strings.HasPrefix(pkg, "internal/feature/") && strings.HasSuffix(pkg, "service") {
		return services, true
	}
	l, known = layers[pkg]
	for dir := pkg; !known && dir != "."; dir = path.Dir(dir) {
		l, known = layers[dir+"/"]
	}
	return l, known
}

const gatewayFixture, gatewayTests = "gateway/internal/gatewaytest", "gateway/internal/tests/"

// importers lists the packages that may import each third-party library, so that a
// library can be replaced in one place. A final slash stands for everything in a folder.
var importers = map[string][]string{
	"github.com/letsencrypt/pebble/v2":      {"agent/acme/acmetest"},
	"github.com/miekg/dns":                  {"agent/acme/acmetest", "internal/feature/discovery/dnssrv", "agent/internal/dnsprovider", "internal/testing/knottest", "internal/testing/srvtest"},
	"github.com/libdns":                     {"agent/internal/dnsprovider"},
	"github.com/mholt/acmez/v3":             {"agent/acme"},
	"github.com/maypok86/otter/v2":          {"gateway/internal/httpcache"},
	"github.com/sony/gobreaker/v2":          {"gateway/breaker"},
	"github.com/hashicorp/memberlist":       {"kv/gossip"},
	"github.com/pires/go-proxyproto":        {"gateway/http1"},
	"github.com/klauspost/compress":         {"kv/gossip", "gateway/compression", gatewayFixture, gatewayTests},
	"github.com/KimMachineGun/automemlimit": {"agent"},
	"go.etcd.io/bbolt":                      {"kv", "kv/consensus"},
	"github.com/hashicorp/raft":             {"kv/consensus"},
	"github.com/hashicorp/go-hclog":         {"kv/consensus"},
	"github.com/pelletier/go-toml/v2":       {"cli/importer/source"},
	"go.yaml.in/yaml/v3":                    {"cli/internal/kubeimport", "cli/importer/source", "gateway/openapi", "gateway/spec", "internal/base/yamltext", "packaging/monitoring", "internal/testing/kubetest/conformance", "internal/feature/kubernetes/kube"},
	"github.com/urfave/cli/v2":              {"cli", "cli/internal/"},
	"github.com/goccy/go-yaml":              {"gateway/internal/syntax", "gateway/spec", "cli", "cli/internal/command", "cli/internal/configcmd"},
	"github.com/prometheus/client_golang":   {"gateway", "gateway/internal/metric", "gateway/internal/upstream", "gateway/internal/maintenance", "agent", "agent/api", "agent/internal/services", "internal/service", "internal/feature/", gatewayFixture, gatewayTests},
	"github.com/prometheus/client_model":    {"gateway/internal/metric", "gateway", gatewayFixture, gatewayTests},
	"github.com/golang-jwt/jwt/v5":          {"internal/feature/dpop", "internal/feature/dpop/dpoptest", "gateway/identity", "gateway/tokens", "gateway/tokens/jwttest"},
	"github.com/MicahParks/keyfunc/v3":      {"gateway/tokens"},
	"github.com/MicahParks/jwkset":          {"internal/feature/dpop", "gateway/keyset", "gateway/tokens", "gateway/tokens/jwttest"},
	"go.opentelemetry.io":                   {"agent/tracing", "examples/spans"},
	"golang.org/x/crypto":                   {"gateway/credentials", "gateway/certs"},
	"golang.org/x/net":                      {"agent/acme", "gateway/names", "gateway/spec", "gateway/http2/hpack", "gateway/http2", "gateway/http3", gatewayFixture, gatewayTests, "agent/tunnel", "bench/wire", "agent"}, // gateway/http2 and agent: only in tests
	"github.com/quic-go/quic-go":            {"gateway/http3", "bench/wire", gatewayFixture, gatewayTests, "cli/agent", "agent", "agent/agenttest"},                                                                        // all but the first two: only in tests
	"github.com/quic-go/qpack":              {"gateway/http3", gatewayFixture, gatewayTests},
	"google.golang.org/grpc":                {"examples/grpc", "cli/agent"}, // cli/agent: only in tests
	"golang.org/x/term":                     {"cli/screen"},
	"golang.org/x/oauth2":                   {"gateway/login"},
	"golang.org/x/mod":                      {"gateway/plan"},
	"software.sslmate.com/src/go-pkcs12":    {"gateway/certs"},
	"github.com/coder/websocket":            {gatewayFixture, gatewayTests, "cli/agent"}, // their tests
}

// source is a Go file of this module.
type source struct {
	file, pkg string
	imports   []string
	hasDoc    bool
}

func (s source) isTest() bool { return strings.HasSuffix(s.file, "_test.go") }

func sources(t *testing.T) (all []source) {
	t.Helper()
	err := filepath.WalkDir(".", func(file string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (strings.HasPrefix(d.Name(), ".") && file != "." || d.Name() == "testdata"), file == "tools", file == "conformance": // these have other Go modules
			return filepath.SkipDir
		case d.IsDir() || !strings.HasSuffix(file, ".go") || filepath.Dir(file) == ".":
			return nil
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly|parser.ParseComments)
		if err != nil {
			return err
		}
		s := source{file: file, pkg: path.Dir(file), hasDoc: parsed.Doc != nil}
		for _, spec := range parsed.Imports {
			s.imports = append(s.imports, strings.Trim(spec.Path.Value, `"`))
		}
		all = append(all, s)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestFloors(t *testing.T) {
	for _, s := range sources(t) {
		own, known := layerOf(s.pkg)
		if !known {
			t.Errorf("%s: package %s has no layer; move it into a folder that floors_test.go lists", s.file, s.pkg)
		}
		for _, imported := range s.imports {
			checkImporter(t, s.file, s.pkg, imported)
			checkStandard(t, s.file, s.pkg, imported)
			pkg, ours := strings.CutPrefix(imported, module+"/")
			isForTests := s.isTest() || strings.HasSuffix(s.pkg, "test")
			if other, _ := layerOf(pkg); ours && other > own && !(isForTests && isFixture(pkg)) {
				t.Errorf("%s: %s (layer %s) may not import %s (layer %s)", s.file, s.pkg, layerNames[own], pkg, layerNames[other])
			}
		}
	}
}

func isFixture(pkg string) bool {
	return strings.HasPrefix(pkg, "internal/testing/") || pkg == "cli/programs" || pkg == "cli/released"
}

// A feature reaches other nodes through peer.Cluster, so package cluster needs to know none.
func TestClusterNamesNoFeature(t *testing.T) {
	ofFeature := regexp.MustCompile(`^grapevine/agent/(events|jwks|stats)$`)
	for _, s := range sources(t) {
		if s.pkg != "agent/cluster" || s.isTest() {
			continue
		}
		for _, imported := range s.imports {
			isFeature := strings.HasPrefix(imported, module+"/internal/feature/") && path.Base(imported) != "bootstrap" // that forms the cluster
			if isFeature || ofFeature.MatchString(imported) {
				t.Errorf("%s imports %s: declare the calls in the feature's folder", s.file, imported)
			}
		}
	}
}

// go doc lists the packages with their purposes.
func TestPackagesSayWhatTheyAreFor(t *testing.T) {
	described := map[string]bool{}
	for _, s := range sources(t) {
		if !s.isTest() {
			described[s.pkg] = described[s.pkg] || s.hasDoc
		}
	}
	for pkg, has := range described {
		if !has {
			t.Errorf("package %s has no doc comment", pkg)
		}
	}
}

func checkImporter(t *testing.T, file, pkg, imported string) {
	t.Helper()
	for library, allowed := range importers {
		if imported != library && !strings.HasPrefix(imported, library+"/") {
			continue
		}
		for _, importer := range allowed {
			if pkg == importer || strings.HasSuffix(importer, "/") && strings.HasPrefix(pkg+"/", importer) {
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
