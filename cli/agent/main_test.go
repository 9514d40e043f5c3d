package main

import (
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"grapevine/gateway/certs/certstest"
	"grapevine/internal/base/panics"
	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/testutil"
)

// freeGossip lets each agent choose a free gossip port, so that parallel tests don't conflict.
const freeGossip = "127.0.0.1:0"

// atOnce is the number of parallel tests. Most of them spend their time waiting.
const atOnce = "6"

// TestMain lets this test binary act as the agent, or as a service.
func TestMain(m *testing.M) {
	if address := os.Getenv(serviceVariable); address != "" && len(os.Args) == 1 {
		runService(address)
	}
	os.Setenv("AGENT_GOSSIP", freeGossip)
	os.Setenv("AGENT_GRACE", "0s")                            // the default depends on whether a service manager runs the tests
	if err := flag.Set("test.parallel", atOnce); err != nil { // unless it is set on the command line
		panic(err)
	}
	testscript.Main(runner{m}, map[string]func(){"agent": main})
}

// TestScripts runs the sessions in testdata/script. In addition to agent, they can use echo, a test backend, and
// \texits CODE COMMAND...   run a command that must end with this exit code
// \tawait COMMAND...        repeat a command until it succeeds
// \tkeep VARIABLE           store the output of the last command in an environment variable
func TestScripts(t *testing.T) {
	dir := binaries(t)
	scripts, _ := filepath.Glob("testdata/script/*")
	if testutil.Short() { // all scripts together start 500 processes
		scripts = []string{"testdata/script/session.txtar", "testdata/script/routes.txtar"}
	}
	testscript.Run(t, testscript.Params{
		Files:               scripts,
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		Setup: func(env *testscript.Env) error {
			// The race detector would wait a second at each exit.
			env.Setenv("GORACE", "atexit_sleep_ms=0")
			env.Setenv(panics.Variable, "1")
			env.Setenv("AGENT_GOSSIP", freeGossip)
			env.Setenv("AGENT_GRACE", "0s")
			// Until the agent of a script has created its socket, commands would use an agent on the default port.
			env.Setenv("AGENT_ADDR", "unix://grapevine-data/agent.sock")
			path := []string{dir, env.Getenv("PATH")}
			env.Setenv("PATH", strings.Join(path, string(os.PathListSeparator)))
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"exits": exits, "await": await, "keep": keep, "certificate": certificates(t),
		},
	})
}

// certificates returns the command "certificate NAME HOST", which creates NAME.pem and NAME.key.
func certificates(t *testing.T) func(*testscript.TestScript, bool, []string) {
	authority := certstest.NewAuthority(t, "Example CA")
	return func(ts *testscript.TestScript, neg bool, args []string) {
		if neg || len(args) != 2 {
			ts.Fatalf("usage: certificate NAME HOST")
		}
		pair := authority.Issue(t, args[1])
		ts.Check(os.WriteFile(ts.MkAbs(args[0]+".pem"), pair.CertPEM(), 0o600))
		ts.Check(os.WriteFile(ts.MkAbs(args[0]+".key"), pair.KeyPEM(), 0o600))
	}
}

// runner removes the binaries after all tests.
type runner struct{ *testing.M }

func (r runner) Run() int {
	code := r.M.Run()
	programs.Remove()
	return code
}

func exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE COMMAND...")
	}
	err := ts.Exec(args[1], args[2:]...)
	code := 0
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		code = exit.ExitCode()
	} else if err != nil {
		ts.Fatalf("%v", err)
	}
	if strconv.Itoa(code) != args[0] {
		ts.Fatalf("exit code %d, want %s\nstdout:\n%sstderr:\n%s", code, args[0], ts.ReadFile("stdout"), ts.ReadFile("stderr"))
	}
}

func keep(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: keep VARIABLE")
	}
	ts.Setenv(args[0], strings.TrimSpace(ts.ReadFile("stdout")))
}

func await(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: await COMMAND...")
	}
	pause := 25 * time.Millisecond
	for deadline := time.Now().Add(waitTimeout); ts.Exec(args[0], args[1:]...) != nil; <-time.After(pause) {
		pause = min(2*pause, 400*time.Millisecond) // each attempt starts a process
		if time.Now().After(deadline) {
			ts.Fatalf("never succeeded\nstdout:\n%sstderr:\n%s", ts.ReadFile("stdout"), ts.ReadFile("stderr"))
		}
	}
}
