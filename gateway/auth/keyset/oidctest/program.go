package oidctest

import (
	"bufio"
	"embed"
	"fmt"
	"io"
	"io/fs"
	"os/exec"
	"strings"
	"testing"

	"grapevine/internal/testing/npm"
	"grapevine/internal/testing/testutil"
)

//go:embed testdata
var files embed.FS

// install returns the folder in which oidc-provider is installed. It skips the test if Node.js is missing.
func install(t testing.TB) (dir string) {
	t.Helper()
	packages, err := fs.Sub(files, "testdata")
	if err != nil {
		t.Fatal(err)
	}
	return npm.Install(t, "oidc-provider", packages)
}

// program is a running script of testdata. It answers each line of input with a line of output.
type program struct {
	t      testing.TB
	input  io.Writer
	output *bufio.Scanner
}

// run starts a script that is stopped at the end of the test. dir is the result of install.
func run(t testing.TB, dir, name string, args ...string) *program {
	t.Helper()
	script, err := files.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	node := exec.Command(testutil.Tool(t, "node"), append([]string{"--input-type=module", "-e", string(script), "--"}, args...)...)
	node.Dir = dir
	problems := &strings.Builder{}
	node.Stderr = problems
	input, err := node.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := node.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		input.Close() // ends it
		err := node.Wait()
		if t.Failed() {
			t.Logf("oidc-provider ended: %v\n%s", err, problems)
		}
	})
	return &program{t, input, bufio.NewScanner(output)}
}

// line reads a line of the program's output.
func (p *program) line() string {
	p.t.Helper()
	if !p.output.Scan() {
		p.t.Fatal("oidc-provider has ended")
	}
	return p.output.Text()
}

// ask sends a line to the program, and returns its answer.
func (p *program) ask(line string) string {
	p.t.Helper()
	if _, err := fmt.Fprintln(p.input, line); err != nil {
		p.t.Fatal(err)
	}
	return p.line()
}
