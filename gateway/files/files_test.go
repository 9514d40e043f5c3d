package files

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// FuzzName checks that no request can get a hidden file, or a file outside of the directory.
func FuzzName(f *testing.F) {
	for _, seed := range []string{"/", "/a/b.txt", "/.well-known/x", "/a/%2e%2e/b", "/a%2Fb", "/%5C..%5Cx", "/a//b/", "/%00", "/%zz", "/x/.git/config"} {
		f.Add(seed, 0)
	}
	f.Fuzz(func(t *testing.T, target string, remove int) {
		if !strings.HasPrefix(target, "/") || remove < 0 || remove > 5 {
			return
		}
		name, _, ok := (&Files{remove: remove}).name([]byte(target))
		if !ok {
			return
		}
		if !filepath.IsLocal(name) || strings.ContainsAny(name, "\\\x00") {
			t.Errorf("%q: got %q", target, name)
		}
		for i, segment := range strings.Split(name, "/") {
			if strings.HasPrefix(segment, ".") && name != "." && (i > 0 || segment != ".well-known") {
				t.Errorf("%q: got the hidden file %q", target, name)
			}
		}
	})
}

// FuzzParseRange checks that every accepted range is within the file.
func FuzzParseRange(f *testing.F) {
	for _, seed := range []string{"0-0", "5-", "-5", "-0", "9-3", "0-99999999999999999999", "-", "a-b", "+1-2"} {
		f.Add(seed, int64(10))
	}
	f.Fuzz(func(t *testing.T, item string, size int64) {
		if size <= 0 {
			return
		}
		p, ok := parseRange([]byte(item), size)
		if ok && (p.length < 0 || p.length > 0 && (p.start < 0 || p.start+p.length > size)) {
			t.Errorf("%q of %d bytes: got %+v", item, size, p)
		}
	})
}

func TestTypes(t *testing.T) {
	for name, want := range map[string]mediaType{
		"a.html": {"text/html; charset=utf-8", true}, "A.HTML": {"text/html; charset=utf-8", true}, "app.min.js": {"text/javascript; charset=utf-8", true},
		"a.wasm": {"application/wasm", true}, "a.svg": {"image/svg+xml", true}, "a.png": {"image/png", false}, "a.webmanifest": {"application/manifest+json", true},
		"a.tar.gz": {"application/gzip", false}, "LICENSE": unknownType, "a.unknown": unknownType, "js": unknownType,
	} {
		if got := typeOf(name); got != want {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

func TestReasonNamesTheDirectoryThatALinkLeaves(t *testing.T) {
	dir := t.TempDir()
	root, err := os.OpenRoot(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	for name, target := range map[string]string{"absolute": t.TempDir(), "relative": "../shared"} {
		link := filepath.Join(dir, name)
		if err := os.Symlink(target, link); err != nil {
			t.Fatal(err)
		}
		if _, err := openBelow(directory{Root: root}, name+"/a.js"); !errors.Is(err, errOutside) {
			t.Errorf("%s link in a route's directory: %v", name, err)
		}
		if _, err := (Location{Root: dir, Path: link}).directory(); !errors.Is(err, errOutsideRoot) {
			t.Errorf("%s link as a route's directory: %v", name, err)
		}
	}
}
