package routing_test

import (
	"io"
	"mime"
	"mime/multipart"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/gatewaytest"
)

func TestFileConditions(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"a.txt": "0123456789", "built.txt": "0123456789", "empty.txt": ""})
	changed := time.Date(2026, 3, 1, 12, 0, 0, 5000, time.UTC)
	for name, date := range map[string]time.Time{"a.txt": changed, "built.txt": time.Unix(1, 0)} {
		if err := os.Chtimes(filepath.Join(dir, name), time.Time{}, date); err != nil {
			t.Fatal(err)
		}
	}
	f := gatewaytest.Start(t, site(dir))
	tag := f.Get("/a.txt").Header.Get("ETag")
	const same, before, after = "Sun, 01 Mar 2026 12:00:00 GMT", "Sun, 01 Mar 2026 11:59:59 GMT", "Sun, 01 Mar 2026 12:00:01 GMT"
	for _, row := range []struct {
		fields string
		status int
		body   string
	}{
		{"If-None-Match: " + tag, 304, ""},
		{`If-None-Match: "x", W/` + tag, 304, ""},
		{"If-None-Match: *", 304, ""},
		{`If-None-Match: "x"`, 200, "0123456789"},
		{"If-None-Match: \"x\"\nIf-Modified-Since: " + same, 200, "0123456789"},
		{"If-Modified-Since: " + same, 304, ""},
		{"If-Modified-Since: " + before, 200, "0123456789"},
		{"If-Modified-Since: yesterday", 200, "0123456789"},
		{"If-Match: " + tag, 200, "0123456789"},
		{"If-Match: W/" + tag, 412, ""},
		{`If-Match: "x"`, 412, ""},
		{"If-Unmodified-Since: " + before, 412, ""},
		{"If-Unmodified-Since: " + after, 200, "0123456789"},

		{"Range: bytes=2-4", 206, "234"},
		{"Range: bytes=7-", 206, "789"},
		{"Range: bytes=-3", 206, "789"},
		{"Range: bytes=-99", 206, "0123456789"},
		{"Range: bytes=8-99999999999999999999", 206, "89"},
		{"Range: bytes=4-2", 200, "0123456789"},
		{"Range: bytes=a-b", 200, "0123456789"},
		{"Range: lines=1-2", 200, "0123456789"},
		{"Range: bytes=10-", 416, ""},
		{"Range: bytes=-0", 416, ""},
		{"Range: bytes=0-7,1-8", 200, "0123456789"}, // the total length of the ranges exceeds the length of the file
		{"Range: bytes=2-4, 10-", 206, "234"},
		{"Range: bytes=2-4\nIf-Range: " + tag, 206, "234"},
		{"Range: bytes=2-4\nIf-Range: W/" + tag, 200, "0123456789"},
		{"Range: bytes=2-4\nIf-Range: " + same, 206, "234"},
		{"Range: bytes=2-4\nIf-Range: " + after, 200, "0123456789"},
		{"Range: bytes=2-4\nIf-None-Match: " + tag, 304, ""},
	} {
		a := f.Get("/a.txt", row.fields)
		if a.StatusCode != row.status || a.StatusCode < 300 && a.Body != row.body {
			t.Errorf("%s: got %d %q, want %d %q", row.fields, a.StatusCode, a.Body, row.status, row.body)
		}
		if a.StatusCode < 400 && (a.Header.Get("ETag") != tag || a.Header.Get("Cache-Control") != "no-cache" || a.Header.Get("Vary") != "Accept-Encoding") {
			t.Errorf("%s: %d with %v", row.fields, a.StatusCode, a.Header)
		}
		if a.StatusCode == 200 && a.Header.Get("Last-Modified") != same {
			t.Errorf("%s: Last-Modified is %q, want %q", row.fields, a.Header.Get("Last-Modified"), same)
		}
	}
	if got := f.Get("/a.txt", "Range: bytes=2-4").Header.Get("Content-Range"); got != "bytes 2-4/10" {
		t.Errorf("Content-Range is %q", got)
	}
	if got := f.Get("/a.txt", "Range: bytes=10-").Header.Get("Content-Range"); got != "bytes */10" {
		t.Errorf("Content-Range of 416 is %q", got)
	}
	if a := f.Head("/a.txt", "Range: bytes=2-4"); a.StatusCode != 200 || a.ContentLength != 10 {
		t.Errorf("HEAD with a range: %d with length %d; want 200 with 10", a.StatusCode, a.ContentLength)
	}
	if a := f.Get("/empty.txt", "Range: bytes=0-"); a.StatusCode != 200 || a.Body != "" {
		t.Errorf("a range of an empty file: %d %q", a.StatusCode, a.Body)
	}
	// In container images, all files often have the same modification time. So this time must not be used to
	// detect whether a file has changed.
	built := f.Get("/built.txt").Header
	if built.Get("Last-Modified") != "" || built.Get("ETag") == "" {
		t.Errorf("a file with a fixed time: %v", built)
	}
	putFile(t, filepath.Join(dir, "new.txt"), "9876543210", false)
	if err := os.Chtimes(filepath.Join(dir, "new.txt"), time.Time{}, time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(dir, "new.txt"), filepath.Join(dir, "built.txt")); err != nil {
		t.Fatal(err)
	}
	if a := f.Get("/built.txt", "If-None-Match: "+built.Get("ETag")); a.Body != "9876543210" {
		t.Errorf("after a new version with the same time and size: %d %q", a.StatusCode, a.Body)
	}
}

