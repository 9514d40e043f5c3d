// Package grapevine contains only tests. They check the architecture and the documentation.
package grapevine

import (
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const module = "grapevine"

// layers has the top folders from the lowest to the highest. A package may import those of its own layer and of the lower
// ones. Programs and fixtures, which are in the other folders, may import all. See docs/design/layout.md#layers.
var layers = []string{"internal/base", "announce", "kv", "gateway", "agent", "cli"}

// layerOf returns the index in layers of a package's folder, or len(layers) for a program or a fixture.
func layerOf(pkg string) int {
	for i, folder := range layers {
		if isIn(folder, pkg) {
			return i
		}
	}
	return len(layers)
}

func isIn(folder, pkg string) bool { return strings.HasPrefix(pkg+"/", folder+"/") }

const gatewayFixture, gatewayTests = "gateway/gatewaytest", "gateway/tests/"

// importers lists the packages that may import each third-party library, so that a
// library can be replaced in one place. A final slash stands for everything in a folder.
var importers = map[string][]string{
	"github.com/letsencrypt/pebble/v2":      {"agent/acme/acmetest"},
	"github.com/miekg/dns":                  {"agent/acme/acmetest", "agent/service/discoveryservice/dnssrv", "agent/acme/dnsprovider", "internal/testing/knottest", "internal/testing/srvtest"},
	"github.com/libdns":                     {"agent/acme/dnsprovider"},
	"github.com/mholt/acmez/v3":             {"agent/acme"},
	"github.com/maypok86/otter/v2":          {"gateway/httpcache"},
	"github.com/sony/gobreaker/v2":          {"gateway/upstream/breaker"},
	"github.com/hashicorp/memberlist":       {"kv/gossip"},
	"github.com/pires/go-proxyproto":        {"gateway/http1"},
	"github.com/klauspost/compress":         {"kv/gossip", "gateway/steps/compression", gatewayFixture, gatewayTests},
	"github.com/KimMachineGun/automemlimit": {"agent"},
	"go.etcd.io/bbolt":                      {"kv", "kv/consensus"},
	"github.com/hashicorp/raft":             {"kv/consensus"},
	"github.com/hashicorp/go-hclog":         {"kv/consensus"},
	"github.com/pelletier/go-toml/v2":       {"cli/internal/importer/source"},
	"go.yaml.in/yaml/v3":                    {"cli/internal/importer/kubeimport", "cli/internal/importer/source", "gateway/steps/openapi", "gateway/spec", "internal/base/yamltext", "packaging/monitoring", "internal/testing/kubetest/conformance", "agent/kubernetes/kube"},
	"github.com/urfave/cli/v2":              {"cli", "cli/internal/"},
	"github.com/goccy/go-yaml":              {"gateway/spec/syntax", "gateway/spec", "cli", "cli/internal/command", "cli/internal/configcmd"},
	"github.com/prometheus/client_golang":   {"gateway", "gateway/telemetry/metric", "gateway/upstream", "gateway/upstream/queue", "gateway/maintenance", "agent", "agent/api", "agent/wiring", "agent/service/", "agent/drain", "agent/kubernetes/controller", gatewayFixture, gatewayTests},
	"github.com/prometheus/client_model":    {"gateway/telemetry/metric", "gateway", gatewayFixture, gatewayTests},
	"github.com/golang-jwt/jwt/v5":          {"gateway/auth/dpop", "gateway/auth/dpop/dpoptest", "gateway/auth/identity", "gateway/auth/jwtauth", "gateway/auth/jwtauth/jwttest"},
	"github.com/MicahParks/keyfunc/v3":      {"gateway/auth/jwtauth"},
	"github.com/MicahParks/jwkset":          {"gateway/auth/dpop", "gateway/auth/keyset", "gateway/auth/jwtauth", "gateway/auth/jwtauth/jwttest"},
	"go.opentelemetry.io":                   {"agent/tracing", "examples/spans"},
	"golang.org/x/crypto":                   {"gateway/auth/credentials", "gateway/certs"},
	"golang.org/x/net":                      {"agent/acme", "gateway/upstream/resolver", "gateway/spec", "gateway/http2/hpack", "gateway/http2", "gateway/http3", gatewayFixture, gatewayTests, "agent/service/tunnelservice", "bench/internal/wire", "agent"}, // gateway/http2 and agent: only in tests
	"github.com/quic-go/quic-go":            {"gateway/http3", "bench/internal/wire", gatewayFixture, gatewayTests, "cli/agent", "agent", "agent/agenttest"},                                                                                                   // all but the first two: only in tests
	"github.com/quic-go/qpack":              {"gateway/http3", gatewayFixture, gatewayTests},
	"google.golang.org/grpc":                {"examples/grpc", "cli/agent"}, // cli/agent: only in tests
	"golang.org/x/term":                     {"cli/internal/screen"},
	"golang.org/x/oauth2":                   {"gateway/auth/login"},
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

func TestLayers(t *testing.T) {
	for _, s := range sources(t) {
		if isIn("internal", s.pkg) && !isIn("internal/base", s.pkg) && !isIn("internal/testing", s.pkg) {
			t.Errorf("%s: internal has only base and testing; move the package to the lowest layer that imports it", s.file)
		}
		for _, imported := range s.imports {
			checkImporter(t, s.file, s.pkg, imported)
			checkStandard(t, s.file, s.pkg, imported)
			pkg, ours := strings.CutPrefix(imported, module+"/")
			usesFixture := isIn("internal/testing", pkg) && (s.isTest() || strings.HasSuffix(s.pkg, "test"))
			if ours && layerOf(pkg) > layerOf(s.pkg) && !usesFixture {
				t.Errorf("%s: %s may not import %s, which is in a higher layer", s.file, s.pkg, pkg)
			}
		}
	}
}

// Raft needs the replacement in go.mod, which other modules don't get. There, go mod tidy also loads the tests of imported packages.
func TestEmbeddedPackagesNeedNoRaft(t *testing.T) {
	for _, s := range sources(t) {
		isEmbedded := isIn("gateway", s.pkg) || isIn("announce", s.pkg) || s.pkg == "kv"
		if isEmbedded && slices.Contains(s.imports, module+"/kv/consensus") {
			t.Errorf("%s imports kv/consensus, so programs that embed %s can't run go mod tidy", s.file, s.pkg)
		}
	}
}

// A feature reaches other nodes through peer.Cluster, so package cluster needs to know none. Its documents are in package membership.
func TestClusterNamesNoFeature(t *testing.T) {
	ofFeature := regexp.MustCompile(`^grapevine/agent/(api|events|problemlist|stats|service/.+)$`)
	for _, s := range sources(t) {
		if s.pkg != "agent/cluster" || s.isTest() {
			continue
		}
		for _, imported := range s.imports {
			if ofFeature.MatchString(imported) {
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
	ours := first == module && imported != module+"/internal/base/reach"
	if (pkg == "announce" || pkg == "internal/base/reach") && !strings.HasSuffix(file, "_test.go") && (strings.Contains(first, ".") || ours) {
		t.Errorf("%s: %s depends on the standard library alone, and may not import %s", file, pkg, imported)
	}
}
