package ui_test

import (
	"flag"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/agent/ui"
	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/npm"
	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/testutil"
)

var browserTests = os.DirFS("testdata/browser")

func TestMain(m *testing.M) {
	defer programs.Remove()
	_ = flag.Set("test.parallel", "3") // the browser tests mostly wait, so they run together on two cores too
	m.Run()
}

func TestHandler(t *testing.T) {
	const fromAPI = http.StatusTeapot
	handler := ui.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(fromAPI) }))
	send := func(method, path string, header http.Header) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, nil)
		r.Header = header
		handler.ServeHTTP(w, r)
		return w
	}
	page := send("GET", "/ui/", nil).Header()
	if policy := page.Get("Content-Security-Policy"); !strings.HasPrefix(policy, "default-src 'self';") || !strings.Contains(policy, "frame-ancestors 'none'") {
		t.Errorf("got the policy %q", policy)
	}
	cached := http.Header{"If-None-Match": {page.Get("ETag")}}
	for _, c := range []struct {
		method, path string
		header       http.Header
		want         int
	}{
		{"GET", "/ui/", cached, 304},
		{"GET", "/ui/main.js", cached, 200},
		{"GET", "/ui", nil, 302},
		{"GET", "/", http.Header{"Accept": {"text/html,*/*"}}, 302},
		{"GET", "/", nil, fromAPI},
		{"GET", "/v1/status", nil, fromAPI},
		{"POST", "/ui/", nil, fromAPI},
		{"GET", "/ui/missing.js", nil, 404},
		{"GET", "/ui/../v1/status", nil, 404},
	} {
		if got := send(c.method, c.path, c.header).Code; got != c.want {
			t.Errorf("%s %s with %v: got %d, want %d", c.method, c.path, c.header, got, c.want)
		}
	}
}

// TestTypes runs tsc, because esbuild does not check types.
func TestTypes(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(".")); err != nil { // go test's cache only notices changes to files that the test reads
		t.Fatal(err)
	}
	npm.RunTSC(t, npm.Install(t, "dashboard", browserTests), dir)
}

// runInBrowser runs a file of testdata/browser. These start a cluster, and use its dashboard in Chromium.
func runInBrowser(t *testing.T, file string, env ...string) {
	chromium := npm.Chromium(t)
	dir := npm.Compile(t, "dashboard", browserTests)
	ca := certstest.NewAuthority(t, "dashboard")
	issue := func(host string) []byte {
		pair := ca.Issue(t, host)
		return append(pair.CertPEM(), pair.KeyPEM()...)
	}
	for name, content := range map[string][]byte{"ca.pem": ca.CertPEM(), "admin.pem": issue("localhost"), "other.pem": issue("other.test")} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	node := exec.CommandContext(t.Context(), testutil.Tool(t, "node"), "--test-reporter=spec", "built/"+file)
	node.Dir = dir
	node.Env = slices.Concat(os.Environ(), []string{"CHROMIUM=" + chromium, "PROGRAM=" + programs.Path(t, "agent")}, env)
	node.Stdout, node.Stderr = t.Output(), t.Output()
	if err := node.Run(); err != nil {
		t.Error(err)
	}
}

func TestDashboard(t *testing.T) {
	t.Parallel()
	routes := "500"
	if os.Getenv("GRAPEVINE_LONG") != "" {
		routes = "10000"
	}
	runInBrowser(t, "all.js", "ROUTES="+routes)
}

func TestFirstSteps(t *testing.T) {
	t.Parallel()
	runInBrowser(t, "first_steps.js")
}

// TestBadSituations saves its screenshots in the directory GRAPEVINE_SITUATIONS, if that is set.
func TestBadSituations(t *testing.T) {
	t.Parallel()
	runInBrowser(t, "situations.js", "SMALL_DISK="+testutil.SmallDisk(t, "size=64m,mode=700"))
}

func TestOutages(t *testing.T) {
	t.Parallel()
	runInBrowser(t, "outages.js")
}

func TestClaims(t *testing.T) {
	t.Parallel()
	runInBrowser(t, "claims.js")
}

func TestEdits(t *testing.T) {
	t.Parallel()
	runInBrowser(t, "edits.js")
}

func TestFailingCanary(t *testing.T) {
	t.Parallel()
	runInBrowser(t, "split.js")
}