// Reproducible builds give all versions of a file the same time. Each node has its own copy of a file.
func TestETagFollowsTheContent(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"index.html": ""})
	f := gatewaytest.Start(t, site(dir))
	deploy := func(text string) string {
		name := filepath.Join(dir, "index.html")
		gatewaytest.MustSucceed(t, os.WriteFile(name, []byte(text), 0o644))
		gatewaytest.MustSucceed(t, os.Chtimes(name, time.Time{}, time.Date(2020, 4, 16, 12, 0, 0, 0, time.UTC)))
		return f.Get("/").Header.Get("ETag")
	}
	if first, second, again := deploy("app.1111.js"), deploy("app.2222.js"), deploy("app.1111.js"); first == second || first != again {
		t.Errorf("the ETags of a page, its next version and the first again: %s, %s, %s", first, second, again)
	}
}

func TestPagesHaveTheirCacheControlByAnyURL(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"a/index.html": "", "app.html": "", "a/app.html": ""})
	f := gatewaytest.Start(t, "routes:\n  site: {path: '/{**file}', static: {directory: '"+dir+"', fallback: app.html, cacheControl: immutable}}")
	for target, want := range map[string]string{"/a/": "no-cache", "/a/index.html": "no-cache", "/app.html": "no-cache", "/a/app.html": "immutable"} {
		if got := f.Get(target).Header.Get("Cache-Control"); got != want {
			t.Errorf("%s: got %q, want %q", target, got, want)
		}
	}
}

func TestFileRanges(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, site(tree(t, map[string]string{"a.txt": "0123456789"})))
	a := f.Get("/a.txt", "Range: bytes=0-1, 5-6,-1")
	kind, parameters, err := mime.ParseMediaType(a.Header.Get("Content-Type"))
	if a.StatusCode != 206 || err != nil || kind != "multipart/byteranges" || a.Header.Get("Content-Range") != "" {
		t.Fatalf("%d %v", a.StatusCode, a.Header)
	}
	reader := multipart.NewReader(strings.NewReader(a.Body), parameters["boundary"])
	for _, want := range [][2]string{{"bytes 0-1/10", "01"}, {"bytes 5-6/10", "56"}, {"bytes 9-9/10", "9"}} {
		part, err := reader.NextPart()
		if err != nil {
			t.Fatalf("%v in %q", err, a.Body)
		}
		body, err := io.ReadAll(part)
		if got := part.Header.Get("Content-Range"); err != nil || got != want[0] || string(body) != want[1] || part.Header.Get("Content-Type") != "text/plain; charset=utf-8" {
			t.Errorf("got %s %q, %v; want %s %q", got, body, err, want[0], want[1])
		}
	}
	if _, err := reader.NextPart(); err != io.EOF {
		t.Errorf("after the last part: %v", err)
	}
}

