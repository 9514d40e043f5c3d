package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/diff"

	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

// TestApps lets real clients use real servers, first directly and then through the gateway, and compares what they
// get. docs/guides/routing.md has the same settings.
func TestApps(t *testing.T) {
	if os.Getenv("GRAPEVINE_APPS") == "" {
		t.Skip("needs real servers; run make apps")
	}
	for name, test := range map[string]func(*app){
		"S3": testS3, "etcd": testEtcd, "git": testGit, "gunicorn": testGunicorn, "Prometheus": testPrometheus,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(&app{T: t, dir: t.TempDir()})
		})
	}
}

// app is the test of one application.
type app struct {
	*testing.T
	dir string

	// Set by startGateway.
	gateway     *process
	data        string
	flags       []string
	http, https string // the gateway's origins
	authority   string // the file with the root of its certificate
}

// megabytes returns the size of large bodies.
func (a *app) megabytes() int {
	if os.Getenv("GRAPEVINE_APPS") == "short" {
		return 12
	}
	return 100
}

func (a *app) need(programs ...string) {
	for _, program := range programs {
		testutil.Tool(a, program)
	}
}

// startGateway starts a node that compresses responses and logs requests.
func (a *app) startGateway(flags ...string) {
	authority := certstest.NewAuthority(a, "Test Root")
	pair, plain, secure := authority.Issue(a, "127.0.0.1"), porttest.Reserve(a), porttest.Reserve(a)
	a.http, a.https, a.authority = "http://"+plain, "https://"+secure, writeFile(a.T, "ca.pem", authority.CertPEM())
	a.data, a.flags = a.TempDir(), append(flags, "--http", plain, "--https", secure,
		"--cert", writeFile(a.T, "cert.pem", pair.CertPEM()), "--key", writeFile(a.T, "key.pem", pair.KeyPEM()))
	a.gateway = startAgent(a.T, a.data, a.flags...)
	a.gateway.put("config/compression", `{}`)
	a.gateway.put("config/logging", `{"access":{"sample":100}}`)
	a.gateway.put("config/timeouts", `{"connect":"2m","timeout":"2m"}`) // for busy machines
}

// run runs a client, and returns its standard output.
func (a *app) run(stdin string, env []string, program string, args ...string) string {
	a.Helper()
	cmd := exec.CommandContext(a.Context(), program, args...)
	var errs bytes.Buffer
	cmd.Env, cmd.Stdin, cmd.Stderr = append(append(os.Environ(), "NO_PROXY=*", "no_proxy=*"), env...), strings.NewReader(stdin), &errs
	out, err := cmd.Output()
	if err != nil {
		a.Fatalf("%s %.300q: %v\n%.2000s%s", program, args, err, out, &errs)
	}
	return string(out)
}

// compare calls use for the server's own origin, and for the gateway's. Each result must be the same, and contain the
// wanted texts. use gets a name for the data that it creates.
func (a *app) compare(direct string, through []string, use func(origin, name string) string, wanted ...string) {
	a.Helper()
	want := use(direct, "run0")
	for _, text := range wanted {
		if !strings.Contains(want, text) {
			a.Fatalf("without the gateway, the client did not get %q:\n%s", text, want)
		}
	}
	for i, origin := range through {
		if got := use(origin, fmt.Sprint("run", i+1)); got != want {
			a.Errorf("%s", diff.Diff("direct", []byte(want), origin, []byte(got)))
		}
	}
}

func (a *app) path(name string) string { return filepath.Join(a.dir, name) }
