package grapevine

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/santhosh-tekuri/jsonschema/v6"

	"grapevine/gateway"
	"grapevine/gateway/analysis"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/plan"
	"grapevine/gateway/plan/selection"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// yamlBlock matches a YAML block in Markdown. The configuration of other products is in text blocks, which yamlBlock
// doesn't match.
var yamlBlock = regexp.MustCompile("(?ms)^```yaml\n(.*?)^```")

// Each YAML block in the documentation is valid as a configuration file, as a section of gateway/config, or as a part of
// a route or cluster, also for an editor with our schema.
func TestYAMLInDocs(t *testing.T) {
	pair := certstest.NewAuthority(t, "CA").Issue(t, "gateway.example")
	for name, value := range map[string]string{ // the variables in the examples
		"DOMAIN": "example.com", "SHOP_HOST": "shop.internal", "API_KEY": "k", "CLIENT_SECRET": "s", "INTERNAL_CA": string(pair.CertPEM()),
		"GATEWAY_CERT": string(pair.CertPEM()), "GATEWAY_KEY": string(pair.KeyPEM()),
	} {
		t.Setenv(name, value)
	}
	found := 0
	editor := editorSchema(t)
	for _, page := range append(filesBelow(t, "docs", ".md"), "README.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, at := range yamlBlock.FindAllSubmatchIndex(text, -1) {
			found++
			if err := validYAML(text[at[2]:at[3]], editor); err != nil {
				t.Errorf("%s:%d: %v", page, 1+strings.Count(string(text[:at[0]]), "\n"), err)
			}
		}
	}
	if found < 20 {
		t.Errorf("found only %d blocks of YAML", found)
	}
}

// validYAML returns nil if the text is valid in one of the forms that the examples use. Otherwise, it returns the error
// from parsing the text as a complete configuration file.
func validYAML(text []byte, editor func(text []byte, path ...string) error) error {
	file, whole := spec.ParseFiles(spec.Input{Name: "example.yaml", Data: text})
	if whole == nil {
		return errors.Join(editor(text), warningsOf(file))
	}
	if strings.Contains(whole.Error(), ": this is Traefik's") { // the page about Traefik also shows Traefik's own configuration
		return nil
	}
	text = dedent(text)
	for key, rest := range map[string]string{
		"gateway/routes/x":   "path: /x\nbackends: [http://10.0.0.5:80]\n",
		"gateway/clusters/x": "destinations: {one: http://10.0.0.5:80}\n",
	} {
		if _, err := spec.Decode(key, append([]byte(rest), text...), spec.FormYAML); err == nil {
			return editor(append([]byte(rest), text...), strings.Split(key, "/")[1:]...)
		}
	}
	var schema struct {
		Properties struct {
			Config struct{ Properties map[string]any }
		}
	}
	if err := json.Unmarshal(spec.Schema(), &schema); err != nil {
		return err
	}
	for section := range schema.Properties.Config.Properties {
		if _, err := spec.Decode("gateway/config/"+section, text, spec.FormYAML); err == nil {
			return editor(text, "config", section)
		}
	}
	return whole
}

// editorSchema returns a function that validates YAML 1.2 as an editor does. path is the place of the text in a file.
func editorSchema(t *testing.T) func(text []byte, path ...string) error {
	compiler := jsonschema.NewCompiler()
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(spec.Schema()))
	if err = errors.Join(err, compiler.AddResource("file:///schema.json", document)); err != nil {
		t.Fatal(err)
	}
	schema := compiler.MustCompile("file:///schema.json")
	return func(text []byte, path ...string) error {
		text, err := yaml.YAMLToJSON(text)
		if err != nil {
			return err
		}
		value, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
		for _, name := range slices.Backward(path) {
			value = map[string]any{name: value}
		}
		return errors.Join(err, schema.Validate(value))
	}
}

// dedent removes the indentation of the first line from all lines.
func dedent(text []byte) []byte {
	indentation := regexp.MustCompile(`^ *`).Find(text)
	return []byte(strings.ReplaceAll("\n"+string(text), "\n"+string(indentation), "\n")[1:])
}

