//go:build linux

// Package glewlwydtest runs an OpenID provider for tests: Glewlwyd, from Debian's package. The package may be installed,
// or unpacked into any directory if the PATH has a link to its program.
package glewlwydtest

import (
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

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
	s.awaitStart(testutil.Start(t, exec.Command(filepath.Join(usr, "bin/glewlwyd"), "--config-file", settings)))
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
	testutil.Tool(t, "sqlite3")
	program, err := filepath.EvalSymlinks(testutil.Tool(t, "glewlwyd"))
	if err != nil {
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

func (s *Server) awaitStart(p *testutil.Process) {
	s.t.Helper()
	p.Await(s.t, "glewlwyd listens", func() bool {
		response, err := s.client.Get(s.api)
		return err == nil && response.Body.Close() == nil
	})
}
