package routing_test

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

const browserAccepts = "Accept: text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"

func TestErrorPages(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"missing.html": "<h1>{status}</h1> {correlationId} {other}", "index.html": "home"})
	failing := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("ETag", `"x"`)
		w.Header().Set("Retry-After", "7")
		w.WriteHeader(503)
		io.WriteString(w, `{"backend":"busy"}`)
	})
	f := gatewaytest.Start(t, `
config:
  errorPages:
    pages:
      404: `+dir+`/missing.html
      5XX: {html: "<p>broken: {status}</p>"}
      429: {html: "<p>slow down</p>"}
routes:
  files: {path: '/files/{**file}', static: '`+dir+`'}
  down: {path: /down, backends: ['`+testutil.RefusingURL()+`']}
  failing: {path: /failing, backends: ['`+failing+`']}
  replaced: {path: /replaced, backends: ['`+failing+`'], errorPages: {backends: true, pages: {503: {html: "own"}}}}
  off: {path: /off, backends: ['`+testutil.RefusingURL()+`'], errorPages: {enabled: false}}
  fixed: {path: /fixed, respond: {status: 404, body: fixed}}
  strict: {path: /strict, ipAllowList: [10.9.9.9], respond: {}}
`)
	for _, row := range []struct {
		target, accept string
		status         int
		body           string // the expected body, or "problem" for a problem document
	}{
		{"/unknown", browserAccepts, 404, "<h1>404</h1> id-1 {other}"},
		{"/files/x.png", browserAccepts, 404, "<h1>404</h1> id-1 {other}"},
		{"/unknown", "Accept: */*", 404, "problem"},
		{"/unknown", "Accept: application/json, text/html;q=0.5", 404, "problem"},
		{"/unknown", "Accept: text/event-stream", 404, "problem"},
		{"/unknown", "X-No: Accept", 404, "problem"},
		{"/down", browserAccepts, 503, "<p>broken: 503</p>"},
		{"/down", "Accept: application/problem+json", 503, "problem"},
		{"/off", browserAccepts, 503, "problem"},
		{"/failing", browserAccepts, 503, `{"backend":"busy"}`},
		{"/replaced", browserAccepts, 503, "own"},
		{"/replaced", "Accept: */*", 503, `{"backend":"busy"}`},
		{"/fixed", browserAccepts, 404, "fixed"},
		{"/strict", browserAccepts, 403, "problem"}, // there is no page for 403
		{"/files/", browserAccepts, 200, "home"},
	} {
		a := f.Get(row.target, row.accept, "X-Correlation-Id: id-1")
		isProblem := a.Header.Get("Content-Type") == "application/problem+json"
		if a.StatusCode != row.status || isProblem != (row.body == "problem") || !isProblem && a.Body != row.body {
			t.Errorf("%s with %s: got %d %q, want %d %q", row.target, row.accept, a.StatusCode, a.Body, row.status, row.body)
		}
		if strings.HasPrefix(row.body, "<") && (a.Header.Get("Content-Type") != "text/html; charset=utf-8" || a.Header.Get("Cache-Control") != "no-store" || a.Header.Get("X-Correlation-Id") == "") {
			t.Errorf("%s: header of the page: %v", row.target, a.Header)
		}
		if vary := a.Header.Get("Vary"); row.target == "/unknown" && vary != "Accept" {
			t.Errorf("%s with %s: Vary is %q", row.target, row.accept, vary)
		}
	}
	if h := f.Get("/replaced", browserAccepts).Header; h.Get("ETag") != "" || h.Get("Retry-After") != "7" {
		t.Errorf("header of a replaced response: %v", h)
	}
	if get, head := f.Get("/unknown", browserAccepts), f.Head("/unknown", browserAccepts); head.StatusCode != 404 || head.ContentLength != get.ContentLength || head.Body != "" {
		t.Errorf("HEAD: %d with length %d, want 404 with %d", head.StatusCode, head.ContentLength, get.ContentLength)
	}
}

// If an error page can't be read, the client gets the problem document instead. As soon as the file can be read,
// the gateway uses it without a reload.
func TestErrorPagesThatAreMissing(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "404.html")
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	var log testutil.Log
	f := gatewaytest.StartWith(t, store, gateway.Options{Static: gatewaytest.Parse(t, "config: {errorPages: {pages: {4xx: '"+path+"'}}}"), Logger: slog.New(slog.NewTextHandler(&log, nil))})
	for range 2 {
		f.Get("/x", browserAccepts).WantProblem(t, 404, "no_route")
	}
	putFile(t, path, "page", false)
	if a := f.Get("/x", browserAccepts); a.Body != "page" {
		t.Errorf("with the file: %q", a.Body)
	}
	if err := os.Truncate(path, 2<<20); err != nil {
		t.Fatal(err)
	}
	f.Get("/x", browserAccepts).WantProblem(t, 404, "no_route")
	if n := strings.Count(log.String(), "error page can't be read"); n != 2 {
		t.Errorf("%d lines in the log, want 2:\n%s", n, log.String())
	}
}

