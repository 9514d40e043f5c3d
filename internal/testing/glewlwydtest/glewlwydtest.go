//go:build linux

// Package glewlwydtest runs an OpenID provider for tests: Glewlwyd, from Debian's package. The package may be installed,
// or unpacked into any directory if the PATH has a link to its program.
package glewlwydtest

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

// startTimeout is the timeout for the start.
const startTimeout = 5 * time.Minute

// Server is a running Glewlwyd.
type Server struct {
	http.Handler // serves its API and its pages

	t      testing.TB
	api    string       // URL
	client *http.Client // has the administrator's session
}

// Start starts Glewlwyd on a loopback address with a new database, and stops it at the end of the test. The caller must
// serve its Handler at externalURL. Start skips the test if Glewlwyd is missing.
func Start(t testing.TB, externalURL string) *Server {
	t.Helper()
	usr, dir, address := installation(t), t.TempDir(), porttest.Reserve(t)
	database, settings := filepath.Join(dir, "glewlwyd.db"), filepath.Join(dir, "glewlwyd.conf")
	createDatabase(t, usr, database)
	_, port, _ := strings.Cut(address, ":")
	if err := os.WriteFile(settings, fmt.Appendf(nil, configuration, port, externalURL, usr, database), 0o600); err != nil {
		t.Fatal(err)
	}
	jar, _ := cookiejar.New(nil) // never fails
	transport := &http.Transport{DisableKeepAlives: true}
	s := &Server{t: t, api: "http://" + address + "/api", client: &http.Client{Jar: jar, Transport: transport}}
	s.awaitStart(run(t, filepath.Join(usr, "bin/glewlwyd"), "--config-file", settings))
	s.call("POST", "/auth/", object{"username": "admin", "password": "password"}) // the account in the package's schema
	// By default, each password takes a quarter of a second.
	s.change("/mod/user/database", func(parameters object) { parameters["pbkdf2-iterations"] = 1000 })

	// As the package recommends, another server has the static files.
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy.Transport = transport
	mux := http.NewServeMux()
	for _, path := range []string{"/api/", "/config", "/config/"} {
		mux.Handle(path, proxy)
	}
	mux.Handle("/", http.FileServer(http.Dir(filepath.Join(usr, "share/glewlwyd/webapp"))))
	mux.HandleFunc("/config.json", func(w http.ResponseWriter, r *http.Request) { // in webapp, it is a link into /etc
		http.ServeFile(w, r, filepath.Join(usr, "share/glewlwyd/templates/config.json"))
	})
	s.Handler = mux
	return s
}

// configuration needs the port, the external URL, the result of installation, and the path of the database.
const configuration = `
port = %[1]s
bind_address = "127.0.0.1"
external_url = "%[2]s"
api_prefix = "api"
login_url = "login.html"
log_mode = "console"
log_level = "DEBUG"
cookie_secure = 0
session_key = "glewlwyd"
admin_scope = "g_admin"
profile_scope = "g_profile"
hash_algorithm = "SHA512"
user_module_path = "%[3]s/lib/glewlwyd/user"
client_module_path = "%[3]s/lib/glewlwyd/client"
user_auth_scheme_module_path = "%[3]s/lib/glewlwyd/scheme"
plugin_module_path = "%[3]s/lib/glewlwyd/plugin"
database = { type = "sqlite3"; path = "%[4]s" }
`

// installation returns the package's directory usr.
func installation(t testing.TB) string {
	t.Helper()
	if _, err := exec.LookPath("sqlite3"); err != nil {
		testutil.Missing(t, "sqlite3 is not installed, which glewlwyd needs")
	}
	program, err := exec.LookPath("glewlwyd")
	if err != nil {
		testutil.Missing(t, "glewlwyd is not installed")
	}
	if program, err = filepath.EvalSymlinks(program); err != nil {
		t.Fatal(err)
	}
	return filepath.Dir(filepath.Dir(program))
}

func createDatabase(t testing.TB, usr, path string) {
	t.Helper()
	schema, err := os.ReadFile(filepath.Join(usr, "share/dbconfig-common/data/glewlwyd/install/sqlite3"))
	if err != nil {
		testutil.Missing(t, "glewlwyd is not from Debian's package: %v", err)
	}
	sqlite := exec.Command("sqlite3", "-bail", path)
	// Otherwise each statement waits for the disk several times.
	sqlite.Stdin = strings.NewReader("PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF;\n" + string(schema))
	if output, err := sqlite.CombinedOutput(); err != nil {
		t.Fatalf("sqlite3: %v\n%s", err, output)
	}
}

// run starts a program that is killed at the end of the test.
func run(t testing.TB, program string, args ...string) (exited <-chan struct{}) {
	t.Helper()
	cmd, output, done := exec.Command(program, args...), &bytes.Buffer{}, make(chan struct{})
	cmd.Stdout, cmd.Stderr = output, output
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // a test that times out runs no cleanup
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { cmd.Wait(); close(done) }()
	t.Cleanup(func() {
		cmd.Process.Kill()
		<-done
		if t.Failed() {
			t.Logf("glewlwyd said:\n%s", output)
		}
	})
	return done
}

func (s *Server) awaitStart(exited <-chan struct{}) {
	s.t.Helper()
	for deadline := time.After(startTimeout); ; {
		if response, err := s.client.Get(s.api); err == nil {
			response.Body.Close()
			return
		}
		select {
		case <-exited:
			s.t.Fatal("glewlwyd has exited")
		case <-deadline:
			s.t.Fatal("glewlwyd does not listen")
		case <-time.After(10 * time.Millisecond):
		}
	}
}