func filesBelow(t *testing.T, dir, ending string) (files []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(file string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && strings.HasSuffix(file, ending) {
			files = append(files, file)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// triedBy maps each example file to the test that runs or parses it. A directory stands for all files in it.
var triedBy = map[string]string{
	"examples/custom-step":        "examples/custom_step_test.go TestCustomStep",
	"examples/demo":               "examples/demo/main_test.go TestDemo",
	"examples/dotnet":             "examples/examples_test.go TestLife",
	"examples/echo":               "examples/echo/main_test.go TestResponseDescribesRequest",
	"examples/gateway":            "examples/gateway_test.go TestGateway",
	"examples/go-tunnel":          "examples/manual_test.go TestManual",
	"examples/go-service":         "examples/examples_test.go TestLife",
	"examples/grpc":               "examples/recipes_test.go TestRecipes",
	"examples/keepalived":         "cli/internal/tests/hosts/site_test.go TestAdvisedSite",
	"examples/laptop":             "cli/agent/laptop_test.go TestMakeRun",
	"examples/node":               "examples/examples_test.go TestLife",
	"examples/python":             "examples/examples_test.go TestLife",
	"examples/sidecar":            "examples/examples_test.go TestUnits",
	"examples/systemd":            "examples/examples_test.go TestUnits",
	"examples/spans":              "examples/manual_test.go TestManual",
	"examples/testdata":           "examples/manual_test.go TestDiagnoses",
	"examples/webhook":            "examples/manual_test.go TestManual",
	"packaging/check-go":          "packaging/release_test.go TestOutdatedGoIsRefused",
	"packaging/compose":           "cli/manifests_test.go TestManifestsHaveValidCommandLines",
	"packaging/doc.go":            "packaging/debian_test.go TestDebianPackage",
	"packaging/environment":       "packaging/debian_test.go TestDebianPackage",
	"packaging/gateway.yaml":      "packaging/unit_test.go TestExamplesInConfiguration",
	"packaging/grapevine-check":   "packaging/debian_test.go TestDebianPackage",
	"packaging/grapevine.service": "packaging/unit_test.go TestServiceIsValid",
	"packaging/helm":              "packaging/containers_test.go TestKubernetes",
	"packaging/kubernetes":        "cli/manifests_test.go TestManifestsHaveValidCommandLines",
	"packaging/needrestart.conf":  "packaging/needrestart_test.go TestNeedrestartIgnoresOnlyOurProgram",
	"packaging/logrotate":         "packaging/logrotate_test.go TestLogsAreRotated",
	"packaging/monitoring":        "packaging/monitoring/live_test.go TestMetricsExist",
	"packaging/nfpm.yaml":         "packaging/debian_test.go TestDebianPackage",
	"packaging/postinst":          "packaging/debian_test.go TestDebianPackage",
	"packaging/postrm":            "packaging/debian_test.go TestDebianPackage",
	"packaging/prerm":             "packaging/debian_test.go TestDebianPackage",
	"packaging/rules.mk":          "packaging/install_test.go TestInstallFromClone",
	"packaging/sbom":              "packaging/release_test.go TestBillsOfMaterialsCoverUnpackedFiles",
	"packaging/testdata":          "packaging/containers_test.go TestKubernetes",
	"packaging/version":           "packaging/release_test.go TestVersionsRankAsCommitsDo",
}

// Each example file is run or parsed by a test.
func TestExamplesAreTried(t *testing.T) {
	covers := func(entry, file string) bool { return file == entry || strings.HasPrefix(file, entry+"/") }
	files := slices.Concat(filesBelow(t, "examples", ""), filesBelow(t, "packaging", ""))
	entries := slices.Collect(maps.Keys(triedBy))
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		if !slices.ContainsFunc(entries, func(entry string) bool { return covers(entry, file) }) {
			t.Errorf("%s: no test runs or parses this example; write one, and add it to triedBy", file)
		}
	}
	for entry, test := range triedBy {
		if !slices.ContainsFunc(files, func(file string) bool { return covers(entry, file) }) {
			t.Errorf("%s does not exist; remove it from triedBy", entry)
		}
		source, name, _ := strings.Cut(test, " ")
		if text, err := os.ReadFile(source); err != nil || !strings.Contains(string(text), "func "+name+"(") {
			t.Errorf("%s: there is no test %s in %s (%v)", entry, name, source, err)
		}
	}
}

type fileRoute struct{ route *plan.Route }

func (r fileRoute) Planned() *plan.Route { return r.route }
func (fileRoute) Replaced() *plan.Route  { return nil }
func (fileRoute) Memo() *selection.Memo  { return new(selection.Memo) }

// warningsOf returns a file's findings about access, limits and loops. The others depend on keys that an excerpt leaves out.
func warningsOf(file *spec.File) (err error) {
	empty := plan.New(nil, new(spec.File), kv.View{}, plan.Environment{})
	loaded, trie := plan.New(empty, file, kv.View{}, plan.Environment{}), new(routing.Trie).Edit()
	for _, v := range loaded.Results.Under(plan.RoutePrefix) {
		if v.Route != nil {
			for _, rule := range v.Route.Rules(fileRoute{v.Route}) {
				trie.Insert(rule)
			}
		}
	}
	change := analysis.Change{Before: empty, After: loaded, Now: time.Now()}
	change.RoutesBefore = selection.Table{Plan: empty, Served: new(routing.Trie), Cache: new(selection.Cache)}
	change.RoutesAfter = selection.Table{Plan: loaded, Served: trie.Done(), Cache: new(selection.Cache)}
	change.RoutesAfter.Protections = change.RoutesBefore.Protections.Next(empty, loaded)
	for _, f := range analysis.Review(change, analysis.RestrictionBypassed, "limit_miscounts", "redirect_loop") {
		err = errors.Join(err, f.Notice)
	}
	return err
}

func TestExampleFileHasNoFindings(t *testing.T) {
	text, err := os.ReadFile("examples/laptop/gateway.yaml")
	if err != nil {
		t.Fatal(err)
	}
	file, err := spec.ParseFiles(spec.Input{Name: "gateway.yaml", Data: text})
	if err != nil {
		t.Fatal(err)
	}
	if found := gateway.LintFile(file); len(found) > 0 {
		t.Error(found)
	}
}

func TestPageShowsComposeFileForOneHost(t *testing.T) {
	file, err := os.ReadFile("packaging/compose/one-host.yaml")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("docs/operations/containers.md")
	if err != nil || !strings.Contains(string(page), "```text\n"+string(file)+"```") {
		t.Errorf("docs/operations/containers.md must contain packaging/compose/one-host.yaml (%v)", err)
	}
}
