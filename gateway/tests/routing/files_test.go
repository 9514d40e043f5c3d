package routing_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

// tree creates files in a new directory. The map files contains the content of each file by name. A name that
// ends with a slash creates a directory. The content "-> target" creates a symbolic link.
func tree(t *testing.T, files map[string]string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for name, content := range files {
		putFile(t, filepath.Join(dir, name), content, strings.HasSuffix(name, "/"))
	}
	return dir
}

func putFile(t *testing.T, path, content string, isDir bool) {
	t.Helper()
	err := os.MkdirAll(filepath.Dir(path), 0o755)
	to, links := strings.CutPrefix(content, "-> ")
	switch {
	case err != nil:
	case isDir:
		err = os.MkdirAll(path, 0o755)
	case links:
		err = os.Symlink(to, path)
	default:
		err = os.WriteFile(path, []byte(content), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func site(dir string) string {
	return "routes:\n  site: {path: '/{**file}', static: '" + dir + "'}"
}

func TestFiles(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, site(tree(t, map[string]string{
		"index.html": "<h1>home</h1>", "app.js": "let a", "a b/ü.txt": "umlaut", "docs/index.html": "docs", "empty/": "", "LICENSE": "free", ".env": "secret",
		".git/config": "secret", ".well-known/security.txt": "contact", ".well-known/.env": "secret", "link.txt": "-> app.js",
	})))
	for _, row := range []struct {
		target string
		status int
		body   string
		kind   string
	}{
		{"/", 200, "<h1>home</h1>", "text/html; charset=utf-8"},
		{"/app.js?v=1", 200, "let a", "text/javascript; charset=utf-8"},
		{"/a%20b/%C3%BC.txt", 200, "umlaut", "text/plain; charset=utf-8"},
		{"/LICENSE", 200, "free", "application/octet-stream"},
		{"/link.txt", 200, "let a", "text/plain; charset=utf-8"},
		{"/docs/", 200, "docs", "text/html; charset=utf-8"},
		{"/.well-known/security.txt", 200, "contact", "text/plain; charset=utf-8"},
		{"/app.js/", 404, "", ""},
		{"/missing.js", 404, "", ""},
		{"/empty/", 404, "", ""},
		{"/empty", 404, "", ""},
		{"/.env", 404, "", ""},
		{"/%2Eenv", 404, "", ""},
		{"/.git/config", 404, "", ""},
		{"/.well-known/.env", 404, "", ""},
		{"/docs%2Findex.html", 404, "", ""},
		{"/CON", 404, "", ""},
		{"/" + strings.Repeat("x", 300), 404, "", ""},
	} {
		a := f.Get(row.target)
		if row.status == 404 {
			a.WantProblem(t, 404, "file_not_found")
			continue
		}
		if a.StatusCode != row.status || a.Body != row.body || a.Header.Get("Content-Type") != row.kind {
			t.Errorf("%s: got %d %q, %s; want %d %q, %s", row.target, a.StatusCode, a.Body, a.Header.Get("Content-Type"), row.status, row.body, row.kind)
		}
		if got := a.Header.Get("Cache-Control"); got != "no-cache" {
			t.Errorf("%s: Cache-Control is %q, want no-cache", row.target, got)
		}
	}
	f.Ask("POST", "/app.js").WantProblem(t, 405, "method_not_allowed")
	if a := f.Ask("DELETE", "/x"); a.Header.Get("Allow") != "GET, HEAD" {
		t.Errorf("405 with Allow %q, want GET, HEAD", a.Header.Get("Allow"))
	}
	get, head := f.Get("/app.js"), f.Head("/app.js")
	for _, name := range []string{"Date", "X-Correlation-Id", "Connection"} {
		get.Header.Del(name)
		head.Header.Del(name)
	}
	if diff := cmp.Diff(get.Header, head.Header); diff != "" || head.StatusCode != 200 {
		t.Errorf("HEAD: %d, header (-GET +HEAD)\n%s", head.StatusCode, diff)
	}
}

// Requests can't read files outside of the directory. Requests for pipes, devices and other special files get
// 404, and don't hang.
func TestFilesStayInTheDirectory(t *testing.T) {
	t.Parallel()
	outside := tree(t, map[string]string{"secret.txt": "secret", "d/secret.txt": "secret"})
	dir := tree(t, map[string]string{"index.html": "home", "out.txt": "-> " + outside + "/secret.txt", "out": "-> " + outside, "up": "-> ..", "null": "-> /dev/null", "loop": "-> loop"})
	if err := syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o644); err != nil {
		t.Fatal(err)
	}
	f := gatewaytest.Start(t, `
routes:
  site: {path: '/{**file}', static: '`+dir+`', pathPolicy: {allow: [backslash, control, climb, encodedSlash, pathParameter]}}`)
	up := "up/" + filepath.Base(outside)
	for _, target := range []string{
		"/out.txt", "/out/secret.txt", "/out/d/secret.txt", "/" + up + "/secret.txt", "/null", "/loop", "/loop/x", "/pipe", "/pipe/", "/pipe/x", "/..%2f" + filepath.Base(outside) + "%2fsecret.txt",
		"/../" + filepath.Base(outside) + "/secret.txt", "/%2e%2e/" + filepath.Base(outside) + "/secret.txt", `/..\` + filepath.Base(outside) + `\secret.txt`, "/out.txt%00.html", "/index.html%00", "/%2fetc%2fpasswd", "/..;/x",
	} {
		if a := f.Get(target); a.StatusCode != 404 || strings.Contains(a.Body, "secret") {
			t.Errorf("%s: got %d %q, want 404", target, a.StatusCode, a.Body)
		}
	}
}

func TestFilesRedirectDirectories(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"index.html": "home", "docs/index.html": "docs", "a:b/index.html": "colon"})
	f := gatewaytest.Start(t, `
config:
  tenancy: {resolvers: [path], pathPrefix: /t}
tenants:
  acme: {}
routes:
  site: {path: '/{**file}', static: '`+dir+`'}
  help: {path: '/help/{**file}', static: '`+dir+`'}`)
	for _, row := range [][2]string{
		{"/docs", "./docs/"},
		{"/docs?a=1&b=/x", "./docs/?a=1&b=/x"},
		{"/help", "./help/"},
		{"/help/docs", "./docs/"},
		{"//docs", "./docs/"},
		{"/a:b", "./a:b/"},
		{"/t/acme/docs", "./docs/"},
		{"/t/acme", "./acme/"},
	} {
		a := f.Get(row[0])
		if a.StatusCode != 301 || a.Header.Get("Location") != row[1] {
			t.Errorf("%s: got %d to %q, want 301 to %q", row[0], a.StatusCode, a.Header.Get("Location"), row[1])
		}
	}
	if a := f.Get("/t/acme/"); a.Body != "home" {
		t.Errorf("the index of a tenant: %d %q", a.StatusCode, a.Body)
	}
}

func TestFilesAreChosenByTheLastSegment(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"a.txt": "a", "deep/a.txt": "deep", "v/deep/a.txt": "v"})
	f := gatewaytest.Start(t, strings.ReplaceAll(`
routes:
  all: {path: '/all/x/{**file}', static: DIR}
  one: {path: '/one/{file}', static: DIR}
  param: {path: '/p/{id}/{**file}', static: DIR}
  kept: {path: '/v/{**file}', pathRemovePrefix: /, static: DIR}
  regex: {pathRegex: '/deep/.*', static: DIR}
  single: {path: '/single/{**any}', static: {file: DIR/deep/a.txt, cacheControl: max-age=60}}`, "DIR", dir))
	for target, want := range map[string]string{
		"/all/x/a.txt": "a", "/all/x/deep/a.txt": "deep", "/one/a.txt": "a", "/p/7/deep/a.txt": "deep", "/v/deep/a.txt": "v", "/deep/a.txt": "deep", "/single/a/b": "deep",
	} {
		if a := f.Get(target); a.StatusCode != 200 || a.Body != want {
			t.Errorf("%s: got %d %q, want %q", target, a.StatusCode, a.Body, want)
		}
	}
	if a := f.Get("/single/"); a.Header.Get("Cache-Control") != "max-age=60" || a.Header.Get("Content-Type") != "text/plain; charset=utf-8" {
		t.Errorf("a single file: %v", a.Header)
	}
}

func TestFilesOfSinglePageApplications(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"index.html": "app", "assets/app.js": "let a", "api/schema.json": "{}"})
	f := gatewaytest.Start(t, `
routes:
  app: {path: '/{**file}', static: {directory: '`+dir+`', fallback: index.html, cacheControl: 'max-age=31536000, immutable'}}`)
	const browser = "Accept: text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"
	for _, row := range []struct {
		request, accept string
		status          int
		body, cache     string
	}{
		{"GET /", browser, 200, "app", "no-cache"},
		{"GET /orders/7", browser, 200, "app", "no-cache"},
		{"GET /orders/", browser, 200, "app", "no-cache"},
		{"GET /assets/", browser, 200, "app", "no-cache"},
		{"HEAD /orders/7", browser, 200, "", "no-cache"},
		{"GET /assets/app.js", "Accept: */*", 200, "let a", "max-age=31536000, immutable"},
		{"GET /api/schema.json", "Accept: */*", 200, "{}", "max-age=31536000, immutable"},
		{"GET /assets/old.js", "Accept: */*", 404, "", ""},
		{"GET /assets/old.js", browser, 404, "", ""},
		{"GET /users/ann.lee", browser + "\nSec-Fetch-Mode: navigate", 200, "app", "no-cache"},
		{"GET /source/main.js", browser + "\nSec-Fetch-Mode: navigate", 200, "app", "no-cache"},
		{"GET /releases/1.2.3", browser, 200, "app", "no-cache"},
		{"GET /orders/7", browser + "\nSec-Fetch-Mode: cors", 200, "app", "no-cache"},
		{"GET /users/ann.lee", browser + "\nSec-Fetch-Mode: no-cors", 404, "", ""},
		{"GET /users/ann.lee", "Accept: */*", 404, "", ""},
		{"GET /.env", browser + "\nSec-Fetch-Mode: navigate", 404, "", ""},
		{"GET /api/ann.lee", browser + "\nSec-Fetch-Mode: navigate", 404, "", ""},
		{"GET /orders/7", "Accept: application/json", 404, "", ""},
		{"GET /orders/7", "Accept: text/html;q=0, */*", 404, "", ""},
		{"GET /api", browser, 404, "", ""},
		{"GET /api/orders", browser, 404, "", ""},
		{"GET /v1/orders", browser, 404, "", ""},
		{"GET /apiary", browser, 200, "app", "no-cache"},
		{"POST /api/orders", browser, 404, "", ""},
		{"POST /orders", browser, 405, "", ""},
	} {
		method, target, _ := strings.Cut(row.request, " ")
		a := f.Head(target, row.accept)
		if method != "HEAD" {
			a = f.Ask(method, target, row.accept)
		}
		if a.StatusCode != row.status || a.StatusCode == 200 && (a.Body != row.body || a.Header.Get("Cache-Control") != row.cache) {
			t.Errorf("%s with %s: got %d %q, %q; want %d %q, %q", row.request, row.accept, a.StatusCode, a.Body, a.Header.Get("Cache-Control"), row.status, row.body, row.cache)
		}
		if a.StatusCode == 404 && a.Header.Get("Content-Type") != "application/problem+json" {
			t.Errorf("%s: 404 with %s", row.request, a.Header.Get("Content-Type"))
		}
	}
	if vary := strings.Join(f.Get("/orders/7", browser).Header.Values("Vary"), ", "); vary != "Accept-Encoding, Accept" {
		t.Errorf("Vary of the fallback is %q", vary)
	}
	if vary := strings.Join(f.Get("/a.js", browser).Header.Values("Vary"), ", "); vary != "Accept, Sec-Fetch-Mode" {
		t.Errorf("Vary of a missing script is %q", vary)
	}
}

func TestLintOfFiles(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"index.html": "home", "docs/": ""})
	for static, want := range map[string]string{
		"DIR":                                    "",
		"DIR/docs":                               "",
		"DIR/index.html":                         "static.directory DIR/index.html: is a file: write static: {file: index.html}",
		"DIR/none":                               "static.directory DIR/none: no such file or directory",
		`'DIR\docs'`:                             `static.directory DIR\docs: no such file or directory: write / instead of \`,
		"{file: DIR/docs}":                       "static.file DIR/docs: is a directory",
		"{file: DIR/index.html}":                 "",
		"{directory: DIR, fallback: index.html}": "",
		"{directory: DIR, fallback: app.html}":   "static.fallback app.html: no such file or directory",
	} {
		f := gatewaytest.Start(t, strings.ReplaceAll("routes: {site: {path: '/{**file}', static: "+static+"}}", "DIR", dir))
		got := ""
		for _, fault := range f.Gateway.Table().Lint() {
			got += fmt.Sprintf("%s %s: %s", fault.Field, strings.ReplaceAll(fault.Value, dir, "DIR"), fault.Problem)
		}
		if want != "" {
			want += " (requests get 404 on this node)"
		}
		if got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", static, got, want)
		}
	}
}

// A route works as soon as its directory exists, and returns 404 while the directory is missing. Other routes
// are not affected.
func TestFilesOfAMissingDirectory(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "dist")
	f := gatewaytest.Start(t, "routes:\n  site: {path: '/{**file}', static: {directory: '"+dir+"', fallback: index.html}}\n  api: {path: /api, respond: {body: works}}")
	details := func() string { return f.Get("/ready?verbose").Body }
	for range 2 {
		f.Get("/").WantProblem(t, 404, "file_not_found")
		if a := f.Get("/api"); a.Body != "works" {
			t.Errorf("the other route: %d %q", a.StatusCode, a.Body)
		}
		if got := details(); !strings.Contains(got, `"static":[{"route":"site","configured":true,"directoryExists":false,"indexExists":false,"ready":false,"state":"directory_missing"}]`) || strings.Contains(got, "dist") {
			t.Errorf("details without the directory: %s", got)
		}
		if found := f.Gateway.Table().Lint(); len(found) != 1 || found[0].Key != "gateway/routes/site" || found[0].Problem != "no such file or directory (requests get 404 on this node)" {
			t.Errorf("lint found %+v", found)
		}
		putFile(t, dir+"/x.js", "let x", false)
		if got := details(); !strings.Contains(got, `"directoryExists":true,"indexExists":false,"ready":false,"state":"index_missing"`) {
			t.Errorf("details without the index: %s", got)
		}
		putFile(t, dir+"/index.html", "home", false)
		if a := f.Get("/"); a.Body != "home" {
			t.Errorf("with the directory: %d %q", a.StatusCode, a.Body)
		}
		if got := details(); !strings.Contains(got, `"status":"ready"`) || !strings.Contains(got, `"directoryExists":true,"indexExists":true,"ready":true,"state":"ready"`) {
			t.Errorf("details with the directory: %s", got)
		}
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
	}
}

// Routes in the store can only serve files from the directories that the node allows.
func TestFilesOfRoutesInTheStore(t *testing.T) {
	t.Parallel()
	allowed := tree(t, map[string]string{"shop/index.html": "shop", "out": "-> /", "current": "-> shop"})
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	f := gatewaytest.StartWith(t, store, gateway.Options{FileRoots: []string{allowed}})
	value := func(directory string) string {
		return `{"path":"/{**file}","static":{"directory":"` + directory + `"}}`
	}
	for directory, want := range map[string]string{
		allowed + "/shop":     "",
		allowed:               "",
		"/etc":                "must be below a directory that this node was started with (--static-root): " + allowed + "; to allow it, add --static-root /etc",
		allowed + "/../x":     "must be below",
		allowed + "-not":      "must be below",
		"shop":                "must be an absolute path, because each node reads it from its own disk",
		allowed + "/shop/../": "",
	} {
		err := f.Check(kv.Put("gateway/routes/site", []byte(value(directory))))
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v; want %q", directory, err, want)
		}
	}
	for directory, want := range map[string]string{"/shop": "shop", "/current": "shop"} {
		f.Put("gateway/routes/site", value(allowed+directory))
		if a := f.Get("/"); a.Body != want {
			t.Errorf("%s: %d %q", directory, a.StatusCode, a.Body)
		}
	}
	f.Put("gateway/routes/site", value(allowed+"/out"))
	f.Get("/etc/hostname").WantProblem(t, 404, "file_not_found")

	f = gatewaytest.Start(t, "")
	err = f.Check(kv.Put("gateway/routes/site", []byte(value("/srv/www"))))
	if err == nil || !strings.Contains(err.Error(), "start each node with --static-root /srv/www, or write the route into a configuration file of the nodes") {
		t.Errorf("without allowed directories: %v", err)
	}
}

// If a file changes while it is sent, the client must not get a response that looks complete. If another file
// replaces it, the client gets the complete old file.
func TestFilesThatChangeWhileTheyAreSent(t *testing.T) {
	t.Parallel()
	const size = 64 << 20 // more than the buffers of both sockets can hold
	for name, change := range map[string]func(string) error{
		"shrinks": func(path string) error { return os.Truncate(path, size/2) },
		"changes": func(path string) error {
			file, err := os.OpenFile(path, os.O_WRONLY, 0)
			if err != nil {
				return err
			}
			defer file.Close()
			if _, err := file.WriteAt([]byte("x"), 0); err != nil {
				return err
			}
			return os.Chtimes(path, time.Time{}, time.Now().Add(time.Second))
		},
		"is replaced": func(path string) error {
			if err := os.WriteFile(path+"2", nil, 0o644); err != nil {
				return err
			}
			return os.Rename(path+"2", path)
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := tree(t, map[string]string{"large.bin": ""})
			path := filepath.Join(dir, "large.bin")
			if err := os.Truncate(path, size); err != nil {
				t.Fatal(err)
			}
			f := gatewaytest.Start(t, site(dir))
			response, err := http.Get("http://" + f.Address + "/large.bin")
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			if err := change(path); err != nil {
				t.Fatal(err)
			}
			n, err := io.Copy(io.Discard, response.Body)
			if complete := err == nil && n == size; complete != (name == "is replaced") {
				t.Errorf("%d of %d bytes, %v", n, size, err)
			}
		})
	}
}