func TestCompressedCopies(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{
		"app.js": "plain", "app.js.br": "br", "app.js.zst": "zstd", "app.js.gz": "gzip", "old.css": "new", "old.css.gz": "old",
		"photo.png": "png", "photo.png.gz": "gzip", "index.html": "home", "index.html.gz": "gzip home",
		"two.css": "new", "two.css.br": "br", "two.css.gz": "old",
	})
	for name, age := range map[string]time.Duration{"two.css": 0, "two.css.br": 50 * time.Second, "two.css.gz": 100 * time.Second} {
		gatewaytest.MustSucceed(t, os.Chtimes(filepath.Join(dir, name), time.Time{}, time.Unix(1e9, 0).Add(-age)))
	}
	if err := os.Chtimes(filepath.Join(dir, "old.css.gz"), time.Time{}, time.Now().Add(-time.Hour)); err != nil {
		t.Fatal(err)
	}
	f := gatewaytest.Start(t, site(dir)+"\n  plain: {path: '/plain/{**file}', static: {directory: '"+dir+"', precompressed: false}}")
	tags := map[string]string{}
	for _, row := range [][4]string{ // columns: path, Accept-Encoding, expected body, expected Content-Encoding
		{"/app.js", "gzip, deflate, br, zstd", "br", "br"},
		{"/app.js", "gzip, deflate", "gzip", "gzip"},
		{"/app.js", "gzip;q=0.5, zstd", "zstd", "zstd"},
		{"/app.js", "gzip, br;q=0.5", "gzip", "gzip"},
		{"/app.js", "br;q=0", "plain", ""},
		{"/app.js", "", "plain", ""},
		{"/old.css", "gzip", "new", ""},
		{"/two.css", "gzip, br;q=0.5", "br", "br"},
		{"/photo.png", "gzip", "png", ""},
		{"/", "gzip", "gzip home", "gzip"},
		{"/plain/app.js", "gzip", "plain", ""},
	} {
		a := f.Get(row[0], "Accept-Encoding: "+row[1])
		if a.Body != row[2] || a.Header.Get("Content-Encoding") != row[3] {
			t.Errorf("%s with %q: got %q in %q, want %q in %q", row[0], row[1], a.Body, a.Header.Get("Content-Encoding"), row[2], row[3])
		}
		if want := strings.HasSuffix(row[0], ".png") || strings.HasPrefix(row[0], "/plain"); (a.Header.Get("Vary") == "") != want {
			t.Errorf("%s: Vary is %q", row[0], a.Header.Get("Vary"))
		}
		if row[0] != "/app.js" {
			continue
		}
		if kind := a.Header.Get("Content-Type"); kind != "text/javascript; charset=utf-8" {
			t.Errorf("%s with %q: Content-Type is %q", row[0], row[1], kind)
		}
		tag := a.Header.Get("ETag")
		if other, known := tags[tag]; known && other != row[3] {
			t.Errorf("%q and %q have the same ETag %s", other, row[3], tag)
		}
		tags[tag] = row[3]
	}
}

// The gateway compresses a file if there is no compressed copy on the disk. Clients get a 304 if they have
// either the compressed or the original version.
func TestFilesAreCompressed(t *testing.T) {
	t.Parallel()
	text := strings.Repeat("let a = 1;\n", 1000)
	f := gatewaytest.Start(t, "config: {compression: {}}\n"+site(tree(t, map[string]string{"a.js": text, "copy.js": text, "copy.js.gz": "copy"})))
	plain, packed := f.Get("/a.js"), f.Get("/a.js", "Accept-Encoding: gzip")
	if plain.Body != text || packed.Header.Get("Content-Encoding") != "gzip" || len(packed.Body) > 1000 {
		t.Fatalf("%d bytes %v, and %d bytes %v", len(plain.Body), plain.Header, len(packed.Body), packed.Header)
	}
	for _, a := range []gatewaytest.Answer{plain, packed} {
		if got := f.Get("/a.js", "Accept-Encoding: gzip", "If-None-Match: "+a.Header.Get("ETag")); got.StatusCode != 304 {
			t.Errorf("with ETag %s: got %d, want 304", a.Header.Get("ETag"), got.StatusCode)
		}
		if vary := a.Header.Values("Vary"); len(vary) != 1 || vary[0] != "Accept-Encoding" {
			t.Errorf("Vary is %q", vary)
		}
	}
	for _, path := range []string{"/a.js", "/copy.js"} {
		first := f.Get(path, "Accept-Encoding: gzip").Header
		again := f.Get(path, "Accept-Encoding: gzip", "If-Modified-Since: "+first.Get("Last-Modified"))
		if again.StatusCode != 304 || again.Header.Get("ETag") != first.Get("ETag") || again.Header.Get("Content-Length") != "" {
			t.Errorf("%s, unchanged since its date: got %d %v, want 304 with the ETag of %v", path, again.StatusCode, again.Header, first)
		}
	}
	if got := f.Get("/a.js", "Accept-Encoding: gzip", "Range: bytes=0-4"); got.StatusCode != 206 || got.Body != "let a" {
		t.Errorf("a range: %d %q", got.StatusCode, got.Body)
	}
	if got := f.Get("/copy.js", "Accept-Encoding: gzip"); got.Body != "copy" || got.Header.Get("Content-Encoding") != "gzip" {
		t.Errorf("the compressed copy: %q %v", got.Body, got.Header)
	}
}
