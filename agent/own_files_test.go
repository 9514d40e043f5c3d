package agent_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/testutil"
)

const routesToOwnFiles = `
listeners: {https: '127.0.0.1:0'}
routes:
  all: {path: '/all/{**f}', static: {directory: .}}
  first: {path: '/first/{**f}', staticFirst: {directory: .}, backends: ['${APP}']}
  named: {path: '/named/{**f}', sendFile: {directories: {/named: .}}, backends: ['${APP}']}
  public: {path: '/public/{**f}', static: {directory: www}}
  inside: {path: '/inside/{**f}', static: {directory: data}}
  single: {path: /single, static: {file: data/identity}}
  index: {path: '/index/{**f}', static: {directory: ., index: gateway.yaml}}
  fallback: {path: '/fallback/{**f}', static: {directory: ., fallback: data/identity, fallbackForAll: true}}
  page: {path: /page, static: {file: none}, errorPages: {forAll: true, pages: {404: {file: token}}}}
  proc: {path: /proc, static: {file: none}, errorPages: {forAll: true, pages: {404: {file: /proc/self/status}}}}
certificates:
- {directory: tls}
`

func TestOwnFilesAreNeverServed(t *testing.T) {
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Accel-Redirect", r.URL.Path)
		w.WriteHeader(http.StatusNotFound)
	}))
	defer app.Close()
	dir := t.TempDir()
	t.Setenv("APP", app.URL)
	t.Setenv("CONSUL_HTTP_TOKEN_FILE", dir+"/token")
	t.Setenv("KUBECONFIG", dir+"/kubeconfig")
	pair := certstest.NewAuthority(t, "Test Root").Issue(t, "example.com")
	cert, key := string(pair.CertPEM()), string(pair.KeyPEM())
	for name, content := range map[string]string{
		"gateway.yaml": routesToOwnFiles, "a.txt": "public", "www/a.txt": "public", "token": "secret",
		"flag.crt": cert, "flag.key": key, "tls/a.crt": cert, "tls/a.key": key, "later.pem": cert + key,
		"kubeconfig": "users: [{name: a, user: {tokenFile: kubetoken}}]", "kubetoken": "secret",
	} {
		mkdir(t, filepath.Dir(filepath.Join(dir, name)))
		write(t, filepath.Join(dir, name), content)
	}
	c := config(t)
	c.DataDir, c.ConfigDir = dir+"/data", dir
	c.AccessLogFile = dir + "/access.log"
	c.StaticRoots = []string{dir}
	c.Certificates = []certs.Location{{Cert: dir + "/flag.crt", Key: dir + "/flag.key"}}
	n := start(t, c)
	n.set("gateway/routes/store", `{"path":"/store/{**f}","static":{"directory":"`+dir+`"}}`)
	for link, to := range map[string]string{"link": "data", "a.txt.gz": "token"} {
		if err := os.Symlink(to, filepath.Join(dir, link)); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(status int, prefix, names string) {
		t.Helper()
		for name := range strings.FieldsSeq(names) {
			if r := n.get("http", prefix+name); r.status != status || r.body == "secret" {
				t.Errorf("%s%s: got %.40q, want %d", prefix, name, r, status)
			}
		}
	}
	for _, route := range []string{"/all/", "/first/", "/named/", "/store/"} {
		expect(200, route, "a.txt www/a.txt flag.crt tls/a.crt later.pem")
		expect(404, route, "data/identity data/kv.db link/identity gateway.yaml flag.key tls/a.key token a.txt.gz kubeconfig kubetoken access.log")
	}
	expect(404, "/", "inside/identity single index/ fallback/none page")
	if r := n.get("http", "/proc"); strings.Contains(r.body, "Pid:") {
		t.Errorf("an error page shows a file of the process: %s", r)
	}

	write(t, dir+"/gateway.yaml", routesToOwnFiles+"- {cert: later.pem}")
	if err := n.Reload(); err != nil {
		t.Fatal(err)
	}
	expect(404, "/all/", "later.pem")

	var advised []string
	for _, notice := range decode[gateway.Exposure](t, n.get("admin", "/v1/exposure")).Notices {
		if strings.Contains(notice.Problem, "never served") {
			advised = append(advised, filepath.Base(notice.Key))
		}
	}
	if got, want := strings.Join(advised, " "), "all fallback first index inside named store"; got != want {
		t.Errorf("got advice for %q, want %q", got, want)
	}
	testutil.Contains(t, n.get("admin", "/v1/routes/lint").body, "never served")
}
