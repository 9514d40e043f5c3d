package examples

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"grapevine/internal/testing/testutil"
)

// panickingStep is added to the example's package.
const panickingStep = `package main

import (
	"grapevine/gateway"
	"grapevine/gateway/exchange"
)

func init() {
	steps = append(steps, gateway.StepFactory{Name: "faulty", New: gateway.WithSettings(func(struct{}) (exchange.Step, error) {
		return exchange.Step{Request: func(x *exchange.Exchange) bool {
			if x.Principal == "bob" {
				panic("a bug in the step, on purpose")
			}
			return true
		}}, nil
	})})
}
`

// The commands in the manual build a full node in another module, which can also import every public package.
func TestCustomStep(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	dir, port := buildCustomStep(t), freePort(t)
	program := filepath.Join(dir, "my-agent")
	command := func(wantExit int, wantOutput string, args ...string) {
		t.Helper()
		cmd := exec.Command(program, args...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "AGENT_ADDR=unix://"+filepath.Join(dir, "data", "agent.sock"))
		if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != wantExit || !strings.Contains(string(out), wantOutput) {
			t.Fatalf("%v: %v, want exit code %d and %q\n%s", args, err, wantExit, wantOutput, out)
		}
	}
	route := func(path, steps string) string {
		return `{"path":"` + path + `","credentials":{"apiKey":{"header":"X-API-Key"}},"respond":{"body":"hello"},"steps":[` + steps + `]}`
	}
	good, bad := route("/r", `{"name":"only-callers","config":{"callers":["ann"]}}`), route("/r", `{"name":"only-callers","config":{"callers":[]}}`)
	const invalid, fault = 3, "callers must list at least one name"

	writeFile(t, filepath.Join(dir, "good.json"), `{"routes":{"r":`+good+`}}`)
	writeFile(t, filepath.Join(dir, "bad.json"), `{"routes":{"r":`+bad+`}}`)
	command(0, "valid: 1 route", "config", "validate", "good.json")
	command(invalid, fault, "config", "validate", "bad.json")

	node := run(t, exec.Command(program, "run", "--data-dir", filepath.Join(dir, "data"),
		"--http", "127.0.0.1:"+port, "--admin", "127.0.0.1:0", "--gossip", "127.0.0.1:0"))
	awaitReady(t, node, port)
	for _, name := range []string{"ann", "bob"} {
		command(0, "", "config", "set", "gateway/consumers/"+name, fmt.Sprintf(`{"keys":["%x"],"routes":["r","p"]}`, sha256.Sum256([]byte("key-of-"+name))))
	}
	command(invalid, fault, "config", "set", "gateway/routes/r", bad, "--dry-run")
	command(invalid, fault, "config", "set", "gateway/routes/r", bad)
	command(0, "", "config", "set", "gateway/routes/r", good)
	command(0, "", "config", "set", "gateway/routes/p", route("/p", `{"name":"faulty"}`))
	for _, row := range []struct {
		path, caller string
		want         int
	}{{"/r", "ann", 200}, {"/r", "bob", 403}, {"/r", "eve", 401}, {"/p", "bob", 500}, {"/p", "ann", 200}} {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1:"+port+row.path, nil)
		request.Header.Set("X-API-Key", "key-of-"+row.caller)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		if response.Body.Close(); response.StatusCode != row.want {
			t.Errorf("%s for %s: got %d, want %d", row.path, row.caller, response.StatusCode, row.want)
		}
	}
	command(0, "step only-callers: reached", "routes", "explain", "/r", "--header", "X-API-Key: key-of-ann")
	if err := end(t, node, syscall.SIGTERM); err != nil {
		t.Errorf("the node exited with %v", err)
	}
}

// buildCustomStep runs the manual's commands in a new directory, and returns it.
func buildCustomStep(t *testing.T) string {
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../docs/guides/embed.md")
	if err != nil {
		t.Fatal(err)
	}
	block := regexp.MustCompile("(?s)## Build a node with your own steps.*?```sh\n(.*?)```").FindSubmatch(page)
	if block == nil {
		t.Fatal("docs/guides/embed.md has no commands that build the example")
	}
	shell := func(dir, script string) string {
		t.Helper()
		cmd := exec.Command("sh", "-ec", `export GOFLAGS="$(go env GOFLAGS) -buildvcs=false -ldflags=-s"; `+script)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0", "GOWORK=off", "CHECKOUT="+root)
		var stderr strings.Builder
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, &stderr)
		}
		return string(out)
	}
	all := "package all\n"
	for name := range strings.FieldsSeq(shell(root, `go list -f '{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}' ./...`)) {
		if !strings.Contains(name+"/", "/internal/") {
			all += fmt.Sprintf("import _ %q\n", name)
		}
	}
	if !strings.Contains(all, `"grapevine/kv/consensus"`) {
		t.Fatalf("public packages are missing in\n%s", all)
	}
	dir := socketDir(t)
	writeFile(t, filepath.Join(dir, "faulty.go"), panickingStep)
	writeFile(t, filepath.Join(dir, "all", "all.go"), all)
	commands := strings.ReplaceAll(string(block[1]), "../grapevine", `"$CHECKOUT"`)
	setUp, build, _ := strings.Cut(commands, "go build")
	shell(dir, setUp)
	build = "go build" + build + "go build ./all"
	if os.Getenv("GRAPEVINE_LONG") != "" {
		shell(dir, build)
		return dir
	}
	// As a dependency, the checkout is compiled again, which takes minutes. In a workspace, the same files come from Go's cache.
	const listFiles = `go list -deps -f '{{.Dir}} {{.GoFiles}}' . ./all`
	const inWorkspace = `export GOWORK="$PWD/go.work"; `
	asDependency := shell(dir, listFiles)
	if got := shell(dir, inWorkspace+`go work init . "$CHECKOUT"; `+listFiles); got != asDependency {
		t.Fatalf("the manual's commands select other files than a workspace:\n%s\nand:\n%s", asDependency, got)
	}
	shell(dir, inWorkspace+build)
	return dir
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	err := os.MkdirAll(filepath.Dir(path), 0o700)
	if err == nil {
		err = os.WriteFile(path, []byte(content), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}