// Lint reports error pages that can't be read. Pages in UTF-16 are converted to UTF-8, like configuration files.
func TestUnreadableErrorPages(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{
		"utf16.html": "\xff\xfe<\x00b\x00>\x00\xfc\x00{\x00s\x00t\x00a\x00t\x00u\x00s\x00}\x00", "latin.html": "Gr\xfc\xdfe", "folder/": "", "mark.html": "\ufeffmark",
	})
	f := gatewaytest.Start(t, strings.ReplaceAll(`
config:
  errorPages:
    pages: {404: DIR/utf16.html, 405: DIR/latin.html, 403: 'DIR\missing.html'}
routes:
  own: {path: /own, methods: [GET], ipAllowList: [10.9.9.9], respond: {}, errorPages: {pages: {4xx: DIR/folder, 403: DIR/mark.html}}}`, "DIR", dir))
	if a := f.Get("/x", browserAccepts); a.Body != "<b>ü404" {
		t.Errorf("a page in UTF-16: %q", a.Body)
	}
	if a := f.Get("/own", browserAccepts); a.Body != "mark" {
		t.Errorf("a page with a byte order mark: %q", a.Body)
	}
	f.Ask("POST", "/own", browserAccepts).WantProblem(t, 405, "method_not_allowed")
	const rest = " (browsers get the problem document instead on this node)"
	want := []string{
		`pages.403.file DIR\missing.html: no such file or directory: write / instead of \` + rest,
		`pages.405.file DIR/latin.html: is not UTF-8: save the file as UTF-8` + rest,
		`errorPages.pages.4xx.file DIR/folder: is a directory` + rest,
	}
	var got []string
	for _, fault := range f.Gateway.Table().Lint() {
		got = append(got, fmt.Sprintf("%s %s: %s", fault.Field, strings.ReplaceAll(fault.Value, dir, "DIR"), fault.Problem))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("lint (-want +got):\n%s", diff)
	}
}

// Explain mentions the error page that a browser would get.
func TestErrorPagesAreExplained(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"404.html": "page"})
	f := gatewaytest.Start(t, `
config:
  errorPages: {pages: {404: `+dir+`/404.html, 503: {html: sorry}, 405: `+dir+`/none.html}}
routes:
  files: {path: '/files/{**file}', static: '`+dir+`'}
  down: {path: /down, backends: ['`+testutil.RefusingURL()+`']}
  refused: {path: /refused, methods: [PUT], respond: {}}
  off: {path: '/off/{**file}', static: '`+dir+`', errorPages: off}
  fixed: {path: /fixed, respond: {status: 404, body: fixed}}`)
	f.Put("gateway/maintenance/down", "{\"enabled\":true}")
	for request, want := range map[string]string{
		"GET /unknown\n" + browserAccepts:        "the client gets the page " + dir + "/404.html",
		"GET /files/x\n" + browserAccepts:        "the client gets the page " + dir + "/404.html",
		"GET /down\n" + browserAccepts:           "the client gets an HTML page",
		"GET /refused\n" + browserAccepts:        "the page " + dir + "/none.html can't be read, so the client gets the problem document: no such file or directory",
		"GET /off/x\n" + browserAccepts:          "",
		"GET /fixed\n" + browserAccepts:          "",
		"GET /files/404.html\n" + browserAccepts: "",
		"GET /unknown":                           "",
	} {
		got := ""
		for _, step := range f.ExplainRequest(request).Steps {
			if step.Name == "error pages" {
				got = step.Note
			}
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", request, got, want)
		}
	}
}

func TestErrorPagesInTheStore(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	f.Put("gateway/config/errorPages", `{"pages":{"404":{"html":"from the store"}}}`)
	if a := f.Get("/x", browserAccepts); a.Body != "from the store" {
		t.Errorf("got %q", a.Body)
	}
	for key, value := range map[string]string{
		"gateway/config/errorPages": `{"pages":{"404":{"file":"/etc/passwd"}}}`,
		"gateway/routes/r":          `{"path":"/","respond":{},"errorPages":{"pages":{"404":{"file":"/etc/passwd"}}}}`,
	} {
		if err := f.Check(kv.Put(kv.Key(key), []byte(value))); err == nil || !strings.Contains(err.Error(), "pages.404.file \"/etc/passwd\": this node serves no files for keys") {
			t.Errorf("%s: %v", key, err)
		}
		f.Put(key, value)
		if a := f.Get("/x", browserAccepts); strings.Contains(a.Body, "root:") {
			t.Errorf("%s: the page is /etc/passwd", key)
		}
	}
}

func TestErrorPagesOfAMaintenance(t *testing.T) {
	t.Parallel()
	backend := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "private", 500) })
	f := gatewaytest.Start(t, `
clusters:
  shop: {destinations: {a: '`+backend+`'}}
routes:
  shown: {path: /shown, cluster: shop, errorPages: {showDetail: true, backends: true, pages: {5xx: {html: "<p>{detail}"}}}}
  plain: {path: /plain, cluster: shop, errorPages: {pages: {5xx: {html: "<p>{detail}"}}}}
`)
	const withReason = `{"enabled":true,"reason":"<b> {status}"}`
	for _, row := range []struct{ window, target, want string }{
		{`{"enabled":false}`, "/shown", "<p>"},
		{withReason, "/shown", "<p>The service is under maintenance: &lt;b&gt; {status}."},
		{withReason, "/plain", "<p>{detail}"},
		{`{"enabled":true,"body":"\ufeff\n<p>later"}`, "/plain", "\n<p>later"},
	} {
		f.Put("gateway/maintenance/shop", row.window)
		got := f.Get(row.target, browserAccepts)
		if kind := got.Header.Get("Content-Type"); got.Body != row.want || kind != "text/html; charset=utf-8" {
			t.Errorf("%s with %s: got %q as %s, want %q", row.target, row.window, got.Body, kind, row.want)
		}
	}
}
